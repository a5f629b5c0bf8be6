package standby

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestCopyStaysYoungerThanInterval(t *testing.T) {
	const interval = time.Minute
	start := time.Date(2026, 12, 21, 12, 0, 0, 0, time.UTC)
	for _, took := range []time.Duration{time.Millisecond, time.Second, 20 * time.Second} {
		// The worst case: the snapshot is taken at the start of a sync, and the next sync is a third slower.
		state := groupState{ended: start.Add(took), took: took}
		due := state.nextRoutineSync(start, interval)
		if age := due.Add(took * 4 / 3).Sub(start); age > interval || due.Sub(start) < interval/3 {
			t.Errorf("with syncs of %s, the next starts after %s and the copy gets %s old", took, due.Sub(start), age)
		}
	}
	slow := groupState{ended: start.Add(2 * interval), took: 2 * interval}
	if due := slow.nextRoutineSync(start, interval); !due.After(slow.ended) {
		t.Error("slow syncs follow each other without a break")
	}
}

func TestStrictestPolicyApplies(t *testing.T) {
	got := strictest(swarm.StandbyPolicy{Interval: time.Minute, MaxDataLoss: time.Hour}, &swarm.StandbyPolicy{Interval: time.Second, MaxPause: time.Second})
	if want := (swarm.StandbyPolicy{Interval: time.Second, MaxPause: time.Second, MaxDataLoss: time.Hour}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestOnlyTheDestinationsFailuresCountAgainstIt(t *testing.T) {
	m := memory{failed: map[swarm.NodeID]int{}}
	m.noteFailure("to", &swarm.SyncError{Failure: swarm.SyncNoSpace, Node: "from"})
	m.noteFailure("to", &swarm.SyncError{Failure: swarm.SyncPauseTooLong, Node: "from"})
	if m.failed["to"] != 0 {
		t.Errorf("failures of the source count %d times against the destination", m.failed["to"])
	}
	if m.noteFailure("to", &swarm.SyncError{Failure: swarm.SyncNoSpace, Node: "to"}); m.failed["to"] < maxFailures {
		t.Error("a full destination is tried again before other nodes")
	}
}
