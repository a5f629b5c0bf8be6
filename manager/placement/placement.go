// Package placement assigns cluster resources to the tasks of a stack: nodes, addresses, networks
// and published ports. It also runs the pre-flight checks before a rollout. It only reads the
// cluster state; its assignments become part of a command that the caller proposes.
package placement

import (
	"sync"

	"github.com/gitswarm/gitswarm/manager/allocator"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// Config configures a Placer.
type Config struct {
	Store  *store.Store                                // required
	Pool   allocator.Pool                              // optional: used if the cluster has no address pool
	Claims func(*store.View, swarm.Task) *swarm.Claims // required: resources of a task that has no recorded claims

	// Accepted returns the accepted revisions of all stacks. It is optional. When a stack waits for
	// a network or volume, Accepted is used to tell the user which other stack should create it.
	Accepted func(*store.View) []*swarm.Stack

	// Content reads a rendered stack, and returns nil for the empty digest. It is optional. Without it,
	// domains, aliases and ports are not handed over between stacks.
	Content func(swarm.Digest) (*swarm.Stack, error)

	// ViewStack returns a stack as the reconciler sees it. It must be set if Content is.
	ViewStack func(*store.View, swarm.StackName) (reconciler.View, error)
}

// A Placer tracks which cluster resources are in use and assigns free ones to tasks. Create one
// with New.
type Placer struct {
	store     *store.Store
	ownPool   allocator.Pool
	occupancy *occupancy
	accepted  func(*store.View) []*swarm.Stack
	content   func(swarm.Digest) (*swarm.Stack, error)
	viewStack func(*store.View, swarm.StackName) (reconciler.View, error)

	mu      sync.Mutex
	lacking map[swarm.StackName]bool // see Lacks
	crowded map[swarm.StackName]bool // last found waiting with reasonCrowded
}

// New returns a Placer for an open store.
func New(config Config) *Placer {
	accepted := config.Accepted
	if accepted == nil {
		accepted = func(*store.View) []*swarm.Stack { return nil }
	}
	return &Placer{
		store: config.Store, ownPool: config.Pool, occupancy: newOccupancy(config.Store, config.Claims), accepted: accepted,
		lacking: make(map[swarm.StackName]bool), crowded: make(map[swarm.StackName]bool), content: config.Content,
		viewStack: config.ViewStack,
	}
}

// Lacks reports whether the last call to Assign could not give a stack a published port, an address
// or a domain because another stack uses it.
func (p *Placer) Lacks(stack swarm.StackName) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lacking[stack]
}

func (p *Placer) setLacking(stack swarm.StackName, lacks bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if delete(p.lacking, stack); lacks {
		p.lacking[stack] = true
	}
}

// Nodes returns the nodes sorted by ID. The caller must not modify them.
func (p *Placer) Nodes() []swarm.Node { return p.occupancy.allNodes() }

// Load returns the number of tasks on each node, excluding those that are stopping.
func (p *Placer) Load() map[swarm.NodeID]int { return p.occupancy.load() }

// RollingBeside returns the number of other stacks that are rolling out.
func (p *Placer) RollingBeside(stack swarm.StackName) int { return p.occupancy.rollingBeside(stack) }

// PlacePlan fills in the node that each step of plan would be scheduled on. It returns the reason
// for the first task that cannot be scheduled, or "".
func (p *Placer) PlacePlan(view *store.View, stackView reconciler.View, plan *swarm.Plan) (refusal string) {
	simulated, placements := p.tryPlan(view, stackView, *plan)
	for i, placement := range placements {
		if placement.Node == "" && refusal == "" {
			refusal = placement.Why
		}
		step := &plan.Steps[simulated.steps[i]]
		if step.Node = placement.Node; placement.NoRoom != "" {
			step.Why += "; it stops before its replacement starts because no node has capacity for both: " + placement.NoRoom
		}
	}
	return refusal
}
