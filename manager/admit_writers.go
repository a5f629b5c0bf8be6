package manager

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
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

// writersOf returns the long-running single-writer services of a stack, which may be nil.
func writersOf(stack *swarm.Stack) (writers []writer) {
	if stack == nil {
		return nil
	}
	for i := range stack.Services {
		service := &stack.Services[i]
		if _, alone := service.WritesAlone(); alone && !service.Mode.Job() && service.Schedule.Line == "" && service.PreStart == nil {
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
	others := sync.OnceValues(func() ([]writer, error) {
		all, _, err := r.writersAfter(ctx, p)
		return all, err
	})
	for _, c := range p.candidates {
		if !c.proceeds() {
			continue
		}
		for _, w := range newWriters(c.before, c.stack) {
			all, err := others()
			if err != nil {
				return err
			}
			for _, other := range all {
				c.checkWriter(p.view, w, other)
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
		derived := (isBuilt(*w.service) || isBuilt(*other.service)) && slices.Contains(other.service.DataPaths(), mount.Target)
		// Whether two host directories are one depends on the nodes, which check that themselves.
		if mount.Kind != swarm.MountVolume || !derived && !w.SameApplication(other.Writer) {
			continue
		}
		volume := view.VolumeName(swarm.NewVolumeID(w.Stack, mount.Source)).Shown()
		text := fmt.Sprintf("%s would write volume %s while %s does too", w.service.Name, volume, other.id())
		switch {
		case slices.Contains(w.service.DataPaths(), mount.Target):
			text += ", which corrupts a database; remove one of them, mount the volume read-only, or set x-gitswarm.overlap if both can write it safely"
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

// writersAfter returns the writers of all stacks as they would be after a proposal. The arriving ones
// have only the mounts that their stack's healthy revision does not write.
func (r *renderer) writersAfter(ctx context.Context, p *proposal) (all, arriving []writer, err error) {
	decided := make(map[swarm.StackName]bool)
	for _, record := range p.removed {
		decided[record.Name] = true
	}
	for _, c := range p.candidates {
		if c.proceeds() {
			decided[c.found.Name] = true
			all, arriving = append(all, writersOf(c.stack)...), append(arriving, newWriters(c.healthy, c.stack)...)
		}
	}
	for _, record := range p.view.Stacks() {
		if decided[record.Name] || record.Removing {
			continue
		}
		next := revisions.Base(record)
		if record.Held() || record.AwaitsBuild() {
			next = record.Head
		}
		stack, err := r.content(ctx, next.Content)
		if err != nil {
			return nil, nil, err
		}
		healthy, err := r.content(ctx, record.Healthy.Content)
		if err != nil {
			return nil, nil, err
		}
		all, arriving = append(all, writersOf(stack)...), append(arriving, newWriters(healthy, stack)...)
	}
	return all, arriving, nil
}

// formerWriters returns why a rollout cannot begin yet: one of its services takes over data from
// another stack. It waits until that stack is healthy without its writer, because an automatic
// rollback would otherwise bring the writer back.
func (s *clusterState) formerWriters(ctx context.Context, view *store.View, stack reconciler.View) (reasons []string, err error) {
	if stack.Record.Accepted.Content == stack.Record.Healthy.Content {
		return nil, nil
	}
	added := newWriters(stack.Healthy, stack.Accepted)
	if len(added) == 0 {
		return nil, nil
	}
	for record := range view.EachStack() {
		removal := record.Removing || record.Head.Content == "" && record.Problem != nil && (record.Held() || record.Problem.Plan != "")
		if record.Name == stack.Record.Name || !removal && (record.Head.Content == "" || record.Head.Content == record.Healthy.Content) {
			continue
		}
		leaving, err := s.leavingWriters(ctx, *record, removal)
		if err != nil {
			return nil, err
		}
		for _, w := range added {
			for _, former := range leaving {
				if shared := w.Shared(former.Writer); len(shared) > 0 {
					reasons = append(reasons, fmt.Sprintf("%s takes over %s from %s, which has not been removed yet. Run `gitswarm status %s` for details",
						w.service.Name, view.VolumeName(swarm.VolumeID(shared[0].WrittenData(w.Stack))).Shown(), former.id(), former.Stack))
				}
			}
		}
	}
	return reasons, nil
}

// leavingWriters returns the writers of a stack's healthy revision with only the mounts whose data its
// newest commit no longer writes.
func (s *clusterState) leavingWriters(ctx context.Context, record swarm.StackRecord, removal bool) ([]writer, error) {
	healthy, err := s.content(ctx, record.Healthy.Content)
	if err != nil || removal {
		return writersOf(healthy), err
	}
	head, err := s.content(ctx, record.Head.Content)
	leaving := writersOf(healthy)
	for i, w := range leaving {
		spec := *w.Spec
		spec.Mounts = slices.DeleteFunc(slices.Clone(spec.Mounts), func(m swarm.Mount) bool { return writes(head, m.WrittenData(w.Stack)) })
		leaving[i].Spec = &spec
	}
	return leaving, err
}
