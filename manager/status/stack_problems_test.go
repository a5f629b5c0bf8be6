package status

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// After a failed or interrupted migration from Docker, the suggested command must not start a stack
// that Docker is still running.
func TestStackInDockerSuggestsMigrationCommand(t *testing.T) {
	at := rendered("aaaa")
	for applied, want := range map[swarm.Applied]string{
		{Reason: "it moves from Docker", FromDocker: true}: "gitswarm import move shop --back",
		{Reason: swarm.InDocker, FromDocker: true}:         "gitswarm import move shop",
		{Reason: "git is down"}:                            "gitswarm stack resume shop",
	} {
		snap := oneStackOf(swarm.StackRecord{
			Head: at, Accepted: at, Healthy: at, Rollout: swarm.Rollout{ID: 1, To: at, Phase: swarm.PhaseHealthy},
			Applied: &applied,
			Problem: &swarm.Problem{Kind: swarm.ProblemApplied},
		}, runningTask("aaaa", swarm.TaskHealthy))
		snap.Now = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
		problems := New(snap).Problems
		if len(problems) != 1 || problems[0].Action.command != want {
			t.Errorf("got problems %+v, want command %s", problems, want)
		}
		if outcome, _ := problemOutcome(snap.Stacks[0]); !strings.HasSuffix(outcome.Text, "→ "+want) {
			t.Errorf("got wait outcome %q, want command %s", outcome.Text, want)
		}
	}
}

func TestLogsCommandNamesFailedService(t *testing.T) {
	for failedBy, want := range map[string]string{"web.1": "web", "relay@k3v9": "relay", "api.v2.10": "api.v2", "agent.v2@k3v9": "agent.v2"} {
		record := swarm.StackRecord{Name: "shop", Rollout: swarm.Rollout{FailedBy: failedBy}}
		task := swarm.Task{Service: swarm.NewServiceID("shop", want), Node: "n1", Revision: "main@sha1:0123456789"}
		task.Status.State = swarm.TaskFailed
		snap := Snapshot{Tasks: map[swarm.StackName][]swarm.Task{"shop": {task}}}
		if got := snap.logsAction(record, "main@sha1:9876543210").command; got != "gitswarm logs shop/"+want {
			t.Errorf("%s, taken over by a later commit: %s", failedBy, got)
		}
		if got := snap.logsAction(record, task.Revision).command; got != "gitswarm logs shop/"+want+" --revision 0123456" {
			t.Errorf("%s: %s", failedBy, got)
		}
	}
}

// The reasons are literals because existing Raft logs contain them.
func TestManualRollbackIsNotReportedAsFailure(t *testing.T) {
	good, bad := rendered("aaaa"), rendered("bbbb")
	for why, want := range map[string]string{"rolled back by ana": "HOLD", "rolled back": "HOLD", "web.1 exited 1": "FAIL"} {
		record := swarm.StackRecord{Head: bad, Accepted: good, Quarantine: []swarm.Quarantined{{Content: bad.Key(), Why: why}}}
		if got := (Snapshot{}).rolledBackProblem(record, Stack{Name: "shop"}); got.Code.Definition().Kind != want {
			t.Errorf("%q: got %+v, want kind %s", why, got, want)
		}
	}
}

func TestRolledBackCommitIsNamedAfterNewVariables(t *testing.T) {
	good, bad := rendered("aaaa"), rendered("bbbb")
	record := swarm.StackRecord{
		Head: bad, Accepted: good, Rollout: swarm.Rollout{To: good, Phase: swarm.PhaseHealthy},
		Quarantine: []swarm.Quarantined{{Content: "with the old variables", Revision: bad.Revision, Why: "web.1 exited 1"}},
	}
	if got := lastFailure(record); got.Revision != bad.Revision || got.Why != "web.1 exited 1" {
		t.Errorf("got %s and %q, want the commit that failed and its reason", got.Revision, got.Why)
	}
}

func TestShortenedOutputNamesCommandForFullOutput(t *testing.T) {
	at := rendered("aaaa")
	for message, want := range map[string]string{
		"exited 1\n": "web 0/1: web.1 exited 1",
		"unhealthy: Traceback:\n  File \"a.py\"\nOSError: no route to db": "web 0/1: web.1 unhealthy: OSError: no route to db (full output: gitswarm ps --all shop/web)",
		"unhealthy: Traceback:\n" + strings.Repeat("é", 150):              "web 0/1: web.1 unhealthy: " + strings.Repeat("é", 44) + "… (full output: gitswarm ps --all shop/web)",
	} {
		task := runningTask("aaaa", swarm.TaskFailed)
		task.Status.Message = message
		record := swarm.StackRecord{Head: at, Accepted: at, Healthy: at, Rollout: swarm.Rollout{ID: 1, To: at, Phase: swarm.PhaseHealthy}}
		snap := oneStackOf(record, task)
		snap.Now = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
		if problems := New(snap).Problems; len(problems) != 1 || problems[0].Text != want {
			t.Errorf("got problems %+v, want one with text %q", problems, want)
		}
	}
}
