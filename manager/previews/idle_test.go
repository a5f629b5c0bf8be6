package previews_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/previews"
	"github.com/gitswarm/gitswarm/swarm"
)

// Each line of the timeline has a time, an event and the actions expected of the leader. The leader
// can query the nodes (written "asks") and stop stacks.
func TestIdlePreviewIsStopped(t *testing.T) {
	const timeline = `
0m    -              = nothing
59m   -              = nothing
60m   quiet 20m      = asks
99m   -              = nothing
100m  unknown        = asks
159m  -              = nothing
160m  quiet 60m      = asks, stops pr-42-shop
161m  wake           = nothing
220m  -              = nothing
221m  run            = nothing
281m  lead           = nothing
340m  restart        = nothing
399m  -              = nothing
400m  fail           = nothing
460m  -              = nothing
461m  heal           = nothing
500m  errors         = nothing
560m  -              = nothing
561m  heal           = nothing
619m  -              = nothing
620m  never          = nothing
700m  -              = nothing
`
	shop := swarm.StackRecord{Name: "pr-42-shop", Rollout: swarm.Rollout{Phase: swarm.PhaseHealthy}, Preview: &swarm.Preview{Name: "pr-42", IdleAfter: time.Hour}}
	worker := shop
	worker.Name = "pr-42-worker"
	watch, runs := new(previews.Watch), false
	for line := range strings.Lines(strings.TrimSpace(timeline)) {
		event, want, _ := strings.Cut(strings.TrimSpace(line), "=")
		at, event, _ := strings.Cut(strings.TrimSpace(event), " ")
		elapsed, err := time.ParseDuration(at)
		if err != nil {
			t.Fatal(err)
		}
		now, quiet := time.Unix(0, 0).Add(elapsed), time.Duration(0)
		runs = false
		switch event = strings.TrimSpace(event); event {
		case "wake":
			shop.Preview = &swarm.Preview{Name: "pr-42", IdleAfter: time.Hour}
			shop.Version++
		case "run":
			runs = true
		case "lead":
			watch = new(previews.Watch)
		case "restart":
			shop.Version++
		case "fail":
			shop.Rollout.Phase = swarm.PhaseFailed
		case "errors":
			shop.Told = "degraded"
		case "heal":
			shop.Rollout.Phase, shop.Told = swarm.PhaseHealthy, "healthy"
		case "never":
			shop.Preview = &swarm.Preview{Name: "pr-42"}
			worker.Preview = shop.Preview
		default:
			quiet, _ = time.ParseDuration(strings.TrimPrefix(event, "quiet "))
		}

		var actions []string
		routed := func(stack swarm.StackName) bool { return stack == shop.Name }
		for _, due := range watch.Due([]swarm.StackRecord{shop, worker}, routed, func(swarm.StackName) bool { return runs }, now) {
			actions = append(actions, "asks")
			if watch.Stops(due, quiet, now) {
				for _, record := range due.Stacks {
					actions = append(actions, fmt.Sprintf("stops %s", record.Name))
				}
				shop.Preview = &swarm.Preview{Name: "pr-42", IdleAfter: time.Hour, Idle: now}
			}
		}
		if len(actions) == 0 {
			actions = []string{"nothing"}
		}
		if got := strings.Join(actions, ", "); got != strings.TrimSpace(want) {
			t.Errorf("%s: got %s", strings.TrimSpace(line), got)
		}
	}
}

// One stack may call another by its host name.
func TestPreviewStacksWakeTogether(t *testing.T) {
	var stacks []swarm.StackRecord
	for _, name := range []string{"pr-1-api", "pr-1-shop", "pr-2-shop"} {
		stacks = append(stacks, swarm.StackRecord{Name: swarm.StackName(name), Preview: &swarm.Preview{Name: name[:4], Idle: time.Unix(1, 0)}})
	}
	if got := previews.Wakes(stacks, []swarm.StackName{"pr-1-shop", "gone"}); fmt.Sprint(got) != "[pr-1-api pr-1-shop]" {
		t.Errorf("woke %v, want both stacks of pr-1", got)
	}
	stacks[1].Preview = &swarm.Preview{Name: "pr-1"}
	if got := previews.Wakes(stacks, []swarm.StackName{"pr-1-shop"}); len(got) > 0 {
		t.Errorf("request for a running stack woke %v, want none", got)
	}
}
