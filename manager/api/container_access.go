package api

import (
	"context"
	"net/http"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/swarm"
)

const maxCopyPath = 4096

func (s *Server) containerAccessRoutes(to router) {
	s.upgradeRoute(to, huma.Operation{
		OperationID: "port-forward", Path: "/v1/port-forward", Summary: "Connect to a TCP port of a task",
		Description: "Like /v1/exec. Stdin and stdout carry a yamux session with one stream per connection. The node begins " +
			"each stream with a 2-byte big-endian length and an error message, which is empty if it has connected.",
	}, PortForwardRequest{}, s.portForward)
	s.upgradeRoute(to, huma.Operation{
		OperationID: "copy-files", Path: "/v1/copy", Summary: "Copy files from or to a task",
		Description: "Like /v1/exec. Stdin or stdout carries a tar archive, and stderr names the files that were skipped.",
	}, CopyRequest{}, s.copyFiles)
}

func (s *Server) portForward(w http.ResponseWriter, r *http.Request) {
	var in PortForwardRequest
	switch err := readUpgrade(w, r, &in); {
	case err != nil:
		failure.Refuse(w, err)
	case in.Port == 0:
		failure.Refuse(w, Invalid("no port specified", "gitswarm port-forward STACK/SERVICE PORT"))
	default:
		s.execBuiltin(w, r, in.Target, swarm.ExecRequest{ForwardPort: in.Port})
	}
}

func (s *Server) copyFiles(w http.ResponseWriter, r *http.Request) {
	var in CopyRequest
	switch err := readUpgrade(w, r, &in); {
	case err != nil:
		failure.Refuse(w, err)
	case in.Path == "" || max(len(in.Path), len(in.Name)) > maxCopyPath || strings.Contains(in.Name, "/"):
		failure.Refuse(w, Invalid("invalid path or name", "use a path of 1 to 4096 bytes, and a name without a slash"))
	case in.Sync && (in.Path != "/" || in.Name != ""):
		failure.Refuse(w, Invalid("sync requires the path / and no name", "put the full paths into the archive"))
	default:
		s.execBuiltin(w, r, in.Target, swarm.ExecRequest{Copy: &swarm.FileCopy{
			Path: in.Path, Upload: in.Upload, Name: in.Name, KeepOwner: in.KeepOwner, FollowLink: in.FollowLink, Sync: in.Sync,
		}})
	}
}

// execBuiltin connects the client to the node of target, which serves the request without a process.
func (s *Server) execBuiltin(w http.ResponseWriter, r *http.Request, target string, request swarm.ExecRequest) {
	find := s.awaitExecTask
	if request.Copy != nil && request.Copy.Sync {
		find = s.syncTask
	}
	var err error
	if request.Task, err = find(r.Context(), target); err != nil {
		failure.Refuse(w, err)
		return
	}
	view := s.View()
	task, _ := view.Task(request.Task)
	for _, node := range view.Nodes() {
		if node.ID == task.Node && node.Description.Level < swarm.VariablesLevel {
			failure.Refuse(w, Conflict(target+" runs on "+node.Description.Hostname+", whose version of gitswarm has no cp or port-forward", "upgrade that node"))
			return
		}
	}
	s.talk(w, r, request)
}

// syncTask is like execTask, but a task that is named by its ID may have exited. Only a local cluster
// allows a sync, because it changes what later containers run without a deployment.
func (s *Server) syncTask(ctx context.Context, target string) (swarm.TaskID, error) {
	if cluster, _ := s.View().Cluster(); !cluster.Settings.Local {
		return "", Conflict("only a cluster that `gitswarm up` created syncs files", "push a commit, or use `gitswarm cp`")
	}
	snap, err := s.snapshotOf(ctx, target)
	if err != nil {
		return "", err
	}
	if tasks, err := snap.tasksOf(target); err == nil && len(tasks) == 1 && string(tasks[0].ID) == target {
		return tasks[0].ID, nil
	}
	return s.execTask(ctx, target)
}

// accessDetails returns what the audit event of an exec request may show.
func accessDetails(request swarm.ExecRequest) []string {
	details := []string{"task=" + string(request.Task)}
	switch {
	case request.ForwardPort != 0:
		return append(details, "port="+strconv.Itoa(int(request.ForwardPort)))
	case request.Copy == nil:
		return details
	case request.Copy.Upload:
		return append(details, "to="+request.Copy.Path)
	}
	return append(details, "from="+request.Copy.Path)
}
