package status

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// TestOperationsAreRecorded keeps testdata/actions.json current. With it, test/typecheck checks that the web UI's
// button for each action sends the request of the action's command.
func TestOperationsAreRecorded(t *testing.T) {
	const path = "testdata/actions.json"
	var got strings.Builder
	canary := swarm.StackRecord{Name: "shop", Rollout: canaryRollout}
	for _, a := range []Action{
		approve("p-1"), retry("shop"), promote(canary), rollBack("shop"), restart("shop"), restart("shop/web"),
		updateImages("shop"), startStack("shop"), stopStack("shop"), resume("shop"),
	} {
		if err := json.NewEncoder(&got).Encode(Problem{Command: a.command, Action: a}); err != nil {
			t.Fatal(err)
		}
	}
	if *update {
		if err := os.WriteFile(path, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(path); err != nil || got.String() != string(want) {
		t.Errorf("%s is outdated (-update rewrites it): %v\n%s", path, err, &got)
	}
}

func TestACommandWithoutAnActionAddsNoField(t *testing.T) {
	p := Problem{Code: codeNodeUnserved, Action: commandOnly("gitswarm doctor")}
	p.complete()
	data, err := json.Marshal(p)
	if text := string(data); err != nil || !strings.Contains(text, `"command":"gitswarm doctor"`) || strings.Contains(text, `"action"`) {
		t.Errorf("got %s, %v; want a command and no action", data, err)
	}
}

func TestARecoveryNamesTheCopyOfItsCommand(t *testing.T) {
	e := newEstate()
	id := e.backup(time.Hour).ID
	want := Action{Kind: actionRestore, Target: "shop/data", Copy: id, command: "gitswarm volume restore shop/data " + id}
	if got := e.recoveryOptions(e.Volumes[0])[0]; got.Action != want || got.Command != want.command {
		t.Errorf("got %+v, want the action %+v", got, want)
	}
}

var canaryRollout = swarm.Rollout{
	Phase: swarm.PhaseProgressing, From: revisionOf("v1"), To: revisionOf("v2"),
	Analyses: []swarm.Analysis{{Service: "web", Weight: 10, Since: newStory().now}},
}

func TestAStackOffersWhatItsStateNeeds(t *testing.T) {
	v1, v2 := revisionOf("v1"), revisionOf("v2")
	approval := &swarm.Problem{Kind: swarm.ProblemApproval, Plan: "p-1"}
	stop := func(r *swarm.StackRecord) { r.Stop.At = newStory().now }
	rollBack := func(r *swarm.StackRecord) {
		r.Head, r.Accepted, r.Quarantine = v2, v2, []swarm.Quarantined{{Content: v2.Key(), Revision: v2.Revision}}
		r.Rollout = swarm.Rollout{ID: 2, Phase: swarm.PhaseRolledBack, From: v2, To: v1}
	}
	for name, test := range map[string]struct {
		change        func(*swarm.StackRecord)
		next          string
		offers, lacks ActionKind
	}{
		"first release": {func(*swarm.StackRecord) {}, "", actionStop, actionRollback},
		"second release": {func(r *swarm.StackRecord) {
			r.History = []swarm.Ended{{Phase: swarm.PhaseHealthy, To: v1}, {Phase: swarm.PhaseHealthy, To: revisionOf("v0")}}
		}, "", actionRollback, actionRetry},
		"stopped":                {stop, "gitswarm start shop", actionStart, actionStop},
		"stopped for a restore":  {func(r *swarm.StackRecord) { stop(r); r.Stop.Restore = "r-1" }, "", actionStart, actionRestart},
		"suspended":              {func(r *swarm.StackRecord) { r.Suspended = "freeze" }, "gitswarm stack resume shop", actionResume, actionSuspend},
		"rolled back":            {rollBack, "gitswarm retry shop", actionRetry, actionRollback},
		"fix awaits an approval": {func(r *swarm.StackRecord) { rollBack(r); r.Problem = approval }, "gitswarm approve p-1", actionRestart, actionStart},
		"canary": {func(r *swarm.StackRecord) {
			r.Head, r.Accepted, r.Rollout = v2, v2, canaryRollout
		}, "gitswarm canary promote shop", actionRollback, actionRetry},
		"preview": {func(r *swarm.StackRecord) { r.Preview = &swarm.Preview{} }, "", actionRestart, actionStop},
	} {
		r := swarm.StackRecord{Name: "shop", Head: v1, Accepted: v1, Healthy: v1, Rollout: swarm.Rollout{ID: 1, Phase: swarm.PhaseHealthy, To: v1}}
		test.change(&r)
		stack := Snapshot{Stacks: []swarm.StackRecord{r}}.StackOf(r)
		if stack.Next.command != test.next || !slices.Contains(stack.Actions, test.offers) || slices.Contains(stack.Actions, test.lacks) {
			t.Errorf("%s: next is %q among %v; want %q, with %s and without %s", name, stack.Next.command, stack.Actions, test.next, test.offers, test.lacks)
		}
	}
}

func TestAStackThatIsDownLeadsToItsLogs(t *testing.T) {
	if next := nextAction(swarm.StackRecord{Name: "shop"}, Stack{Runtime: RuntimeDown, Sync: Synced}); next != logs("shop") {
		t.Errorf("next = %+v, want the logs of shop", next)
	}
}
