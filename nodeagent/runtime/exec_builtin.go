package runtime

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/gitswarm/gitswarm/swarm"
)

var errExited = errors.New("the container has exited")

// execBuiltin serves an exec request that the node handles itself, so that the image needs no tools.
func (r *Runtime) execBuiltin(ctx context.Context, request swarm.ExecRequest, stream ExecStream) error {
	ctx, cancel := context.WithCancelCause(r.namespaced(ctx))
	defer cancel(nil)
	sender := &frameSender{stream: stream, broken: cancel}
	defer sender.detach()
	stdout := &frameWriter{sender, func(b []byte) swarm.ExecFrame { return swarm.ExecFrame{Stdout: b} }}
	stderr := &frameWriter{sender, func(b []byte) swarm.ExecFrame { return swarm.ExecFrame{Stderr: b} }}
	if c := request.Copy; c != nil && c.Sync && !c.Upload {
		if err := r.discardSynced(ctx, request.Task, stdout); err != nil {
			return err
		}
		return sender.send(swarm.ExecFrame{Exit: new(0)})
	}
	l, err := r.alive(request.Task)
	if err != nil {
		return err
	}
	stdin, input := io.Pipe()
	defer stdin.Close()
	go func() { input.CloseWithError(receiveInput(stream, input)) }() // ends with the stream

	if request.Copy == nil {
		err = l.forwardPort(ctx, request.ForwardPort, stdin, stdout)
	} else if request.Copy.Sync {
		err = r.syncFiles(ctx, l, request.Task, stdin, stderr)
	} else {
		go func() {
			select {
			case <-l.ended: // its volumes may get another writer now
				input.CloseWithError(errExited)
			case <-ctx.Done():
			}
		}()
		err = l.copyFiles(ctx, *request.Copy, stdin, stdout, stderr)
	}
	if err != nil {
		return err
	}
	return sender.send(swarm.ExecFrame{Exit: new(0)})
}

// detach makes later sends fail, because the stream belongs to the caller again once Exec returns.
func (s *frameSender) detach() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stream = nil
}

// receiveInput copies the caller's input to w. It returns nil only if the input is complete.
func receiveInput(stream ExecStream, w io.Writer) error {
	for {
		frame, err := stream.Recv()
		if err != nil {
			return io.ErrUnexpectedEOF
		}
		if _, err := w.Write(frame.Stdin); err != nil || frame.EOF {
			return err
		}
	}
}

// openProc opens an entry of the /proc directory of the container's first process.
func (l *life) openProc(ctx context.Context, name string) (*os.File, error) {
	if l.over() {
		return nil, errExited
	}
	pid := l.pid(ctx)
	file, err := os.Open(fmt.Sprintf("/proc/%d/%s", pid, name))
	if pid == 0 || l.pid(ctx) != pid { // the PID may have been reused
		file.Close()
		return nil, errExited
	}
	return file, err
}
