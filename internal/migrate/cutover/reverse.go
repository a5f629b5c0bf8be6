package cutover

import (
	"context"
	"errors"
	"fmt"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// reverse migrates the stack from gitswarm back to Docker.
func (m *migration) reverse(ctx context.Context) error {
	if m.record.Phase != phaseNone { // older versions did not claim the stack
		if err := m.origin.claim(ctx, m.stack); err != nil {
			return err
		}
	}
	switch m.record.Phase {
	case phaseNone:
		return m.abandon(ctx)
	case phaseStopping: // Docker has the current data
		if err := m.release(ctx); err != nil {
			return m.reverseDockerOnly(ctx, err)
		}
	case phaseBack: // Docker has the current data, but the stack may have been restarted in gitswarm
		if err := m.halt(ctx); err != nil {
			return m.reverseDockerOnly(ctx, err)
		}
	default:
		if _, err := m.loadStack(ctx, nil); err != nil { // stopping and starting both need the Compose file
			return fmt.Errorf("%w; specify its location with --folder", err)
		}
		if len(m.writers) == 0 {
			return reverseMigration{m}.returnStateless(ctx)
		}
		if err := (reverseMigration{m}).returnVolumes(ctx); err != nil {
			return err
		}
	}
	fetched := m.record.Phase == phaseBack
	m.printf("starting the stack in Docker")
	if err := m.startInDocker(ctx); err != nil {
		return fmt.Errorf("%w; run the command again", err)
	}
	m.steps.done("running in Docker")
	if err := m.reset(ctx); err != nil {
		return err
	}
	m.printf("%s is running in Docker again with its data", m.stack)
	if fetched {
		m.printf("%s", &m.steps)
	}
	if fetched && len(m.volumes) > 0 {
		m.printf("The previous contents of Docker's volumes are kept next to them, in directories named NAME.before-TIME")
	}
	return nil
}

// A reverseMigration returns a stack to Docker. It applies when the stack runs in gitswarm and
// gitswarm has the current data.
type reverseMigration struct{ *migration }

// returnStateless returns a stack to Docker if none of its services writes data. Such a stack can
// run in both systems at once, so it is started in Docker before it is stopped in gitswarm.
func (m reverseMigration) returnStateless(ctx context.Context) error {
	if err := m.savePhase(phaseReturning); err != nil {
		return err
	}
	if err := m.apply(ctx, m.dir, fromDocker); err != nil { // gitswarm keeps the ports even though Docker listens on them
		return err
	}
	m.printf("starting the stack in Docker")
	if err := m.startInDocker(ctx); err != nil {
		return fmt.Errorf("%w; the stack is still running in gitswarm: run the command again", err)
	}
	if err := m.returnPorts(ctx); err != nil {
		return fmt.Errorf("%w; run the command again", err)
	}
	m.printf("%s is running in Docker again", m.stack)
	return m.reset(ctx)
}

// returnPorts routes new connections to Docker once its containers are ready, waits for in-flight
// requests to drain, and then stops the stack in gitswarm.
func (m reverseMigration) returnPorts(ctx context.Context) error {
	if err := m.awaitReady(ctx); err != nil {
		return err
	}
	if err := m.apply(ctx, m.dir, fromDocker, toDocker); err != nil {
		return err
	}
	m.printf("Docker is serving the ports; stopping the stack in gitswarm in %s", drainPeriod)
	if err := sleep.For(ctx, drainPeriod); err != nil {
		return err
	}
	return m.halt(ctx, toDocker) // without toDocker, the replicas would take the ports back until they stop
}

// returnVolumes stops the stack in gitswarm and copies its current data to Docker's volumes. Until
// the copy completes, gitswarm's volumes are authoritative and nothing may write to Docker's
// volumes.
func (m reverseMigration) returnVolumes(ctx context.Context) error {
	if err := m.prepare(ctx); err != nil {
		if m.record.Phase == phaseReturning { // the stack may be stopped in both systems
			return m.abort(ctx, err)
		}
		return err
	}
	if m.record.Phase == phaseMoved && len(m.volumes) > 0 {
		m.printf("copying volumes while the stack is running: %d", len(m.volumes))
		if err := m.volumes.copy(ctx, volume.reverse); err != nil {
			return err
		}
		if err := m.volumes.follow(ctx, volume.reverse); err != nil {
			return err
		}
		m.steps.done("volumes copied")
	}
	if err := m.stopInDocker(ctx, m.writers); err != nil {
		return err
	}
	if err := m.savePhase(phaseReturning); err != nil {
		return err
	}
	m.printf("stopping the stack in gitswarm")
	err := m.haltFast(ctx)
	if err == nil {
		m.steps.done("stopped in gitswarm")
		err = m.coordinator().call(ctx, reqReturn)
	}
	if err == nil {
		err = m.swapVolumes(ctx)
	}
	if err != nil {
		return m.abort(ctx, err)
	}
	m.steps.done("final changes copied")
	return nil
}

// prepare locates the volumes on all nodes and checks that there is enough disk space to copy them.
func (m reverseMigration) prepare(ctx context.Context) error {
	if err := m.coordinator().call(ctx, reqFetch); err != nil {
		return err
	}
	if err := m.fetchVolumes(ctx); err != nil {
		return err
	}
	return m.volumes.checkSpace(ctx, volume.reverse)
}

// swapVolumes replaces the contents of Docker's volumes with the data from gitswarm. The stack must
// be stopped in gitswarm.
func (m *migration) swapVolumes(ctx context.Context) error {
	if err := m.volumes.copy(ctx, volume.reverse); err != nil {
		return err
	}
	for _, v := range m.volumes {
		if err := v.swap(); err != nil {
			return err
		}
	}
	if err := m.watermark.touch(); err != nil {
		return err
	}
	return m.savePhase(phaseBack)
}

// abort cancels the reverse migration and restarts the stack in gitswarm, which has the current
// data. After an interrupted migration, some services may still be running in Docker and holding
// their ports.
func (m reverseMigration) abort(ctx context.Context, cause error) error {
	m.printf("migration failed; restarting the stack in gitswarm")
	ctx = context.WithoutCancel(ctx)
	timeoutCtx, cancel := context.WithTimeout(ctx, m.timeout)
	defer cancel()
	if startErr := m.apply(timeoutCtx, m.dir, fromDocker, untilHealthy); startErr != nil {
		return fmt.Errorf("%w; restarting the stack in gitswarm also failed: %w; all data is in gitswarm's volumes: run the command again", cause, startErr)
	}
	return fmt.Errorf("%w; the stack is running in gitswarm again", errors.Join(cause, m.finish(ctx)))
}
