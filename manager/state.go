package manager

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/manager/blobs"
	"github.com/gitswarm/gitswarm/manager/internal/builds"
	"github.com/gitswarm/gitswarm/manager/internal/clusterimages"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/internal/state"
	"github.com/gitswarm/gitswarm/manager/internal/volumeops"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/registry"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// clusterState gives the parts of a manager shared access to the cluster: the Raft store, blobs,
// registries and the state derived from them.
type clusterState struct {
	config   Config
	agents   agents
	store    *store.Store
	blobs    *blobs.Blobs
	registry *registry.Client
	images   *clusterimages.Controller
	state    *state.Cluster // not embedded, because Manager would export its methods
	volumes  *volumeops.Controller
	placer   *placement.Placer
	log      *slog.Logger

	allocating, admitting state.Mutex // those of state

	attached attachedRuns
	updates  imageUpdates

	builds atomic.Pointer[builds.Controller] // nil unless this manager leads
}

func newClusterState(config Config) (*clusterState, error) {
	cluster, err := state.New(config.Store, config.Blobs, config.Pool)
	if err != nil {
		return nil, err
	}
	s := &clusterState{
		config: config, agents: adaptAgents(config.Agents), state: cluster,
		store: config.Store, blobs: config.Blobs, registry: config.Registry, log: config.Log,
		placer: cluster.Placer, allocating: cluster.Allocating, admitting: cluster.Admitting,
	}
	s.volumes = volumeops.New(cluster,
		volumeops.Agents{Volumes: s.agents.volumes, Sync: s.agents.sync, Standby: s.agents.standby},
		RegistryAccess(s.store, s.blobs), s.log)
	s.images = s.newImageController()
	return s, nil
}

// now returns the wall clock time in UTC, as stored in the Raft log.
func (s *clusterState) now() time.Time { return time.Now().UTC() }

// The functions below are shorthand for those of package state.

func (s *clusterState) propose(ctx context.Context, command store.Command) error {
	return s.state.Propose(ctx, command)
}

func (s *clusterState) content(ctx context.Context, digest swarm.Digest) (*swarm.Stack, error) {
	return s.state.Content(ctx, digest)
}

func (s *clusterState) put(ctx context.Context, v any) (swarm.Digest, error) {
	return s.state.Put(ctx, v)
}

func (s *clusterState) acceptedStacks(view *store.View) []*swarm.Stack {
	return s.state.AcceptedStacks(view)
}

func (s *clusterState) serviceOfTask(view *store.View, task swarm.Task) (swarm.Service, bool) {
	return s.state.ServiceOfTask(view, task)
}

func (s *clusterState) viewStack(ctx context.Context, view *store.View, name swarm.StackName) (reconciler.View, bool, error) {
	return s.state.ViewStack(ctx, view, name)
}

func (s *clusterState) mountedOn(view *store.View, node swarm.NodeID, ids []swarm.VolumeID) []swarm.Task {
	return s.state.MountedOn(view, node, ids)
}

func (s *clusterState) userOf(view *store.View, volume swarm.KeptVolume) swarm.TaskID {
	return s.state.UserOf(view, volume)
}

func (s *clusterState) references(ctx context.Context, view *store.View) *ownership.References {
	return s.state.References(ctx, view)
}

func isLost(view *store.View, id swarm.NodeID) bool {
	return state.IsLost(view, id)
}

func hostname(view *store.View, id swarm.NodeID) string {
	return state.Hostname(view, id)
}

func lockHolders(keyspace *kv.Keyspace, stacks ...*swarm.Stack) map[string]swarm.TaskID {
	return state.LockHolders(keyspace, stacks...)
}

func rebalances(stack *swarm.Stack) bool {
	return state.Rebalances(stack)
}
