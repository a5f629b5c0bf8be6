package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/seeding"
	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// A seed is prepared by a drill that masks its copy and then keeps it. A restore into another environment
// copies the seed's files instead of reading the backup. See SEEDS.md.

// seedCPUShares is the CPU weight of the containers that prepare a seed. Other containers default to 1024.
const seedCPUShares = 128

// A recipe is what a seed is made of.
type recipe struct {
	source target // the service and mask of the revision that runs
	backup swarm.Backup
	id     string
}

func newRecipe(s target, backup swarm.Backup) recipe {
	image := imageOf(s.spec)
	if backup.Files && s.policy.Mask == nil { // no container takes part
		image = ""
	}
	return recipe{s, backup, seeding.ID(backup.ID, image, s.policy.Mask)}
}

// seedBackup returns the backup that new seeds of a volume are made of: the newest that has not failed a drill.
func seedBackup(view *store.View, volume swarm.VolumeID) (swarm.Backup, bool) {
	backups := copiesOf(view, volume).OfKind(copies.Backup).OfSlots("1").Usable()
	if len(backups) == 0 {
		return swarm.Backup{}, false
	}
	return slices.MaxFunc(backups, func(a, b copies.Copy) int { return cmp.Compare(a.ID, b.ID) }).Backup, true
}

// A publicError has a text that quotes no container, so that a pull request's comment may show it.
type publicError struct {
	text  string
	cause error // may be nil
}

func (e publicError) Error() string { return e.text }

func (e publicError) Unwrap() error { return e.cause }

// A maskError is a failure of the masking, or of loading its result. Its cause may quote rows.
type maskError struct{ publicError }

func (e maskError) Unwrap() error { return e.publicError }

// A roomError means that a node lacks disk space.
type roomError struct{ publicError }

func (e roomError) Unwrap() error { return e.publicError }

// unpreparedError stands in for an error from loading the unmasked backup, which may quote its rows.
func unpreparedError(r recipe) error {
	return fmt.Errorf("backup %s could not be loaded. Run `gitswarm events %s`", r.backup.ID, r.source.service.Stack())
}

// seedFailure is why the drill of a seed has failed.
type seedFailure struct {
	error
	kind swarm.RestoreFailure // empty if the backup is at fault
}

func (e seedFailure) Unwrap() error { return e.error }

// obtainSeed returns a seed, and prepares it unless a node has it. One seed is prepared at a time, preferably on
// the given node. Its preparation continues if ctx ends, because others may need it too.
func (t *term) obtainSeed(ctx context.Context, r recipe, near swarm.NodeID) (copies.Copy, error) {
	find := func() (copies.Copy, bool) {
		seeds := t.listCopies(ctx, r.backup.Volume).OfKind(copies.Seed).Usable()
		return slices.Concat(seeds.Named(r.id, near), seeds.Named(r.id, "")).Newest()
	}
	if seed, exists := find(); exists {
		return seed, nil
	}
	failedBefore := t.maskProblem(t.Store.View(), r) != ""
	select {
	case t.seeding <- struct{}{}:
	case <-ctx.Done():
		return copies.Copy{}, context.Cause(ctx)
	}
	if seed, exists := find(); exists {
		<-t.seeding
		return seed, nil
	}
	if problem := t.maskProblem(t.Store.View(), r); problem != "" && !failedBefore { // while this call waited
		<-t.seeding
		return copies.Copy{}, seedFailure{publicError{text: problem}, seeding.MaskFailed}
	}
	if err := t.prepareSeed(ctx, r, near); err != nil {
		return copies.Copy{}, err
	}
	if seed, exists := find(); exists {
		return seed, nil
	}
	return copies.Copy{}, publicError{text: "its seed was deleted at once, because the node is low on disk space; free some space there"}
}

// prepareSeed runs the drill of a seed, and releases t.seeding when that has ended.
func (t *term) prepareSeed(ctx context.Context, r recipe, near swarm.NodeID) error {
	result := make(chan error, 1)
	ended := func(err error) { <-t.seeding; result <- err }
	launched, err := t.submit(ctx, func(ctx context.Context, t *term) error {
		view := t.Store.View()
		job, err := t.newDrill(ctx, view, r.source, r.backup)
		if err != nil {
			return publicError{err.Error(), err}
		}
		job.Node, job.Staging.Seed, job.ended = near, r.id, ended
		job.service.Task.Share = swarm.Share{CPU: seedCPUShares}
		// Without a schedule of its own, the backup is verified as by an automatic drill.
		unscheduled := r.source.policy.Verify.Every == 0
		job.Staging.SkipVerify = job.Staging.SkipVerify || r.backup.Files && unscheduled
		if err := t.place(ctx, view, &job); err != nil {
			return publicError{err.Error(), err}
		}
		if err := checkUpgraded(view, job.To); err != nil {
			return publicError{err.Error(), err}
		}
		return t.launch(ctx, job)
	})
	if err == nil {
		err = <-launched // even after ctx has ended, because a launched drill calls ended itself
	}
	if err != nil {
		ended(err)
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// preparesSeed reports whether r is the drill of a seed.
func preparesSeed(r swarm.Restore) bool { return r.Staging.Drill && r.Staging.Seed != "" }

// verifiedLightly reports whether the job is a drill that no user has asked for, so that the missing network
// must not fail it.
func (job *restoreJob) verifiedLightly() bool {
	return job.Staging.Automatic || preparesSeed(job.Restore) && job.service.Backup.Verify.Every == 0
}

// mask runs the mask on the staged copy. A database is then dumped and loaded into an empty directory, because
// its logs, statistics and free pages still have the original values.
func (t *term) mask(ctx context.Context, job *restoreJob) error {
	policy, mask := *job.service.Backup, job.service.Backup.Mask
	if kind := job.database(); job.backup.Type != "" || job.backup.Files && kind != "" {
		policy = dbdump.Resolve(swarm.BackupPolicy{Type: kind})
	}
	policy.Mask = nil // the second load is the seed's last
	run := *job
	run.Phase, run.service.Backup = swarm.RestoreLoading, &policy // see runs.RestoreSpec
	run.exits = job.exits || !policy.Dumps()
	task, env, err := t.startServer(ctx, &run)
	if err != nil {
		return maskFailure("the service did not start on it", err)
	}
	if policy.Type != "" { // a scheduled job could copy original rows into a table that is already masked
		env = append(env, dbdump.MaskedEnv)
		if err := t.command(ctx, swarm.ExecRequest{Task: task, Args: dbdump.PauseJobs(policy.Type), Env: env}, nil, io.Discard); err != nil {
			return maskFailure("the database's scheduled jobs could not be paused", err)
		}
	}
	request := swarm.ExecRequest{Task: task, Args: mask.Command, Env: env}
	if len(mask.Command) == 0 {
		request.Args = dbdump.Mask(policy.Type)
	}
	if err := t.command(ctx, request, maskInput(mask), io.Discard); err != nil {
		return maskFailure(cmp.Or(mask.File, "mask.command"), err)
	}
	if !policy.Dumps() {
		_, err = t.stopTask(ctx, task)
		return err
	}
	if policy.Type != "" {
		scrub := swarm.ExecRequest{Task: task, Args: dbdump.Scrub(policy.Type), Env: slices.Concat(env, dbdump.ScrubEnv(policy.Type, mask))}
		if err := t.command(ctx, scrub, nil, io.Discard); err != nil {
			return maskFailure("the credentials and the databases that the mask did not use could not be removed", err)
		}
	}
	run.backup = swarm.Backup{Volume: job.Volume, ID: job.ID, Node: job.To, Type: policy.Type} // like an upload
	nodeFailed, err := t.store(ctx, &run.backup, func(ctx context.Context, to io.Writer) error {
		_, err := t.produce(ctx, run.backup, &swarm.ExecRequest{Task: task, Args: policy.Command, Env: env, Whole: true}, &countingWriter{to: to})
		return err
	})
	if nodeFailed {
		return environmentError{publicError{fmt.Sprintf("store the masked dump on %s: %v", hostname(t.Store.View(), job.To), err), err}}
	} else if err != nil {
		return maskFailure("the masked data could not be dumped", err)
	}
	if _, err = t.stopTask(ctx, task); err == nil {
		err = t.Nodes.ServeBackup(ctx, job.To, nodeRequest(job.Restore, swarm.DiscardStaged))
	}
	if err != nil {
		return environmentError{err}
	}
	if err := t.load(ctx, &run); err != nil {
		return maskFailure("the masked data could not be loaded", err)
	}
	return nil
}

func maskInput(mask *swarm.MaskPolicy) io.Reader {
	if mask.File == "" {
		return nil
	}
	return strings.NewReader(mask.Input)
}

func maskFailure(what string, cause error) error {
	return maskError{publicError{what + ": " + dbdump.MaskFailure(cause), cause}}
}

// keepSeed turns the staged copy into the seed.
func (t *term) keepSeed(ctx context.Context, job *restoreJob) error {
	request := swarm.BackupRequest{Volume: job.Volume, ID: job.ID, Task: swarm.KeepSeed, Seed: job.Staging.Seed}
	if err := t.Nodes.ServeBackup(ctx, job.To, request); err != nil {
		return environmentError{publicError{fmt.Sprintf("keep the seed on %s: %v", hostname(t.Store.View(), job.To), err), err}}
	}
	return nil
}

// recordSeed notes in the volume's history whether its mask works.
func (t *term) recordSeed(ctx context.Context, r swarm.Restore) error {
	return t.updateHistory(ctx, r.Service.Stack(), r.Volume, func(h *swarm.DrillHistory) {
		if r.Staging.Failure == seeding.MaskFailed {
			h.FailedSeed, h.SeedProblem = r.Staging.Seed, r.Problem
		} else if r.Problem == "" {
			h.FailedSeed, h.SeedProblem = "", ""
		}
	})
}

// maskProblem returns why the last attempt to mask a seed has failed, or "".
func (t *term) maskProblem(view *store.View, r recipe) string {
	record, _ := view.Stack(r.source.service.Stack())
	if history := record.Drills[r.backup.Volume]; history.FailedSeed == r.id {
		return history.SeedProblem
	}
	return ""
}

// maskingRecipe returns the recipe by which a restore masks a copy.
func (t *term) maskingRecipe(ctx context.Context, view *store.View, from copies.Copy) (recipe, error) {
	name := view.VolumeName(from.Volume).Shown()
	switch {
	case !t.Store.Speaks(seeding.Level):
		return recipe{}, errOlderManagers
	case from.Kind != copies.Backup:
		return recipe{}, fmt.Errorf("only a backup can be masked, and not %s; run `gitswarm volume backup %s`", from.Describe(), name)
	}
	s, err := t.restoreTarget(ctx, view, from.Volume, from.Backup)
	if err == nil && s.policy.Mask == nil {
		err = fmt.Errorf("volume %s has no mask; add mask: to x-gitswarm.backup of %s", name, s.service)
	}
	return newRecipe(s, from.Backup), err
}

// seed returns what a restore reads in place of the recipe's backup. No node may have it yet.
func (r recipe) seed() copies.Copy {
	b := r.backup
	files := swarm.Backup{Volume: b.Volume, ID: b.ID, Service: r.source.service, Files: true, Size: b.Size, Slots: b.Slots}
	return copies.Copy{Volume: b.Volume, ID: r.id, Kind: copies.Seed, Backup: files}
}

// copySeed fills the staged copy of a restore from its seed. Without a seed, the copy is empty.
func (t *term) copySeed(ctx context.Context, job *restoreJob) (err error) {
	seed := copies.Copy{Node: job.To}
	if job.Staging.Seed != "" {
		seed, err = t.obtainSeed(ctx, job.recipe, job.To)
		if public, ok := errors.AsType[publicError](err); ok {
			return public
		} else if err != nil {
			return cmp.Or(context.Cause(ctx), unpreparedError(job.recipe))
		}
	}
	if seed.Node == job.To {
		err = t.Nodes.ServeBackup(ctx, job.To, swarm.BackupRequest{Volume: job.Volume, ID: job.ID, Task: swarm.CopySeed, From: seed.Volume, Seed: seed.ID})
	} else {
		err = t.extensions().transfers.TransferCopy(ctx, seed, job.To, job.StagedVolume())
	}
	if err != nil {
		return publicError{fmt.Sprintf("copy it to %s: %v", hostname(t.Store.View(), job.To), err), err}
	}
	return nil
}

// pruneSeeds deletes the seeds that a newer one or another mask has superseded, and forgets the failures of
// seeds that are no longer wanted. Nodes expire the others.
func (t *term) pruneSeeds(ctx context.Context, targets []target) error {
	view := t.Store.View()
	var errs []error
	for _, s := range targets {
		record, _ := view.Stack(s.service.Stack())
		seeds, failed := copiesOf(view, s.volume).OfKind(copies.Seed), record.Drills[s.volume].FailedSeed
		if len(seeds) == 0 && failed == "" {
			continue
		}
		backup, _ := seedBackup(view, s.volume)
		wanted := newRecipe(s, backup).id
		if failed != "" && failed != wanted {
			errs = append(errs, t.updateHistory(ctx, record.Name, s.volume, func(h *swarm.DrillHistory) { h.FailedSeed, h.SeedProblem = "", "" }))
		}
		for _, seed := range seeds {
			inUse := slices.ContainsFunc(view.Restores(), func(r swarm.Restore) bool { return r.Staging.Seed == seed.ID && !r.Phase.Ended() })
			superseded := !seeding.SameRecipe(seed.ID, wanted) || len(seeds.Named(wanted, "")) > 0
			if superseded && seed.ID != wanted && !inUse {
				t.deleteOnNode(ctx, view, seed.Node, swarm.BackupRequest{Volume: s.volume, ID: seed.ID, Task: swarm.ForgetAside})
			}
		}
	}
	return errors.Join(errs...)
}
