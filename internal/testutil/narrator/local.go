package narrator

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// Local runs a single-node demo on the local machine.
type Local struct {
	*Teller
	Lab *lab.Lab
}

// NewLocal sets up a local demo with lab.New or lab.NewMinimal.
func NewLocal(ctx context.Context, out io.Writer, newLab func(context.Context, io.Writer) (*lab.Lab, error)) (*Local, error) {
	s := &Local{Teller: Begin(out)}
	s.Say("preparing gitswarm and the example's web server")
	var err error
	s.Lab, err = newLab(ctx, io.Discard)
	return s, err
}

// Start starts the daemon.
func (s *Local) Start(ctx context.Context, flags ...string) error {
	s.Say("starting gitswarm daemon with its data in %s", s.Lab.Dir)
	_, err := s.Lab.StartDaemon(ctx, flags...)
	return err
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
	cmd := s.Lab.CLI(ctx, args...)
	output, err := cmd.StdoutPipe()
	if err != nil {
		return "", err
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		return "", err
	}
	var text strings.Builder
	for lines := bufio.NewScanner(io.TeeReader(output, &text)); lines.Scan(); {
		s.Say("  %s", lines.Text())
	}
	_ = cmd.Wait() // ProcessState has the result
	if exit := cmd.ProcessState.ExitCode(); exit != want {
		return text.String(), fmt.Errorf("gitswarm %s exited %d, want %d", args[0], exit, want)
	}
	return text.String(), nil
}

// Close removes everything that the demo created.
func (s *Local) Close() error { return s.Lab.Close() }
