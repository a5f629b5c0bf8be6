package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/separation"
	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// recentBackup is the age up to which a backup is good enough to fill another stack. It covers a daily schedule.
const recentBackup = 25 * time.Hour

// setPlan is a checked restore of a whole stack.
type setPlan struct {
	control.StackRestore
	request control.StackRestoreRequest
	now     time.Time
	data    stackData
	lists   map[swarm.VolumeID]copies.List // of the source volumes
	jobs    []restoreJob
	chosen  copies.List      // of each job
	intact  []swarm.VolumeID // these keep their data; see recoversFromNewerCopies

	masks bool // the volume that is being planned passes through its mask
}

// planRestoreSet chooses a copy for each volume of a stack, and checks that all of them can be restored.
func (t *term) planRestoreSet(ctx context.Context, view *store.View, request control.StackRestoreRequest, lists map[swarm.VolumeID]copies.List) (p setPlan, err error) {
	if request.From == request.Stack {
		request.From = ""
	}
	if request.From != "" && holderOfStack(view, request.From) != holderOfStack(view, request.Stack) {
		request.Mask = true
	}
	p = setPlan{request: request, lists: lists, now: t.Store.Now(), StackRestore: control.StackRestore{Stack: string(request.Stack), From: string(request.From)}}
	if p.data, err = t.stackDataOf(ctx, view, request.Stack, request.From); err != nil {
		return p, err
	}
	if request.Mask && request.From == "" {
		return p, errors.New("masking would destroy the stack's own data; name another stack with --from")
	}
	if request.ID != "" && !request.Point.Time.IsZero() {
		return p, errors.New("an ID and a time each select the data; leave out one of them")
	}
	if p.data.record.Preview != nil && request.From != "" && !request.AllowPreview {
		return p, fmt.Errorf("it is a preview, so the code of a pull request could read the data of %s; to restore it anyway, pass --allow-preview", request.From)
	}
	inProgress := func(r swarm.Restore) bool {
		return r.Service.Stack() == request.Stack && !r.Staging.Drill && !r.Phase.Ended()
	}
	if slices.ContainsFunc(view.Restores(), inProgress) {
		return p, fmt.Errorf("a restore is in progress; wait for it, or run `gitswarm volume restore %s --cancel`", request.Stack)
	}
	for _, volume := range p.data.volumes {
		if err := t.planVolume(ctx, view, &p, volume); err != nil {
			return p, fmt.Errorf("volume %s: %w\nno volume was changed", view.VolumeName(volume).Shown(), err)
		}
	}
	switch {
	case len(p.Volumes) > 0:
	case request.Mask:
		return p, p.data.errNothing()
	case request.ID != "":
		return p, fmt.Errorf("no backup and no data that was set aside has the ID %s; see `gitswarm backup ls`", request.ID)
	case request.From != "" && len(p.data.volumes) > 0:
		return p, fmt.Errorf("stack %s has no volume or backup with the name of one of its volumes; check --from, or name the volumes: "+
			"gitswarm volume restore %s --from STACK/VOLUME", request.From, view.VolumeName(p.data.volumes[0]).Shown())
	default:
		return p, p.data.errNothing()
	}
	p.addNotes(view)
	p.Skipped, p.Stopped = p.data.skipped, p.data.record.IsStopped()
	return p, nil
}

// takesNewest reports whether the request leaves the choice of the data to the plan.
func (p *setPlan) takesNewest() bool { return p.request.ID == "" && p.request.Point.Time.IsZero() }

// sourceVolume returns the volume of a stack that has the same name as another stack's volume.
func sourceVolume(view *store.View, volume swarm.VolumeID, from swarm.StackName) swarm.VolumeID {
	if from == view.VolumeOwner(volume) {
		return volume
	}
	names, name := ownership.Names(view.VolumeNames()), swarm.ServiceID(view.VolumeName(volume)).Name()
	if dir, isHost := hostdir.PathOf(volume); isHost { // either environment may have its own version of the directory
		dir = separation.WrittenPath(dir)
		own := hostdir.VolumeName(separation.OwnPath(holderOfStack(view, from).environment, dir))
		if name = hostdir.VolumeName(dir); len(view.CopiesOf(names.Resolve(swarm.NewVolumeID(from, own)))) > 0 {
			name = own
		}
	}
	return names.Resolve(swarm.NewVolumeID(from, name))
}

// planVolume adds the restores of one volume to a plan.
func (t *term) planVolume(ctx context.Context, view *store.View, p *setPlan, volume swarm.VolumeID) error {
	source := sourceVolume(view, volume, cmp.Or(p.request.From, p.request.Stack))
	name := view.VolumeName(volume).Shown()
	list, listed := p.lists[source]
	if !listed {
		return errors.New("a rollout has just added it; run the command again")
	}
	l, err := t.layoutOf(ctx, view, volume)
	if err != nil {
		return err
	}
	if p.request.Mask && len(list) > 0 {
		var refusal string
		if p.masks, refusal, err = t.release(ctx, view, source, holderOfStack(view, p.request.Stack)); err != nil {
			return err
		}
		if refusal != "" {
			p.data.skip(name, refusal)
			return nil
		}
	}
	chosen, err := p.choose(view, l, source, list)
	refresh := p.request.From != "" && p.takesNewest() && list.Intact()
	stale := slices.ContainsFunc(chosen, func(c copies.Copy) bool { return p.now.Sub(c.Taken) > recentBackup })
	p.NeedsBackup = p.NeedsBackup || refresh && p.request.DryRun && (err != nil || stale)
	if skip, ok := errors.AsType[skipError](err); ok {
		p.data.skip(name, skip.Error())
		return nil
	}
	if err != nil && refresh && p.request.DryRun {
		p.Volumes = append(p.Volumes, control.RestoredVolume{Volume: name, Source: view.VolumeName(source).Shown(), Masked: p.masks})
		return checkIdle(view, volume)
	}
	for _, c := range chosen {
		err = cmp.Or(err, t.planCopy(ctx, view, p, volume, c, ""))
	}
	return err
}

// skipError explains why a restore of a stack leaves a volume as it is.
type skipError struct{ error }

// choose returns the copies that a volume is restored from: one, unless replicas have their own data.
func (p *setPlan) choose(view *store.View, l layout, source swarm.VolumeID, list copies.List) (chosen copies.List, err error) {
	if restores := undone(view, p.request); len(restores) > 0 {
		return replacedCopies(view, restores, l.id, list)
	}
	// A node also reports the directory of an anonymous volume that nothing has written.
	mayBeData := func(c copies.Copy) bool { return c.Kind != copies.Found || c.Defect != copies.Outdated }
	if len(list) == 0 && source != l.id {
		return nil, skipError{fmt.Errorf("stack %s has no volume with that name", p.request.From)}
	} else if !slices.ContainsFunc(list, mayBeData) {
		return nil, skipError{errors.New("it has no data yet")}
	}
	if !p.request.Point.Time.IsZero() {
		return p.chooseAtPoint(view, l, source, list)
	}
	if id := p.request.ID; id != "" {
		if chosen = list.Where(func(c copies.Copy) bool { return c.Backup.Set == id }); len(chosen) == 0 {
			chosen = list.OfKind(copies.Backup, copies.Aside).Named(id, "")
		}
		older := func(c copies.Copy) bool { return !cmp.Or(c.Stamp.Created, c.Record.Created).After(timeOfID(id)) }
		switch {
		case len(chosen) > 0:
			return chosen, nil
		case timeOfID(id).IsZero() || slices.ContainsFunc(list, older):
			return nil, fmt.Errorf("it has no backup %s; see `gitswarm backup ls %s`", id, view.VolumeName(source).Shown())
		}
		return nil, skipError{errors.New("it was created after that backup")}
	}
	if source == l.id && list.Intact() && p.recoversFromNewerCopies() {
		p.intact = append(p.intact, l.id)
		return nil, skipError{errors.New("its data is intact, and fits the copies of the lost volumes better than a backup; " +
			"to set back every volume, pass the ID of a backup of the stack")}
	}
	for _, slot := range l.eachSlot() {
		anyCopy := (source == l.id || !list.Intact()) && !p.masks
		c, err := chooser{view, control.RestoreRequest{Volume: l.id, From: source, AnyCopy: anyCopy}, list}.copyFor(slot)
		switch {
		case err != nil && len(list.OfSlots(slot)) == 0 && slot != "": // that replica has never had data
		case isNone(err) && l.sharesFilesWith(slot, chosen): // it was added after the backup
		case isNone(err):
			return nil, fmt.Errorf("%w\nto restore only the volumes that have one, name each: gitswarm volume restore %s/VOLUME", err, p.request.Stack)
		case err != nil:
			return nil, err
		case len(chosen.Named(c.ID, c.Node)) == 0:
			chosen = append(chosen, c)
		}
	}
	return chosen, nil
}

// sharesFilesWith reports whether a replica uses the same files as those whose data one of the copies has.
// So does one that has not started yet.
func (l layout) sharesFilesWith(slot swarm.SlotSet, list copies.List) bool {
	sharers := l.copyOf(slot.First()).Slots
	return slot != "" && l.directories(slot) == nil && slices.ContainsFunc(list, func(c copies.Copy) bool {
		return sharers == "" || c.Slots.Overlaps(sharers)
	})
}

// eachSlot returns each wanted slot by itself, or only the empty set unless there are several.
func (l layout) eachSlot() (slots []swarm.SlotSet) {
	if len(l.wanted.List()) <= 1 {
		return []swarm.SlotSet{""}
	}
	for _, slot := range l.wanted.List() {
		slots = append(slots, swarm.NewSlotSet(slot))
	}
	return slots
}

// recoversFromNewerCopies reports whether the stack has lost volumes, and none of them has to return to a backup.
func (p *setPlan) recoversFromNewerCopies() (recovers bool) {
	for _, volume := range p.data.volumes {
		if list := p.lists[volume]; len(list) > 0 && !list.Intact() {
			if c, err := list.ForRestore(p.now); err != nil || c.Kind == copies.Backup {
				return false
			}
			recovers = true
		}
	}
	return recovers
}

// replacedCopies returns the data of a volume that the restores of a set have replaced.
func replacedCopies(view *store.View, restores []swarm.Restore, volume swarm.VolumeID, list copies.List) (replaced copies.List, err error) {
	for _, r := range restores {
		if r.Volume != volume {
			continue
		}
		if hostdir.IsVolume(volume) && r.Node != r.To {
			return nil, fmt.Errorf("its former files are still on %s; undo each volume by its name: gitswarm volume undo %s --node %[1]s",
				hostname(view, r.Node), volume)
		}
		// The restore's own node keeps the data under the restore's ID. Any other node chooses an ID by itself.
		c, found := list.Where(func(c copies.Copy) bool { return c.Node == r.Node && (c.ID == r.ID || r.Node != r.To) }).ForUndo()
		if !found && r.Before.UID == "" && r.Node == r.To {
			return nil, skipError{errors.New("it had no data before that restore")}
		} else if !found {
			return nil, fmt.Errorf("no data from before the restore is set aside; see `gitswarm volume inspect %s`", view.VolumeName(volume).Shown())
		}
		replaced = append(replaced, c)
	}
	if len(replaced) == 0 {
		return nil, skipError{errors.New("that restore did not change it")}
	}
	return replaced, nil
}

// planCopy adds the restores of one copy to a plan: one for each node whose replicas get its data.
func (t *term) planCopy(ctx context.Context, view *store.View, p *setPlan, volume swarm.VolumeID, c copies.Copy, slots swarm.SlotSet) error {
	request := control.RestoreRequest{
		Volume: volume, From: c.Volume, Copy: c.ID, CopyNode: c.Node, Slots: slots, Mask: p.masks,
		SkipVerify: p.request.SkipVerify, SkipPreStart: p.request.SkipPreStart, AllowPreview: p.request.AllowPreview,
	}
	if c.Kind == copies.Window {
		request.Point, c.Taken = p.request.Point, recoveryTime(c.Window, p.request.Point)
	}
	job, err := t.planFrom(ctx, view, request, p.lists[c.Volume])
	sameCopy := func(other restoreJob) bool {
		return other.Volume == volume && (other.To == job.To || other.Node == job.Node || other.Slots.Overlaps(job.Slots))
	}
	switch {
	case err != nil:
		return err
	case job.Service.Stack() != p.request.Stack:
		return fmt.Errorf("service %s of another stack backs it up; restore each volume by its name", job.Service)
	case slices.ContainsFunc(p.jobs, sameCopy):
		return fmt.Errorf("%s would be restored next to another replica on %s, so the two cannot switch together; run `gitswarm stop %s`, "+
			"restore each volume by its name, and run `gitswarm start %[3]s`", volumeslots.Describe(job.Slots), hostname(view, job.To), p.request.Stack)
	}
	// Without a verification, another stack's files would keep its passwords, subscriptions and archive.
	adopted := job.database() == swarm.Postgres && t.foreign(&job)
	if job.backup.Files && !adopted && !startsAlone(p.data, job.service) { // its files are checked against their digest
		job.Staging.SkipVerify = true
	}
	next := job.next
	p.jobs, p.chosen = append(p.jobs, job), append(p.chosen, c)
	p.Volumes = append(p.Volumes, control.RestoredVolume{
		Volume: view.VolumeName(volume).Shown(), Replicas: string(job.Slots), Node: hostname(view, job.To),
		Source: view.VolumeName(c.Volume).Shown(), Copy: c.ID, Kind: string(c.Kind), Taken: &c.Taken,
		Masked: p.masks, New: len(copiesOf(view, volume).OfKind(copies.Live)) == 0,
	})
	for _, step := range next {
		if err := t.planCopy(ctx, view, p, volume, c, step.slots); err != nil {
			return err
		}
	}
	return nil
}

// startsAlone reports whether a service can be expected to become healthy while the rest of its stack is stopped.
func startsAlone(d stackData, service swarm.Service) bool {
	frontend := len(service.Routes) > 0 || len(service.Ports) > 0
	mayNeed := func(s swarm.Service) bool {
		return s.Name != service.Name && (isDatabase(s) || frontend && len(ownership.Mounted(d.record.Name, s.Task)) > 0)
	}
	return len(service.DependsOn) == 0 && (isDatabase(service) || !slices.ContainsFunc(d.services, mayNeed))
}

// addNotes warns where the chosen copies may not be what a user expects.
func (p *setPlan) addNotes(view *store.View) {
	if len(p.chosen) == 0 || p.NeedsBackup {
		return
	}
	if p.takesNewest() {
		p.noteTimes(view)
	}
	for _, c := range p.chosen {
		name := view.VolumeName(c.Volume).Shown()
		if c.Defect == copies.FailedDrill {
			p.Notes = append(p.Notes, fmt.Sprintf("backup %s of %s failed its restore drill: %s", c.ID, name, c.Backup.Drill.Problem))
		}
		if !p.request.Point.Time.IsZero() { // the user wants no newer data
			continue
		}
		for _, newer := range p.lists[c.Volume].NewerThan(c).OfKind(copies.Backup, copies.Standby) {
			if c.Kind == copies.Backup && (newer.Kind == copies.Backup || !newer.Complete) {
				p.Notes = append(p.Notes, fmt.Sprintf("%s has newer data in %s", name, newer.Describe()))
			}
		}
		if window, found := windowAfter(p.lists[c.Volume], c); found && p.request.From == "" {
			p.Notes = append(p.Notes, fmt.Sprintf("%s has newer data in %s%s", name, window.Describe(), windowDefects[window.Defect]))
		}
		if deleted, found := deletedAfter(p.lists[c.Volume], c); found && c.Kind == copies.Backup && p.request.From == "" {
			p.Notes = append(p.Notes, fmt.Sprintf("%s had newer data when it was deleted; to bring that back, run `gitswarm volume restore %[1]s %s`", name, deleted.ID))
		}
	}
	if p.request.From == "" {
		return
	}
	for _, v := range view.VolumesOwnedBy(p.request.From) {
		_, planned := p.lists[v.ID]
		used := p.request.Mask && planned || slices.ContainsFunc(p.chosen, func(c copies.Copy) bool { return c.Volume == v.ID })
		if v.Current() && v.Mount == nil && v.Orphan.IsZero() && !used {
			p.data.skip(view.VolumeName(v.ID).Shown(), fmt.Sprintf("stack %s has no volume with that name", p.request.Stack))
		}
	}
}

// noteTimes warns if the volumes will have the data of different times.
func (p *setPlan) noteTimes(view *store.View) {
	first := p.chosen[0]
	apart := slices.ContainsFunc(p.chosen, func(c copies.Copy) bool {
		behindIntact := len(p.intact) > 0 && !c.Complete
		return behindIntact || c.Volume != first.Volume && !c.Backup.SameSet(first.Backup)
	})
	if !apart {
		return
	}
	var times []string
	for _, c := range p.chosen {
		times = append(times, view.VolumeName(c.Volume).Shown()+" from "+formatPoint(c.Taken.Truncate(time.Second)))
	}
	for _, volume := range p.intact {
		times = append(times, view.VolumeName(volume).Shown()+" from now")
	}
	note := "the volumes may not fit each other, because their data is from different times: " + strings.Join(slices.Compact(times), ", ")
	sets := p.lists[first.Volume].Usable().Where(func(c copies.Copy) bool { return c.Backup.Set != "" })
	if c, found := sets.Newest(); found {
		note += "; for the newest backup of the whole stack, pass the ID " + c.Backup.Set
	}
	p.Notes = append(p.Notes, note)
}

// windowDefects has the clauses that say why a window is not the default.
var windowDefects = map[copies.Defect]string{
	copies.Damaged:     ", which is damaged",
	copies.FailedDrill: ", which failed its restore drill",
}

// windowAfter returns the newest window that goes beyond a backup.
func windowAfter(list copies.List, backup copies.Copy) (copies.Copy, bool) {
	return list.OfKind(copies.Window).Where(func(c copies.Copy) bool {
		return backup.Kind == copies.Backup && c.Defect != copies.Forked && c.Taken.After(backup.Taken)
	}).Newest()
}

// deletedAfter returns the newest data that continues a backup and was set aside, if the volume has since started empty.
func deletedAfter(list copies.List, backup copies.Copy) (copies.Copy, bool) {
	same := list.Where(func(c copies.Copy) bool { return c.Stamp.UID == backup.Stamp.UID })
	if len(same.OfKind(copies.Live)) > 0 {
		return copies.Copy{}, false
	}
	return same.NewerThan(backup).OfKind(copies.Aside).Usable().Newest()
}
