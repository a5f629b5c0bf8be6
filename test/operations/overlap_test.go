package operations

import (
	"strings"
	"time"
)

// overlap is a command that a second user runs during a step.
type overlap struct {
	command
	done     chan struct{}
	reported bool
}

// beginOverlap runs a command after a delay. The next step begins after one second, so either can come first.
func (w *world) beginOverlap(delay string, args []string) {
	pause, err := time.ParseDuration(delay)
	if err != nil || w.overlap != nil {
		return
	}
	o := &overlap{command: command{invocation: invocation{args: args}}, done: make(chan struct{})}
	o.name, o.operands = splitCommand(args)
	w.overlap = o
	go func() {
		defer close(o.done)
		time.Sleep(pause)
		o.result = w.cluster.gitswarm(o.invocation)
	}()
	time.Sleep(time.Second)
}

// awaitOverlap waits until the second user's command has returned.
func (w *world) awaitOverlap() {
	if o := w.overlap; o != nil && !o.reported {
		<-o.done
		o.reported = true
		w.logf("  meanwhile, gitswarm %s: exit %d\n%s", strings.Join(o.args, " "), o.exit, indent(o.text()))
		w.noteConfirmation(&o.command)
		if after := followUps[o.name]; after != nil {
			after(w, &o.command)
		}
		w.counts["overlapping operations"]++
	}
}

func (w *world) checkOverlap() {
	if w.overlap != nil {
		w.checkEffect(&w.overlap.command)
	}
}
