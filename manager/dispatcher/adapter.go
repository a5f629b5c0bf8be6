package dispatcher

import (
	"context"
	"errors"
	"time"

	"github.com/gitswarm/gitswarm/manager/internal/leases"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// raftLog is what the dispatcher needs beyond Store, which is released and cannot gain methods.
type raftLog interface {
	leases.Log
	LeaderTerm() uint64
	Now() time.Time // the cluster's time
	SetPresence(heard func(swarm.NodeID) bool)
}

var _ raftLog = (*store.Store)(nil)

func extendStore(released Store) raftLog {
	if full, ok := released.(raftLog); ok {
		return full
	}
	return minimalStore{}
}

// minimalStore confirms no term, so no lease is granted and no node is fenced.
type minimalStore struct{}

func (minimalStore) ConfirmTerm(context.Context) (uint64, error) { return 0, errors.ErrUnsupported }
func (minimalStore) Flush()                                      {}
func (minimalStore) LeaderTerm() uint64                          { return 0 }
func (minimalStore) Now() time.Time                              { return time.Now() }
func (minimalStore) SetPresence(func(swarm.NodeID) bool)         {}
