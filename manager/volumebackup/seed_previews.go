package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/seeding"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/internal/util/shorten"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// This file gives the volumes of previews their initial data. Their rollouts wait for it; see previewenv.Data.

const (
	seedRetryDelay   = 5 * time.Minute // after a seed could not be prepared, for a cause that the state does not show
	fillRetryDelay   = time.Minute     // after it could not be copied
	maxInterruptions = 4               // of one attempt
	fillPollInterval = 3 * time.Second // between passes over a preview that still lacks data
	maxReasonSize    = 500             // bytes
)

// A fill is what a volume of a preview should start with.
type fill struct {
	previewenv.Volume // Loading if it gets a seed
	recipe            recipe
}

// ResetPreview has every volume of a preview replaced with its initial data. It does not wait for that.
func (m *Controller) ResetPreview(ctx context.Context, source swarm.SourceID, name, by string) error {
	return m.runOnLeader(ctx, func(ctx context.Context, t *term) error {
		if !t.Store.Speaks(seeding.Level) {
			return errOlderManagers
		}
		preview, _ := t.Store.View().PreviewEnvironment(source, name)
		volumes, err := t.previewVolumes(ctx, preview)
		if err = cmp.Or(err, t.checkUnreplicated(ctx, name, volumes)); err != nil {
			return err
		}
		update := previewenv.Update{Source: source, Name: name, Reset: true}
		for _, id := range volumes {
			update.Volumes = append(update.Volumes, previewenv.Volume{ID: id, State: previewenv.Loading, Since: t.Store.Now()})
		}
		preview.Data = update.Apply(preview.Record()).Data
		for _, id := range volumes { // a preview that works must not have to wait for data that cannot come
			if next, err := t.planFill(ctx, t.Store.View(), preview, id); err != nil || next.State == previewenv.LoadFailed {
				return cmp.Or(err, failure.Conflict("preview "+name+" was not reset: "+next.Reason, ""))
			}
		}
		_, err = t.propose(ctx, store.Command{By: by, UpdatePreview: &update})
		return err
	})
}

// checkUnreplicated refuses to reset data that several replicas hold. Its copies would be replaced one at a time,
// and the others would bring the old rows back. Nor does a restore migrate the members of a quorum group again.
func (t *term) checkUnreplicated(ctx context.Context, preview string, volumes []swarm.VolumeID) error {
	for _, id := range volumes {
		l, err := t.layoutOf(ctx, t.Store.View(), id)
		if err != nil {
			return err
		}
		replicated := len(l.copies) > 1 || len(l.wanted.List()) > 1 && l.directories(l.wanted) != nil
		if replicated || slices.ContainsFunc(l.services, func(s swarm.Service) bool { return s.Quorum != "" }) {
			return failure.Conflict("preview "+preview+" was not reset, because volume "+id.Shown()+" is replicated",
				"run `gitswarm preview rm "+preview+"`, and apply it again")
		}
	}
	return nil
}

// previewVolumes returns the named volumes that a preview's stacks mount or wait for.
func (t *term) previewVolumes(ctx context.Context, preview previewenv.Preview) (ids []swarm.VolumeID, _ error) {
	for _, record := range preview.Stacks {
		revisions := []swarm.Rendered{status.Target(record)}
		if record.Rollout.Phase == swarm.PhaseWaiting {
			revisions = append(revisions, record.Rollout.To)
		}
		for _, revision := range revisions {
			stack, err := t.contents(ctx, revision.Content)
			if err != nil {
				return nil, fmt.Errorf("read stack %s: %w", record.Name, err)
			}
			for _, service := range cmp.Or(stack, &swarm.Stack{}).Services {
				ids = append(ids, placement.MountedVolumes(record.Name, service)...)
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(ids))), nil
}

// fillPreviews starts a job for each preview that may lack data.
func (t *term) fillPreviews(ctx context.Context, view *store.View) {
	for _, p := range view.PreviewEnvironments() {
		if p.Request.DataFrom != "" || len(p.Data.Volumes) > 0 {
			t.jobs.Start(ctx, fmt.Sprint("data of preview ", p.Source, " ", p.Name), func(ctx context.Context) error { return t.fillPreview(ctx, p) })
		}
	}
}

// fillPreview records what each awaited volume gets, and then loads one after the other.
func (t *term) fillPreview(ctx context.Context, preview previewenv.Preview) error {
	volumes, err := t.previewVolumes(ctx, preview)
	if err != nil {
		return err
	}
	view, update := t.Store.View(), previewenv.Update{Source: preview.Source, Name: preview.Name}
	var due []fill
	for _, id := range volumes {
		if !preview.Awaits(id, hasRecord(view, id)) {
			continue
		}
		old := preview.Data.Volume(id)
		next, err := t.planFill(ctx, view, preview, id)
		if err != nil {
			return err
		}
		// Only a failed attempt has the time of a backup. A reason that the state gives is reviewed in every pass.
		if repeats := old.State == previewenv.LoadFailed && !old.Taken.IsZero() && old.Taken.Equal(next.Taken); repeats {
			if t.Store.Now().Sub(old.Since) >= retryDelay(old) {
				due = append(due, next)
			}
			continue
		}
		if next.State == previewenv.Loading || next.State == previewenv.Empty && hasRecord(view, id) {
			due = append(due, next)
			next.State = previewenv.Loading
		}
		if old.State != next.State || old.Reason != next.Reason {
			update.Volumes = append(update.Volumes, next.Volume)
		}
	}
	for _, v := range preview.Data.Volumes {
		if !slices.Contains(volumes, v.ID) && (!hasRecord(view, v.ID) || v.State == previewenv.Loading || v.State == previewenv.LoadFailed) {
			update.Forget = append(update.Forget, v.ID)
		}
	}
	if len(update.Volumes)+len(update.Forget) > 0 {
		err = t.updatePreview(ctx, preview, update)
	}
	for _, next := range due {
		if err == nil {
			err = t.fillVolume(ctx, preview, next)
		}
	}
	if current, _ := t.Store.View().PreviewEnvironment(preview.Source, preview.Name); len(current.Data.In(previewenv.LoadFailed)) > 0 || err != nil {
		_ = sleep.For(ctx, fillPollInterval)
	}
	if errors.Is(err, store.ErrStale) || errors.Is(err, store.ErrNotFound) {
		return nil
	}
	return err
}

func hasRecord(view *store.View, id swarm.VolumeID) bool {
	return slices.ContainsFunc(view.CopiesOf(id), swarm.KeptVolume.Current)
}

// updatePreview proposes an update, unless the preview has been replaced by another one of its name.
func (t *term) updatePreview(ctx context.Context, preview previewenv.Preview, update previewenv.Update) error {
	current, _ := t.Store.View().PreviewEnvironment(preview.Source, preview.Name)
	same := func(now swarm.StackRecord) bool {
		return slices.ContainsFunc(preview.Stacks, func(then swarm.StackRecord) bool { return then.LogKey == now.LogKey })
	}
	if !slices.ContainsFunc(current.Stacks, same) {
		return store.ErrStale
	}
	for i, v := range update.Volumes {
		update.Volumes[i].KeepsData = v.State == previewenv.LoadFailed && v.Resets > 0 && hasRecord(t.Store.View(), v.ID)
	}
	_, err := t.propose(ctx, store.Command{UpdatePreview: &update})
	return err
}

// planFill decides what a volume of a preview gets now.
func (t *term) planFill(ctx context.Context, view *store.View, preview previewenv.Preview, id swarm.VolumeID) (fill, error) {
	old := preview.Data.Volume(id)
	next := fill{Volume: previewenv.Volume{ID: id, State: previewenv.Empty, Resets: old.Resets, Since: t.Store.Now()}}
	source := sourceOf(view, preview, id)
	if source == "" {
		return next, nil
	}
	next.From = view.VolumeName(source)
	all, err := t.targets(ctx, view)
	if err != nil {
		return next, err
	}
	backup, backedUp := seedBackup(view, source)
	s, unmounted := t.seedSource(ctx, view, source)
	_, unusable := t.restoreTarget(ctx, view, id, swarm.Backup{Volume: source, Service: s.service, Files: true})
	configured := slices.ContainsFunc(all, func(s target) bool { return s.volume == source && !s.defaulted })
	next.recipe, next.Masked = newRecipe(s, backup), s.policy.Mask != nil
	retries := old.State == previewenv.Loading && old.Resets > 0 && old.From == "" // a reset has just asked for it
	switch problem := t.maskProblem(view, next.recipe); {
	case unmounted != nil || unusable != nil:
	case !backedUp && !configured:
		next.Reason = next.From.Shown() + " has no backups"
	case !mayPreview(view, s, preview.Request.DataFrom):
		next.Reason = seeding.Refusal(next.From, s.service, seeding.Previews, next.Masked)
		granted, err := t.grantsAnyVolume(ctx, view, preview.Request.DataFrom)
		if !granted { // the setting would have no effect at all
			next.State = previewenv.LoadFailed
		}
		return next, err
	case !backedUp:
		next.State = previewenv.LoadFailed
		next.Reason = fmt.Sprintf("%s has no usable backup. Run `gitswarm volume backup %[1]s`", next.From.Shown())
	case problem != "" && !retries:
		next.State, next.Reason = previewenv.LoadFailed, maskReason(next, problem)
	default:
		next.State, next.Taken = previewenv.Loading, backup.Began
	}
	return next, nil
}

func maskReason(f fill, problem string) string {
	return fmt.Sprintf("%s was not masked: %s. Run `gitswarm status %s`", f.From.Shown(), problem, f.recipe.source.service.Stack())
}

// sourceOf returns the volume that corresponds to one of a preview in the environment of its data, or "".
func sourceOf(view *store.View, preview previewenv.Preview, id swarm.VolumeID) swarm.VolumeID {
	if preview.Request.DataFrom == "" {
		return ""
	}
	own := swarm.ServiceID(view.VolumeName(id))
	stack := previewenv.OriginalName(preview.Name, own.Stack())
	member, _ := preview.Request.Member(stack)
	for _, name := range []swarm.ServiceID{swarm.NewServiceID(stack, own.Name()), swarm.ServiceID(member.VolumesWere[own.Name()])} {
		named, _ := preview.Request.Member(name.Stack())
		record, _ := view.Stack(previewenv.StackName(preview.Name, name.Stack()))
		owner, found := seeding.Counterpart(view.Stacks(), preview.Request.DataFrom, name.Stack(), named.Was, record.Path)
		if name == "" || !found {
			continue
		}
		for _, source := range volumesNamed(view.VolumeNames(), owner, name.Name()) {
			if len(copiesOf(view, source).OfKind(copies.Live, copies.Backup)) > 0 {
				return source
			}
		}
	}
	return ""
}

// volumesNamed returns the volumes of a stack that have or had a name. A pull request may be older than the
// renames of both the volume and the stack, so the stack's former names count too, after its current one.
func volumesNamed(names ownership.Names, owner swarm.StackRecord, name string) []swarm.VolumeID {
	ids := []swarm.VolumeID{names.Resolve(swarm.NewVolumeID(owner.Name, name))}
	for _, former := range slices.Sorted(maps.Keys(owner.FormerNames)) {
		if id := names.Resolve(swarm.NewVolumeID(former, name)); names.Owner(id) == owner.Name {
			ids = append(ids, id)
		}
	}
	return ids
}

// fillVolume replaces the data of a preview's volume, and records the result. If the plan turns out to be
// outdated, as when its backup is unusable, it returns store.ErrStale and leaves the volume to the next pass.
func (t *term) fillVolume(ctx context.Context, preview previewenv.Preview, f fill) (err error) {
	for attempt := 1; ; attempt++ {
		err = t.attemptFill(ctx, preview, &f)
		if err := cmp.Or(ctx.Err(), t.checkStillWanted(ctx, preview, f)); err != nil {
			return err
		}
		if newest, _ := seedBackup(t.Store.View(), f.recipe.backup.Volume); err != nil && newest.ID != f.recipe.backup.ID {
			return store.ErrStale
		}
		if !wasInterrupted(err) || attempt == maxInterruptions {
			break
		}
		_ = sleep.For(ctx, time.Duration(attempt*attempt)*fillPollInterval)
	}
	if f.Since = t.Store.Now(); err != nil {
		f.State, f.Reason = previewenv.LoadFailed, shorten.Bytes(t.publicReason(f, err), maxReasonSize)
		if drill, _ := errors.AsType[seedFailure](err); drill.kind == seeding.MaskFailed {
			f.Taken = time.Time{} // the state gives this reason, so a new mask need not wait for a retry
		}
	} else if f.State == previewenv.Loading {
		f.State = previewenv.Seeded
	}
	return t.updatePreview(ctx, preview, previewenv.Update{Source: preview.Source, Name: preview.Name, Volumes: []previewenv.Volume{f.Volume}})
}

func (t *term) attemptFill(ctx context.Context, preview previewenv.Preview, f *fill) (err error) {
	var seed copies.Copy
	if f.State == previewenv.Loading {
		if seed, err = t.obtainSeed(ctx, f.recipe, ""); err != nil {
			return err
		}
	}
	f.Size = seed.Size
	return t.restorePreviewVolume(ctx, preview, f, seed)
}

// retryDelay returns how long a volume rests after a failed attempt. It has a size once its seed exists.
func retryDelay(v previewenv.Volume) time.Duration {
	if v.Size == 0 {
		return seedRetryDelay
	}
	return fillRetryDelay
}

// wasInterrupted reports whether another attempt may succeed as things are.
func wasInterrupted(err error) bool {
	drill, _ := errors.AsType[seedFailure](err)
	_, full := errors.AsType[roomError](err)
	drillEnded := drill.kind == swarm.RestoreInterrupted || drill.kind == swarm.RestoreCanceled
	return !full && (drillEnded || wire.Lost(err) || errors.Is(err, store.ErrStale))
}

// publicReason describes the failure of a fill without quoting a container.
func (t *term) publicReason(f fill, err error) string {
	drill, unprepared := errors.AsType[seedFailure](err)
	public, isPublic := errors.AsType[publicError](err)
	switch {
	case drill.kind == seeding.MaskFailed:
		return maskReason(f, public.text)
	case isPublic:
		return fmt.Sprintf("the data of %s was not loaded: %s", cmp.Or(f.From, f.ID).Shown(), public.text)
	case unprepared:
		return unpreparedError(f.recipe).Error()
	}
	return fmt.Sprintf("the preview could not take over the data. Run `gitswarm events %s`", t.Store.View().VolumeOwner(f.ID))
}

// checkStillWanted returns store.ErrStale if the preview may no longer get what was planned, as when its commit was
// replaced with a fork's, a grant was revoked or the mask has changed. A newer backup makes no difference.
func (t *term) checkStillWanted(ctx context.Context, preview previewenv.Preview, f fill) error {
	view := t.Store.View()
	current, _ := view.PreviewEnvironment(preview.Source, preview.Name)
	now, err := t.planFill(ctx, view, current, f.ID)
	sameSeed := f.State != previewenv.Loading || now.State == previewenv.Loading && seeding.SameRecipe(now.recipe.id, f.recipe.id)
	if awaited := current.Awaits(f.ID, true); err == nil && !(sameSeed && awaited) {
		return store.ErrStale
	}
	return err
}

// restorePreviewVolume restores a seed into a volume of a preview, or empties the volume if the seed is zero.
func (t *term) restorePreviewVolume(ctx context.Context, preview previewenv.Preview, f *fill, seed copies.Copy) error {
	node, err := t.placeFill(ctx, *f, seed)
	if err != nil {
		return err
	}
	staged := make(chan error, 1)
	r, err := t.beginPlanned(ctx, "", func(ctx context.Context, t *term) (restoreJob, error) {
		job, err := t.planFillOn(ctx, *f, node)
		job.ended = func(err error) { staged <- err }
		return job, cmp.Or(t.checkStillWanted(ctx, preview, *f), err)
	})
	if err != nil {
		return err
	}
	select {
	case err = <-staged:
	case <-ctx.Done():
	}
	for current := r; current.ID != "" && !current.Phase.Ended(); current = reload(t.Store.View(), r) {
		if err := sleep.For(ctx, taskPollInterval/4); err != nil {
			return err
		}
	}
	switch r = reload(t.Store.View(), r); {
	case r.Phase == swarm.RestoreDone:
		// A rollout has its own verdict on the application.
		if record, _ := t.Store.View().Stack(r.Service.Stack()); !placement.RolloutPending(record) && !placement.IsRolling(record) {
			f.Problem, _, _ = strings.Cut(r.Problem, "\n") // the rest is advice for `volume restore`
		}
		return nil
	case r.ID == "", r.Staging.Failure != "":
		return store.ErrStale
	}
	return cmp.Or(err, errors.New(r.Problem))
}

// placeFill returns a node with room for the data of a preview's volume. It prefers the seed's, which need not
// send it anywhere. A preview never takes more than half of a node's free space.
func (t *term) placeFill(ctx context.Context, f fill, seed copies.Copy) (_ swarm.NodeID, err error) {
	nodes := []swarm.NodeID{seed.Node, ""}
	for _, node := range t.Store.View().Nodes() {
		nodes = append(nodes, node.ID)
	}
	if hasRecord(t.Store.View(), f.ID) && copiesOf(t.Store.View(), f.ID).Intact() {
		nodes = []swarm.NodeID{""} // it stays with the other volumes of its service
	}
	var unplaced, full error
	for _, node := range nodes {
		job, err := t.planFillOn(ctx, f, node)
		if err != nil {
			unplaced = cmp.Or(unplaced, err)
			continue
		}
		_, free, err := t.extensions().volumes.MeasureVolume(ctx, job.To, job.StagedVolume()+"-none")
		if err == nil && free >= 2*seed.Size && lowOnSpace(t.Store.View(), job.Restore) == nil {
			return job.To, nil
		} else if err == nil && full == nil {
			full = roomError{publicError{text: fmt.Sprintf("not enough disk space: node %s is low on space, or has less than %s free",
				hostname(t.Store.View(), job.To), bytesize.Text(2*seed.Size))}}
		}
	}
	if isRestoring(t.Store.View(), f.ID) {
		return "", store.ErrStale
	}
	err = cmp.Or(full, unplaced, store.ErrStale)
	return "", publicError{err.Error(), err}
}

// planFillOn plans the restore of a fill onto a node, or onto any if that is empty.
func (t *term) planFillOn(ctx context.Context, f fill, node swarm.NodeID) (job restoreJob, err error) {
	view := t.Store.View()
	request := control.RestoreRequest{Volume: f.ID, Node: node, AllowPreview: true, SkipVerify: true}
	from := copies.Copy{Volume: f.ID, Kind: copies.Seed, Backup: swarm.Backup{Volume: f.ID, ID: "empty", Files: true}}
	if f.State == previewenv.Loading {
		request.From, from = f.recipe.backup.Volume, f.recipe.seed()
	}
	l, err := t.layoutOf(ctx, view, f.ID)
	if err = cmp.Or(err, checkIdle(view, f.ID)); err != nil {
		return job, err
	}
	step := restoreStep{from: from}
	if l.wanted != "" && (len(l.copies) == 0 || volumeslots.Recorded(l.copies) != "") {
		step.slots = cmp.Or(l.copyOf(1).Slots, "1")
	}
	job, err = t.planStaged(ctx, view, l, request, []restoreStep{step})
	if err == nil && seedIsOlder(view, job.service, request.From) { // only that version can adopt the files
		job.service = job.withImageOf(f.recipe.source)
	}
	job.recipe, job.unused = f.recipe, !copiesOf(view, f.ID).Intact()
	job.Staging.Preview = filledPreview(view, job.Restore) // the stack may be gone when the restore is recorded
	return job, err
}
