package site

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/backuppolicy"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/site/recovery"
	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	importRetryDelay = 5 * time.Second
	importGrace      = 30 * time.Second // after which a failing import is reported instead of awaited
)

// ErrNoRecovery means that there is no recovery to report on.
var ErrNoRecovery = errors.New("this cluster was not restored from a backup target")

// recoveryOf returns the record of the target that the cluster was restored from.
func recoveryOf(view *store.View) (swarm.StateBackup, bool) {
	for _, record := range view.StateBackups() {
		if !record.Recovery.Began.IsZero() {
			return record, true
		}
	}
	return swarm.StateBackup{}, false
}

// advanceRecovery imports newer backups and starts the restores that are due.
func (t *term) advanceRecovery(ctx context.Context) error {
	view := t.Store.View()
	record, _ := recoveryOf(view)
	if len(record.Recovering)+len(record.Recovery.Unlisted) == 0 && !record.Recovery.Active {
		return nil
	}
	t.startImports(ctx, view, record)
	plan, err := t.plan(ctx, view, record)
	if err != nil {
		return err
	}
	progress := recovery.Progress{Volumes: plan.Volumes}
	t.reportImports(&progress, record.Recovery.Unlisted)
	if err := t.updateSpan(ctx, view, record, progress); err != nil {
		return err
	}
	// A refusal from before this manager's own node is ready would later read as a missing node.
	hasNode := slices.ContainsFunc(view.Nodes(), func(n swarm.Node) bool { return n.State == swarm.NodeReady })
	started := make(map[swarm.VolumeID]bool)
	for _, backup := range plan.Start {
		if plan.Capacity == 0 || !hasNode {
			break
		}
		if started[backup.Volume] {
			continue
		}
		err := t.Restore(ctx, backup)
		if started[backup.Volume] = err == nil; err == nil {
			plan.Capacity--
		}
		t.mu.Lock()
		note(t.refusals, part{backup.Volume, backup.Slots}, err, t.Store.Now())
		t.mu.Unlock()
	}
	return t.update(ctx, record.Target, func(current *swarm.StateBackup) { // an import may have added volumes
		current.Recovering = slices.DeleteFunc(slices.Clone(current.Recovering), func(id swarm.VolumeID) bool {
			return slices.Contains(record.Recovering, id) && !slices.Contains(plan.Lost, id)
		})
	})
}

func (t *term) startImports(ctx context.Context, view *store.View, record swarm.StateBackup) {
	interrupted := func(b swarm.Backup) bool { return b.Ended.IsZero() && b.Began.Before(record.Recovery.Began) }
	if slices.ContainsFunc(view.Backups(), interrupted) {
		return // the import replaces their records once they are marked as failed
	}
	for _, name := range record.Recovery.Unlisted {
		t.mu.Lock()
		last := t.imports[name].last
		t.mu.Unlock()
		if t.Store.Now().Sub(last) < importRetryDelay {
			continue
		}
		t.jobs.Start(ctx, name, func(ctx context.Context) error {
			err := t.importBackups(ctx, record, name)
			t.mu.Lock()
			defer t.mu.Unlock()
			note(t.imports, name, err, t.Store.Now())
			return nil // the recovery's progress shows the error
		})
	}
}

// importBackups records a target's newer backups, and the volumes that only they know of.
func (t *term) importBackups(ctx context.Context, record swarm.StateBackup, target string) error {
	if _, exists := t.Store.View().BackupTarget(target); exists {
		warning, err := t.Import(ctx, target)
		if err != nil {
			return err
		}
		if warning != "" {
			t.mu.Lock()
			t.warnings = append(t.warnings, warning)
			t.mu.Unlock()
		}
	}
	var added []swarm.VolumeID
	for _, b := range slices.Backward(t.Store.View().Backups()) {
		newer := b.Began.After(record.Recovery.State) && b.Began.Before(record.Recovery.Began)
		if !newer || !b.Offsite.Stored() {
			continue
		}
		if slices.Contains(record.Recovery.Volumes, b.Volume) || slices.Contains(added, b.Volume) {
			if err := t.recordReplicas(ctx, b); err != nil {
				return err
			}
			continue
		}
		if lost, err := t.recordVolume(ctx, b); err != nil {
			return err
		} else if lost {
			added = append(added, b.Volume)
		}
	}
	return t.update(ctx, record.Target, func(current *swarm.StateBackup) {
		r := &current.Recovery
		current.Recovering, r.Volumes = union(current.Recovering, added), union(r.Volumes, added)
		r.Unlisted = slices.DeleteFunc(slices.Clone(r.Unlisted), func(name string) bool { return name == target })
	})
}

// lostDirectories returns the host directories that a recovery restores. A rehearsal restores none, because its host
// may have its own files at those paths.
func lostDirectories(view *store.View, rehearsal bool) (ids []swarm.VolumeID) {
	for _, v := range view.HostVolumes() {
		if !rehearsal {
			ids = append(ids, v.ID)
		}
	}
	return ids
}

// recordVolume records a volume that was created after the state was backed up, on the node where
// it was lost. That keeps its service from starting empty when the stack arrives from git. It
// reports whether the volume is lost, which it is not if a surviving node has it.
func (t *term) recordVolume(ctx context.Context, b swarm.Backup) (lost bool, err error) {
	view := t.Store.View()
	if cluster, _ := view.Cluster(); cluster.Rehearsal && hostdir.IsVolume(b.Volume) { // see lostDirectories
		return false, nil
	}
	kept, dropped := placement.VolumesNamed(view, b.Volume)
	if len(kept) > 0 { // recorded by an import that was interrupted, or in use
		node, _ := view.Node(b.From)
		return slices.ContainsFunc(kept, func(v swarm.KeptVolume) bool { return v.Node == b.From }) && node.State != swarm.NodeReady, nil
	}
	if len(dropped) > 0 || len(copies.Of(b.Volume, view.DataState(b.Volume)).Unclaimed(nil)) > 0 || b.From == "" {
		return false, nil
	}
	return true, t.recordCopy(ctx, b)
}

// recordReplicas is recordVolume for the replicas of a lost volume that were added after the state was backed up.
func (t *term) recordReplicas(ctx context.Context, b swarm.Backup) error {
	view := t.Store.View()
	_, dropped := placement.VolumesNamed(view, b.Volume)
	var known swarm.SlotSet
	for _, c := range copies.Of(b.Volume, view.DataState(b.Volume)).OfKind(copies.Live, copies.Found) {
		if c.Defect != copies.Outdated {
			known = known.With(c.Slots.List()...)
		}
	}
	b.Slots = b.Slots.Without(known)
	if known == "" || b.Slots == "" || slices.ContainsFunc(dropped, func(v swarm.KeptVolume) bool { return v.Node == b.From }) {
		return nil
	}
	return t.recordCopy(ctx, b)
}

// recordCopy records the copy that a backup was taken from.
func (t *term) recordCopy(ctx context.Context, b swarm.Backup) error {
	volume := swarm.KeptVolume{
		ID: b.Volume, Node: b.From, Created: b.Stamp.Created, Stamp: b.Stamp, Slots: b.Slots, Asked: b.Volume.Shown() != string(b.Volume),
	}
	if _, err := t.Store.Propose(ctx, store.Command{By: By, PutVolume: &volume}); err != nil {
		return fmt.Errorf("record volume %s: %w", b.Volume.Shown(), err)
	}
	return nil
}

// By is the author of a recovery's changes in the event log.
const By = "the site recovery"

func union(a, b []swarm.VolumeID) []swarm.VolumeID {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// plan gathers the facts about each lost volume and decides.
func (t *term) plan(ctx context.Context, view *store.View, record swarm.StateBackup) (recovery.Plan, error) {
	mounted, perNode := make(map[swarm.VolumeID]bool), make(map[swarm.VolumeID]bool)
	images := make(map[swarm.VolumeID]recovery.Image)
	wanted, shared := make(map[swarm.VolumeID]swarm.SlotSet), make(map[swarm.VolumeID]bool)
	var deployed map[swarm.VolumeID]bool
	gather := func(stack swarm.StackName, content *swarm.Stack, service swarm.Service) {
		owner, _ := view.Stack(stack)
		for _, id := range placement.MountedByReplicas(owner, service) {
			if deployed[id] {
				continue
			}
			wanted[id] = wanted[id].With(volumeslots.Wanted(owner, service, view.Tasks(stack)).List()...)
			shared[id] = shared[id] || volumeslots.Directories(id, stack, []swarm.Service{service}, "1") == nil
			if image := t.Image(view, content, service); image.Lost && (service.Backup != nil || backuppolicy.DumpType(stack, &service, id) != "") {
				images[id] = image
			}
			mounted[id], perNode[id] = true, perNode[id] || service.Mode.PerNode()
		}
	}
	if err := t.eachService(ctx, view, status.Target, gather); err != nil {
		return recovery.Plan{}, err
	}
	deployed = maps.Clone(mounted)
	if err := t.eachService(ctx, view, waitingRevision, gather); err != nil {
		return recovery.Plan{}, err
	}
	restores := make(map[swarm.VolumeID][]swarm.Restore)
	for _, r := range view.Restores() {
		restores[r.Volume] = append(restores[r.Volume], r)
	}
	cluster, _ := view.Cluster()
	in := recovery.Input{Cluster: cluster, Now: t.Store.Now(), Recovery: record.Recovery, Nodes: view.Nodes(), Targets: view.BackupTargets()}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range record.Recovery.Volumes {
		facts := recovery.Facts{
			ID: id, Name: view.VolumeName(id), Backups: view.BackupsOf(id), Restores: restores[id], Mounted: mounted[id], PerNode: perNode[id],
			Done: !slices.Contains(record.Recovering, id), Image: images[id], Wanted: wanted[id], BySlot: mounted[id] && !shared[id],
			Windows: view.WindowsOf(id), Refusals: make(map[swarm.SlotSet]recovery.Refusal),
		}
		facts.Records, facts.Former = placement.VolumesNamed(view, id)
		for refused, f := range t.refusals {
			if refused.volume == id {
				facts.Refusals[refused.slots] = recovery.Refusal{Since: f.since, Text: f.err.Error(), NoNode: lacksNode(f.err)}
			}
		}
		in.Volumes = append(in.Volumes, facts)
	}
	return recovery.Decide(in), nil
}

// waitingRevision returns the revision of a rollout that cannot begin, perhaps for lack of a lost volume.
func waitingRevision(stack swarm.StackRecord) swarm.Rendered {
	if stack.Rollout.Phase != swarm.PhaseWaiting {
		return swarm.Rendered{}
	}
	return stack.Rollout.To
}

// eachService visits the services of one revision of all stacks except previews. A stack whose content is
// missing from the backup is skipped: the next commit brings it back.
func (t *term) eachService(ctx context.Context, view *store.View, revision func(swarm.StackRecord) swarm.Rendered,
	visit func(swarm.StackName, *swarm.Stack, swarm.Service),
) error {
	cluster, _ := view.Cluster()
	for stack := range view.EachStack() {
		if stack.Preview != nil || stack.Removing {
			continue
		}
		if content, _ := t.Content(ctx, revision(*stack).Content); content != nil {
			if !cluster.Rehearsal { // see lostDirectories
				content = hostdir.AsVolumes(content, view.ResolveVolume)
			}
			for _, service := range content.Services {
				visit(stack.Name, content, service)
			}
		}
	}
	return ctx.Err()
}

// Progress reports how far the recovery is. It returns ErrNoRecovery if there was none.
func (c *Controller) Progress(ctx context.Context) (recovery.Progress, error) {
	t, err := c.awaitTerm(ctx)
	if err != nil {
		return recovery.Progress{}, err
	}
	view := c.Store.View()
	record, found := recoveryOf(view)
	if !found {
		return recovery.Progress{}, ErrNoRecovery
	}
	plan, err := t.plan(ctx, view, record)
	if err != nil {
		return recovery.Progress{}, err
	}
	cluster, _ := view.Cluster()
	p := recovery.Progress{
		Target: record.Target, Began: record.Recovery.Began, State: record.Recovery.State, Rehearsal: cluster.Rehearsal,
		Volumes: append([]recovery.LostVolume{}, plan.Volumes...),
	}
	t.reportImports(&p, record.Recovery.Unlisted)
	p.Services, _ = t.services(ctx, view, record.Recovery)
	p.Settled = !p.RestoresVolumes() && !p.HasService(recovery.Pending) &&
		!record.Recovery.Active && t.Store.Now().Sub(record.Recovery.Ended) > quietTime
	for stack := range view.EachStack() {
		if stack.IsStopped() && stack.Preview == nil {
			p.Stopped = append(p.Stopped, string(stack.Name))
		}
	}
	nodes := view.Nodes()
	for _, node := range nodes {
		if node.AwaitsVolumeReport() {
			p.LostNodes = append(p.LostNodes, string(node.ID))
		}
	}
	err = t.eachService(ctx, view, status.Target, func(stack swarm.StackName, _ *swarm.Stack, service swarm.Service) {
		if warning := recovery.Unrestored(stack, service); warning != "" {
			p.Warnings = append(p.Warnings, warning)
		}
		if recovery.LacksNode(service, nodes) && !slices.Contains(p.Stopped, string(stack)) {
			p.Unplaced = append(p.Unplaced, recovery.Unplaced{Service: string(swarm.NewServiceID(stack, service.Name)), Constraints: service.Constraints})
		}
	})
	return p, err
}

func (t *term) reportImports(p *recovery.Progress, unlisted []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p.Warnings = slices.Clone(t.warnings)
	for _, name := range unlisted {
		if f, failed := t.imports[name]; failed && t.Store.Now().Sub(f.since) > importGrace {
			p.Problems = append(p.Problems, fmt.Sprintf("cannot list the backups on target %s: %v", name, f.err))
		} else {
			p.Listing = true
		}
	}
}
