package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// plantedPanic is added to cmd/gitswarm by an overlay, so that no released binary can be made to panic.
const plantedPanic = `package main

import (
	"os"
	"os/signal"
	"syscall"
)

func init() {
	trigger := make(chan os.Signal, 1)
	signal.Notify(trigger, syscall.SIGUSR1)
	go plantedBug(trigger)
}

func plantedBug(trigger chan os.Signal) {
	<-trigger
	panic("password=hunter2")
}
`

// buildWithPanic returns a gitswarm whose processes panic on SIGUSR1. It is its own shim.
func buildWithPanic(t *testing.T) (binary string) {
	root, err := filepath.Abs("../..")
	must(t, err)
	dir := t.TempDir()
	binary, source, overlay := filepath.Join(dir, "gitswarm"), filepath.Join(dir, "planted.go"), filepath.Join(dir, "overlay.json")
	replace, err := json.Marshal(map[string]any{"Replace": map[string]string{filepath.Join(root, "cmd/gitswarm/planted.go"): source}})
	must(t, err)
	must(t, os.WriteFile(source, []byte(plantedPanic), 0o600))
	must(t, os.WriteFile(overlay, replace, 0o600))
	build := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-ldflags", "-s -w", "-overlay", overlay, "-o", binary, "./cmd/gitswarm")
	build.Dir, build.Env = root, append(os.Environ(), "CGO_ENABLED=0")
	if text, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build with a planted panic: %v\n%s", err, text)
	}
	return binary
}

// ownHosts returns n hosts without daemons.
func ownHosts(t *testing.T, n int) *cluster {
	onHosts.take(t)
	c := &cluster{hosts: &hosts{}, t: t}
	var err error
	c.Cluster, err = shared.NewCluster(n)
	must(t, err)
	t.Cleanup(func() {
		for _, h := range c.Hosts {
			if log, _ := os.ReadFile(filepath.Join(h.Dir, "log")); t.Failed() {
				t.Logf("end of the log of %s:\n%s", h.Name, log[max(0, len(log)-8000):])
			}
		}
		must(t, c.close())
	})
	return c
}

// runShop makes the first host a manager, and runs a routed service on the last one.
func (c *cluster) runShop() {
	c.t.Helper()
	must(c.t, c.PushApp("v1"))
	repo, url, err := c.NewRepo("stacks")
	must(c.t, err)
	last := c.Hosts[len(c.Hosts)-1]
	must(c.t, repo.Write(map[string]string{"shop/compose.yaml": fmt.Sprintf(`services:
  web:
    image: %s/app:v1
    expose: [8080]
    x-gitswarm: {http: shop.localhost}
    deploy: {update_config: {monitor: 0s}, placement: {constraints: [node.hostname==%s]}}
`, c.Registry, last.Name)}))
	commit, err := repo.Push("shop")
	must(c.t, err)
	for _, h := range c.Hosts {
		must(c.t, h.StartDaemon(c.t.Context()))
	}
	c.on(c.Hosts[0], 0, "init", "--repo", url, "--branch", "main", "--yes")
	for _, h := range c.Hosts[1:] {
		c.on(h, 0, strings.Fields(joinLine(c.on(c.Hosts[0], 0, "token", "worker")))[1:]...)
	}
	c.on(c.Hosts[0], 0, "status", "--wait", "--revision", commit, "--timeout", "2m")
}

func (c *cluster) enableAutolock(h *lab.Host) (key string) {
	c.t.Helper()
	open := c.keyring(h)
	key = c.key(c.on(h, 0, "cluster", "set", "--autolock=true"))
	c.until("the keys are locked", func() bool { return c.keyring(h) != open })
	return key
}

// awaitCrashEvents waits for the last of want, and then expects exactly those crash events.
func (c *cluster) awaitCrashEvents(h *lab.Host, want ...string) {
	c.t.Helper()
	var got []string
	err := lab.Poll(c.t.Context(), 2*time.Minute, "the crash is in the events", func() bool {
		text, _ := h.Run(c.t.Context(), "events", "-n", "2000")
		got = nil
		for line := range strings.Lines(text) {
			if strings.Contains(line, "gitswarm doctor") {
				got = append(got, line)
			}
		}
		return len(got) >= len(want)
	})
	if err != nil || len(got) != len(want) || strings.Contains(strings.Join(got, ""), "hunter2") {
		c.t.Fatalf("crash events (error %v):\n%s\nwant, without the panic's value: %q", err, strings.Join(got, ""), want)
	}
	for i := range want {
		expect(c.t, "the event", got[i], want[i])
	}
	c.t.Log(got[len(got)-1])
}

func (c *cluster) doctor(h *lab.Host) string {
	text, _ := h.Run(c.t.Context(), "doctor", "--data-dir", filepath.Join(h.Dir, "data")) // other checks depend on the host
	return text[max(0, strings.Index(text, " crashes ")):]
}

// panicChild makes the host's process panic whose command line contains argument.
func (c *cluster) panicChild(h *lab.Host, argument string) {
	c.t.Helper()
	c.until("a process runs with "+argument, func() bool {
		pids, err := h.Running(func(executable, _ string) bool { return executable != "" })
		must(c.t, err)
		for _, pid := range pids {
			if line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); strings.Contains(string(line), "\x00"+argument+"\x00") {
				must(c.t, syscall.Kill(pid, syscall.SIGUSR1))
				return true
			}
		}
		return false
	})
}

func TestCrashesAreReportedWithTheirStack(t *testing.T) {
	c := ownHosts(t, 2)
	c.Bin = buildWithPanic(t)
	manager, worker := c.Hosts[0], c.Hosts[1]
	c.runShop()
	key := c.enableAutolock(manager)
	var events []string
	reported := func(h *lab.Host, cause string) {
		t.Helper()
		events = append(events, "node "+h.Name+": "+cause)
		c.awaitCrashEvents(manager, events...)
		expect(t, "doctor", c.doctor(h), cause)
	}

	// Children are reported by the running daemon.
	c.panicChild(worker, "router")
	reported(worker, "the router panicked in main.plantedBug")
	c.panicChild(worker, "-namespace")
	reported(worker, "the shim panicked in main.plantedBug")

	// A clean stop is not a crash. The manager's later events show that it has sent all its reports.
	manager.Stop()
	must(t, manager.StartDaemon(t.Context()))
	expect(t, "doctor after a clean stop", c.doctor(manager), "none in the last 7 days")
	if !signal.Ignored(syscall.SIGHUP) { // under nohup, the daemon ignores it too
		must(t, syscall.Kill(manager.PID(), syscall.SIGHUP))
		c.until("the daemon has exited", func() bool { return !manager.On() })
		must(t, manager.StartDaemon(t.Context()))
		expect(t, "doctor after its terminal was closed", c.doctor(manager), "none in the last 7 days")
	}

	// The worker's daemon panics while no manager can record it.
	must(t, syscall.Kill(worker.PID(), syscall.SIGUSR1))
	c.until("the daemon has exited", func() bool { return !worker.On() })
	stack := []string{"panic: password=hunter2", "main.plantedBug(", "cmd/gitswarm/planted.go:17"}
	expect(t, "doctor before the restart", c.doctor(worker), stack...)
	must(t, worker.StartDaemon(t.Context()))
	c.unlock(manager, key, 0)
	reported(worker, "the daemon panicked in main.plantedBug")
	expect(t, "doctor after the restart", c.doctor(worker), stack...)
	t.Log(c.doctor(worker))

	manager.Kill()
	expect(t, "doctor before the restart", c.doctor(manager), "the daemon was killed")
	must(t, manager.StartDaemon(t.Context()))
	c.unlock(manager, key, 0)
	reported(manager, "the daemon was killed")

	_, dismiss, _ := strings.Cut(c.doctor(manager), "to dismiss it, run as root: ")
	dismiss, _, _ = strings.Cut(dismiss, "\n")
	_, err := manager.Exec(t.Context(), "sh", "-c", dismiss)
	must(t, err)
	expect(t, "doctor after its remedy", c.doctor(manager), "none in the last 7 days")
	c.on(worker, 0, "leave")
	expect(t, "doctor after leave", c.doctor(worker), "none in the last 7 days")
}

// TestDaemonSurvivesRestartAndUnlock alternates between a restart of the daemon and one of its host. The
// unlock starts the manager, the container runtime and the agent at once.
func TestDaemonSurvivesRestartAndUnlock(t *testing.T) {
	c := ownHosts(t, 1)
	h := c.Hosts[0]
	c.runShop()
	key := c.enableAutolock(h)
	for round := range times(t, "GITSWARM_SOAK_UNLOCKS", 2) {
		h.Stop()
		if round%2 == 1 {
			must(t, h.Crash())
			must(t, h.Boot())
		}
		must(t, h.StartDaemon(t.Context()))
		c.unlock(h, key, 0)
		c.until("the agent runs a command in the container", func() bool {
			_, exit := h.Run(t.Context(), "exec", "shop/web", "--", "/app", "health")
			return exit == 0 || !h.On()
		})
		if reports, _ := filepath.Glob(filepath.Join(h.Dir, "data/crashes/*-daemon.log")); !h.On() || len(reports) > 0 {
			t.Fatalf("round %d: the daemon has exited unexpectedly:\n%s", round, c.doctor(h))
		}
	}
}
