package dockerapi

import (
	"context"
	"iter"
	"net/http"
	"time"

	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// LocalManager is the manager running on this node. Reads are served from its local state and do
// not require other managers to be reachable.
type LocalManager struct {
	Node     swarm.NodeID
	View     func() View
	Changes  func() Changes
	Blobs    api.Blobs
	Managers api.Managers
	Control  http.Handler // the control API, as served on the node's socket

	Granted func(swarm.ServiceID) bool // whether a service has the docker-api grant; nil means that none has
}

// View is a snapshot of the cluster. Callers must not modify the values that it returns.
type View interface {
	Now() time.Time
	Cluster() (swarm.Cluster, bool)
	Stacks() []swarm.StackRecord
	Stack(swarm.StackName) (swarm.StackRecord, bool)
	EachTask(swarm.StackName) iter.Seq[*swarm.Task]
	EndpointsOf(swarm.StackName) []swarm.Endpoint
	Networks() []swarm.AllocatedNetwork
	Nodes() []swarm.Node
	Secrets() []store.ExternalSecret
	// Events returns the events after the given Raft index, oldest first. The limit caps their
	// number, and 0 returns all retained events.
	Events(since uint64, limit int) []swarm.Event
}

// Changes is a subscription to stack changes. Take returns the stacks that were changed or removed
// since the last call, and a channel that is closed on the next change. A View obtained after Take
// reflects at least those changes.
type Changes interface {
	Take() (stacks []swarm.StackName, everything bool, more <-chan struct{})
	Close()
}

// leader returns the leader's node ID, or "" if it is unknown.
func (m *LocalManager) leader() swarm.NodeID {
	leader, _ := m.Managers.Leader()
	return leader.Node
}

// waitForCatchUp waits until the local state includes writes just committed by the leader.
func (m *LocalManager) waitForCatchUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	_ = m.Managers.Confirm(ctx) // without a leader, serve the local state as is
}

const catchUpTimeout = 2 * time.Second
