package api

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/api/frames"
	"github.com/gitswarm/gitswarm/swarm"
)

// removeCopyTimeout is how long a client waits for the removal of its copy, whose node may be down.
const removeCopyTimeout = 30 * time.Second

func (s *Server) openCopyRoute(to router) {
	s.upgradeRoute(to, huma.Operation{
		OperationID: "open-volume-copy", Path: "/v1/volumes/open", Summary: "Run a process on a scratch copy of a backup",
		Description: "Like /v1/exec, but in a new container, which is removed when the process ends or the connection closes. " +
			"The server first sends progress as stderr frames, and then a frame of kind 2 when the process has started.",
	}, control.OpenCopyRequest{}, s.openCopy)
}

func (s *Server) openCopy(w http.ResponseWriter, r *http.Request) {
	var in control.OpenCopyRequest
	if err := readUpgrade(w, r, &in); err != nil {
		failure.Refuse(w, err)
		return
	}
	if in.Volume == "" || len(in.Args) > 0 && in.Args[0] == "" {
		failure.Refuse(w, Invalid("the volume or the command is empty", "gitswarm volume open STACK/VOLUME -- COMMAND"))
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	point, err := s.resolvePoint(ctx, in.PointSelector, s.stackOfVolume(s.volumeID(in.Volume)))
	if err != nil {
		failure.Refuse(w, err)
		return
	}
	request := control.RestoreRequest{Volume: s.volumeID(in.Volume), Copy: in.Copy, Point: point.Point()}
	scratch, err := s.backups().OpenCopy(ctx, request, access.By(ctx))
	if err != nil {
		failure.Refuse(w, s.Explain(err))
		return
	}
	session := &copySession{scratch: scratch, ctx: ctx, cancel: cancel, started: make(chan struct{})}
	defer func() { _ = session.remove() }() // the client is gone, or has got another error
	s.auditRequest(ctx, s.operationOf(r), &struct {
		Volume string `json:"volume"`
		Backup string `json:"backup"`
		control.PointSelector
	}{in.Volume, in.Copy, in.PointSelector})

	conn, framed, err := upgrade(w)
	if err != nil {
		failure.Refuse(w, err)
		return
	}
	defer conn.Close()
	inputEnded := forwardInput(framed, session)
	if point != nil {
		for _, note := range point.Notes {
			_ = framed.Write(swarm.ExecFrame{Stderr: []byte("note: " + note + "\n")}) // forwardInput notices a client that is gone
		}
	}
	if err = s.startInCopy(session, in, framed); err == nil {
		defer session.process.Close()
		err = converse(ctx, conn, framed, session)
	}
	if err != nil {
		if ended := session.remove(); ended != nil {
			err = ended // the cause of the process's failure
		}
		_ = framed.Fail(s.withHostnames(err)) // the client may be gone, too
	}
	linger(ctx, conn, inputEnded)
}

// startInCopy reports progress to the client until its process has started.
func (s *Server) startInCopy(session *copySession, in control.OpenCopyRequest, framed *frames.Frames) error {
	request, err := session.scratch.Await(session.ctx, in.Args, func(line string) {
		_ = framed.Write(swarm.ExecFrame{Stderr: []byte(line + "\n")}) // forwardInput notices a client that is gone
	})
	if err != nil {
		return err
	}
	request.Env, request.User, request.WorkingDir = append(request.Env, in.Env...), in.User, in.WorkingDir
	request.TTY, request.Stdin, request.Rows, request.Cols = in.TTY, in.Stdin, in.Rows, in.Cols
	request.Whole = !in.TTY // the reader of a dump may be slow
	if session.process, err = s.Streams.Exec(session.ctx, request); err != nil {
		return err
	}
	close(session.started)
	_ = framed.Write(swarm.ExecFrame{EOF: true})
	return nil
}

// copySession is the Conversation with a process in a scratch copy. It exists before the process does, so
// that a client which disconnects ends the loading too.
type copySession struct {
	scratch control.ScratchCopy
	ctx     context.Context
	cancel  context.CancelFunc
	started chan struct{} // closed once process is set
	process Conversation
	removed bool
}

func (c *copySession) Send(frame swarm.ExecFrame) error {
	select {
	case <-c.started:
		return c.process.Send(frame)
	case <-c.ctx.Done():
		return c.ctx.Err()
	}
}

// Recv removes the copy before it returns the exit code.
func (c *copySession) Recv() (swarm.ExecFrame, error) {
	frame, err := c.process.Recv()
	if frame.Exit == nil {
		return frame, err
	}
	if ended := c.remove(); *frame.Exit != 0 { // the end of the copy kills the process
		return frame, ended
	}
	return frame, nil
}

func (c *copySession) Close() error {
	c.cancel()
	select {
	case <-c.started:
		return c.process.Close()
	default:
		return nil
	}
}

func (c *copySession) remove() error {
	if c.removed {
		return nil
	}
	c.removed = true
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), removeCopyTimeout)
	defer cancel()
	return c.scratch.Remove(ctx)
}
