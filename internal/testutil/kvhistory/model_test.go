package kvhistory

import (
	"errors"
	"testing"
)

func TestCheckAcceptsOnlyLinearizableHistories(t *testing.T) {
	put := func(value string, outcome Outcome) Op { return Op{Kind: Put, Value: value, Outcome: outcome} }
	read := func(value, holder string) Op { return Op{Kind: Read, Version: Version{value, holder}, Outcome: OK} }
	cas := func(from, to string, outcome Outcome) Op {
		return Op{Kind: CAS, Version: Version{Value: from}, Value: to, Outcome: outcome}
	}
	by := func(session string, kind Kind, outcome Outcome) Op {
		return Op{Kind: kind, Session: session, Value: "v", Outcome: outcome}
	}
	for _, c := range []struct {
		name    string
		history History // one operation after another
		legal   bool
	}{
		{"stale read", History{put("1", OK), put("2", OK), read("1", "")}, false},
		{"deleted key returns", History{put("1", OK), {Kind: Delete, Outcome: OK}, read("1", "")}, false},
		{"unknown write never applied", History{put("1", OK), put("2", Unknown), read("1", "")}, true},
		{"unknown write applied late", History{put("1", Unknown), put("2", OK), read("2", ""), read("1", "")}, true},
		{"unknown write applied twice", History{put("1", Unknown), read("1", ""), put("2", OK), read("1", "")}, false},
		{"lost update", History{put("1", OK), cas("1", "2", OK), cas("1", "3", OK)}, false},
		{"CAS refused without reason", History{put("1", OK), cas("1", "2", Refused)}, false},
		{"two holders", History{by("a", Acquire, OK), by("b", Acquire, OK)}, false},
		{"release by another session", History{by("a", Acquire, OK), by("b", Release, OK)}, false},
		{"lock is lost", History{by("a", Acquire, OK), read("v", "")}, false},
		{"destroy releases", History{by("a", Acquire, OK), by("a", Destroy, OK), by("b", Acquire, OK), read("v", "b")}, true},
		{"destroyed session locks", History{by("a", Destroy, OK), by("a", Acquire, OK)}, false},
		{"session is lost", History{by("a", Acquire, NoSession)}, false},
	} {
		for i := range c.history {
			c.history[i].Call, c.history[i].Return = int64(2*i), int64(2*i+1)
		}
		if err := c.history.Check(); c.legal && err != nil || !c.legal && !errors.Is(err, ErrNotLinearizable) {
			t.Errorf("%s: got %v, want legal = %v", c.name, err, c.legal)
		}
	}
}
