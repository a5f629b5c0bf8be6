package manager

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// maxPrePulls limits the pre-pulls in the whole cluster. They share bandwidth with the pulls that
	// tasks wait for.
	maxPrePulls = 8

	prePullDebounce = 200 * time.Millisecond // also how often a pre-pull that must wait is tried again
)

// prePuller makes nodes pull and unpack a rollout's images before their replicas' turn. Pre-pulls are
// not recorded or retried: a task that finds no image pulls it, and reports the error.
type prePuller struct {
	*clusterState
	rollouts map[swarm.StackName]*rolloutPulls
	jobs     controller.Jobs // by node, so that each pre-pulls one image at a time
	slots    chan struct{}
}

// rolloutPulls holds the pre-pulls of one rollout.
type rolloutPulls struct {
	id        uint64
	ctx       context.Context
	cancel    context.CancelFunc
	requested map[imageOnNode]bool
}

type imageOnNode struct {
	manifest swarm.Digest
	node     swarm.NodeID
}

// prePullImages runs a prePuller until ctx is done.
func (l *leader) prePullImages(ctx context.Context) error {
	if l.agents.images == nil {
		return nil
	}
	p := &prePuller{
		clusterState: l.clusterState, rollouts: make(map[swarm.StackName]*rolloutPulls), slots: make(chan struct{}, maxPrePulls),
	}
	defer p.jobs.Wait()
	return controller.Run(ctx, l.log, controller.Controller{
		Name: "pre-pulls", Store: l.store, Keys: p.keys, Reconcile: p.reconcile, Debounce: prePullDebounce,
	})
}

func (p *prePuller) keys(changes store.Touched) (keys []string) {
	for _, name := range changedStacks(p.store.View(), changes) {
		keys = append(keys, string(name))
	}
	return keys
}

func (p *prePuller) reconcile(ctx context.Context, r controller.Request) (requeueAt time.Time, _ error) {
	name, view := swarm.StackName(r.Key), p.store.View()
	record, _ := view.Stack(name)
	rolling := record.Rollout.Phase == swarm.PhaseProgressing && record.Suspended == "" && !record.Removing
	if old := p.rollouts[name]; old != nil && (!rolling || old.id != record.Rollout.ID) {
		old.cancel()
		delete(p.rollouts, name)
	}
	if !rolling {
		return requeueAt, nil
	}
	from, _ := p.content(ctx, record.Healthy.Content) // the stack's own controller reports the errors
	to, _ := p.content(ctx, record.Accepted.Content)
	if from == nil || to == nil {
		return requeueAt, nil
	}
	if p.rollouts[name] == nil {
		pulls := &rolloutPulls{id: record.Rollout.ID, requested: make(map[imageOnNode]bool)}
		pulls.ctx, pulls.cancel = context.WithCancel(ctx)
		p.rollouts[name] = pulls
	}
	replicas := replicasByService(view, name)
	for _, service := range to.Services {
		if old, _ := from.Service(service.Name); old.Task.Manifest == service.Task.Manifest {
			continue
		}
		for _, node := range nodesAwaiting(view, service, replicas[service.Name]) {
			if !p.request(p.rollouts[name], node, service) {
				requeueAt = p.store.Now().Add(prePullDebounce)
			}
		}
	}
	return requeueAt, nil
}

// request starts a pre-pull unless it was started before. It returns false if it must wait for others.
func (p *prePuller) request(pulls *rolloutPulls, node swarm.NodeID, service swarm.Service) bool {
	image := imageOnNode{service.Task.Manifest, node}
	if pulls.requested[image] {
		return true
	}
	if p.jobs.Busy(string(node)) || len(p.slots) == maxPrePulls {
		return false
	}
	pulls.requested[image] = true
	p.slots <- struct{}{}
	p.jobs.Start(pulls.ctx, string(node), func(ctx context.Context) error {
		defer func() { <-p.slots }()
		command := wire.ImageCommand{Action: wire.ImagePrePull, Name: service.Task.Image, Manifest: service.Task.Manifest}
		if _, err := p.agents.images.ImageCommand(ctx, node, command); err != nil {
			p.log.Debug("failed to pre-pull an image", "image", service.Task.Image, "node", node, "err", err)
		}
		return nil
	})
	return true
}

// replicasByService returns the tasks of a stack's replicas that have neither ended nor been asked to.
func replicasByService(view *store.View, stack swarm.StackName) map[string][]*swarm.Task {
	replicas := make(map[string][]*swarm.Task)
	for task := range view.EachTask(stack) {
		if task.Run == nil && task.Status.State.Live() && task.Desired <= swarm.DesiredRun {
			replicas[task.Service.Name()] = append(replicas[task.Service.Name()], task)
		}
	}
	return replicas
}

// nodesAwaiting returns the nodes that have only old replicas of a service and can keep them, in the
// order of their slots. It returns none until a new replica is healthy, so an image that cannot
// start is not spread, and one node already has it to pass on.
func nodesAwaiting(view *store.View, service swarm.Service, replicas []*swarm.Task) (nodes []swarm.NodeID) {
	works, covered := false, make(map[swarm.NodeID]bool)
	for _, task := range replicas {
		if task.Spec == service.Spec {
			works = works || task.Status.State == swarm.TaskHealthy
			covered[task.Node] = true
		}
	}
	if !works {
		return nil
	}
	slices.SortFunc(replicas, func(a, b *swarm.Task) int { return cmp.Or(cmp.Compare(a.Slot, b.Slot), cmp.Compare(a.Node, b.Node)) })
	for _, task := range replicas {
		if covered[task.Node] {
			continue
		}
		covered[task.Node] = true
		if node, _ := view.Node(task.Node); node.Takes() && service.Fits(&node) {
			nodes = append(nodes, node.ID)
		}
	}
	return nodes
}
