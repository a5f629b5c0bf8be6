package ownership

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Kind describes how a stack refers to a volume.
type Kind int

// The kinds of references, the most immediate first.
const (
	Container      Kind = iota // a live task mounts it
	Accepted                   // the revision that the stack runs, or is rolling out
	RollbackTarget             // the last healthy revision
	NewestCommit               // although it is refused, quarantined, held or awaits approval
	Unreadable                 // a revision that may refer to it cannot be read
)

// Reference is a reason to keep a volume.
type Reference struct {
	Kind     Kind
	Stack    swarm.StackName
	Task     swarm.TaskID // of a Container
	Node     swarm.NodeID // of a Container
	Services []string     // of a revision: those that mount the volume
}

// Err returns why the volume cannot be deleted, and what to do about it.
func (r Reference) Err() error {
	switch r.Kind {
	case Container:
		return fmt.Errorf("in use by %s; remove it from the stack first", r.Task)
	case Accepted, RollbackTarget:
		return fmt.Errorf("the Compose file of stack %s references it, in the current revision or the rollback target; remove it there first", r.Stack)
	case NewestCommit:
		return fmt.Errorf("the newest commit of stack %s references it, although that commit is not deployed; remove it there first", r.Stack)
	}
	return fmt.Errorf("a revision of stack %s cannot be read, and may reference it; see `gitswarm status %[1]s`", r.Stack)
}

// Cluster is what references are derived from.
type Cluster struct {
	Stacks  []swarm.StackRecord
	Names   Names
	Content func(swarm.Digest) (stack *swarm.Stack, ok bool)

	Tasks  []swarm.Task                      // optional
	Mounts func(swarm.Task) []swarm.VolumeID // required with Tasks
}

// References is an index of who refers to which volume.
type References struct {
	names      Names
	byVolume   map[swarm.VolumeID][]Reference
	unreadable []swarm.StackName // may refer to any volume
	refused    []swarm.StackName // may refer to any of their own volumes
}

// Index finds all references in a cluster.
func Index(c Cluster) *References {
	x := &References{names: c.Names, byVolume: make(map[swarm.VolumeID][]Reference)}
	for _, task := range c.Tasks {
		if !task.Status.State.Live() || task.ForRestore() {
			continue
		}
		for _, id := range c.Mounts(task) {
			x.add(id, Reference{Kind: Container, Stack: task.Service.Stack(), Task: task.ID, Node: task.Node})
		}
	}
	for _, record := range c.Stacks {
		x.addStack(record, c.Content)
	}
	return x
}

func (x *References) add(id swarm.VolumeID, r Reference) { x.byVolume[id] = append(x.byVolume[id], r) }

func (x *References) addStack(record swarm.StackRecord, content func(swarm.Digest) (*swarm.Stack, bool)) {
	type revision struct {
		kind    Kind
		content swarm.Digest
	}
	revisions := []revision{{Accepted, record.Accepted.Content}, {RollbackTarget, record.Healthy.Content}, {NewestCommit, record.Head.Content}}
	if record.Reread != nil {
		revisions = append(revisions, revision{NewestCommit, record.Reread.Head.Content})
	}
	for i, r := range revisions {
		if r.content == "" || slices.ContainsFunc(revisions[:i], func(earlier revision) bool { return earlier.content == r.content }) {
			continue
		}
		if stack, ok := content(r.content); ok && stack != nil {
			x.addRevision(record, r.kind, stack)
		} else {
			x.unreadable = append(x.unreadable, record.Name)
		}
	}
	p := record.Problem
	if p == nil || record.Head.Content != "" || p.Kind == swarm.ProblemApproval || p.Kind == swarm.ProblemHeld { // those two remove the stack
		return
	}
	for _, name := range p.Volumes {
		x.add(x.names.Resolve(name), Reference{Kind: NewestCommit, Stack: record.Name})
	}
	if !slices.ContainsFunc(p.Volumes, func(name swarm.VolumeID) bool { return NamedAfter(name, record.Name) }) {
		x.refused = append(x.refused, record.Name)
	}
}

func (x *References) addRevision(record swarm.StackRecord, kind Kind, stack *swarm.Stack) {
	name := record.Name
	services := make(map[swarm.VolumeID][]string)
	for _, volume := range stack.Volumes {
		services[Declared(name, volume)] = nil
	}
	for _, service := range stack.Services {
		ids := MountedByReplicas(record, service)
		for _, mount := range service.Task.Mounts {
			if mount.Volume != "" { // a network share or host directory, which an operator may have created
				ids = append(ids, swarm.NewExternalVolumeID(mount.Volume))
			}
		}
		for _, id := range ids {
			if !slices.Contains(services[id], service.Name) {
				services[id] = append(services[id], service.Name)
			}
		}
	}
	for id, mounting := range services {
		x.add(id, Reference{Kind: kind, Stack: name, Services: mounting})
	}
}

// To returns the references to a volume, the most immediate first.
func (x *References) To(id swarm.VolumeID) []Reference {
	found := slices.Clone(x.byVolume[id])
	for _, stack := range x.unreadable {
		found = append(found, Reference{Kind: Unreadable, Stack: stack})
	}
	if owner := x.names.Owner(id); slices.Contains(x.refused, owner) {
		found = append(found, Reference{Kind: Unreadable, Stack: owner})
	}
	slices.SortStableFunc(found, func(a, b Reference) int { return cmp.Compare(a.Kind, b.Kind) })
	return found
}

// ToCopy returns the references to one node's copy of a volume. Containers elsewhere use another
// copy, and no revision refers to what a move left behind.
func (x *References) ToCopy(v swarm.KeptVolume) []Reference {
	return slices.DeleteFunc(x.To(v.ID), func(r Reference) bool {
		return r.Kind == Container && r.Node != v.Node || r.Kind != Container && v.Moved()
	})
}

// Services returns the services that mount a volume in a deployed revision, sorted.
func (x *References) Services(id swarm.VolumeID) (services []swarm.ServiceID) {
	for _, r := range x.byVolume[id] {
		for _, service := range r.Services {
			if r.Kind == Accepted || r.Kind == RollbackTarget {
				services = append(services, swarm.NewServiceID(r.Stack, service))
			}
		}
	}
	slices.Sort(services)
	return slices.Compact(services)
}
