package runtime

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"sync"
)

// stdio is the standard files of a command: its own ends, and this side's. Those
// that there are not are nil.
type stdio struct {
	theirs                [3]*os.File
	stdin, stdout, stderr *os.File
	unread                *os.File // with dialog.readsAll: the command's stdin, which stays open here to show what it left in the pipe
}

// openStdio makes what a command reads and writes. With a terminal that is the
// terminal, and stderr has only what keeps the command from starting.
func openStdio(d dialog, tty bool) (s *stdio, err error) {
	s = &stdio{}
	defer func() {
		if err != nil {
			s.close()
		}
	}()
	if d.stdin && !tty {
		if s.theirs[0], s.stdin, err = os.Pipe(); err != nil {
			return nil, err
		}
		if d.readsAll {
			s.unread, s.theirs[0] = s.theirs[0], nil
		}
	}
	if s.stderr, s.theirs[2], err = os.Pipe(); err != nil || tty {
		return s, err
	}
	if d.stderr == nil {
		s.theirs[1], s.stdout = s.theirs[2], s.stderr
		return s, nil
	}
	s.stdout, s.theirs[1], err = os.Pipe()
	return s, err
}

// handOver closes the command's own ends, which it has now.
func (s *stdio) handOver() {
	for _, f := range s.theirs {
		f.Close() // which may be nil
	}
}

func (s *stdio) close() {
	s.handOver()
	for _, f := range []*os.File{s.stdin, s.stdout, s.stderr, s.unread} {
		f.Close()
	}
}

var errUnreadInput = errors.New("the command exited with 0 without reading all of its standard input")

// maxPadding is how many trailing zero bytes a command may leave unread. Some implementations of
// tar stop at the end-of-archive marker, before the padding of the last record.
const maxPadding = 10 << 10

// checkDrained returns errUnreadInput if a command that has exited left input in the pipe, or if
// more input arrives. Writing alone proves nothing, because a small input fits in the pipe's buffer.
func (s *stdio) checkDrained(ctx context.Context) error {
	defer context.AfterFunc(ctx, func() { s.stdin.Close() })()
	rest, err := io.ReadAll(io.LimitReader(s.unread, maxPadding+1))
	if len(rest) > maxPadding || slices.ContainsFunc(rest, func(b byte) bool { return b != 0 }) {
		return errUnreadInput
	}
	return errors.Join(err, context.Cause(ctx))
}

// copy copies what the command writes; read is closed when that was all.
func (s *stdio) copy(c *command, d dialog) (read <-chan struct{}) {
	from := map[*os.File]io.Writer{s.stdout: d.stdout, s.stderr: d.stderr}
	if c.terminal != nil {
		from = map[*os.File]io.Writer{c.terminal: d.stdout}
	} else if s.stdout == s.stderr {
		from = map[*os.File]io.Writer{s.stdout: d.stdout}
	}
	var all sync.WaitGroup
	for file, to := range from {
		all.Go(func() {
			_, _ = io.Copy(to, file)         // a terminal ends with an error
			_, _ = io.Copy(io.Discard, file) // a signal handler must not block once the caller has gone
		})
	}
	done := make(chan struct{})
	go func() {
		all.Wait()
		close(done)
	}()
	return done
}

// input is where the command's input goes to.
func (s *stdio) input(c *command) io.WriteCloser {
	switch {
	case c.terminal == nil:
		return s.stdin
	case c.first != nil:
		return newKeyboard(interruptible{c.terminal, c.first}, c.gone)
	}
	return newKeyboard(c.terminal, c.gone)
}

// keyboard writes to a terminal, whose input has no end.
//
// It queues what the program has not read yet. A caller's disconnect arrives on the same stream as
// its input, so a blocked write would keep the program running after the caller has gone.
type keyboard struct {
	queue chan<- []byte
	gone  <-chan struct{}
}

// A keyboard queues up to 4 MiB. Beyond that, writes block.
const keyboardChunk, keyboardQueue = 1 << 10, 4 << 10

func newKeyboard(terminal io.Writer, gone <-chan struct{}) keyboard {
	queue := make(chan []byte, keyboardQueue)
	go func() {
		for {
			select {
			case chunk := <-queue:
				_, _ = terminal.Write(chunk) // fails only if the program has closed the terminal
			case <-gone:
				return
			}
		}
	}()
	return keyboard{queue, gone}
}

func (k keyboard) Write(p []byte) (int, error) {
	for chunk := range slices.Chunk(bytes.Clone(p), keyboardChunk) {
		select {
		case k.queue <- chunk:
		case <-k.gone:
			return 0, io.ErrClosedPipe
		}
	}
	return len(p), nil
}

// Close leaves the terminal open: the program may still write.
func (keyboard) Close() error { return nil }
