package stack

import (
	"context"
	"errors"
	"io"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/manager/api/frames"
	"github.com/gitswarm/gitswarm/swarm"
)

var errConnectionLost = errors.New("the connection to the cluster was lost")

// execStream presents the stdin and stdout frames of an exec as a byte stream. Read returns io.EOF
// only after the node has reported success.
type execStream struct {
	conn    io.Closer
	release func() bool
	frames  *frames.Frames
	stderr  io.Writer
	unread  []byte
	err     error // ends reading
}

// openExecStream returns a stream that is closed when ctx ends.
func openExecStream(ctx context.Context, client *cli.Client, path string, request any, stderr io.Writer) (*execStream, error) {
	conn, err := client.Upgrade(ctx, path, request)
	if err != nil {
		return nil, err
	}
	release := context.AfterFunc(ctx, func() { conn.Close() })
	return &execStream{conn: conn, release: release, frames: frames.New(conn, conn), stderr: stderr}, nil
}

func (s *execStream) Read(p []byte) (int, error) {
	for len(s.unread) == 0 && s.err == nil {
		switch frame, err := s.frames.Read(); {
		case errors.Is(err, io.EOF):
			s.err = errConnectionLost
		case err != nil:
			s.err = err
		case frame.Exit != nil:
			s.err = io.EOF
		case len(frame.Stderr) > 0:
			_, s.err = s.stderr.Write(frame.Stderr)
		default:
			s.unread = frame.Stdout
		}
	}
	n := copy(p, s.unread)
	s.unread = s.unread[n:]
	return n, s.err
}

func (s *execStream) Write(p []byte) (int, error) {
	if s.frames.Write(swarm.ExecFrame{Stdin: p}) != nil {
		return 0, errConnectionLost
	}
	return len(p), nil
}

func (s *execStream) Close() error {
	s.release()
	return s.conn.Close()
}
