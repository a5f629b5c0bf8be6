package dockerapi

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/moby/api/types/events"

	"github.com/gitswarm/gitswarm/swarm"
)

// changing is a cluster that says after each change that everything is new.
type changing struct {
	mu      sync.Mutex
	view    fakeView
	changed chan struct{}
}

func (c *changing) now() View {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.view
}

func (c *changing) become(view fakeView) {
	c.mu.Lock()
	defer c.mu.Unlock()
	quiet := len(view.given) != len(c.view.given) // the store wakes nobody for a secret
	if c.view = view; !quiet {
		close(c.changed)
		c.changed = make(chan struct{})
	}
}

// watched is what one subscriber has heard of a cluster.
type watched struct {
	of   *changing
	last chan struct{}
}

func (w *watched) Take() ([]swarm.StackName, bool, <-chan struct{}) {
	w.of.mu.Lock()
	defer w.of.mu.Unlock()
	everything := w.last != w.of.changed
	w.last = w.of.changed
	return nil, everything, w.last
}
func (*watched) Close() {}

// streamed returns the lines of a stream while the cluster becomes each of the views.
func streamed(t *testing.T, blobs contentOf, path string, first fakeView, views ...fakeView) (lines []string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		cluster := &changing{view: first, changed: make(chan struct{})}
		manager := &LocalManager{View: cluster.now, Changes: func() Changes { return &watched{of: cluster} }, Blobs: blobs}
		server, answer := New(Config{Manager: func() *LocalManager { return manager }, Standing: manages}), httptest.NewRecorder()
		ctx, leave := context.WithCancel(t.Context())
		var asking sync.WaitGroup
		asking.Go(func() { server.ServeHTTP(answer, httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil)) })
		for _, view := range views {
			synctest.Wait()
			cluster.become(view)
			time.Sleep(managerEvery + 2*lookEvery)
		}
		synctest.Wait()
		leave()
		asking.Wait()
		lines = slices.Collect(strings.Lines(answer.Body.String()))
	})
	return lines
}

// told is an event in short: "service update shop_web".
func told(t *testing.T, lines []string) (list []string) {
	t.Helper()
	for _, line := range lines {
		var event events.Message
		if err := json.Unmarshal([]byte(line), &event); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		list = append(list, fmt.Sprint(event.Type, " ", event.Action, " ", event.Actor.Attributes["name"]))
	}
	return list
}

// remembered are a rollout and a node's news, a day before the clock of synctest begins.
func remembered() []swarm.Event {
	at := time.Date(1999, 12, 31, 0, 0, 0, 0, time.UTC)
	return []swarm.Event{{At: at, Kind: "rollout", Stack: "shop"}, {At: at.Add(time.Hour), Kind: "node", Node: "n1"}}
}

func TestEveryKindOfEventIsAsDockerDescribesIt(t *testing.T) {
	manager, docker := shopManager(t)(), described(t)
	shop := manager.View().(fakeView)
	shop.events = remembered()
	other := shop
	other.stacks, other.nodes = slices.Clone(shop.stacks), slices.Clone(shop.nodes)
	other.stacks[0].Scale, other.nodes[1].State = map[string]int{"web": 3}, swarm.NodeDown
	lines := streamed(t, manager.Blobs.(contentOf), "/events?since=1", shop, fakeView{}, shop, other)

	const want = `service update shop_agent, service update shop_web, node update host-n1, ` +
		`node remove host-n1, node remove host-n2, network remove proxy, network remove shop_default, secret remove shop_key, config remove site, ` +
		`service remove shop_agent, service remove shop_web, ` +
		`node create host-n1, node create host-n2, network create proxy, network create shop_default, secret create shop_key, config create site, ` +
		`service create shop_agent, service create shop_web, ` +
		`node update host-n2, service update shop_web`
	if got := strings.Join(told(t, lines), ", "); got != want {
		t.Errorf("it tells\n%s, not\n%s", got, want)
	}
	all := slices.Sorted(maps.Keys(docker.fields(docker.at(answerOf("GET /events")))))
	for _, line := range lines {
		docker.holds(line, answerOf("GET /events"), []byte(line))
		var fields map[string]any
		if err := json.Unmarshal([]byte(line), &fields); err != nil || !slices.Equal(slices.Sorted(maps.Keys(fields)), all) {
			t.Errorf("%s lacks one of %q: %v", line, all, err)
		}
	}
}

func TestWhoNamesATimeIsToldOfThePast(t *testing.T) {
	manager := shopManager(t)()
	shop := manager.View().(fakeView)
	shop.events = remembered()
	between := fmt.Sprint(shop.events[0].At.Add(time.Minute).Unix())
	const rollout, node = "service update shop_agent, service update shop_web", "node update host-n1"
	for query, want := range map[string]string{"": "", "since=0": rollout + ", " + node, "since=" + between: node, "until=" + between: rollout} {
		if got := strings.Join(told(t, streamed(t, manager.Blobs.(contentOf), "/events?"+query, shop)), ", "); got != want {
			t.Errorf("%s: %q, not %q", query, got, want)
		}
	}
}
