// Package traffic collects what the nodes' proxies see of rollouts: request counts by version, and how routes
// respond. It keeps them only in memory, because a new leader can ask the nodes again. It does not judge them;
// the reconciler does.
package traffic

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	pollInterval = 500 * time.Millisecond
	maxCounters  = 64 // per node and analysis; each restart of a proxy adds one
)

// Nodes queries the nodes' proxies.
type Nodes interface {
	// Traffic returns the reports of the nodes that responded, and the nodes that did not. It asks
	// those that serve routes or run tasks of the stacks.
	Traffic(ctx context.Context, stacks []swarm.StackName) (map[swarm.NodeID][]swarm.TrafficReport, map[swarm.NodeID]bool)
}

// Collector polls the nodes while any rollout has an analysis.
type Collector struct {
	wake controller.Signal

	mu          sync.Mutex
	stacks      map[swarm.StackName]map[analysis]counters
	unreachable map[swarm.NodeID]bool // replaced, never modified
}

type analysis struct {
	service string
	id      uint64
}

// counters holds the last report of each proxy process, including those that no longer exist.
type counters map[swarm.NodeID]map[uint64]swarm.Traffic

// NewCollector returns a Collector that tracks nothing.
func NewCollector() *Collector {
	return &Collector{wake: controller.NewSignal(), stacks: map[swarm.StackName]map[analysis]counters{}}
}

// Track starts or stops collecting for a stack, as its record requires. The zero record stands for
// a stack that was removed.
func (c *Collector) Track(stack swarm.StackName, record swarm.StackRecord) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := record.Rollout
	rolling := r.Phase == swarm.PhaseProgressing || r.Phase == swarm.PhaseRollingBack
	if !rolling || len(r.Analyses) == 0 || record.Frozen() {
		delete(c.stacks, stack)
		return
	}
	tracked := map[analysis]counters{}
	for _, a := range r.Analyses {
		key := analysis{a.Service, a.ID}
		if tracked[key] = c.stacks[stack][key]; tracked[key] == nil {
			tracked[key] = counters{}
		}
	}
	if len(c.stacks) == 0 { // otherwise it is polling already
		c.wake.Notify()
	}
	c.stacks[stack] = tracked
}

// Totals returns the cluster-wide counts of a stack by service, and the nodes that missed the last
// query. Services that no proxy has reported yet are absent.
func (c *Collector) Totals(stack swarm.StackName) (map[string]swarm.TrafficReport, map[swarm.NodeID]bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	totals := map[string]swarm.TrafficReport{}
	for key, nodes := range c.stacks[stack] {
		for _, processes := range nodes {
			for _, counts := range processes {
				totals[key.service] = swarm.TrafficReport{Analysis: key.id, Traffic: totals[key.service].Traffic.Plus(counts)}
			}
		}
	}
	return totals, c.unreachable
}

// Run polls the nodes until ctx is done.
func (c *Collector) Run(ctx context.Context, nodes Nodes) error {
	reconcile := func(ctx context.Context, _ controller.Request) (requeueAt time.Time, _ error) {
		c.mu.Lock()
		stacks := slices.Sorted(maps.Keys(c.stacks))
		c.mu.Unlock()
		if len(stacks) > 0 {
			c.record(nodes.Traffic(ctx, stacks))
			requeueAt = time.Now().Add(pollInterval)
		}
		return requeueAt, nil
	}
	return controller.Run(ctx, nil, controller.Controller{Name: "traffic", Wake: c.wake, Deferred: true, Reconcile: reconcile})
}

func (c *Collector) record(reports map[swarm.NodeID][]swarm.TrafficReport, unreachable map[swarm.NodeID]bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unreachable = unreachable
	for node, list := range reports {
		for _, r := range list {
			nodes := c.stacks[r.Service.Stack()][analysis{r.Service.Name(), r.Analysis}]
			if nodes == nil || len(nodes[node]) >= maxCounters {
				continue
			}
			if nodes[node] == nil {
				nodes[node] = map[uint64]swarm.Traffic{}
			}
			nodes[node][r.Counter] = r.Traffic
		}
	}
}
