package api

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestNodeStreamErrorsUseHostnames(t *testing.T) {
	cluster := &small{nodes: []swarm.Node{{ID: "fd2452b8fe5fb572", Description: swarm.NodeDescription{Hostname: "box-1"}}}}
	r := &Server{Config: Config{View: func() View { return cluster }}}
	err := r.withHostnames(fmt.Errorf("node %q is not connected: %w", "fd2452b8fe5fb572", io.ErrUnexpectedEOF))
	if !strings.HasPrefix(err.Error(), `node "box-1" is not`) || !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("got %v, want the hostname and the wrapped cause", err)
	}
	if err := r.withHostnames(nil); err != nil {
		t.Errorf("got %v, want nil", err)
	}
}

func TestExecDoesNotReachTheServersOfAnUpgrade(t *testing.T) {
	restore := swarm.Restore{Volume: "shop/data", ID: "1", Service: "shop/db", Phase: swarm.RestoreLoading}
	runs := []swarm.Task{{ID: "job", Run: &swarm.Run{}}, {ID: "staged", Run: &swarm.Run{Restore: restore.Key()}}}
	if tasks, err := restoreTasks(runs, []swarm.Restore{restore}); err != nil || len(tasks) != 1 || tasks[0].ID != "staged" {
		t.Errorf("during a restore: got %v, %v, want its task", tasks, err)
	}
	restore.Staging.UpgradeTo = "18"
	if tasks, err := restoreTasks(runs, []swarm.Restore{restore}); err == nil || len(tasks) > 0 {
		t.Errorf("during an upgrade: got %v, %v, want an error", tasks, err)
	}
}
