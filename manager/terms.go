package manager

import (
	"context"
	"errors"
	"time"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/manager/store"
)

// termAgain is the pause after a term that ended by itself.
const termAgain = 200 * time.Millisecond

// A term is the time during which this manager leads.
type term struct {
	stop  context.CancelFunc
	ended chan error // holds what lead returned
}

// inTerms calls lead whenever leading says that a term begins, and ends it when
// the term ends. A term may also end by itself while leads is still true: the
// log takes nothing while leadership is handed over, and if nobody takes it
// then this manager goes on, unannounced. What else ends one is told to failed, and
// the next begins a little later: agents, and a person's commands, go on meanwhile.
func inTerms(ctx context.Context, leading <-chan bool, leads func() bool, lead func(context.Context) error, failed func(error)) {
	var current *term // nil while another leads
	var ended <-chan error
	var again <-chan time.Time
	begin := func() {
		current = beginTerm(ctx, lead)
		ended = current.ended
	}
	for {
		select {
		case <-ctx.Done():
			current.end()
			return
		case won := <-leading:
			current.end() // it may have ended unseen: leadership was lost and won again
			if current, ended = nil, nil; won {
				begin()
			}
		case err := <-ended:
			current, ended, again = nil, nil, time.After(termAgain)
			if ofTerm(err) {
				failed(err)
				again = time.After(controller.MaxBackoff)
			}
		case <-again:
			if again = nil; current == nil && leads() {
				begin()
			}
		}
	}
}

// ofTerm reports whether an error is more than the end of a term.
func ofTerm(err error) bool {
	return err != nil && !errors.Is(err, store.ErrNotLeader) && !errors.Is(err, store.ErrUncertain) && !errors.Is(err, context.Canceled)
}

func beginTerm(ctx context.Context, lead func(context.Context) error) *term {
	ctx, stop := context.WithCancel(ctx)
	t := &term{stop: stop, ended: make(chan error, 1)}
	go func() { t.ended <- lead(ctx) }()
	return t
}

// end stops the term and waits until it is over.
func (t *term) end() {
	if t != nil {
		t.stop()
		<-t.ended //nolint:errcheck // why it ended is no matter any more
	}
}
