package api

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/coder/websocket"
	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/internal/util/shellwords"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/api/frames"
	"github.com/gitswarm/gitswarm/swarm"
)

// terminalPingInterval is below the idle timeout of common load balancers, which is one minute.
const terminalPingInterval = 25 * time.Second

// terminalRoute registers exec for browsers, which can upgrade a connection only to a WebSocket.
func (s *Server) terminalRoute(to router) {
	op := reading("terminal", "/v1/terminal", "Open a terminal in a task over a WebSocket")
	op.Description = "The binary messages carry the frames of /v1/exec. Each message from the server is one frame."
	op.Parameters = []*huma.Param{
		{Name: "target", In: "query", Schema: &huma.Schema{Type: "string"}, Required: true, Description: "as for /v1/exec"},
		{Name: "command", In: "query", Schema: &huma.Schema{Type: "string"}, Description: "split like a shell's words; defaults to sh"},
		{Name: "rows", In: "query", Schema: &huma.Schema{Type: "integer"}},
		{Name: "cols", In: "query", Schema: &huma.Schema{Type: "integer"}},
	}
	op.Responses = map[string]*huma.Response{"101": {Description: "switched to the WebSocket protocol"}}
	to.OpenAPI().AddOperation(&op)
	s.mux.HandleFunc("GET "+op.Path, s.terminal)
}

func (s *Server) terminal(w http.ResponseWriter, r *http.Request) {
	if !strings.EqualFold(r.Header.Get("Upgrade"), "websocket") {
		failure.Refuse(w, Fail(http.StatusUpgradeRequired, "the terminal requires a WebSocket connection",
			"a proxy in front of the web UI must forward WebSockets and keep the Host header"))
		return
	}
	// Package page has checked the origin. Here, the Host header of a forwarded request is the leader's.
	socket, err := websocket.Accept(w, r, &websocket.AcceptOptions{InsecureSkipVerify: true})
	if err != nil {
		return // Accept has responded
	}
	var pinger sync.WaitGroup
	defer pinger.Wait()
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	conn := websocket.NetConn(ctx, socket, websocket.MessageBinary)
	defer conn.Close()
	pinger.Go(func() {
		for sleep.For(ctx, terminalPingInterval) == nil && socket.Ping(ctx) == nil {
			continue
		}
	})

	// Errors are sent as frames, because browsers hide the response to a failed handshake.
	framed := frames.New(conn, conn)
	if err := s.runTerminal(ctx, r.URL.Query(), conn, framed); err != nil {
		_ = framed.Fail(s.withHostnames(err)) // fails only if the client disconnected
	}
}

// runTerminal runs one session. It starts no process unless the session was recorded.
func (s *Server) runTerminal(ctx context.Context, query url.Values, conn net.Conn, framed *frames.Frames) error {
	request, err := s.terminalRequest(ctx, query)
	if err != nil {
		return err
	}
	task, _ := s.View().Task(request.Task)
	detail, opened := "task="+string(request.Task), time.Now()
	if err := s.recordAudit(ctx, "open-terminal", task.Service, detail); err != nil {
		return Conflict(fmt.Sprintf("cannot record the terminal session: %v", err), "use `gitswarm exec`")
	}
	defer func() {
		s.audit(ctx, "close-terminal", task.Service, detail, "duration="+time.Since(opened).Round(time.Second).String())
	}()
	process, err := s.Streams.Exec(ctx, request)
	if err != nil {
		return err
	}
	defer process.Close()
	forwardInput(framed, process)
	return converse(ctx, conn, framed, process)
}

func (s *Server) terminalRequest(ctx context.Context, query url.Values) (swarm.ExecRequest, error) {
	args, err := shellwords.Split(cmp.Or(strings.TrimSpace(query.Get("command")), "sh"))
	if err != nil || len(args) == 0 || args[0] == "" {
		return swarm.ExecRequest{}, Invalid("invalid command", "enter a program and its arguments, with balanced quotes")
	}
	rows, rowsErr := strconv.ParseUint(cmp.Or(query.Get("rows"), "24"), 10, 16)
	cols, colsErr := strconv.ParseUint(cmp.Or(query.Get("cols"), "80"), 10, 16)
	if rowsErr != nil || colsErr != nil || query.Get("target") == "" {
		return swarm.ExecRequest{}, Invalid("invalid target or terminal size", "see GET /openapi.json for the accepted parameters")
	}
	task, err := s.awaitExecTask(ctx, query.Get("target"))
	return swarm.ExecRequest{
		Task: task, Args: args, Env: []string{"TERM=xterm-256color"}, TTY: true, Stdin: true, Rows: uint16(rows), Cols: uint16(cols),
	}, err
}
