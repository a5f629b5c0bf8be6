package singlewriter

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// A Writer is a service that must be the only instance on its data.
type Writer struct {
	swarm.Writer
	Service *swarm.Service
}

// ID returns the ID of the writer's service.
func (w Writer) ID() swarm.ServiceID { return swarm.NewServiceID(w.Stack, w.Service.Name) }

// MayKeepDataAt reports whether the writer's image declares a mount point as its data, or may turn out
// to once it is built.
func (w Writer) MayKeepDataAt(target string) bool {
	if w.Service.Build != nil && w.Service.Task.Manifest == "" {
		return slices.ContainsFunc(w.Spec.Mounts, func(m swarm.Mount) bool { return m.Target == target })
	}
	return slices.Contains(w.Service.DataPaths(), target)
}

// WritersOf returns the long-running single-writer services of a stack, which may be nil.
func WritersOf(stack *swarm.Stack) (writers []Writer) {
	if stack == nil {
		return nil
	}
	for i := range stack.Services {
		service := &stack.Services[i]
		if Required(service) && !service.Mode.Job() && service.Schedule.Line == "" && service.PreStart == nil {
			writers = append(writers, Writer{swarm.Writer{Stack: stack.Name, Spec: &service.Task}, service})
		}
	}
	return writers
}

// Writes reports whether a service of the stack writes the given data.
func Writes(stack *swarm.Stack, data string) bool {
	return stack != nil && slices.ContainsFunc(stack.Services, func(s swarm.Service) bool {
		return slices.ContainsFunc(s.Task.Mounts, func(m swarm.Mount) bool { return m.WrittenData(stack.Name) == data })
	})
}

// NewWriters returns the writers of a stack with only the mounts that they did not write before.
func NewWriters(before, after *swarm.Stack) (added []Writer) {
	for _, w := range WritersOf(after) {
		old, _ := before.Service(w.Service.Name)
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

// AbandonedWriters returns the writers of a stack with only the mounts whose data it no longer writes.
func AbandonedWriters(before, after *swarm.Stack) []Writer {
	leaving := WritersOf(before)
	for i, w := range leaving {
		spec := *w.Spec
		spec.Mounts = slices.DeleteFunc(slices.Clone(spec.Mounts), func(m swarm.Mount) bool { return Writes(after, m.WrittenData(w.Stack)) })
		leaving[i].Spec = &spec
	}
	return leaving
}

// SwitchesData reports whether a stack stops writing some data, and writes other data at the same path instead.
func SwitchesData(before, after *swarm.Stack) bool {
	left := make(map[string]bool)
	for _, w := range AbandonedWriters(before, after) {
		for _, m := range w.Spec.Mounts {
			left[m.Target] = left[m.Target] || m.WrittenData(w.Stack) != ""
		}
	}
	return slices.ContainsFunc(NewWriters(before, after), func(w Writer) bool {
		return slices.ContainsFunc(w.Spec.Mounts, func(m swarm.Mount) bool { return left[m.Target] })
	})
}
