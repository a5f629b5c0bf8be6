package cutover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"github.com/gitswarm/gitswarm/internal/migrate/translate"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// A participant copies this node's volumes in a migration that another node coordinates. It only
// executes the coordinator's requests and makes no decisions.
type participant struct {
	*migration
	engine   *swarmEngine
	finished bool // the migration ended while no command was running on this node
}

// newParticipant returns this node's participant, or nil if this node is the coordinator. It fails
// if another node coordinates the migration and does not need this node.
func (m *migration) newParticipant(ctx context.Context) (*participant, error) {
	engine, ok := m.origin.(*swarmEngine)
	if !ok {
		return nil, nil
	}
	if err := engine.identifyNode(ctx); err != nil {
		return nil, err
	}
	state, err := engine.readClaim(ctx, m.stack)
	if err != nil {
		return nil, err
	}
	if _, listed := state.Parts[engine.node]; listed || m.record.By != "" {
		return &participant{migration: m, engine: engine, finished: !listed}, nil
	}
	return nil, engine.checkOwner(ctx, m.stack, state)
}

// run handles requests until the stack has been migrated or is running in Docker again. With
// --back, it waits for the reverse migration to begin.
func (p *participant) run(ctx context.Context, back bool) error {
	if p.finished {
		return p.leave(ctx, false)
	}
	defer p.watermark.startTouching(ctx)()
	for done := 0; ; {
		state, err := p.engine.readClaim(ctx, p.stack)
		if err != nil {
			return err
		}
		if _, listed := state.Parts[p.engine.node]; !listed {
			return p.leave(ctx, true)
		}
		if state.Turn != done {
			first := done == 0
			if first {
				if err := p.announce(ctx, state.By); err != nil {
					return err
				}
			}
			done = state.Turn
			stop := p.startHeartbeat(ctx, done)
			reqErr := p.handle(ctx, state)
			stop()
			if err := errors.Join(reqErr, p.acknowledge(context.WithoutCancel(ctx), done, reqErr)); err != nil {
				return err
			}
			if state.Ask == reqStay && !(first && back) {
				p.printf("%s is running in gitswarm with the volumes from this node", p.stack)
				return nil
			}
		}
		if err := sleep.For(ctx, pollInterval); err != nil {
			return errors.Join(err, p.acknowledge(context.WithoutCancel(ctx), done, errors.New("the command was interrupted on that node; run it there again")))
		}
	}
}

func (p *participant) announce(ctx context.Context, coordinatorID string) error {
	names, err := p.engine.hostnames(ctx)
	if err != nil {
		return err
	}
	var volumes []string
	for _, v := range p.volumes {
		volumes = append(volumes, v.name)
	}
	p.printf("Node %s coordinates the migration and must run the same command. Waiting for it, and copying this node's volumes: %s", names(coordinatorID), strings.Join(volumes, ", "))
	return nil
}

// startHeartbeat periodically reports to the coordinator that this node is still working on the
// request with the given sequence number.
func (p *participant) startHeartbeat(ctx context.Context, turn int) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for sleep.For(ctx, heartbeatInterval) == nil {
			_, _ = p.engine.updateClaim(ctx, p.stack, func(n *claimState) { // the next heartbeat may succeed
				if a, listed := n.Parts[p.engine.node]; listed && n.Turn == turn {
					a.Works++
					n.Parts[p.engine.node] = a
				}
			})
		}
	})
	return func() { cancel(); wg.Wait() }
}

// acknowledge reports the result of a request to the coordinator. If the coordinator has already
// sent a newer request, only a failure is reported.
func (p *participant) acknowledge(ctx context.Context, turn int, reqErr error) error {
	_, err := p.engine.updateClaim(ctx, p.stack, func(n *claimState) {
		if _, listed := n.Parts[p.engine.node]; !listed || n.Turn != turn && reqErr == nil {
			return
		}
		a := ack{Turn: turn}
		if reqErr != nil {
			a.Problem = reqErr.Error()
		}
		n.Parts[p.engine.node] = a
	})
	return err
}

func (p *participant) handle(ctx context.Context, state claimState) error {
	switch state.Ask {
	case reqCopy:
		return p.join(ctx, state.By)
	case reqRest:
		if err := p.beginWriting(); err != nil {
			return err
		}
		return p.volumes.copy(ctx, volume.forward)
	case reqStart:
		return p.advance()
	case reqStay:
		p.watermark.end()
		return p.savePhase(phaseMoved)
	case reqFetch:
		if err := p.fetchVolumes(ctx); err != nil {
			return err
		}
		if err := p.volumes.checkSpace(ctx, volume.reverse); err != nil {
			return err
		}
		return p.volumes.copy(ctx, volume.reverse)
	case reqReturn:
		return p.swapVolumes(ctx)
	}
	return fmt.Errorf("this version does not support the volume request %q; run `gitswarm cluster upgrade`", state.Ask)
}

// join makes the initial copy of the volumes while the stack is running in Docker and stopped in
// gitswarm.
func (p *participant) join(ctx context.Context, coordinatorID string) error {
	if p.record.Phase == phaseStarting && p.record.By == coordinatorID { // the same coordinator has abandoned whatever gitswarm wrote since
		if err := p.watermark.touch(); err != nil {
			return err
		}
	}
	if p.record.By = coordinatorID; p.record.Phase != phaseStopping { // left over from a migration whose end this node missed
		p.record.Phase = phaseNone
	}
	if err := p.createVolumes(ctx); err != nil {
		return err
	}
	if err := p.beginWriting(); err != nil {
		return err
	}
	if err := p.volumes.checkSpace(ctx, volume.forward); err != nil {
		return err
	}
	return p.copyFirst(ctx)
}

// beginWriting checks that gitswarm's volumes can be overwritten. It then activates the watermark,
// which marks the following writes as data from Docker.
func (p *participant) beginWriting() error {
	if p.watermark.active.Load() {
		return nil
	}
	if err := p.watermark.checkOverwrite(p.volumes); err != nil {
		return err
	}
	return p.watermark.begin()
}

// leave cleans up once no node claims the stack any more. Either the stack is running in Docker
// again, or an operator removed the claim because the coordinator is gone.
func (p *participant) leave(ctx context.Context, participated bool) error {
	stopped, err := p.stoppedServices(ctx)
	if err != nil {
		return err
	}
	mayRun := p.record.Phase == phaseStarting || p.record.Phase == phaseBack // the stack may have ended up in gitswarm
	switch {
	case p.record.Phase == phaseMoved || p.record.Phase == phaseReturning || mayRun && len(stopped) > 0:
		return errors.New("no node is migrating the stack, and gitswarm has the latest data; run the command on the node that migrated it. `gitswarm status` shows whether it is running")
	case p.record.Phase == phaseStarting && participated: // anything gitswarm has written since is abandoned
		if err := p.watermark.touch(); err != nil {
			return err
		}
	}
	p.watermark.end()
	if p.record.Partial {
		if err := p.volumes.discard(volume.forward); err != nil {
			return err
		}
	}
	p.record.Partial, p.record.By = false, ""
	if err := p.savePhase(phaseNone); err != nil {
		return err
	}
	if len(stopped) > 0 {
		return fmt.Errorf("no node is migrating the stack. Docker has all the data but is not running %s; start the services with `docker service scale`", strings.Join(stopped, ", "))
	}
	p.printf("%s is running in Docker; no migration is in progress", p.stack)
	return nil
}

// stoppedServices lists the services that were running in Docker when the migration began and are
// now stopped.
func (p *participant) stoppedServices(ctx context.Context) (names []string, err error) {
	found, err := p.engine.ServiceList(ctx, client.ServiceListOptions{Filters: make(client.Filters).Add("label", labelStack+"="+p.stack)})
	if err != nil {
		return nil, fmt.Errorf("list Docker services: %w", err)
	}
	if len(found.Items) == 0 {
		return slices.Sorted(maps.Keys(p.record.Replicas)), nil
	}
	for _, s := range found.Items {
		if p.record.Replicas[s.Spec.Name] > 0 && isScaledDown(s.Spec) {
			names = append(names, s.Spec.Name)
		}
	}
	return names, nil
}

// isScaledDown reports whether s runs no tasks. Either it has zero replicas, or it is a global
// service with a constraint that no node satisfies.
func isScaledDown(s swarm.ServiceSpec) bool {
	if s.Mode.Global != nil {
		return s.TaskTemplate.Placement != nil && slices.Contains(s.TaskTemplate.Placement.Constraints, translate.UnsatisfiableConstraint)
	}
	return s.Mode.Replicated != nil && s.Mode.Replicated.Replicas != nil && *s.Mode.Replicated.Replicas == 0
}
