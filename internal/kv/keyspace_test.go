package kv

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/gitswarm/gitswarm/swarm"
)

// history applies writes to a keyspace. All of them share one log entry, as in a batch.
type history struct {
	*Keyspace
	now    time.Time
	limits swarm.KVLimits
}

func newHistory() *history {
	return &history{Keyspace: new(Keyspace), now: time.Unix(1e9, 0), limits: swarm.KVLimits{}.WithDefaults()}
}

func (h *history) apply(w Write) (response Response, changed []Scope) {
	h.Keyspace, response, changed = h.Apply(w, 10, h.now, h.limits)
	return response, changed
}

// want runs a transaction and checks the code of its first failure; 0 means success.
func (h *history) want(t *testing.T, code Code, ops ...Op) Response {
	t.Helper()
	response, _ := h.apply(Write{Ops: ops})
	var got Code
	if len(response.Failed) > 0 {
		got = response.Failed[0].Code
	}
	if got != code {
		t.Fatalf("%+v: code %d, want %d: %v", ops, got, code, response.Failed)
	}
	return response
}

func set(key, value string) Op    { return Op{Verb: OpSet, Key: key, Value: []byte(value)} }
func lock(key, session string) Op { return Op{Verb: OpLock, Key: key, Session: session} }

func TestCheckAndSetNeedsTheCurrentIndex(t *testing.T) {
	h := newHistory()
	h.want(t, Conflict, Op{Verb: OpCAS, Key: "a", Index: 7})
	first := h.want(t, 0, Op{Verb: OpCAS, Key: "a"}).Entries[0]
	h.want(t, Conflict, Op{Verb: OpCAS, Key: "a"})
	second := h.want(t, 0, Op{Verb: OpCAS, Key: "a", Index: first.ModifyIndex}).Entries[0]
	if second.ModifyIndex <= first.ModifyIndex || second.CreateIndex != first.CreateIndex {
		t.Errorf("indexes went from %+v to %+v", first, second)
	}
	h.want(t, Conflict, Op{Verb: OpCAS, Key: "a", Index: first.ModifyIndex})
	h.want(t, Conflict, Op{Verb: OpDeleteCAS, Key: "a"})
	h.want(t, 0, Op{Verb: OpDeleteCAS, Key: "a", Index: second.ModifyIndex})
	h.want(t, 0, Op{Verb: OpCheckNotExists, Key: "a"})
}

func TestALockHasOneHolderAndIsAdvisory(t *testing.T) {
	h := newHistory()
	h.apply(Write{Create: &Session{ID: "s1"}})
	h.apply(Write{Create: &Session{ID: "s2"}})
	h.want(t, InvalidSession, lock("a", "s3"))
	h.want(t, InvalidSession, lock("a", ""))
	h.want(t, 0, lock("a", "s1"), lock("a", "s1"), set("a", "by anyone"))
	if entry := h.Get("a"); entry.LockIndex != 1 || h.LockHolder("a").ID != "s1" {
		t.Errorf("entry is %+v", entry)
	}
	h.want(t, Conflict, lock("a", "s2"))
	h.want(t, Conflict, Op{Verb: OpUnlock, Key: "a", Session: "s2"})
	h.want(t, 0, Op{Verb: OpUnlock, Key: "a", Session: "s1"})
	h.want(t, Conflict, Op{Verb: OpUnlock, Key: "a"})
	h.want(t, 0, lock("a", "s2"), Op{Verb: OpCheckSession, Key: "a", Session: "s2"})
	h.apply(Write{Destroy: []string{"s1"}})
	if entry := h.Get("a"); entry.LockIndex != 2 || entry.Session != "s2" {
		t.Errorf("after the former holder ended, the entry is %+v", entry)
	}
}

func TestTheEndOfASessionFreesItsKeysAfterTheLockDelay(t *testing.T) {
	for _, deleteKeys := range []bool{false, true} {
		h := newHistory()
		h.apply(Write{Create: &Session{ID: "old", LockDelay: 15 * time.Second, DeleteKeys: deleteKeys}})
		h.apply(Write{Create: &Session{ID: "new"}})
		h.want(t, 0, lock("a", "old"))
		h.apply(Write{Destroy: []string{"old"}})
		if entry := h.Get("a"); (entry == nil) != deleteKeys || h.LockCount() != 0 {
			t.Errorf("with DeleteKeys %v, the entry is %+v", deleteKeys, entry)
		}
		h.now = h.now.Add(15*time.Second - 1)
		h.want(t, Conflict, lock("a", "new"))
		h.now = h.now.Add(1)
		h.want(t, 0, lock("a", "new"))
	}
}

func TestEndingASessionWithManyLocksReportsFewChanges(t *testing.T) {
	h := newHistory()
	h.apply(Write{Create: &Session{ID: "s"}})
	for i := range 1000 {
		h.want(t, 0, lock(fmt.Sprint(i), "s"))
	}
	_, changed := h.apply(Write{Destroy: []string{"s"}})
	if len(changed) > MaxOps || !slices.ContainsFunc(changed, Scope{Key: "999"}.Overlaps) || !slices.ContainsFunc(changed, Scope{Sessions: true}.Overlaps) {
		t.Errorf("%d changes, beginning with %+v", len(changed), changed[0])
	}
}

func TestAFailedTransactionChangesNothingAndNamesEachFailure(t *testing.T) {
	h := newHistory()
	h.want(t, 0, set("a", "1"))
	before := h.Keyspace
	failed := h.want(t, Conflict, set("a", "2"), Op{Verb: OpGet, Key: "b"}, Op{Verb: OpDeleteTree}, Op{Verb: OpCheckIndex, Key: "a", Index: 1}).Failed
	if len(failed) != 2 || failed[0].Op != 1 || failed[1].Op != 3 || h.Keyspace != before || string(h.Get("a").Value) != "1" {
		t.Errorf("failures %+v left %+v", failed, h.Get("a"))
	}
}

func TestAFullKeyspaceStillAcceptsWritesThatDoNotGrowIt(t *testing.T) {
	h := newHistory()
	h.limits = swarm.KVLimits{ValueSize: 10, TotalSize: 2 * (entryOverhead + 11), Sessions: 1}
	h.want(t, TooLarge, set("a", "12345678901"))
	h.want(t, 0, set("a", "1234567890"), set("b", "1234567890"))
	h.want(t, TooLarge, set("c", ""))
	h.apply(Write{Create: &Session{ID: "s1"}})
	if response, _ := h.apply(Write{Create: &Session{ID: "s2"}}); len(response.Failed) != 1 || response.Failed[0].Code != Throttled {
		t.Errorf("a second session: %+v", response)
	}
	h.limits.TotalSize = 1
	h.want(t, 0, lock("a", "s1"), Op{Verb: OpDelete, Key: "b"})
}

func TestATransactionCannotReturnTheKeyspaceManyTimes(t *testing.T) {
	h := newHistory()
	h.want(t, 0, set("a", strings.Repeat("x", swarm.MaxKVValueSize)))
	all := Op{Verb: OpGetTree}
	if got := h.Read(Request{Method: Txn, Ops: slices.Repeat([]Op{all}, MaxOps)}); len(got.Failed) != 1 || got.Failed[0].Code != TooLarge {
		t.Errorf("got %d entries and %v", len(got.Entries), got.Failed)
	}
}

func TestKeysAreListedUpToTheSeparator(t *testing.T) {
	h := newHistory()
	h.want(t, 0, set("web/a", ""), set("web/b/1", ""), set("web/b/2", ""), set("web/b.txt", ""), set("webby", ""), set("x", ""))
	for _, c := range [][3]string{
		{"web/", "/", "web/a web/b.txt web/b/"},
		{"web", "/", "web/ webby"},
		{"web/b", "", "web/b.txt web/b/1 web/b/2"},
		{"", "/b", "web/a web/b webby x"},
	} {
		if got := strings.Join(h.Read(Request{Method: ListKeys, Key: c[0], Separator: c[1]}).Keys, " "); got != c[2] {
			t.Errorf("prefix %q, separator %q: got %q, want %q", c[0], c[1], got, c[2])
		}
	}
}

func drawWrite(t *rapid.T, step int) Write {
	session := rapid.Custom(func(t *rapid.T) string { return fmt.Sprint("s", rapid.IntRange(0, 5).Draw(t, "session")) })
	switch rapid.IntRange(0, 5).Draw(t, "kind") {
	case 0:
		return Write{Create: &Session{ID: fmt.Sprint("s", step), DeleteKeys: rapid.Bool().Draw(t, "delete"), LockDelay: time.Second}}
	case 1:
		return Write{Destroy: []string{session.Draw(t, "id")}}
	}
	return Write{Ops: rapid.SliceOfN(rapid.Custom(func(t *rapid.T) Op {
		return Op{
			Verb: rapid.SampledFrom([]Verb{OpSet, OpSet, OpCAS, OpLock, OpLock, OpUnlock, OpDelete, OpDeleteTree}).Draw(t, "verb"),
			Key:  rapid.StringMatching("[ab]{1,2}").Draw(t, "key"), Value: make([]byte, rapid.IntRange(0, 3).Draw(t, "size")), Session: session.Draw(t, "id"),
		}
	}), 1, 3).Draw(t, "ops")}
}

// Blocking queries rely on this: a changed result has a greater index, and its watch is woken.
func TestEveryChangeOfAResultRaisesItsIndexAndOverlapsItsScope(t *testing.T) {
	reads := []Request{{Method: ListSessions}}
	for _, key := range []string{"", "a", "b", "aa", "ab"} {
		reads = append(reads, Request{Method: Get, Key: key}, Request{Method: List, Key: key})
	}
	rapid.Check(t, func(t *rapid.T) {
		h := newHistory()
		for step := range 30 {
			old := h.Keyspace
			records := slices.Collect(old.Records())
			_, changed := h.apply(drawWrite(t, step))
			h.now = h.now.Add(time.Second / 2)
			for _, r := range reads {
				before, after := old.Read(r), h.Read(r)
				differs := !reflect.DeepEqual(before.Entries, after.Entries) || !reflect.DeepEqual(before.Sessions, after.Sessions)
				if after.Index < before.Index || differs && (after.Index == before.Index || !slices.ContainsFunc(changed, r.Scope().Overlaps)) {
					t.Fatalf("%+v went from %+v to %+v with the changes %+v", r, before, after, changed)
				}
			}
			if !reflect.DeepEqual(records, slices.Collect(old.Records())) {
				t.Fatal("the write modified the previous keyspace")
			}
			checkReload(t, h.Keyspace)
		}
	})
}

func TestABatchEqualsItsWritesOneByOneAndLeavesItsOriginUnchanged(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := newHistory()
		h.limits.TotalSize = 4 * (entryOverhead + 3) // so that writes also fail for their size
		origin := new(Keyspace)
		for round := range 5 {
			records, batch := slices.Collect(origin.Records()), Batch{Keyspace: origin}
			for step := range 6 {
				w := drawWrite(t, 6*round+step)
				want, wantChanged := h.apply(w)
				got, changed := batch.Apply(w, 10, h.now, h.limits)
				if !reflect.DeepEqual(got, want) || !slices.Equal(changed, wantChanged) ||
					!reflect.DeepEqual(slices.Collect(batch.Records()), slices.Collect(h.Records())) {
					t.Fatalf("%+v gave %+v and %+v in a batch, but %+v and %+v alone", w, got, batch.Keyspace, want, h.Keyspace)
				}
			}
			if !reflect.DeepEqual(records, slices.Collect(origin.Records())) {
				t.Fatal("the batch modified the keyspace that it started with")
			}
			origin = batch.Keyspace
		}
	})
}

// checkReload compares what a keyspace maintains incrementally with what a snapshot of it gives.
func checkReload(t *rapid.T, k *Keyspace) {
	loaded := NewKeyspace(k.Header)
	for record := range k.Records() {
		loaded.Load(record)
		if record.Entry != nil && record.Entry.Session != "" && k.Session(record.Entry.Session) == nil {
			t.Fatalf("%+v is locked by a session that has ended", record.Entry)
		}
	}
	if loaded.Size() != k.Size() || !slices.Equal(slices.Collect(loaded.locks.values("")), slices.Collect(k.locks.values(""))) ||
		!reflect.DeepEqual(slices.Collect(loaded.Records()), slices.Collect(k.Records())) {
		t.Fatalf("a snapshot of %+v loads as %+v", k, loaded)
	}
}

func TestADeletionRaisesOnlyTheIndexOfItsPrefixUntilItIsEvicted(t *testing.T) {
	h := newHistory()
	index := func(prefix string) uint64 { return h.Read(Request{Method: List, Key: prefix}).Index }
	h.want(t, 0, set("config/a", ""), set("old/a", ""))
	h.want(t, 0, Op{Verb: OpDeleteTree, Key: "old"})
	config, old := index("config/"), index("old/")
	for range 2 * maxTombstones {
		h.want(t, 0, set("locks/a", ""), Op{Verb: OpDelete, Key: "locks/a"})
	}
	if index("config/") != config || old <= config {
		t.Errorf("the index of config/ went from %d to %d; that of old/ is %d", config, index("config/"), old)
	}
	for i := range 2 * maxTombstones {
		key := fmt.Sprint("jobs/", i)
		h.want(t, 0, set(key, ""), Op{Verb: OpDelete, Key: key})
	}
	if index("old/") < old || len(h.Tombstones) != maxTombstones {
		t.Errorf("the index of old/ went from %d to %d with %d tombstones", old, index("old/"), len(h.Tombstones))
	}
}

func TestRewritingAValueKeepsItsIndex(t *testing.T) {
	h := newHistory()
	index := func(op Op) uint64 { return h.want(t, 0, op).Entries[0].ModifyIndex }
	flagged := set("a", "1")
	flagged.Flags = 1
	if first, same, changed := index(set("a", "1")), index(set("a", "1")), index(flagged); same != first || changed <= first {
		t.Errorf("indexes: %d, then %d for the same value, then %d with other flags", first, same, changed)
	}
}
