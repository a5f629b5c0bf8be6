package cutover

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/swarm"
)

// accept deploys the stack to gitswarm without running it. When resuming an interrupted migration,
// it verifies that the stack has not changed since the pre-flight checks.
func (m *migration) accept(ctx context.Context) error {
	desired, err := m.loadStack(ctx, nil)
	if err != nil {
		return err
	}
	text, err := json.Marshal(desired)
	if err != nil {
		return fmt.Errorf("compute the stack's digest: %w", err)
	}
	digest := fmt.Sprintf("%x", sha256.Sum256(text))
	if m.record.Phase == phaseNone {
		m.record.Content = digest
		return m.prepare(ctx)
	}

	if m.record.Content != "" && m.record.Content != digest {
		return errors.New("the stack's files have changed since the migration began; run the command again to start over")
	}
	if err := checkMountsAll(desired, m.allVolumes()); err != nil {
		return err
	}
	if err := m.createVolumes(ctx); err != nil {
		return err
	}
	return m.begin(ctx) // the stack may have been started since
}

// begin reserves the stack for this node, deploys it to gitswarm with no replicas, and enables
// writing to its volumes. It fails if another node is migrating the stack or if data would be
// overwritten.
func (m *migration) begin(ctx context.Context) error {
	if !m.hasRecord { // lets --back find a migration that is killed before the first copy
		if err := m.savePhase(m.record.Phase); err != nil {
			return err
		}
	}
	if err := m.origin.claim(ctx, m.stack); err != nil {
		return err
	}
	if err := m.halt(ctx); err != nil {
		return err
	}
	if err := m.watermark.checkOverwrite(m.volumes); err != nil {
		return err
	}
	if err := m.watermark.begin(); err != nil {
		return err
	}
	return m.coordinator().call(ctx, reqCopy)
}

// stage creates the gitswarm containers that mount volumes, before the cutover. They start only
// when their data is complete; see migrationlock.Locked. Jobs, global services and services with
// dependencies are created later.
func (m *migration) stage(ctx context.Context) error {
	desired, err := m.loadStack(ctx, nil)
	if err != nil {
		return err
	}
	shouldStage := func(s swarm.Service) bool {
		return len(s.DependsOn) == 0 && !s.Mode.PerNode() && !runsToCompletion(desired, s.Name) && slices.ContainsFunc(s.Task.Mounts, func(m swarm.Mount) bool { return m.Kind == swarm.MountVolume && m.Source != "" })
	}
	count := 0
	for _, s := range desired.Services {
		if shouldStage(s) {
			count += s.Replicas
		}
	}
	m.staged = count
	if err := m.applyWithout(ctx, func(s swarm.Service) bool { return !shouldStage(s) }, fromDocker); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, m.timeout)
	defer cancel()
	for {
		tasks, err := m.tasks(ctx)
		if err != nil {
			return err
		}
		ready := 0
		for _, task := range tasks {
			switch task.State {
			case swarm.TaskPrepared.String():
				ready++
			case swarm.TaskStarting.String(), swarm.TaskHealthy.String():
				return fmt.Errorf("%s started before its data was copied, because the daemon on this node is older than the CLI; run `gitswarm cluster upgrade`", task.ID)
			}
		}
		if ready >= count {
			return nil
		}
		if err := sleep.For(ctx, pollInterval); err != nil {
			return fmt.Errorf("wait for gitswarm to create the containers with volumes: %w; run `gitswarm status %s` for details", err, m.stack)
		}
	}
}

// awaitStaged records when the containers created by stage become healthy. This happens before the
// whole stack is healthy. It ignores failures, because the apply that runs concurrently reports
// them.
func (m *migration) awaitStaged(ctx context.Context) {
	for m.staged > 0 {
		tasks, err := m.tasks(ctx)
		if err != nil {
			return
		}
		healthy := 0
		for _, task := range tasks {
			if task.State == swarm.TaskHealthy.String() {
				healthy++
			}
		}
		if healthy >= m.staged {
			m.steps.done("serving in gitswarm")
			return
		}
		if sleep.For(ctx, pollInterval) != nil {
			return
		}
	}
}
