// Package narrator prints a demo as it happens: lines with the time since it
// began, commands as a person types them, and what mattered once more at the
// end. It judges nothing.
package narrator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// limit is how long a story may take, once all is built: some times as long as it does, since
// the machine may be busy.
const limit = 10 * time.Minute

// ErrInterrupted is the cause of a demo's context after Ctrl-C, or when its terminal is closed.
var ErrInterrupted = errors.New("interrupted")

// Main tells a demo on standard output until it ends or is interrupted, and
// exits 1 if anything happened that should not.
func Main(demo string, run func(context.Context, io.Writer) error) {
	lab.ReapOrphans()
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // a closed output must not prevent the cleanup
	signaled, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	ctx, cancel := context.WithCancelCause(context.Background())
	context.AfterFunc(signaled, func() { cancel(ErrInterrupted) })
	err := run(ctx, os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, demo+":", err)
		os.Exit(1)
	}
}

// Teller tells one story. Many goroutines may use it.
type Teller struct {
	out   io.Writer
	began time.Time

	mu      sync.Mutex
	moments []string // of the timeline
}

// Begin starts the clock.
func Begin(out io.Writer) *Teller { return &Teller{out: out, began: time.Now()} }

// Say prints a line.
func (t *Teller) Say(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	fmt.Fprintln(t.out, t.line(fmt.Sprintf(format, args...)))
}

func (t *Teller) line(text string) string {
	return fmt.Sprintf("%6.1fs  %s", time.Since(t.began).Seconds(), text)
}

// Mark says something that belongs in the timeline.
func (t *Teller) Mark(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	t.mu.Lock()
	t.moments = append(t.moments, t.line(text))
	t.mu.Unlock()
	t.Say("* %s", text)
}

// Timeline prints what was marked.
func (t *Teller) Timeline() {
	t.mu.Lock()
	defer t.mu.Unlock()
	fmt.Fprintf(t.out, "\nwhat happened:\n%s\n\n", strings.Join(t.moments, "\n"))
}

// Typed runs commands on machines, and shows them and what they print.
func (t *Teller) Typed(ctx context.Context) lab.Typist {
	quiet := lab.Typed(ctx)
	return func(h *lab.Host, args ...string) (string, error) {
		text, err := quiet(h, args...)
		t.Say("%s$ gitswarm %s", h.Name, strings.Join(args, " "))
		for line := range strings.Lines(text) {
			t.Say("  %s", strings.TrimRight(line, "\n"))
		}
		return text, err
	}
}

// InTime tells a story, and says if it ended because it took too long.
func InTime(ctx context.Context, tell func(context.Context) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("the demo took longer than %s", limit))
	defer cancel()
	if err := tell(ctx); err != nil {
		return errors.Join(err, context.Cause(ctx))
	}
	return nil
}
