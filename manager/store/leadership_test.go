package store

import (
	"context"
	"errors"
	"testing"
	"time"
)

func TestWhileLeaderEndsWithLeadership(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, m *managers) {
		leader := m.leader()
		parent, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		ctx, stop := m.stores[leader].WhileLeader(parent)
		defer stop()

		time.Sleep(10 * time.Second)
		if ctx.Err() != nil {
			t.Fatalf("canceled on the leader: %v", context.Cause(ctx))
		}
		m.sever(leader, true)
		<-ctx.Done()
		if cause := context.Cause(ctx); !errors.Is(cause, ErrNotLeader) {
			t.Errorf("cause after a partition = %v, want ErrNotLeader", cause)
		}
	})
}

func TestResponsesToEarlierHeartbeatsDoNotConfirmALeader(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, m *managers) {
		leader := m.leader()
		deliver := make(chan struct{})
		m.fabric.afterRead.Store(new(func() { <-deliver }))
		time.Sleep(200 * time.Millisecond) // both followers respond to a heartbeat
		m.sever(leader, true)

		time.AfterFunc(10*time.Millisecond, func() { close(deliver) })
		if _, err := m.stores[leader].ReadIndex(t.Context()); !errors.Is(err, ErrNotLeader) {
			t.Errorf("ReadIndex after a partition = %v, want ErrNotLeader", err)
		}
	})
}
