package volumebackup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/dbupgrade"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/swarm"
)

const maxNamed = 5 // of the differences or omissions in one message

// A conversion fills the staged copy of an upgrade.
type conversion struct {
	*term
	job      *restoreJob
	former   swarm.Service     // reads the old data
	old, new swarm.ExecRequest // the task and the variables of each server; new has no task until it is configured
}

// stage runs the phases before the switch, like term.stage.
func (c *conversion) stage(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, restoreTimeout, errRestoreTimeout)
	defer cancel()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	t, job, watched := c.term, c.job, c.job.Restore
	t.jobs.Go(func() { stop(t.watchSpace(ctx, watched, minFreeSpace)) })
	for _, step := range []struct {
		phase swarm.RestorePhase
		run   func(context.Context) error
	}{
		{swarm.RestorePreparing, c.checkNode},
		{swarm.RestorePreparing, c.rehearse},
		{swarm.RestorePreparing, func(ctx context.Context) error { return t.awaitIdle(ctx, job.Restore) }},
		{swarm.RestoreHolding, func(ctx context.Context) error { return t.stopVolume(ctx, job) }},
		{swarm.RestoreLoading, c.convert},
		{swarm.RestoreVerifying, func(ctx context.Context) error { return t.verify(ctx, job) }},
	} {
		if err := t.enter(ctx, job, step.phase); err != nil {
			return err
		}
		if err := step.run(ctx); err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
	}
	return t.enter(ctx, job, swarm.RestoreSwitching)
}

// checkNode makes sure that the node has both images, and room for the conversion.
func (c *conversion) checkNode(ctx context.Context) error {
	for _, service := range []swarm.Service{c.job.service, c.former} {
		if err := c.tasks().PullImage(ctx, c.job.To, service); err != nil {
			return fmt.Errorf("pull image %s: %w", service.Task.Image, err)
		}
	}
	meter := c.extensions().volumes
	if meter == nil {
		return nil
	}
	size, free, err := meter.MeasureVolume(ctx, c.job.To, c.job.Volume)
	if need := dbupgrade.Space(size); err == nil && free < need {
		return fmt.Errorf("node %s has %s free, but the upgrade needs about %s; free some space there",
			hostname(c.Store.View(), c.job.To), bytesize.Text(free), bytesize.Text(need))
	}
	return err
}

// rehearse converts everything but the rows while the database still serves. If it does not, nothing is gained.
func (c *conversion) rehearse(ctx context.Context) (err error) {
	tasks := c.Store.View().Tasks(c.job.Service.Stack())
	at := slices.IndexFunc(tasks, func(task swarm.Task) bool {
		return isReplica(task) && task.Spec == c.former.Spec && task.Status.State == swarm.TaskHealthy
	})
	if at < 0 {
		return nil
	}
	if c.old, err = c.requestFor(ctx, c.former, tasks[at].ID); err != nil {
		return err
	}
	if err := c.configure(ctx); err != nil {
		return err
	}
	// The application may change its schema meanwhile, so only the final copy is compared.
	if _, err := c.transfer(ctx, dbdump.Upgrade(false).Data); err != nil {
		return fmt.Errorf("the schema does not load into PostgreSQL %s: %w", c.job.Staging.UpgradeTo, err)
	}
	return nil
}

// configure starts the new server with the files and settings of the old one.
func (c *conversion) configure(ctx context.Context) (err error) {
	commands := dbdump.Upgrade(false)
	omitted, err := c.run(ctx, c.old, commands.Check, nil)
	if err != nil {
		return err
	}
	if c.new, err = c.start(ctx, c.job.service, false); err != nil {
		return fmt.Errorf("the new version did not start on an empty volume: %w", err)
	}
	unknown, err := c.transfer(ctx, commands.Settings)
	if err == nil {
		_, err = c.transfer(ctx, commands.Files)
	}
	if err != nil {
		return fmt.Errorf("copy the server's configuration: %w", err)
	}
	if lines := strings.TrimSpace(omitted + unknown); lines != "" {
		c.job.Staging.Warning = prose.List(strings.Split(lines, "\n"), maxNamed)
	}
	if _, err = c.stopTask(ctx, c.new.Task); err != nil {
		return err
	}
	if c.new, err = c.start(ctx, c.job.service, false); err != nil {
		return fmt.Errorf("the new version did not start with the settings and pg_hba.conf of the old one: %w", err)
	}
	return nil
}

// convert copies the stopped database, and compares the result with it.
func (c *conversion) convert(ctx context.Context) (err error) {
	if c.old, err = c.start(ctx, c.former, true); err != nil {
		return fmt.Errorf("the old version did not start: %w", err)
	}
	commands := dbdump.Upgrade(true)
	if c.new.Task == "" {
		err = c.configure(ctx)
	} else {
		_, err = c.run(ctx, c.old, commands.Check, nil)
	}
	if err != nil {
		return err
	}
	if _, err := c.run(ctx, c.old, dbdump.PauseJobs(swarm.Postgres), nil); err != nil {
		return fmt.Errorf("pause scheduled jobs: %w", err)
	}
	var before, after string
	group, both := errgroup.WithContext(ctx)
	group.Go(func() (err error) { before, err = c.run(both, c.old, commands.Inventory, nil); return err })
	group.Go(func() (err error) { after, err = c.transfer(both, commands.Data); return err })
	if err := group.Wait(); err != nil {
		return fmt.Errorf("copy the data: %w", err)
	}
	if names := differences(before, after); len(names) > 0 {
		return fmt.Errorf("the copy differs from the original in %s", prose.List(names, maxNamed))
	}
	if _, err := c.stopTask(ctx, c.old.Task); err != nil {
		return err
	}
	ended, err := c.stopTask(ctx, c.new.Task)
	if killed := ended.Exit != nil && *ended.Exit == exitKilled; err == nil && killed {
		return fmt.Errorf("the server was killed before it had saved the data; raise stop_grace_period of %s", c.job.Service)
	}
	return err
}

// start runs a server without a network, on the staged copy or on a scratch layer over the volume.
func (c *conversion) start(ctx context.Context, service swarm.Service, onVolume bool) (swarm.ExecRequest, error) {
	run := *c.job // see runs.RestoreSpec
	run.service, run.Phase, run.Staging.Drill = service, swarm.RestoreLoading, true
	if onVolume {
		run.Staging.UpgradeTo = ""
	}
	task, err := c.startTask(ctx, &run, 0)
	if err != nil {
		return swarm.ExecRequest{}, err
	}
	request, err := c.requestFor(ctx, service, task)
	if err == nil {
		_, err = c.run(ctx, request, dbdump.Connect(swarm.Postgres), nil)
	}
	return request, err
}

func (c *conversion) requestFor(ctx context.Context, service swarm.Service, task swarm.TaskID) (swarm.ExecRequest, error) {
	mounted := *c.job
	mounted.service = service
	env, err := c.databaseEnv(ctx, swarm.Postgres, service.Task)
	return swarm.ExecRequest{Task: task, Env: append(env, c.restoreEnv(&mounted)...), Whole: true}, err
}

// run returns the output of a command in one of the servers.
func (c *conversion) run(ctx context.Context, server swarm.ExecRequest, args []string, input io.Reader) (string, error) {
	var output strings.Builder
	server.Args, server.ReadsAll = args, input != nil
	err := c.command(ctx, server, input, &output)
	return output.String(), err
}

// transfer pipes a command of the old server into one of the new, and returns the latter's output. When one of
// them fails, so does the other, so the first error is the cause.
func (c *conversion) transfer(ctx context.Context, commands dbdump.Transfer) (string, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	input, output := io.Pipe()
	var exporting sync.WaitGroup
	exporting.Go(func() {
		request := c.old
		request.Args = commands.Export
		err := c.command(ctx, request, nil, output)
		if err != nil {
			cancel(err)
		}
		output.CloseWithError(err)
	})
	result, err := c.run(ctx, c.new, commands.Import, input)
	if err != nil {
		cancel(err)
	}
	input.Close()
	exporting.Wait()
	return result, context.Cause(ctx)
}

// differences returns the names of the entries that two inventories do not share.
func differences(before, after string) (names []string) {
	count := make(map[string]int)
	for line := range strings.Lines(before) {
		count[line]++
	}
	for line := range strings.Lines(after) {
		count[line]--
	}
	for line, n := range count {
		if name, _, _ := strings.Cut(line, "\t"); n != 0 {
			names = append(names, strings.TrimSpace(name))
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}
