package shim

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

func TestKillGroupKillsFrozenProcesses(t *testing.T) {
	freezer := filepath.Join(groupRoot, "freezer", "gitswarm-test-frozen")
	pids := filepath.Join(groupRoot, "pids", "gitswarm-test-frozen")
	privileges.Require(t, privileges.Containers)
	if os.Mkdir(freezer, 0o755) != nil {
		t.Skip("requires cgroup v1")
	}
	defer os.Remove(freezer)
	if err := os.Mkdir(pids, 0o755); err != nil {
		t.Skip(err)
	}
	defer os.Remove(pids)
	sleeper := exec.Command("sleep", "60")
	if err := sleeper.Start(); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{freezer, pids} {
		if err := os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(strconv.Itoa(sleeper.Process.Pid)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(freezer, "freezer.state"), []byte("FROZEN"), 0o644); err != nil {
		t.Fatal(err)
	}

	KillGroup("/gitswarm-test-frozen")
	exited := make(chan struct{})
	go func() { _ = sleeper.Wait(); close(exited) }()
	select {
	case <-exited:
	case <-time.After(time.Minute):
		t.Error("frozen process was not killed")
		thaw("/gitswarm-test-frozen")
		<-exited
	}
}
