// Package console attaches the local standard streams or terminal to a process that a daemon runs
// in a container. It does not start the process.
package console

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"

	"golang.org/x/term"

	"github.com/gitswarm/gitswarm/manager/api/frames"
	"github.com/gitswarm/gitswarm/swarm"
)

// Console holds the user's standard input, output and error streams.
type Console struct {
	In       io.Reader
	Out, Err io.Writer
}

// Attach relays input and output until the remote process exits, and returns its exit code. If raw is
// set, the terminal is put in raw mode. If input is false, standard input is not forwarded.
func (c Console) Attach(ctx context.Context, frames *frames.Frames, raw, input bool) (code int, err error) {
	if raw {
		restore, err := c.rawTerminal(ctx, frames)
		if err != nil {
			return 0, err
		}
		defer restore()
	}
	if input {
		go c.sendInput(frames) // runs until this process exits, because a read from stdin cannot be interrupted
	}
	return c.receiveOutput(ctx, frames)
}

// sendInput forwards standard input, followed by an EOF frame.
func (c Console) sendInput(frames *frames.Frames) {
	buffer := make([]byte, 32<<10)
	for {
		n, err := c.In.Read(buffer)
		if n > 0 && frames.Write(swarm.ExecFrame{Stdin: buffer[:n]}) != nil {
			return
		}
		if err != nil {
			_ = frames.Write(swarm.ExecFrame{EOF: true}) // the remote process may have exited
			return
		}
	}
}

// receiveOutput copies the remote process's output to c.Out and c.Err and returns its exit code.
func (c Console) receiveOutput(ctx context.Context, frames *frames.Frames) (code int, err error) {
	for {
		frame, err := frames.Read()
		switch {
		case ctx.Err() != nil:
			return 0, ctx.Err()
		case errors.Is(err, io.EOF):
			return 0, errors.New("connection closed before the command exited; run `gitswarm status` to check whether the replica is still running")
		case err != nil:
			return 0, err
		case frame.Exit != nil:
			return *frame.Exit, nil
		}
		if _, err := c.Out.Write(frame.Stdout); err != nil {
			return 0, fmt.Errorf("write output: %w", err)
		}
		if _, err := c.Err.Write(frame.Stderr); err != nil {
			return 0, fmt.Errorf("write output: %w", err)
		}
	}
}

// rawTerminal puts the terminal in raw mode and forwards window size changes until restore is
// called.
func (c Console) rawTerminal(ctx context.Context, frames *frames.Frames) (restore func(), err error) {
	file, ok := c.In.(*os.File)
	if !ok {
		return func() {}, nil
	}
	state, err := term.MakeRaw(int(file.Fd()))
	if err != nil {
		return nil, fmt.Errorf("set terminal to raw mode: %w", err)
	}

	resized := make(chan os.Signal, 1)
	notifyResize(resized)
	ctx, stop := context.WithCancel(ctx)
	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-resized:
				rows, cols := Size(c.Out)
				if frames.Write(swarm.ExecFrame{Rows: rows, Cols: cols}) != nil {
					return
				}
			}
		}
	}()
	return func() {
		signal.Stop(resized)
		stop()
		_ = term.Restore(int(file.Fd()), state) // best effort
	}, nil
}

// Size returns the size of the terminal that the writer is connected to. If there is no terminal,
// it returns 24 rows and 80 columns.
func Size(out io.Writer) (rows, cols uint16) {
	file, ok := out.(*os.File)
	if !ok {
		return 24, 80
	}
	width, height, err := term.GetSize(int(file.Fd()))
	if err != nil {
		return 24, 80
	}
	return uint16(height), uint16(width)
}
