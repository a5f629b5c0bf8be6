package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/manager/internal/backuptarget"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/policy"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// askIfLocalRenamed requires approval if git gives a stack another name than `up` did, because it
// would start with empty volumes.
func (r *renderer) askIfLocalRenamed(ctx context.Context, view *store.View, c *candidate) error {
	if c.holdsOthers() || c.origin.Source == "" || len(c.stack.Volumes) == 0 {
		return nil
	}
	for _, local := range view.Stacks() {
		if !local.Applied.Local() || local.Name == c.found.Name || local.Path != c.found.Dir {
			continue
		}
		running, err := r.content(ctx, revisions.Base(local).Content)
		if err != nil {
			return err
		}
		leavesVolume := slices.ContainsFunc(view.VolumesOwnedBy(local.Name), func(v swarm.KeptVolume) bool { return !ownership.Owns(c.stack, v.ID) })
		leavesDirectory := slices.ContainsFunc(c.stack.Services, func(service swarm.Service) bool {
			old, found := running.Service(service.Name)
			return found && slices.ContainsFunc(policy.Inherited(old, service), func(m swarm.Mount) bool {
				cover := old.Task.CoverOf(m.Target).Mount
				return cover != nil && cover.WorkTree
			})
		})
		if leavesVolume || leavesDirectory {
			c.ask(fmt.Sprintf("to keep the data, add `name: %s` to the Compose file", local.Name), swarm.Risk{
				Code: swarm.RiskUndeclaredRename, Data: string(local.Name),
				Text: fmt.Sprintf("this stack would not use the data of %s, which `gitswarm up` started", local.Name),
			})
			return nil
		}
	}
	return nil
}

// findFormerNames notes which stack each new one continues. That must be known before it is loaded,
// because it is loaded with that stack's variables. If the cache has all stacks of the source, a
// stack that disappears while a former name of it comes back counts too: its rename was reverted. That
// overrides an x-gitswarm.was which the restored file still has from an earlier rename.
func (r *renderer) findFormerNames(ctx context.Context, view *store.View, candidates []*candidate, cache *sourceCache, complete bool) error {
	for _, c := range candidates {
		if c.record.Accepted.Content != "" || c.problem != nil {
			continue
		}
		if c.former = c.origin.Commit.Tree.FormerName(c.found); complete && !leavesTree(view, cache, c.former) {
			for _, record := range removedStacks(view, c.origin.Source, cache, nil) {
				stack, err := r.content(ctx, record.Accepted.Content)
				if err != nil {
					return err
				}
				if wasCalled(record, stack, c.found.Name) {
					c.former = record.Name
				}
			}
		}
		former, _ := view.Stack(c.former)
		var err error
		if c.accepted, err = r.content(ctx, former.Accepted.Content); err != nil { // records which variables were reviewed
			return err
		}
	}
	return nil
}

// wasCalled reports whether a stack has had a name before. For a rename by an earlier release, only its
// accepted revision shows that.
func wasCalled(record swarm.StackRecord, accepted *swarm.Stack, name swarm.StackName) bool {
	_, recorded := record.FormerNames[name]
	return accepted != nil && (recorded || accepted.Was == name)
}

// leavesTree reports whether the cluster has a stack that the cached tree does not.
func leavesTree(view *store.View, cache *sourceCache, name swarm.StackName) bool {
	record, _ := view.Stack(name)
	_, stays := cache.found[name]
	return record.Accepted.Content != "" && !stays
}

// formerName returns the stack that a new one continues, or "".
func (c *candidate) formerName() swarm.StackName {
	switch {
	case c.record.Accepted.Content != "":
		return ""
	case c.stored && c.record.Transfer != nil:
		return c.record.Transfer.From
	}
	return cmp.Or(c.former, c.stack.Was)
}

// continueFormer makes a renamed stack a change of its former one, which it is compared with from then
// on. It refuses a rename that would lose something.
func (r *renderer) continueFormer(ctx context.Context, view *store.View, source swarm.SourceID, c *candidate, inCommit bool) error {
	former, exists := view.Stack(c.former)
	if kind, problem := r.renameProblem(view, source, c, inCommit); problem != "" {
		c.refuse(kind, problem)
		return nil
	}
	if !r.store.Speaks(swarm.OwnershipLevel) {
		stack, err := r.content(ctx, former.Accepted.Content)
		c.pins = append(c.pins, stack)
		return err
	}
	if !exists && view.Variables(source, c.former, false) == "" && view.Keyspace(c.former).KeyCount() == 0 {
		return nil
	}
	c.transfer = &swarm.Transfer{From: c.former, Revisions: make(map[swarm.Digest]swarm.Digest)}
	former.Head = former.Accepted // a commit that waits is replaced by this one
	for _, digest := range contentsOf(former) {
		if digest == "" || c.transfer.Revisions[digest] != "" {
			continue
		}
		renamed, err := r.storeRenamed(ctx, digest, c.former, c.found.Name)
		if err == nil {
			c.transfer.Revisions[digest] = renamed
		} else if digest == former.Accepted.Content || digest == former.Healthy.Content {
			return err // an older revision that is lost only leaves the history
		}
	}
	var errs [3]error
	c.before, errs[0] = r.content(ctx, c.transfer.Revisions[revisions.Base(former).Content])
	c.accepted, errs[1] = r.content(ctx, c.transfer.Revisions[former.Accepted.Content])
	c.healthy, errs[2] = r.content(ctx, c.transfer.Revisions[former.Healthy.Content])
	c.pins = []*swarm.Stack{c.before, c.accepted, c.healthy}
	return errors.Join(errs[:]...)
}

// renameProblem returns why a stack cannot continue its former one, or "".
func (r *renderer) renameProblem(view *store.View, source swarm.SourceID, c *candidate, inCommit bool) (swarm.ProblemKind, string) {
	was, name := c.former, c.found.Name
	former, exists := view.Stack(was)
	other, foreign := owner(view, former, source)
	volumes, variables := view.VolumesOwnedBy(was), view.Variables(source, was, false)
	outdated := func(v swarm.KeptVolume) bool {
		node, known := view.Node(v.Node)
		return known && v.Current() && node.Description.Level < swarm.OwnershipLevel
	}
	switch {
	case inCommit:
		return swarm.ProblemLoad, fmt.Sprintf("x-gitswarm.was refers to stack %q, which still exists in this commit; remove one of the two", was)
	case foreign && !c.inPreviewWith(former):
		return swarm.ProblemLoad, fmt.Sprintf("x-gitswarm.was refers to stack %q, which belongs to source %s; rename it there", was, other)
	case exists && view.Keyspace(was).Index > 0 && view.Keyspace(name).KeyCount() > 0:
		return swarm.ProblemLoad, fmt.Sprintf("the keys of stack %s would replace those that are stored for %s; "+
			"save them with `gitswarm kv export %[2]s`, delete them with `gitswarm kv rm %[2]s --all`, and push again", was, name)
	case variables != "" && c.head.Variables == "":
		return swarm.ProblemLoad, fmt.Sprintf("the stored variables of %s cannot be carried over; write `x-gitswarm: {was: %[1]s}` in the file that has the services, or use only variables of gitswarm.yaml in it", was)
	case !r.store.Speaks(swarm.OwnershipLevel) && (len(volumes) > 0 || variables != "" || c.stack.Was != was), exists && slices.ContainsFunc(volumes, outdated):
		return swarm.ProblemWaiting, fmt.Sprintf("a node runs an older version that cannot rename stack %s with its volumes and variables; run `gitswarm cluster upgrade`", was)
	}
	return "", ""
}

// storeRenamed stores a revision under another stack's name. It still mounts the same volumes.
func (r *renderer) storeRenamed(ctx context.Context, digest swarm.Digest, from, to swarm.StackName) (swarm.Digest, error) {
	stored, err := r.content(ctx, digest)
	if err != nil {
		return "", err
	}
	stack := *stored
	stack.Name = from // an older build has left the name from before an earlier rename
	stack = ownership.Bind(stack, to, func(id swarm.VolumeID) swarm.VolumeID { return id })
	for i := range stack.Services {
		if service := &stack.Services[i]; !reflect.DeepEqual(service.Task.Mounts, stored.Services[i].Task.Mounts) {
			if service.Spec, err = r.put(ctx, service.Task); err != nil {
				return "", err
			}
		}
	}
	return r.put(ctx, &stack)
}

// formerVolumes returns the volumes of the stack that a new one continues, sorted.
func (c *candidate) formerVolumes(view *store.View) (ids []swarm.VolumeID) {
	if c.former == "" {
		return nil
	}
	for _, volume := range view.VolumesOwnedBy(c.former) {
		if !volume.Asked {
			ids = append(ids, volume.ID)
		}
	}
	ids = append(ids, backuptarget.BackedUp(view)...)
	for _, node := range view.Nodes() {
		for _, disk := range cmp.Or(node.Description.Volumes, &swarm.VolumeReport{}).Copies {
			ids = append(ids, disk.ID)
		}
	}
	for _, service := range cmp.Or(c.accepted, &swarm.Stack{}).Services { // they may not have been created yet
		ids = append(ids, ownership.Mounted(c.found.Name, service.Task)...)
	}
	for _, root := range hostdir.Roots(cmp.Or(c.accepted, &swarm.Stack{}).Services) {
		ids = append(ids, view.ResolveVolume(hostdir.VolumeID(c.former, root)))
	}
	slices.Sort(ids)
	return slices.DeleteFunc(slices.Compact(ids), func(id swarm.VolumeID) bool { return view.VolumeOwner(id) != c.former })
}

// viewBefore returns the stack that a candidate changes. After a rename, that is the former stack
// under the new name.
func (p *planner) viewBefore(ctx context.Context, c *candidate) (reconciler.View, bool, error) {
	if c.transfer == nil || c.transfer.From == "" {
		return p.viewStack(ctx, p.view, c.found.Name)
	}
	view, found, err := p.viewStack(ctx, p.view, c.transfer.From)
	view.Record.Name, view.Healthy, view.Tasks = c.found.Name, c.healthy, slices.Clone(view.Tasks)
	view.Record.Healthy.Content = c.transfer.Revisions[view.Record.Healthy.Content]
	for i, task := range view.Tasks {
		view.Tasks[i].Service = swarm.NewServiceID(c.found.Name, task.Service.Name())
	}
	return view, found, err
}

// asPlaced returns a planned stack under the name by which the cluster knows its ports, addresses and tasks.
// A rename takes those along, so they are not in its way.
func (p *planner) asPlaced(c *candidate, view reconciler.View) reconciler.View {
	former, exists := p.view.Stack(cmp.Or(c.transfer, &swarm.Transfer{}).From)
	if !exists {
		return view
	}
	view.Record.Name, view.Tasks = former.Name, p.view.Tasks(former.Name)
	for _, stack := range []**swarm.Stack{&view.Accepted, &view.Previous, &view.Healthy} {
		if *stack != nil {
			*stack = new(ownership.Bind(**stack, former.Name, func(id swarm.VolumeID) swarm.VolumeID { return id }))
		}
	}
	return view
}

// planBlockedRenames gives the reason of a blocked rename to the stacks that would wait for a network
// under the new name. The pre-flight checks see only stored renames, and would advise creating it.
func (p *planner) planBlockedRenames(change *proposal, plans []control.StackPlan) {
	for _, c := range change.candidates {
		if c.former == "" || c.problem == nil || !c.problem.InUse {
			continue
		}
		joins := func(n swarm.Network) bool { return strings.HasPrefix(n.Name, string(c.found.Name)+"/") }
		for i, plan := range plans {
			waits := plan.Problem != nil && plan.Problem.Kind == swarm.ProblemWaiting
			if next := p.planned[plan.Name]; waits && next != nil && slices.ContainsFunc(next.Networks, joins) {
				plans[i].Problem = &swarm.Problem{Kind: swarm.ProblemWaiting, Text: c.problem.Text}
			}
		}
	}
}
