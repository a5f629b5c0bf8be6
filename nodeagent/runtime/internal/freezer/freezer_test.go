package freezer

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

var hierarchies = map[string]Hierarchy{
	"v1":     V1("/sys/fs/cgroup/freezer"),
	"v2":     V2("/sys/fs/cgroup"),
	"hybrid": V2("/sys/fs/cgroup/unified"),
}

// TestMain lets the test binary stand in for a daemon that freezes a cgroup and never thaws it.
func TestMain(m *testing.M) {
	if len(os.Args) == 5 && os.Args[1] == "freeze" {
		limit, _ := time.ParseDuration(os.Args[4])
		_, err := hierarchies[os.Args[2]].Freeze(context.Background(), os.Args[3:4], limit)
		fmt.Println(err)
		time.Sleep(time.Hour)
	}
	os.Exit(m.Run())
}

// forEachHierarchy runs a test with a new cgroup that has a process in it.
func forEachHierarchy(t *testing.T, test func(t *testing.T, name string, h Hierarchy, group string)) {
	t.Parallel()
	for name, h := range hierarchies {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			privileges.Require(t, privileges.Containers)
			if _, err := os.Stat(filepath.Join(h.root, "cgroup.procs")); err != nil {
				t.Skip("this cgroup hierarchy is not mounted")
			}
			dir, err := os.MkdirTemp(h.root, "gitswarm-freezer-")
			must(t, err)
			group, sleeper := filepath.Base(dir), exec.Command("sleep", "600")
			must(t, sleeper.Start())
			t.Cleanup(func() {
				must(t, errors.Join(h.Thaw(group), sleeper.Process.Kill()))
				_ = sleeper.Wait()
				must(t, os.Remove(dir))
			})
			must(t, os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(strconv.Itoa(sleeper.Process.Pid)), 0))
			test(t, name, h, group)
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func awaitThaw(t *testing.T, h Hierarchy, group string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); h.isFrozen(group); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the cgroup is still frozen")
		}
	}
}

func TestAPauseLastsUntilItEnds(t *testing.T) {
	forEachHierarchy(t, func(t *testing.T, _ string, h Hierarchy, group string) {
		pause, err := h.Freeze(t.Context(), []string{group}, time.Hour)
		must(t, err)
		frozen := h.isFrozen(group)
		if length, err := pause.End(); !frozen || h.isFrozen(group) || length <= 0 || err != nil {
			t.Errorf("frozen during the pause: %t, after it: %t; %s, %v", frozen, h.isFrozen(group), length, err)
		}
	})
}

func TestAPauseThatEndsEarlyIsAnError(t *testing.T) {
	forEachHierarchy(t, func(t *testing.T, _ string, h Hierarchy, group string) {
		pause, err := h.Freeze(t.Context(), []string{group}, 300*time.Millisecond)
		if err == nil {
			awaitThaw(t, h, group)
			_, err = pause.End()
		}
		if !errors.Is(err, ErrExpired) {
			t.Errorf("after the limit: got %v", err)
		}

		pause, err = h.Freeze(t.Context(), []string{group}, time.Hour)
		must(t, errors.Join(err, h.Thaw(group)))
		if _, err := pause.End(); !errors.Is(err, ErrInterrupted) {
			t.Errorf("after someone else has thawed: got %v", err)
		}
	})
}

func TestTheWatchdogThawsForADaemonThatCannot(t *testing.T) {
	forEachHierarchy(t, func(t *testing.T, name string, h Hierarchy, group string) {
		for signal, limit := range map[syscall.Signal]string{syscall.SIGKILL: "1h", syscall.SIGSTOP: "2s"} {
			daemon := exec.Command(os.Args[0], "freeze", name, group, limit)
			daemon.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
			out, err := daemon.StdoutPipe()
			must(t, errors.Join(err, daemon.Start()))
			t.Cleanup(func() { _, _ = daemon.Process.Kill(), daemon.Wait() })
			if line, _ := bufio.NewReader(out).ReadString('\n'); line != "<nil>\n" {
				t.Fatalf("freeze: %s", line)
			}
			must(t, syscall.Kill(-daemon.Process.Pid, signal))
			awaitThaw(t, h, group)
		}
	})
}
