package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/api/frames"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func (s *Server) execRoute(to router) {
	s.upgradeRoute(to, huma.Operation{
		OperationID: "exec", Path: "/v1/exec", Summary: "Run a process in a task",
		Description: "Send `Connection: Upgrade` and `Upgrade: " + frames.Protocol + "`. After the 101 response, both sides exchange frames: a 1-byte kind, " + "a 4-byte big-endian length, then the payload. Client to process: 1 stdin, 2 end of stdin, 3 terminal size (rows and columns, 2 bytes each). " + "Process to client: 4 stdout, 5 stderr, 6 exit code (4 bytes), 7 error (JSON problem details).",
	}, ExecRequest{}, s.exec)
}

// upgradeRoute adds a route that leaves HTTP to talk to a process.
func (s *Server) upgradeRoute(to router, op huma.Operation, request any, handle http.HandlerFunc) {
	schemas := to.OpenAPI().Components.Schemas
	problem := map[string]*huma.MediaType{
		"application/problem+json": {Schema: huma.SchemaFromType(schemas, typeOf(Failure{}))},
	}
	op.Method = http.MethodPost
	op.RequestBody = &huma.RequestBody{Required: true, Content: map[string]*huma.MediaType{
		"application/json": {Schema: huma.SchemaFromType(schemas, typeOf(request))},
	}}
	op.Responses = map[string]*huma.Response{
		"101":     {Description: "switched to the frame protocol"},
		"default": {Description: "error", Content: problem},
	}
	to.OpenAPI().AddOperation(&op)
	s.mux.HandleFunc("POST "+op.Path, handle)
}

func typeOf(value any) reflect.Type { return reflect.TypeOf(value) }

func (s *Server) exec(w http.ResponseWriter, r *http.Request) {
	request, err := s.execRequest(w, r)
	if err != nil {
		failure.Refuse(w, err)
		return
	}
	s.talk(w, r, request)
}

// talk starts a process and connects the client to it.
func (s *Server) talk(w http.ResponseWriter, r *http.Request, request swarm.ExecRequest) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	s.auditProcess(r, request)
	process, err := s.Streams.Exec(ctx, request)
	if err != nil {
		failed := *failure.Of(s.withHostnames(err), http.StatusConflict)
		failed.Code = cmp.Or(failed.Code, control.CodeExec)
		failure.Refuse(w, &failed)
		return
	}
	defer process.Close()

	conn, framed, err := upgrade(w)
	if err != nil {
		failure.Refuse(w, err)
		return
	}
	defer conn.Close()
	inputEnded := forwardInput(framed, process)
	if err := converse(ctx, conn, framed, process); err != nil {
		_ = framed.Fail(s.withHostnames(err)) // the client may be gone, too
	}
	process.Close()
	linger(ctx, conn, inputEnded)
}

// upgrade switches a connection to the frame protocol.
func upgrade(w http.ResponseWriter) (net.Conn, *frames.Frames, error) {
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return nil, nil, fmt.Errorf("upgrade connection: %w", err)
	}
	_ = conn.SetDeadline(time.Time{}) // a conversation may be silent for hours
	fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", frames.Protocol)
	return conn, frames.New(buffered, conn), nil
}

// lingerTimeout is how long a client may take to read its result and disconnect.
const lingerTimeout = 30 * time.Second

// linger ends the output and waits for the client to disconnect. Closing a connection with unread
// input resets it, and a client that is still sending would then lose the process's result.
func linger(ctx context.Context, conn net.Conn, inputEnded <-chan struct{}) {
	if half, ok := conn.(halfCloser); !ok || half.CloseWrite() != nil {
		return
	}
	select {
	case <-inputEnded:
	case <-ctx.Done():
	case <-time.After(lingerTimeout):
	}
}

func (s *Server) execRequest(w http.ResponseWriter, r *http.Request) (swarm.ExecRequest, error) {
	var in ExecRequest
	if err := readUpgrade(w, r, &in); err != nil {
		return swarm.ExecRequest{}, err
	}
	if len(in.Args) == 0 || in.Args[0] == "" {
		return swarm.ExecRequest{}, Invalid("no command specified", "gitswarm exec STACK/SERVICE -- COMMAND")
	}

	task, err := s.awaitExecTask(r.Context(), in.Target)
	if err != nil {
		return swarm.ExecRequest{}, err
	}
	return swarm.ExecRequest{
		Task: task, Args: in.Args, Env: in.Env, User: in.User, WorkingDir: in.WorkingDir,
		TTY: in.TTY, Stdin: in.Stdin, Rows: in.Rows, Cols: in.Cols,
	}, nil
}

// readUpgrade reads what a client asks for that wants to leave HTTP.
func readUpgrade(w http.ResponseWriter, r *http.Request, in any) error {
	if !strings.EqualFold(r.Header.Get("Upgrade"), frames.Protocol) {
		return Fail(http.StatusUpgradeRequired, "exec requires a connection upgrade",
			"send Connection: Upgrade and Upgrade: "+frames.Protocol)
	}
	decoder := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBodyBytes))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(in); err != nil {
		var tooLarge *http.MaxBytesError
		if errors.As(err, &tooLarge) {
			return Fail(http.StatusRequestEntityTooLarge, "the request is larger than 1 MiB", "pass large input on the process's stdin")
		}
		return Invalid("read request: "+err.Error(), "see GET /openapi.json for the request format")
	}
	return nil
}

// execTask chooses the running task that a target names: a replica, or by its id any
// other.
func (s *Server) execTask(ctx context.Context, target string) (swarm.TaskID, error) {
	shot, err := s.snapshotOf(ctx, target)
	if err != nil {
		return "", err
	}
	tasks, err := shot.tasksOf(target)
	if err != nil {
		return "", err
	}
	if len(tasks) != 1 || string(tasks[0].ID) != target {
		replicas, runs := swarm.SplitRuns(tasks)
		if tasks = replicas; status.RunningTask(replicas) == nil {
			if tasks, err = restoreTasks(runs, shot.Restores); err != nil {
				return "", err
			}
		}
	}
	if services := runningServices(tasks); len(services) > 1 {
		return "", Invalid(target+" has multiple services: "+strings.Join(services, ", "), "choose one: gitswarm exec "+target+"/"+services[0]+" -- COMMAND")
	}
	best := status.RunningTask(tasks)
	if best == nil {
		sel, _ := parseTarget(target) // tasksOf has validated it, and that the caller may see it
		if err := s.checkStarted(sel.stack); err != nil {
			return "", err
		}
		return "", Conflict(fmt.Sprintf("%s has no running task", target), "run `gitswarm ps --all "+target+"` to see why")
	}
	return best.ID, nil
}

// restoreTasks returns the runs that stand in for their service while its volume is restored. Those of an
// upgrade do not: they have half of the rows or are being dumped, so reads would be wrong and writes lost.
func restoreTasks(runs []swarm.Task, restores []swarm.Restore) (standIns []swarm.Task, err error) {
	for _, r := range restores {
		if r.Staging.Drill || r.Phase >= swarm.RestoreSwitching {
			continue
		}
		for _, task := range runs {
			switch {
			case task.Run.Restore != r.Key():
			case r.Staging.UpgradeTo != "":
				return nil, Conflict(
					fmt.Sprintf("%s is stopped while its data is upgraded to PostgreSQL %s", r.Service, r.Staging.UpgradeTo),
					fmt.Sprintf("run `gitswarm status %s --wait`, and try again", r.Service.Stack()))
			default:
				standIns = append(standIns, task)
			}
		}
	}
	return standIns, nil
}

// runningServices lists the services whose tasks run, sorted.
func runningServices(tasks []swarm.Task) []string {
	var names []string
	for _, task := range tasks {
		if task.Status.State.Running() {
			names = append(names, task.Service.Name())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// forwardInput sends the client's frames to the process until the client disconnects. It then ends the
// process and closes the returned channel.
func forwardInput(framed *frames.Frames, process Conversation) <-chan struct{} {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer process.Close()
		for {
			frame, err := framed.Read()
			if err != nil {
				return
			}
			_ = process.Send(frame) // fails once the process has ended, but its result may still be unread
		}
	}()
	return ended
}

// converse sends the process's frames to the client until the process has exited
// or the client is gone. An error is the process's.
func converse(ctx context.Context, conn net.Conn, framed *frames.Frames, process Conversation) error {
	gone := context.AfterFunc(ctx, func() { conn.Close() })
	defer gone()

	for {
		frame, err := process.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if framed.Write(frame) != nil || frame.Exit != nil {
			return nil
		}
	}
}
