package narrator

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// Local runs a single-node demo on the local machine.
type Local struct {
	*Teller
	Lab *lab.Lab

	events *exec.Cmd
}

// NewLocal sets up a local demo with lab.New or lab.NewMinimal.
func NewLocal(ctx context.Context, out io.Writer, newLab func(context.Context, io.Writer) (*lab.Lab, error)) (*Local, error) {
	s := &Local{Teller: Begin(out)}
	s.Say("preparing gitswarm and the example's web server")
	var err error
	s.Lab, err = newLab(ctx, io.Discard)
	return s, err
}

// Start starts the daemon and streams the cluster's events to the output.
func (s *Local) Start(ctx context.Context, flags ...string) error {
	s.Say("starting gitswarm daemon with its data in %s", s.Lab.Dir)
	if _, err := s.Lab.StartDaemon(ctx, flags...); err != nil {
		return err
	}
	s.events = exec.CommandContext(ctx, s.Lab.Bin, "events", "--follow")
	s.events.Env = append(os.Environ(), "GITSWARM_HOST=unix://"+s.Lab.Socket(), "NO_COLOR=1")
	pipe, err := s.events.StdoutPipe()
	if err != nil {
		return err
	}
	if err := s.events.Start(); err != nil {
		return fmt.Errorf("follow events: %w", err)
	}
	go func() {
		for lines := bufio.NewScanner(pipe); lines.Scan(); {
			s.Say("  | %s", lines.Text())
		}
	}()
	return nil
}

// Run runs a part of the demo. If the daemon or the registry exits meanwhile, it cancels the part
// and returns the reason.
func (s *Local) Run(ctx context.Context, part func(context.Context) error) error {
	ctx, stop := s.Lab.Watch(ctx)
	defer stop()
	err := part(ctx)
	if err == nil {
		return nil
	}
	// A command can notice that the daemon is gone just before the exit status is available.
	_ = sleep.For(ctx, time.Second)
	return cmp.Or(context.Cause(ctx), err)
}

// Command runs gitswarm and prints the command line and its output. It returns an error unless the
// exit code is want.
func (s *Local) Command(ctx context.Context, want int, args ...string) (string, error) {
	s.Say("$ gitswarm %s", strings.Join(args, " "))
	text, exit := s.Lab.Run(ctx, args...)
	for line := range strings.Lines(text) {
		s.Say("  %s", strings.TrimRight(line, "\n"))
	}
	if exit != want {
		return text, fmt.Errorf("gitswarm %s exited %d, want %d", args[0], exit, want)
	}
	return text, nil
}

// Close removes everything that the demo created.
func (s *Local) Close() error {
	if s.events != nil && s.events.Process != nil {
		_ = s.events.Process.Kill() // it may have exited with the demo's context
		_ = s.events.Wait()         // reports the signal
	}
	return s.Lab.Close()
}
