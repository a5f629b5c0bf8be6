package main

import (
	"context"
	"os"
	"os/signal"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

// The run deploys the example, partitions the primary, and then updates and restores the database.
func TestPostgresHASurvivesAPartitionAndAnUpdate(t *testing.T) {
	if testing.Short() {
		t.Skip("takes about three minutes")
	}
	privileges.Require(t, privileges.Containers)
	const skipped = "lose-power,reboot,kill,lose-leader,upgrade,switchover,replace-node"
	o, err := parseOptions(strings.Fields("-scenario postgres-ha -seed 1 -rounds 1 -without "+skipped), t.Output())
	if err != nil {
		t.Fatal(err)
	}
	o.failoverMargin = time.Hour // the machine may be busy

	interrupted, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM) // cancelling it would exit the process
	if err := runSeeds(interrupted, o, t.Output()); err != nil {
		t.Fatal(err)
	}
}

func TestLostCommitIsFound(t *testing.T) {
	commits := []commit{{note: "a"}, {note: "b"}}
	if err := lostCommits(commits, map[string]bool{"a": true, "b": true, "unacknowledged": true}); err != nil {
		t.Error(err)
	}
	if lostCommits(commits, map[string]bool{"a": true, "unacknowledged": true}) == nil {
		t.Error("a lost commit was accepted")
	}
}

func TestOverlappingPrimariesAreFound(t *testing.T) {
	write := func(node string, timeline, at int) commit {
		return commit{node: node, timeline: timeline, acked: second(at)}
	}
	failover := []commit{write("n2", 2, 30), write("n1", 1, 1), write("", 0, 31), write("n2", 2, 32), write("n1", 3, 60)}
	if err := overlappingPrimaries(failover); err != nil {
		t.Error(err)
	}
	for name, planted := range map[string]commit{
		"the old primary continues":     write("n1", 1, 31),
		"two standbys are promoted":     write("n3", 2, 31),
		"the next primary begins early": write("n1", 3, 31),
	} {
		if overlappingPrimaries(append(slices.Clone(failover), planted)) == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

func TestLongestPauseCountsOneClientWithinThePeriod(t *testing.T) {
	commits := []commit{
		{client: appClient, acked: second(45)}, {client: pgbenchClient, acked: second(20)},
		{client: appClient, acked: second(11)}, {client: appClient, acked: second(500)},
	}
	for _, c := range []struct{ from, to, want int }{{10, 50, 34}, {30, 50, 15}, {10, 100, 55}, {100, 140, 40}} {
		if got := longestPause(commits, appClient, second(c.from), second(c.to)); got != time.Duration(c.want)*time.Second {
			t.Errorf("from %d to %d: got %s, want %ds", c.from, c.to, got, c.want)
		}
	}
}

func TestNeedlessFailoverIsFound(t *testing.T) {
	before := []server{{"n1", second(1), 4}, {"n2", second(2), 0}}
	if err := failedOver(before, []server{{"n1", second(1), 4}, {"n2", second(50), 0}}); err != nil {
		t.Error(err)
	}
	for name, after := range map[string][]server{
		"another primary":  {{"n1", second(1), 0}, {"n2", second(2), 5}},
		"a restart":        {{"n1", second(50), 4}, {"n2", second(2), 0}},
		"a newer timeline": {{"n1", second(1), 5}, {"n2", second(2), 0}},
	} {
		if failedOver(before, after) == nil {
			t.Errorf("%s was accepted", name)
		}
	}
}

func TestMisorderedUpdateIsFound(t *testing.T) {
	before := []server{{"n1", second(1), 4}, {"n2", second(2), 0}, {"n3", second(3), 0}}
	if err := misorderedUpdate(before, []server{{"n1", second(30), 0}, {"n2", second(10), 5}, {"n3", second(20), 0}}); err != nil {
		t.Error(err)
	}
	for name, after := range map[string][]server{
		"the primary first": {{"n1", second(10), 0}, {"n2", second(20), 5}, {"n3", second(30), 0}},
		"a skipped standby": {{"n1", second(30), 0}, {"n2", second(10), 5}, {"n3", second(3), 0}},
		"two failovers":     {{"n1", second(30), 0}, {"n2", second(10), 6}, {"n3", second(20), 0}},
	} {
		if misorderedUpdate(before, after) == nil {
			t.Errorf("%s was accepted", name)
		}
	}
}

func TestPgbenchLogNamesEachClientsTransactions(t *testing.T) {
	got, err := parsePgbenchLog("0 1 900 0 1010 5 40\n1 1 800 0 1011 0 35\n0 2 700 0 1012 0 50\n", 7)
	want := []commit{
		{note: "pgbench-7-0-1", client: pgbenchClient, acked: second(10).Add(5 * time.Microsecond)},
		{note: "pgbench-7-1-1", client: pgbenchClient, acked: second(11)},
		{note: "pgbench-7-0-2", client: pgbenchClient, acked: second(12)},
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v (%v), want %v", got, err, want)
	}
	if _, err := parsePgbenchLog("0 1 failed 0 10 5 40\n", 7); err == nil {
		t.Error("a failed transaction was counted")
	}
}
