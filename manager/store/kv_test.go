package store

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/swarm"
)

func putKey(stack swarm.StackName, key string, value []byte) kv.Write {
	return kv.Write{Stack: stack, Ops: []kv.Op{{Verb: kv.OpSet, Key: key, Value: value}}}
}

func writeKeys(writes ...kv.Write) Command {
	return Command{WriteKV: &writeKV{Limits: swarm.KVLimits{}.WithDefaults(), Writes: writes}}
}

// withLockedKey gives the stack shop a key that a session has locked.
func withLockedKey(l *log) *log {
	l.do(writeKeys(
		kv.Write{Stack: "shop", Create: &kv.Session{ID: "s", LockDelay: time.Second}},
		kv.Write{Stack: "shop", Ops: []kv.Op{{Verb: kv.OpLock, Key: "leader", Value: []byte("one"), Session: "s"}}},
	))
	return l
}

func TestWritingKeysWakesNoControlLoop(t *testing.T) {
	l := withLockedKey(withShop(t))
	if wantTouched(t, l.last, Touched{}); l.view().Keyspace("shop").LockHolder("leader") == nil {
		t.Error("the key is not locked")
	}
}

func TestKeysStayAsLongAsTheVolumesOfARemovedStack(t *testing.T) {
	l := withLockedKey(withShop(t))
	volumes := []swarm.KeptVolume{{ID: "shop/data", Node: "n1"}, {ID: "shop/data", Node: "n2"}}
	placed := l.decide(swarm.Decision{})
	placed.Decide.Volumes = volumes
	l.do(placed, Command{DropKeyspace: new(swarm.StackName("shop"))}) // ignored while the stack exists
	l.do(l.decide(swarm.Decision{Gone: true}))
	if k := l.view().Keyspace("shop"); k.Get("leader") == nil || k.SessionCount()+k.LockCount() != 0 || k.Orphan.IsZero() {
		t.Fatalf("after the removal: %+v", k)
	}
	l.do(accept("shop", "v2"))
	if k := l.view().Keyspace("shop"); k.Get("leader") == nil || !k.Orphan.IsZero() {
		t.Fatalf("after the stack returned: %+v", k)
	}
	l.do(l.decide(swarm.Decision{Gone: true}), Command{DropVolumes: volumes[:1]})
	if len(l.view().Keyspaces()) != 1 {
		t.Fatal("the keys were deleted while a volume remains")
	}
	l.do(Command{DropVolumes: volumes[1:]}, writeKeys(putKey("shop", "late", nil)))
	if len(l.view().Keyspaces()) != 0 {
		t.Error("the keys outlived the last volume")
	}
}

func TestAPreviewNeitherKeepsItsKeysNorTakesOverOthers(t *testing.T) {
	preview := accept("shop", "v1")
	preview.AcceptStacks.Source, preview.AcceptStacks.Stacks[0].Preview = "", &swarm.Preview{}

	l := newLog(t)
	l.do(preview)
	withLockedKey(l).do(l.decide(swarm.Decision{Gone: true}))
	if len(l.view().Keyspaces()) != 0 {
		t.Error("the keys outlived the preview")
	}

	l = withLockedKey(withShop(t))
	l.do(l.decide(swarm.Decision{Gone: true}), preview)
	l.do(l.decide(swarm.Decision{Gone: true}))
	if k := l.view().Keyspace("shop"); k.Get("leader") == nil || k.Orphan.IsZero() {
		t.Errorf("a preview of the same name left %+v", k)
	}
}

func TestKeysAndLocksFollowARename(t *testing.T) {
	l := withLockedKey(withShop(t))
	renamed := accept("store", "v2")
	renamed.AcceptStacks.Stacks[0].Was = "shop"
	l.do(renamed)
	if view := l.view(); len(view.Keyspaces()) != 1 || view.Keyspace("store").LockHolder("leader") == nil {
		t.Errorf("keyspaces: %+v", view.Keyspaces())
	}
}

func TestASnapshotHasKeysSessionsAndLockDelays(t *testing.T) {
	l := withLockedKey(withShop(t))
	l.do(writeKeys(kv.Write{Stack: "shop", Destroy: []string{"s"}}, kv.Write{Stack: "shop", Create: &kv.Session{ID: "next"}}))
	var snapshot bytes.Buffer
	if err := writeState(&snapshot, l.db.Txn(false)); err != nil {
		t.Fatal(err)
	}
	db, err := readState(&snapshot)
	if err != nil {
		t.Fatal(err)
	}
	lock := kv.Write{Ops: []kv.Op{{Verb: kv.OpLock, Key: "leader", Session: "next"}}}
	for wait, locks := range map[time.Duration]int{0: 0, time.Second: 1} {
		after, _, _ := newView(db).Keyspace("shop").Apply(lock, 0, l.view().Now().Add(wait), swarm.KVLimits{}.WithDefaults())
		if after.LockCount() != locks || after.Get("leader") == nil {
			t.Errorf("%v after the session ended: %d locks, entry %+v", wait, after.LockCount(), after.Get("leader"))
		}
	}
}

func TestLargeValuesDoNotPileUpInTheLog(t *testing.T) {
	s := newPlace(t).open(t)
	defer shut(t, s)
	propose(t, s, putSource("main"))
	propose(t, s, accept("shop", "v1"))
	value := make([]byte, swarm.MaxKVValueSize)
	for range maxKVLogBytes / len(value) {
		if _, err := s.WriteKV(t.Context(), s.LeaderTerm(), []kv.Write{putKey("shop", "large", value)}); err != nil {
			t.Fatal(err)
		}
	}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		first, _ := s.log.FirstIndex()
		last, _ := s.log.LastIndex()
		if last-first <= trailingLargeLog {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("the log still has entries %d to %d", first, last)
		}
	}
}

// https://github.com/etcd-io/etcd/issues/12528
func TestAWriteFromAnotherTermIsRejected(t *testing.T) {
	s := newPlace(t).open(t)
	defer shut(t, s)
	propose(t, s, putSource("main"))
	propose(t, s, accept("shop", "v1"))
	_, err := s.WriteKV(t.Context(), s.LeaderTerm()-1, []kv.Write{putKey("shop", "a", nil)})
	if !errors.Is(err, ErrStale) || s.View().Keyspace("shop").Get("a") != nil {
		t.Errorf("the write returned %v", err)
	}
}

// A follower that has fallen behind receives a snapshot instead of the writes.
func TestInstallingASnapshotWakesWatches(t *testing.T) {
	s := newPlace(t).open(t)
	defer shut(t, s)
	propose(t, s, putSource("main"))
	changed, stop := s.WatchKV("shop", kv.Scope{Key: "leader"})
	defer stop()
	s.machine.hold(withLockedKey(withShop(t)).db)
	if len(changed) == 0 {
		t.Error("the watch was not woken")
	}
}
