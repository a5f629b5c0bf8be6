package manager

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Three places keep the writers of different stacks apart. Admission refuses a second instance of a
// database on one volume. A rollout waits for the writer that it takes over from. The node checks both
// again before it starts a container.

// A writer is a service that must be the only instance on its data.
type writer struct {
	swarm.Writer
	service *swarm.Service
}

func (w writer) id() swarm.ServiceID { return swarm.NewServiceID(w.Stack, w.service.Name) }

// mayKeepDataAt reports whether the writer's image declares a mount point as its data, or may turn out
// to once it is built.
func (w writer) mayKeepDataAt(target string) bool {
	if isBuilt(*w.service) && w.service.Task.Manifest == "" {
		return slices.ContainsFunc(w.Spec.Mounts, func(m swarm.Mount) bool { return m.Target == target })
	}
	return slices.Contains(w.service.DataPaths(), target)
}

// writersOf returns the long-running single-writer services of a stack, which may be nil.
func writersOf(stack *swarm.Stack) (writers []writer) {
	if stack == nil {
		return nil
	}
	for i := range stack.Services {
		service := &stack.Services[i]
		if singlewriter.Required(service) && !service.Mode.Job() && service.Schedule.Line == "" && service.PreStart == nil {
			writers = append(writers, writer{swarm.Writer{Stack: stack.Name, Spec: &service.Task}, service})
		}
	}
	return writers
}

// writes reports whether a service of the stack writes the given data.
func writes(stack *swarm.Stack, data string) bool {
	return stack != nil && slices.ContainsFunc(stack.Services, func(s swarm.Service) bool {
		return slices.ContainsFunc(s.Task.Mounts, func(m swarm.Mount) bool { return m.WrittenData(stack.Name) == data })
	})
}

// newWriters returns the writers of a stack with only the mounts that they did not write before.
func newWriters(before, after *swarm.Stack) (added []writer) {
	for _, w := range writersOf(after) {
		old, _ := before.Service(w.service.Name)
		spec := *w.Spec
		spec.Mounts = slices.DeleteFunc(slices.Clone(spec.Mounts), func(m swarm.Mount) bool {
			data := m.WrittenData(w.Stack)
			return data == "" || slices.ContainsFunc(old.Task.Mounts, func(o swarm.Mount) bool { return o.WrittenData(w.Stack) == data })
		})
		if w.Spec = &spec; len(spec.Mounts) > 0 {
			added = append(added, w)
		}
	}
	return added
}

// guardWriters refuses a service that would run on the data of another stack's instance of the same
// application. If its image does not declare that data, only a rollback or retry is stopped, and
// only until it is approved: a commit may mean to share the volume.
func (r *renderer) guardWriters(ctx context.Context, p *proposal) error {
	after := sync.OnceValues(func() (futureWriters, error) { return r.writersAfter(ctx, p) })
	// A stack that was admitted before its build comes last, and only rivals that got through count.
	admitted := func(c *candidate) bool { return c.proceeds() && c.approvedBeforeBuild() }
	last := slices.DeleteFunc(slices.Clone(p.candidates), func(c *candidate) bool { return !admitted(c) })
	for _, c := range append(slices.DeleteFunc(slices.Clone(p.candidates), admitted), last...) {
		if !c.proceeds() {
			continue
		}
		if len(last) > 0 && c == last[0] {
			after = sync.OnceValues(func() (futureWriters, error) { return r.writersAfter(ctx, p) })
		}
		for _, w := range newWriters(c.before, c.stack) {
			future, err := after()
			if err != nil {
				return err
			}
			for _, other := range future.all {
				c.checkWriter(p.view, w, other)
			}
			if other := future.circle(w); other != "" && c.proceeds() {
				c.refuse(swarm.ProblemWaiting, fmt.Sprintf("%s takes over data from stack %s, which in turn waits for data from this stack; "+
					"move the services in separate commits, and let each finish before the next", w.service.Name, other))
			}
		}
	}
	return nil
}

func (c *candidate) checkWriter(view *store.View, w, other writer) {
	if !c.proceeds() || other.Stack == w.Stack || other.Stack == c.stack.Was || other.Stack == c.formerName() {
		return
	}
	for _, mount := range w.Shared(other.Writer) {
		derived := (isBuilt(*w.service) || isBuilt(*other.service)) && other.mayKeepDataAt(mount.Target)
		same, data := derived || w.SameApplication(other.Writer), "volume "+view.VolumeName(swarm.NewVolumeID(w.Stack, mount.Source)).Shown()
		if mount.Kind != swarm.MountVolume { // if both are yet to be placed, the node that gets both checks this itself
			same, data = w.SameApplication(other.Writer) && mayMeet(view, w, other), "the host directory "+mount.Source
		}
		if !same {
			continue
		}
		text := fmt.Sprintf("%s would write %s while %s does too", w.service.Name, data, other.id())
		switch {
		case slices.Contains(w.service.DataPaths(), mount.Target):
			text += ", which corrupts a database; remove one of them, mount the volume read-only, or set x-gitswarm.overlap if both can write it safely"
			if mount.Kind != swarm.MountVolume {
				text += "; if each has its own directory, constrain them to different nodes"
			}
			file, line := c.place(w.service.Name, "volumes")
			c.refuse(swarm.ProblemWaiting, text, swarm.Finding{
				Rule: "services." + w.service.Name + ".volumes", Class: swarm.Refused, Service: w.service.Name, File: file, Line: line, Text: text,
			})
			return
		case c.switches && !c.approved:
			c.ask(text, "")
		}
	}
}

// mayMeet reports whether a writer may be placed where another one runs, or both have only one node between them.
func mayMeet(view *store.View, w, other writer) bool {
	return slices.ContainsFunc(view.Tasks(other.Stack), func(t swarm.Task) bool {
		node, _ := view.Node(t.Node)
		return t.Service == other.id() && t.Node != "" && t.Status.State.Live() && w.service.Fits(&node)
	}) || len(slices.DeleteFunc(view.Nodes(), func(n swarm.Node) bool { return !w.service.Fits(&n) && !other.service.Fits(&n) })) == 1
}

// futureWriters are the writers of all stacks as they would be after a proposal.
type futureWriters struct {
	all      []writer
	arriving []writer // with only the mounts that their stack's healthy revision does not write
	leaving  []writer // of healthy revisions, with only the mounts whose data the stack stops writing
}

// add adds a stack that will run next. Its newest definition may be held; it is nil if that is removed
// or cannot be loaded.
func (f *futureWriters) add(healthy, next, newest *swarm.Stack) {
	f.all = append(f.all, writersOf(next)...)
	if healthy != next {
		f.arriving = append(f.arriving, newWriters(healthy, next)...)
	}
	if healthy != newest {
		f.leaving = append(f.leaving, abandonedWriters(healthy, newest)...)
	}
}

// awaited returns the other stacks that must give up data before a writer can start.
func (f futureWriters) awaited(w writer) (stacks []swarm.StackName) {
	for _, former := range f.leaving {
		if former.Stack != w.Stack && len(w.Shared(former.Writer)) > 0 {
			stacks = append(stacks, former.Stack)
		}
	}
	return stacks
}

// circle returns a stack that a writer waits for and that waits for the writer's own stack, or "".
// Neither rollout could ever begin.
func (f futureWriters) circle(w writer) swarm.StackName {
	for _, first := range f.awaited(w) {
		reached := []swarm.StackName{first}
		for i := 0; i < len(reached); i++ {
			for _, next := range f.arriving {
				if next.Stack == reached[i] {
					reached = append(reached, slices.DeleteFunc(f.awaited(next), func(s swarm.StackName) bool { return slices.Contains(reached, s) })...)
				}
			}
		}
		if slices.Contains(reached, w.Stack) {
			return first
		}
	}
	return ""
}

func (r *renderer) writersAfter(ctx context.Context, p *proposal) (future futureWriters, err error) {
	candidates := make(map[swarm.StackName]*candidate)
	for _, c := range p.candidates {
		if c.planned && c.touch == touchNo && c.problem == nil && c.record.Problem == nil {
			continue // the push would leave this stack out, so its record decides
		}
		if candidates[c.found.Name] = c; c.proceeds() {
			future.add(c.healthy, c.stack, c.stack)
		}
	}
	for _, record := range p.view.Stacks() {
		c := candidates[record.Name]
		if c != nil && c.proceeds() {
			continue
		}
		next, newest := revisions.Base(record).Content, record.Head.Content
		switch {
		case record.Removing || slices.ContainsFunc(p.removed, func(r swarm.StackRecord) bool { return r.Name == record.Name }):
			next, newest = "", ""
		case record.Held() || record.AwaitsBuild():
			next = newest
		case c != nil:
			newest = c.head.Content
		}
		var stacks [3]*swarm.Stack
		for i, content := range []swarm.Digest{record.Healthy.Content, next, newest} {
			if stacks[i], err = r.content(ctx, content); err != nil {
				return future, err
			}
		}
		future.add(stacks[0], stacks[1], stacks[2])
		if c == nil && record.Problem != nil && record.Problem.Plan != "" { // its approval must remain possible
			future.all = append(future.all, newWriters(stacks[1], stacks[2])...)
		}
	}
	return future, nil
}

// abandonedWriters returns the writers of a stack with only the mounts whose data it no longer writes.
func abandonedWriters(before, after *swarm.Stack) []writer {
	leaving := writersOf(before)
	for i, w := range leaving {
		spec := *w.Spec
		spec.Mounts = slices.DeleteFunc(slices.Clone(spec.Mounts), func(m swarm.Mount) bool { return writes(after, m.WrittenData(w.Stack)) })
		leaving[i].Spec = &spec
	}
	return leaving
}
