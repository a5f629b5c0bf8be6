package guard

import (
	"slices"

	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/swarm"
)

// Future has the writers of all stacks as they would be after a change.
type Future struct {
	stacks   []*swarm.Stack // the next and the newest revision of each; some are nil
	all      []singlewriter.Writer
	running  []singlewriter.Writer // of the healthy revisions
	arriving []singlewriter.Writer // with only the mounts that their stack's healthy revision does not write
	leaving  []singlewriter.Writer // of healthy revisions, with only the mounts whose data the stack stops writing

	newest map[swarm.StackName]*swarm.Stack
}

// Add adds a stack that will run next. Its newest definition may be held; it is nil if that is removed
// or cannot be loaded.
func (f *Future) Add(healthy, next, newest *swarm.Stack) {
	if f.newest == nil {
		f.newest = make(map[swarm.StackName]*swarm.Stack)
	}
	if newest != nil {
		f.newest[newest.Name] = newest
	}
	f.stacks = append(f.stacks, next, newest)
	f.all = append(f.all, singlewriter.WritersOf(next)...)
	f.running = append(f.running, singlewriter.WritersOf(healthy)...)
	if healthy != next {
		f.arriving = append(f.arriving, singlewriter.NewWriters(healthy, next)...)
	}
	if healthy != newest {
		f.leaving = append(f.leaving, singlewriter.AbandonedWriters(healthy, newest)...)
	}
}

// receivers returns the writers that count as taking over what a change gives up.
func (f Future) receivers(c Change) (writers []singlewriter.Writer) {
	if !c.Resumed {
		return f.arriving
	}
	for _, stack := range f.stacks {
		writers = append(writers, singlewriter.WritersOf(stack)...)
	}
	return writers
}

// awaited returns the other stacks that must give up data before a writer can start.
func (f Future) awaited(w singlewriter.Writer) (stacks []swarm.StackName) {
	for _, former := range f.leaving {
		if follows(w, former) {
			stacks = append(stacks, former.Stack)
		}
	}
	return stacks
}

// circle returns a stack that a writer waits for and that waits for the writer's own stack, or "".
// Neither rollout could ever begin.
func (f Future) circle(w singlewriter.Writer) swarm.StackName {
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

// Reserve adds the writers that a stack gains when its pending plan is approved, which must remain possible.
func (f *Future) Reserve(next, pending *swarm.Stack) {
	f.all = append(f.all, singlewriter.NewWriters(next, pending)...)
}
