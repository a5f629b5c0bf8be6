package manager

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/blobs"
	"github.com/gitswarm/gitswarm/manager/internal/builds"
	"github.com/gitswarm/gitswarm/manager/internal/clusterimages"
	"github.com/gitswarm/gitswarm/manager/internal/standby"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/registry"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// contentCacheSize is the number of decoded stack definitions to cache. It is enough for the
// accepted and the last healthy revision of 2,000 stacks, which is more than one scheduling pass
// reads.
const contentCacheSize = 4000

// clusterState gives the parts of a manager shared access to the cluster: the Raft store, blobs,
// registries and the state derived from them.
type clusterState struct {
	config   Config
	agents   agents
	store    *store.Store
	blobs    *blobs.Blobs
	registry *registry.Client
	images   *clusterimages.Controller
	contents *lru.Cache[swarm.Digest, *swarm.Stack]
	placer   *placement.Placer
	log      *slog.Logger

	// allocating serializes the allocation of subnets, VNIs, addresses and ports. It must be held
	// from reading the current allocations until the new ones are committed.
	allocating lock

	// admitting is held while an admitted change is written.
	admitting lock

	// outdatedPlans has the IDs of pending plans whose approval was refused, until they are made again.
	outdatedPlans sync.Map

	attached attachedRuns
	updates  imageUpdates

	standby atomic.Pointer[standby.Controller] // nil unless this manager leads
	builds  atomic.Pointer[builds.Controller]  // nil unless this manager leads
}

// lock is a channel-based mutex. It is used where the holder may wait on a timer, for example
// during a Raft proposal. Goroutines blocked on a sync.Mutex would stall the simulated clock in
// tests.
type lock chan struct{}

func (l lock) Lock()   { l <- struct{}{} }
func (l lock) Unlock() { <-l }

func newClusterState(config Config) (*clusterState, error) {
	contents, err := lru.New[swarm.Digest, *swarm.Stack](contentCacheSize)
	if err != nil {
		return nil, fmt.Errorf("create stack cache: %w", err)
	}
	s := &clusterState{allocating: make(lock, 1), admitting: make(lock, 1), config: config, store: config.Store, blobs: config.Blobs, registry: config.Registry, contents: contents, log: config.Log}
	s.agents = adaptAgents(config.Agents)
	s.placer = placement.New(placement.Config{Store: config.Store, Pool: config.Pool, Claims: s.claimsOf, Accepted: s.acceptedStacks})
	s.images = s.newImageController()
	return s, nil
}

// propose commits a command to the Raft log.
func (s *clusterState) propose(ctx context.Context, command store.Command) error {
	_, err := s.store.Propose(ctx, command)
	return err
}

// now returns the wall clock time in UTC, as stored in the Raft log.
func (s *clusterState) now() time.Time { return time.Now().UTC() }

// content returns the rendered stack with the given digest, or nil if digest is empty. Content is
// immutable, so decoded stacks are cached.
func (s *clusterState) content(ctx context.Context, digest swarm.Digest) (*swarm.Stack, error) {
	if digest == "" {
		return nil, nil
	}
	if stack, cached := s.contents.Get(digest); cached {
		return stack, nil
	}
	data, err := s.blobs.Get(ctx, digest)
	if err != nil {
		return nil, err
	}
	stack := new(swarm.Stack)
	if err := codec.Decode(data, stack); err != nil {
		return nil, err
	}
	s.contents.Add(digest, stack)
	return stack, nil
}

// put encodes v and stores it as a blob.
func (s *clusterState) put(ctx context.Context, v any) (swarm.Digest, error) {
	data, err := codec.Encode(v)
	if err != nil {
		return "", err
	}
	return s.blobs.Put(ctx, data)
}

// serviceOfTask returns the service that task was created from.
func (s *clusterState) serviceOfTask(view *store.View, task swarm.Task) (swarm.Service, bool) {
	record, found := view.Stack(task.Service.Stack())
	if !found {
		return swarm.Service{}, false
	}
	name, spec := task.Service.Name(), task.Spec
	if task.IsPreStart() {
		name = task.Run.Step
	} else if task.Run != nil {
		spec = task.Run.Of
	}
	for _, digest := range []swarm.Digest{record.Accepted.Content, record.Healthy.Content} {
		stack, err := s.content(context.Background(), digest)
		if err != nil {
			continue
		}
		if service, ok := stack.Service(name); ok && service.Spec == spec {
			return service, true
		}
	}
	return swarm.Service{}, false
}

// claimsOf computes the resources and ports that a task reserves from its service's definition.
// This is needed for tasks created by builds that did not store Task.Claims.
func (s *clusterState) claimsOf(view *store.View, task swarm.Task) *swarm.Claims {
	service, found := s.serviceOfTask(view, task)
	if !found {
		return nil
	}
	return &swarm.Claims{Resources: service.Reservations, Ports: service.Task.HostPorts}
}
