package daemon

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/news"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestVolumeOfARemovedNodeIsOneProblem(t *testing.T) {
	got, _ := newAlertingLeader().watch(func(c *problemCluster) {
		c.backUp(time.Minute).Problem = "the node is gone"
		c.Nodes, c.Tasks["shop"] = c.Nodes[1:], c.Tasks["shop"][1:]
		c.addTask("db", 1, "", swarm.TaskNew, time.Minute)
	})
	if len(got.Problems) < 3 || got.Problems[0].Code != "volume-unavailable" {
		t.Fatalf("got %+v, want volume-unavailable with an outage and a failed backup", got.Problems)
	}
	for _, p := range got.Problems[1:] {
		if p.Cause != got.Problems[0].ID {
			t.Errorf("%s has the cause %q", p.ID, p.Cause)
		}
	}
}

func TestAlertCallsARenamedVolumeByItsNewName(t *testing.T) {
	_, alerts := newAlertingLeader().watch(func(c *problemCluster) {
		problemScenarios["backup-failed"].raise(c)
		c.VolumeNames = []swarm.VolumeName{{ID: "shop/data", Name: "shop/orders"}}
	})
	if text := messageFor(swarm.Receiver{}, alerts); !strings.HasPrefix(text, "volume shop/orders: not backed up") {
		t.Errorf("got %q", text)
	}
}

// removeStack leaves a preview in its place, because the fixture needs a record.
func removeStack(c *problemCluster) {
	c.Stacks, c.Tasks, c.Volumes = []swarm.StackRecord{{Name: "other", Source: "apps", Preview: &swarm.Preview{}}}, nil, nil
}

func stopStack(c *problemCluster) { c.stack().Stop.At, c.Tasks = c.ago(time.Hour), nil }

func TestAlertIsResolvedWhenItsSubjectGoesAway(t *testing.T) {
	for _, tt := range []struct {
		code status.Code
		then func(*problemCluster)
		want string
	}{
		{"node-down", func(c *problemCluster) { c.Nodes, c.task(2).Node = c.Nodes[:2], "w1" }, "w3"},
		{"source-unreadable", func(c *problemCluster) { c.Sources = nil }, "apps"},
		{"build-failed", removeStack, "shop"},
		{"stack-down", removeStack, "shop"},
		{"stack-down", stopStack, "shop"},
		{"cron-failed", nil, "shop/tidy"},
		{"backup-failed", nil, "shop/data"},
		{"backup-overdue", func(c *problemCluster) { c.backUp(72 * time.Hour); c.db().Backup, c.db().BackupOptOut.All = nil, true }, "shop/data"},
		{"floating-ip-down", nil, "192.0.2.10"},
	} {
		leader := newAlertingLeader()
		leader.watch(problemScenarios[tt.code].raise)
		leader.tracker = news.Tracker{}
		_, alerts := leader.watch(tt.then)
		if got, want := messageFor(swarm.Receiver{}, alerts), tt.want+": "+string(tt.code)+" is resolved"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		for key, state := range leader.notified {
			if !strings.HasPrefix(state, "healthy ") && !strings.HasPrefix(key, "problem ") {
				t.Errorf("%s: the alert %q is still %q", tt.code, key, state)
			}
		}
	}
}

func TestStartDoesNotRepeatAnOutageFromBeforeTheStop(t *testing.T) {
	leader := newAlertingLeader()
	leader.watch(problemScenarios["stack-down"].raise)
	leader.watch(stopStack)
	started := leader.now
	if _, alerts := leader.watch(func(c *problemCluster) { c.stack().Stop.Started = started }); messageFor(swarm.Receiver{}, alerts) != "" {
		t.Errorf("got %+v", alerts)
	}
}

func TestRecoveryHasTheCodeAndSubjectOfItsAlert(t *testing.T) {
	leader := newAlertingLeader()
	leader.watch(problemScenarios["cron-failed"].raise)
	_, alerts := leader.watch(cronSucceeds)
	if len(alerts) != 1 || alerts[0].Problem.Code != "cron-failed" || alerts[0].Problem.Subject != "shop" {
		t.Fatalf("got %+v", alerts)
	}
	if text := messageFor(swarm.Receiver{}, alerts); text != "cron job shop/tidy is healthy again" {
		t.Errorf("got %q", text)
	}
}

func TestBackupThatIsOverdueBecauseItFailsIsOneAlert(t *testing.T) {
	got, alerts := newAlertingLeader().watch(func(c *problemCluster) { c.backUp(72 * time.Hour).Problem = "exited 1" })
	if len(got.Problems) != 2 || got.Problems[1].Code != "backup-overdue" || got.Problems[1].Cause != got.Problems[0].ID {
		t.Fatalf("got %+v, want backup-failed and its consequence", got.Problems)
	}
	if text := messageFor(swarm.Receiver{}, alerts); !strings.Contains(text, "not backed up") || strings.Contains(text, "is overdue") {
		t.Errorf("got %q", text)
	}
	if text := messageFor(swarm.Receiver{On: []swarm.NotificationEvent{swarm.NewsBackupOverdue}}, alerts); !strings.Contains(text, "is overdue") {
		t.Errorf("a receiver of overdue backups got %q", text)
	}
}
