package manager

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/gitswarm/gitswarm/manager/internal/guard"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Three places keep the writers of different stacks apart. Admission refuses a second instance of a
// database on one volume. A rollout waits for the writer that it takes over from. The node checks both
// again before it starts a container.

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
		for _, w := range guard.NewWriters(c.before, c.stack) {
			future, err := after()
			if err != nil {
				return err
			}
			for _, other := range future.all {
				c.checkWriter(p.view, w, other)
			}
			if other := future.circle(w); other != "" && c.proceeds() {
				c.refuse(swarm.ProblemWaiting, fmt.Sprintf("%s takes over data from stack %s, which in turn waits for data from this stack; "+
					"move the services in separate commits, and let each finish before the next", w.Service.Name, other))
			}
		}
	}
	return nil
}

func (c *candidate) checkWriter(view *store.View, w, other guard.Writer) {
	if !c.proceeds() || other.Stack == w.Stack || other.Stack == c.stack.Was || other.Stack == c.formerName() {
		return
	}
	for _, mount := range w.Shared(other.Writer) {
		derived := (isBuilt(*w.Service) || isBuilt(*other.Service)) && other.MayKeepDataAt(mount.Target)
		same, data := derived || w.SameApplication(other.Writer), "volume "+view.VolumeName(swarm.NewVolumeID(w.Stack, mount.Source)).Shown()
		if mount.Kind != swarm.MountVolume { // if both are yet to be placed, the node that gets both checks this itself
			same, data = w.SameApplication(other.Writer) && mayMeet(view, w, other), "the host directory "+mount.Source
		}
		if !same {
			continue
		}
		text := fmt.Sprintf("%s would write %s while %s does too", w.Service.Name, data, other.ID())
		switch {
		case slices.Contains(w.Service.DataPaths(), mount.Target):
			text += ", which corrupts a database; remove one of them, mount the volume read-only, or set x-gitswarm.overlap if both can write it safely"
			if mount.Kind != swarm.MountVolume {
				text += "; if each has its own directory, constrain them to different nodes"
			}
			file, line := c.place(w.Service.Name, "volumes")
			c.refuse(swarm.ProblemWaiting, text, swarm.Finding{
				Rule: "services." + w.Service.Name + ".volumes", Class: swarm.Refused, Service: w.Service.Name, File: file, Line: line, Text: text,
			})
			return
		case c.switches && !c.approved:
			c.ask(text, "")
		}
	}
}

// mayMeet reports whether a writer may be placed where another one runs, or both have only one node between them.
func mayMeet(view *store.View, w, other guard.Writer) bool {
	return slices.ContainsFunc(view.Tasks(other.Stack), func(t swarm.Task) bool {
		node, _ := view.Node(t.Node)
		return t.Service == other.ID() && t.Node != "" && t.Status.State.Live() && w.Service.Fits(&node)
	}) || len(slices.DeleteFunc(view.Nodes(), func(n swarm.Node) bool { return !w.Service.Fits(&n) && !other.Service.Fits(&n) })) == 1
}

// futureWriters are the writers of all stacks as they would be after a proposal.
type futureWriters struct {
	all      []guard.Writer
	arriving []guard.Writer // with only the mounts that their stack's healthy revision does not write
	leaving  []guard.Writer // of healthy revisions, with only the mounts whose data the stack stops writing
}

// add adds a stack that will run next. Its newest definition may be held; it is nil if that is removed
// or cannot be loaded.
func (f *futureWriters) add(healthy, next, newest *swarm.Stack) {
	f.all = append(f.all, guard.WritersOf(next)...)
	if healthy != next {
		f.arriving = append(f.arriving, guard.NewWriters(healthy, next)...)
	}
	if healthy != newest {
		f.leaving = append(f.leaving, guard.AbandonedWriters(healthy, newest)...)
	}
}

// awaited returns the other stacks that must give up data before a writer can start.
func (f futureWriters) awaited(w guard.Writer) (stacks []swarm.StackName) {
	for _, former := range f.leaving {
		if former.Stack != w.Stack && len(w.Shared(former.Writer)) > 0 {
			stacks = append(stacks, former.Stack)
		}
	}
	return stacks
}

// circle returns a stack that a writer waits for and that waits for the writer's own stack, or "".
// Neither rollout could ever begin.
func (f futureWriters) circle(w guard.Writer) swarm.StackName {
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
			future.all = append(future.all, guard.NewWriters(stacks[1], stacks[2])...)
		}
	}
	return future, nil
}
