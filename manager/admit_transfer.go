package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// A volume keeps the ID that it was created with, and a transfer gives it another name. Admission
// binds the names in a Compose file to IDs, so every stored revision mounts the same data, whatever
// the volume was called then. The store changes the name when it accepts the revision.

// resolveVolumes binds the volumes of the candidates to their data, and records what they take over.
func (r *renderer) resolveVolumes(ctx context.Context, p *proposal) error {
	names := ownership.Names(p.view.VolumeNames())
	var loaded []*candidate
	for _, c := range p.candidates {
		if c.stack == nil || c.preview && c.stored {
			continue
		}
		var err error
		if c.stored {
			err = r.recheckTransfer(ctx, p, c)
		} else if names, err = r.claimVolumes(ctx, p, c, names); c.stack != nil {
			loaded = append(loaded, c)
		}
		if err != nil {
			return err
		}
	}
	if len(loaded) == 0 {
		return nil
	}
	for record := range p.view.EachStack() { // an external volume may be named as in a commit that still waits
		for _, pending := range cmp.Or(record.Transfer, &swarm.Transfer{}).Volumes {
			if !slices.ContainsFunc(loaded, func(c *candidate) bool { return c.found.Name == record.Name }) && names.Resolve(pending.Name) == pending.Name {
				names = names.Rename(pending.ID, pending.Name)
			}
		}
	}
	for _, c := range loaded {
		*c.stack = ownership.Bind(*c.stack, c.found.Name, names.Resolve)
	}
	return nil
}

// claimVolumes returns the names as they are once a candidate is accepted. It refuses the candidate
// if it cannot have one of its volumes.
func (r *renderer) claimVolumes(ctx context.Context, p *proposal, c *candidate, before ownership.Names) (ownership.Names, error) {
	names := before
	refuse := func(volume, text string) (ownership.Names, error) {
		rule := "volumes." + volume
		file, line := c.loaded.KeyPlace(rule)
		c.refuse(swarm.ProblemWaiting, text, swarm.Finding{Rule: rule, Class: swarm.Refused, File: file, Line: line, Text: text})
		return before, nil
	}
	for _, id := range c.formerVolumes(p.view) {
		volume := swarm.ServiceID(names.Of(id)).Name()
		name := swarm.NewVolumeID(c.found.Name, volume)
		if _, running := p.view.Stack(c.former); names.Resolve(name) == id || !hasData(p.view, names.Resolve(name)) {
			if hostdir.IsVolume(id) { // a stack that takes the former name cannot choose another for its directory
				names = names.Rename(names.Resolve(name), names.Of(id))
			}
			names = names.Rename(id, name)
		} else if running && hasData(p.view, id) {
			return refuse(volume, nameTaken(name, names.Of(id)))
		}
	}
	claimed := make(map[swarm.VolumeID]string)
	for _, volume := range c.stack.Volumes {
		if volume.External {
			continue
		}
		name := swarm.NewVolumeID(c.found.Name, volume.Name)
		id, problem := c.dataFor(p.view, names, volume)
		if other, twice := claimed[id]; twice {
			problem = fmt.Sprintf("volumes %s and %s would have the same data, because one was renamed to the other; remove one of them, or give the new volume another name", other, volume.Name)
		}
		stillMounts := p.rerenders && ownership.Owns(c.before, id)
		if problem == "" && names.Owner(id) != c.found.Name && !stillMounts {
			var err error
			if problem, err = r.stillOwned(ctx, p, c, names, id, name); err != nil {
				return before, err
			}
		}
		if problem != "" {
			return refuse(volume.Name, problem)
		}
		claimed[id], names = volume.Name, names.Rename(id, name)
	}
	for _, next := range names {
		if before.Of(next.ID) != next.Name {
			c.transfer = cmp.Or(c.transfer, &swarm.Transfer{})
			c.transfer.Volumes = append(c.transfer.Volumes, swarm.VolumeName{ID: next.ID, Name: next.Name})
		}
	}
	if c.transfer != nil && !r.store.Speaks(swarm.OwnershipLevel) {
		c.refuse(swarm.ProblemWaiting, "a manager runs an older version that cannot rename volumes; run `gitswarm cluster upgrade`")
		return before, nil
	}
	return names, nil
}

// dataFor returns the ID of the data that one of a stack's own volumes refers to, or why it has none.
func (c *candidate) dataFor(view *store.View, names ownership.Names, volume swarm.Volume) (id swarm.VolumeID, problem string) {
	name := swarm.NewVolumeID(c.found.Name, volume.Name)
	id = names.Resolve(name)
	was := names.Resolve(volume.Was)
	settled := c.record.Accepted.Content != "" && slices.ContainsFunc(c.accepted.Volumes, func(v swarm.Volume) bool { return v.Name == volume.Name && v.Was == volume.Was })
	holder, _ := view.Stack(names.Owner(was))
	_, foreign := owner(view, holder, c.origin.Source)
	switch {
	case volume.Was == "" || was == id || settled:
		return id, ""
	case foreign && names.Of(was) != volume.Was: // the files serve several environments, and another one had the volume
		return id, ""
	case hasData(view, id) && hasData(view, was):
		return id, nameTaken(name, volume.Was)
	case hasData(view, id):
		return id, ""
	case !hasData(view, was):
		rule := "volumes." + volume.Name + ".x-gitswarm.was"
		file, line := c.loaded.KeyPlace(rule)
		c.addFindings([]swarm.Finding{{Rule: rule, Class: swarm.Warned, File: file, Line: line, Text: fmt.Sprintf(
			"this cluster has no volume %s, so %s starts empty; see `gitswarm volume ls`", volume.Was, volume.Name)}})
	}
	return was, "" // also without data, so that a new cluster finds the off-site backups
}

func nameTaken(name, was swarm.VolumeID) string {
	return fmt.Sprintf("volume %s cannot become %s, which has data or backups already; choose another name, "+
		"or revert this commit and first delete what `gitswarm volume inspect %[2]s` and `gitswarm backup ls` list", was, name)
}

// hasData reports whether a node or a backup has data of a volume.
func hasData(view *store.View, id swarm.VolumeID) bool {
	kept, _ := placement.VolumesNamed(view, id)
	return len(kept) > 0 || hasBackups(view, id) || len(copies.Of(id, view.DataState(id)).Unclaimed(view.CopiesOf(id))) > 0
}

func hasBackups(view *store.View, id swarm.VolumeID) bool {
	return len(copies.Of(id, view.DataState(id)).OfKind(copies.Backup, copies.Window)) > 0
}

// stillOwned returns why a candidate cannot take a volume from another stack under the name as, or "".
func (r *renderer) stillOwned(ctx context.Context, p *proposal, c *candidate, names ownership.Names, id, as swarm.VolumeID) (string, error) {
	name, stack := names.Of(id), names.Owner(id)
	record, _ := p.view.Stack(stack)
	if source, foreign := owner(p.view, record, cmp.Or(c.origin.Source, c.record.Source)); foreign && !c.inPreviewWith(record) {
		return fmt.Sprintf("volume %s belongs to source %s, and can only be handed over within one source; "+
			"set a variable per environment, as in `was: ${APP}/%s`, or choose another name", name, source, swarm.ServiceID(name).Name()), nil
	}
	declares, err := r.willDeclare(ctx, p, record, stack, func(v swarm.Volume) bool {
		return !v.External && (swarm.NewVolumeID(stack, v.Name) == name || ownership.Declared(stack, v) == id || v.Was != "" && names.Resolve(v.Was) == id)
	})
	if !declares || err != nil {
		return "", err
	}
	if names.Resolve(as) == id {
		return fmt.Sprintf("volume %s has become %s, which stack %s still declares; remove it there to take it back, or give the new volume another name", as, name, stack), nil
	}
	return fmt.Sprintf("stack %s still declares volume %s; remove it there in the same commit, or mount it there with external: true", stack, name), nil
}

// willDeclare reports whether the newest definition of a stack has a matching volume after a proposal.
func (r *renderer) willDeclare(ctx context.Context, p *proposal, record swarm.StackRecord, name swarm.StackName, matches func(swarm.Volume) bool) (bool, error) {
	for _, c := range p.candidates {
		if c.found.Name == name && c.stack != nil && !c.onlyInPlan() {
			return slices.ContainsFunc(c.stack.Volumes, matches), nil
		}
	}
	if p.previewStacks != nil && record.Preview != nil {
		stack := p.previewStacks[name]
		return stack != nil && slices.ContainsFunc(stack.Volumes, matches), nil
	}
	if isLeaving(record) || slices.ContainsFunc(p.removed, func(r swarm.StackRecord) bool { return r.Name == name }) {
		return false, nil
	}
	if record.Problem != nil && record.Problem.Kind == swarm.ProblemApplied { // its commit is judged again by `resume`
		record.Head = record.Accepted
	}
	stack, err := r.content(ctx, cmp.Or(record.Head.Content, revisions.Base(record).Content))
	return stack != nil && slices.ContainsFunc(stack.Volumes, matches), err
}

// recheckTransfer refuses a commit that has waited while another stack took one of its volumes.
func (r *renderer) recheckTransfer(ctx context.Context, p *proposal, c *candidate) error {
	pending, names := c.record.Transfer, ownership.Names(p.view.VolumeNames())
	if pending == nil || !c.changes || c.head.Revision != c.record.Head.Revision {
		return nil
	}
	former, _ := p.view.Stack(pending.From)
	carriesFormer := former.Accepted.Content == "" || pending.Revisions[former.Accepted.Content] != ""
	if p.consent.by == byPendingPlan && !carriesFormer {
		c.refuse(swarm.ProblemWaiting, fmt.Sprintf("its former stack %s has changed", pending.From))
		return nil
	}
	for _, volume := range pending.Volumes {
		if holder := names.Owner(volume.ID); holder == c.found.Name || holder == pending.From {
			continue
		}
		problem, err := r.stillOwned(ctx, p, c, names, volume.ID, volume.Name)
		if problem != "" {
			c.refuse(swarm.ProblemWaiting, problem)
		}
		if problem != "" || err != nil {
			return err
		}
	}
	return nil
}

// promisedTo returns the volumes that other stacks have given up for a stack; see swarm.Problem.Promised.
func promisedTo(record swarm.StackRecord) (ids []swarm.VolumeID) {
	switch {
	case record.Problem == nil:
		return nil
	case record.Problem.Kind == swarm.ProblemApproval:
		ids = slices.Clone(record.Problem.Volumes)
	case record.Transfer != nil && (record.Held() || record.AwaitsBuild()):
		for _, volume := range record.Transfer.Volumes {
			if !hostdir.IsVolume(volume.ID) { // no stack declares it
				ids = append(ids, volume.ID)
			}
		}
	}
	return append(ids, record.Problem.Promised...)
}

// promised returns the volumes that were promised to a candidate under this or its former name.
func (p *proposal) promised(c *candidate) []swarm.VolumeID {
	if c.stored {
		return nil
	}
	ids := promisedTo(p.predecessor(c))
	return slices.Compact(slices.Sorted(slices.Values(ids)))
}

// predecessor returns a candidate's record, or that of its former name if it has none.
func (p *proposal) predecessor(c *candidate) swarm.StackRecord {
	if former, _ := p.view.Stack(c.former); c.record.Name == "" {
		return former
	}
	return c.record
}

// unclaimed returns the promised volumes that have data, and that neither a candidate nor an admitted commit takes.
func (p *proposal) unclaimed(c *candidate) []swarm.VolumeID {
	return slices.DeleteFunc(p.promised(c), func(id swarm.VolumeID) bool {
		declares := func(other *candidate) bool { return ownership.Owns(other.stack, id) }
		awaits := func(other swarm.StackRecord) bool {
			untouched := other.Name != c.found.Name && other.Name != c.former && !p.changes(other.Name)
			return untouched && (other.Held() || other.AwaitsBuild()) && slices.Contains(promisedTo(other), id)
		}
		claimed := slices.ContainsFunc(p.candidates, declares) || slices.ContainsFunc(p.view.Stacks(), awaits)
		return claimed || !hasData(p.view, id)
	})
}

// droppedWith returns the volumes with data that a removed stack was about to take over, and that no stack
// mounts any more. A giver that still waits mounts them, and asks for approval itself; a stopped one does not wait.
func (r *renderer) droppedWith(ctx context.Context, p *proposal, removed swarm.StackRecord) (ids []swarm.VolumeID, err error) {
	load := func(revision swarm.Rendered) *swarm.Stack {
		stack, failure := r.content(ctx, revision.Content)
		err = errors.Join(err, failure)
		return stack
	}
	ids = promisedTo(removed)
	if removed.Held() || removed.AwaitsBuild() { // external volumes have no transfer
		for _, w := range singlewriter.WritersOf(load(removed.Head)) {
			ids = append(ids, ownership.Mounted(w.Stack, *w.Spec)...)
		}
	}
	ids = slices.DeleteFunc(ids, func(id swarm.VolumeID) bool { return !hasData(p.view, id) })
	if len(ids) == 0 {
		return nil, err
	}
	users, replaced := []*swarm.Stack{load(removed.Accepted)}, make(map[swarm.StackName]bool) // see abandonedData
	for _, c := range p.candidates {
		if !c.onlyInPlan() {
			users, replaced[c.found.Name] = append(users, c.stack), true
		}
	}
	for _, record := range p.removed {
		replaced[record.Name] = true
	}
	for record := range p.view.EachStack() {
		if !record.Removing {
			users = append(users, load(revisions.Base(*record)))
		}
		if !replaced[record.Name] {
			users = append(users, load(record.Head))
		}
	}
	for _, stack := range users {
		for _, service := range cmp.Or(stack, &swarm.Stack{}).Services {
			mounted := ownership.Mounted(stack.Name, service.Task)
			ids = slices.DeleteFunc(ids, func(id swarm.VolumeID) bool { return slices.Contains(mounted, id) })
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(ids))), err
}

// declaredVolumes returns the names by which a stack, which may be nil, refers to volumes.
func declaredVolumes(stack *swarm.Stack) (names []swarm.VolumeID) {
	for _, volume := range cmp.Or(stack, &swarm.Stack{}).Volumes {
		if names = append(names, ownership.Declared(stack.Name, volume)); volume.Was != "" {
			names = append(names, volume.Was)
		}
	}
	return names
}

// referencedVolumes returns the volumes that a refused candidate keeps from being deleted. If its files do
// not load, those are the other stacks' volumes that the commit before it referred to.
func (c *candidate) referencedVolumes() []swarm.VolumeID {
	if c.stack != nil || c.record.Problem == nil {
		return declaredVolumes(c.stack)
	}
	names := append(declaredVolumes(c.pending), c.record.Problem.Volumes...)
	names = slices.DeleteFunc(names, func(name swarm.VolumeID) bool { return ownership.NamedAfter(name, c.record.Name) })
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// transferSteps describes for a plan what a candidate takes over.
func (c *candidate) transferSteps(view *store.View) (steps []swarm.Step) {
	if c.transfer == nil {
		return nil
	}
	add := func(format string, args ...any) {
		steps = append(steps, swarm.Step{Verb: swarm.Adjust, Stack: c.found.Name, Why: fmt.Sprintf(format, args...)})
	}
	if c.transfer.From != "" {
		add("stack %s is renamed to %s, with its history, stored variables and keys", c.transfer.From, c.found.Name)
	}
	for _, volume := range c.transfer.Volumes {
		if hasData(view, volume.ID) {
			add("volume %s becomes %s, with its data and backups", view.VolumeName(volume.ID), volume.Name)
		}
	}
	return steps
}
