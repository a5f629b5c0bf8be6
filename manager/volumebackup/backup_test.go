package volumebackup

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// serveRequests runs the request loop of Lead, without scheduled backups.
func (s *fixture) serveRequests() {
	s.current = s.term
	for {
		select {
		case call := <-s.calls:
			call(s.Context())
		case <-s.Context().Done():
			return
		}
	}
}

func TestBeginDoesNotJoinEarlierDump(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(t)
		go s.serveRequests()
		earlier := swarm.Backup{Volume: "shop/data", ID: "20261222-031500", Service: "shop/db", Node: "n2"}
		s.do(store.Command{PutBackup: &earlier})

		ctx, cancel := context.WithTimeout(t.Context(), 2*dumpPollInterval)
		defer cancel()
		if got, err := s.Begin(ctx, "shop/data", "ana"); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("during a dump, Begin returned backup %q and %v", got.ID, err)
		}

		earlier.Files = true
		s.do(store.Command{PutBackup: &earlier})
		if got, err := s.Begin(t.Context(), "shop/data", "ana"); err != nil || got.ID != earlier.ID {
			t.Errorf("while the service is stopped for a backup, Begin returned backup %q and %v", got.ID, err)
		}
	})
}

// firstDone is a context that calls run on the first call to Done, which is when Begin starts
// waiting.
type firstDone struct {
	context.Context
	run func()
}

func (c *firstDone) Done() <-chan struct{} {
	if run := c.run; run != nil {
		c.run = nil
		run()
	}
	return c.Context.Done()
}

func TestWaitingRequestsShareNextDump(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(t)
		go s.serveRequests()
		earlier := swarm.Backup{Volume: "shop/data", ID: "20261222-031500", Service: "shop/db", Node: "n2"}
		next := swarm.Backup{Volume: "shop/data", ID: "20261222-031600", Service: "shop/db", Node: "n2"}
		s.do(store.Command{PutBackup: &earlier})
		ctx := &firstDone{Context: t.Context(), run: func() {
			earlier.Ended = s.Store.Now()
			s.do(store.Command{PutBackup: &earlier})
			s.do(store.Command{PutBackup: &next})
		}}
		if got, err := s.Begin(ctx, "shop/data", "ana"); err != nil || got.ID != next.ID {
			t.Errorf("Begin returned backup %q and %v, want %s", got.ID, err, next.ID)
		}
	})
}

func TestRequestsFailOnFormerLeader(t *testing.T) {
	s := newFixture(t)
	s.do(store.Command{PutBackup: &swarm.Backup{Volume: "shop/dumping", ID: "20261222-031500", Service: "shop/db", Node: "n2"}})
	if err := s.Store.Close(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, volume := range []swarm.VolumeID{"shop/data", "shop/dumping"} {
		if _, err := s.Begin(ctx, volume, "ana"); !errors.Is(err, store.ErrNotLeader) {
			t.Errorf("Begin(%s) = %v, want ErrNotLeader", volume, err)
		}
	}
	if _, err := s.Restore(ctx, "shop/data", "", "", "ana"); !errors.Is(err, store.ErrNotLeader) {
		t.Errorf("Restore = %v, want ErrNotLeader", err)
	}
}
