package cutover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// forward migrates the stack from Docker to gitswarm.
func (m *migration) forward(ctx context.Context) error {
	switch m.record.Phase {
	case phaseMoved:
		_, err := m.coordinator().send(ctx, reqStay) // the participants are still waiting if the previous run was killed before notifying them
		return errors.Join(errors.New("the stack is already running in gitswarm; use --back to return it to Docker"), err)
	case phaseReturning, phaseBack:
		return errors.New("the stack is being returned to Docker; run the command with --back to finish that first")
	case phaseStarting: // gitswarm may have written data, which must not be overwritten; only --back returns it to Docker
		m.printf("resuming an interrupted migration: starting the stack in gitswarm")
		if err := m.stopInDocker(ctx, m.writers); err != nil {
			return err
		}
		err := m.coordinator().call(ctx, reqStart)
		if err == nil {
			err = m.apply(ctx, m.dir, fromDocker, untilHealthy)
		}
		if err != nil {
			return fmt.Errorf("%w; run the command again, or with --back to return the stack to Docker with all its data", err)
		}
		return m.finish(ctx)
	}
	_ = os.Remove(m.undoFile()) // left by an earlier migration; advance reports a failure to remove it
	defer m.watermark.startTouching(ctx)()
	err := m.precopy(ctx)
	if err != nil && m.record.Phase == phaseNone { // the stack never stopped in Docker
		return m.postpone(ctx, err)
	}
	if err == nil {
		err = m.cutOver(ctx)
	}
	if err != nil {
		return m.rollBack(ctx, err)
	}
	return m.finish(ctx)
}

// precopy does all the work that needs no downtime. When it returns, the containers that mount
// volumes have been created in gitswarm and are waiting only for the final copy.
func (m *migration) precopy(ctx context.Context) error {
	if err := m.accept(ctx); err != nil {
		return err
	}
	m.steps.done("accepted, images pulled")
	if err := m.volumes.checkSpace(ctx, volume.forward); err != nil {
		return err
	}
	if len(m.volumes) > 0 {
		m.printf("copying volumes while the stack is running: %d", len(m.volumes))
	}
	if err := m.copyFirst(ctx); err != nil {
		return err
	}
	m.steps.done("volumes copied")
	if len(m.volumes) == 0 {
		return nil
	}
	if err := m.stage(ctx); err != nil {
		return err
	}
	m.steps.done("containers created")
	return m.volumes.follow(ctx, volume.forward)
}

// copyFirst makes the initial copy of the volumes. The record is marked partial until the copy
// completes, so that gitswarm starts no container on incomplete data.
func (m *migration) copyFirst(ctx context.Context) error {
	if m.record.Phase == phaseNone && len(m.volumes) > 0 {
		m.record.Partial = true
		if err := m.savePhase(phaseNone); err != nil {
			return err
		}
	}
	if err := m.volumes.copy(ctx, volume.forward); err != nil {
		return err
	}
	m.record.Partial = false
	return m.savePhase(phaseStopping)
}

// cutOver starts the stack in gitswarm. Services that write data are stopped in Docker first. The
// other services keep running in Docker until gitswarm has taken over their ports.
func (m *migration) cutOver(ctx context.Context) error {
	if err := m.coordinator().call(ctx, reqRest); err != nil { // detects a missing participant before any downtime and shrinks the final copy
		return err
	}
	if len(m.writers) > 0 {
		m.printf("stopping %s in Docker", strings.Join(m.writers, ", "))
		if err := m.stopInDocker(ctx, m.writers); err != nil {
			return err
		}
		m.steps.done("stopped in Docker")
	}
	m.printf("starting the stack in gitswarm")
	g, groupCtx := errgroup.WithContext(ctx)
	g.Go(func() error {
		if err := m.copyFinal(groupCtx); err != nil {
			return err
		}
		m.steps.done("final changes copied")
		if err := m.advance(); err != nil {
			return err
		}
		if err := m.coordinator().call(groupCtx, reqStart); err != nil {
			return err
		}
		m.awaitStaged(groupCtx)
		return nil
	})
	g.Go(func() error {
		return m.failOnCrashLoop(groupCtx, func(ctx context.Context) error { return m.applyWithout(ctx, isCronJob, fromDocker, untilHealthy) })
	})
	if err := g.Wait(); err != nil {
		return err
	}
	m.steps.done("healthy in gitswarm")
	return nil
}

// copyFinal copies the remaining changes on all nodes.
func (m *migration) copyFinal(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return m.coordinator().call(ctx, reqRest) })
	g.Go(func() error { return m.volumes.copy(ctx, volume.forward) })
	return g.Wait()
}

// drainPeriod is how long containers keep running after losing their ports, so that in-flight
// requests can complete.
const drainPeriod = 10 * time.Second

// finish stops the stack's remaining services in Docker once it is running in gitswarm.
func (m *migration) finish(ctx context.Context) error {
	if len(m.writers) < len(m.record.Replicas) {
		m.printf("gitswarm is serving the ports; stopping Docker's containers in %s", drainPeriod)
		if err := sleep.For(ctx, drainPeriod); err != nil {
			return fmt.Errorf("%w; the stack is running in gitswarm, but part of it is still running in Docker: run the command again", err)
		}
	}
	if err := m.stopInDocker(ctx, slices.Sorted(maps.Keys(m.record.Replicas))); err != nil {
		return fmt.Errorf("%w; the stack is running in gitswarm, but part of it is still running in Docker: run the command again", err)
	}
	if err := m.apply(ctx, m.dir); err != nil { // the ports are no longer shared with Docker
		return fmt.Errorf("%w; the stack is running in gitswarm: run the command again to finish", err)
	}
	if err := m.savePhase(phaseMoved); err != nil {
		return err
	}
	m.printf("%s is running in gitswarm and is healthy", m.stack)
	m.printf("%s", &m.steps)
	m.printf("Docker keeps its volumes and the stopped stack; use --back to return to Docker with the latest data")
	_, err := m.coordinator().send(ctx, reqStay)
	return err
}

// release stops the stack in gitswarm and records that Docker's data is authoritative again.
func (m *migration) release(ctx context.Context) error {
	if err := m.halt(ctx); err != nil {
		return err
	}
	if m.record.Phase == phaseStarting { // anything gitswarm has written since is abandoned
		if err := m.watermark.touch(); err != nil {
			return err
		}
	}
	return m.undoAdvance()
}
