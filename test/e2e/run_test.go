package e2e

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestOneOffRunIsNotAReplica checks that `gitswarm run` gives a command the service's environment,
// networks and volumes, without affecting the service.
func TestOneOffRunIsNotAReplica(t *testing.T) {
	w := settled(t, map[string]string{"shop/compose.yaml": web("v1", 1, quick) + `    environment: {COLOUR: green}
    ports: ["8080"]
    volumes: ["data:/data"]
    healthcheck: {test: ["CMD", "/app", "get", "http://127.0.0.1:8080/"]}
volumes: {data: {}}
`})
	w.run(7, "run", "shop/web", "--", "exit", "7")
	expect(t, "environment and user", w.run(0, "run", "-e", "SIZE=big", "-u", "65534", "shop/web", "--", "cat", "/proc/self/environ", "/proc/self/status"),
		"COLOUR=green", "SIZE=big", "Uid:\t65534")
	w.run(0, "run", "-w", "/absent", "shop/web", "--", "write", "note", "in a directory that is created")
	expect(t, "another container on the service's network", w.run(0, "run", "shop/web", "--", "get", "http://web:8080/"), "hello from v1")
	w.run(0, "run", "shop/web", "--", "write", "/data/note", "by a run")
	expect(t, "the service's volume", w.in("shop/web", "cat", "/data/note"), "by a run")
	expect(t, "unknown service", w.run(1, "run", "shop/nothing"), "nothing")
	expect(t, "unknown command", w.run(127, "run", "--entrypoint", "/no/such/command", "shop/web"), "/no/such/command")

	input := strings.Repeat("0123456789abcdef", 1<<14)
	copied := w.command(t.Context(), "run", "-i", "shop/web", "--", "copy")
	copied.Stdin = strings.NewReader(input)
	output, err := copied.Output()
	must(t, err)
	if string(output) != input {
		t.Errorf("output differs from input: sent %d bytes, got %d", len(input), len(output))
	}
	expect(t, "timeout", w.run(124, "run", "--timeout", "3s", "shop/web", "--", "sleep", "1h"), "after 3s")

	attached := w.command(t.Context(), "run", "shop/web", "--", "sleep", "1h")
	must(t, attached.Start())
	runs := func() (found []string) {
		for _, line := range strings.Split(w.run(0, "ps", "shop"), "\n") {
			if strings.HasPrefix(line, "shop/web.run.") {
				found = append(found, line)
			}
		}
		return found
	}
	w.until("ps shows the run", func() bool { return len(runs()) == 1 && strings.Contains(runs()[0], "healthy") })
	expect(t, "service status during the run", w.run(0, "status", "shop"), "1/1")
	if found := strings.Fields(w.in("shop/web", "lookup", "tasks.web")); len(found) != 1 {
		t.Errorf("service name resolves to %v, want only the replica's address", found)
	}
	must(t, attached.Process.Kill())
	_ = attached.Wait() // reports the signal
	w.until("the run stops after its client is killed", func() bool { return len(runs()) == 0 })

	id := strings.TrimSpace(w.run(0, "run", "-d", "shop/web", "--", "sleep", "1h"))
	w.until("the detached run is running", func() bool { return len(runs()) == 1 && strings.Contains(runs()[0], "healthy") })
	w.kill()
	_, err = w.StartDaemon(t.Context())
	must(t, err)
	w.until("the daemon is back", func() bool { _, exit := w.Run(t.Context(), "ps"); return exit == 0 })
	if found := runs(); len(found) != 1 || !strings.HasPrefix(found[0], id) || !strings.Contains(found[0], "healthy") {
		t.Errorf("runs after the daemon restart: %q", found)
	}
	expect(t, "the audit event", w.run(0, "events"), id+" was started by")
}

// TestCronJobRunsOnSchedule checks that a cron job's failure is reported and does not make its
// stack unhealthy.
func TestCronJobRunsOnSchedule(t *testing.T) {
	w := settled(t, map[string]string{"shop/compose.yaml": web("v1", 1, quick) + `  tidy:
    image: REGISTRY/app:v1
    command: [exit, "3"]
    x-gitswarm: {schedule: "* * * * *", time_zone: Europe/Berlin}
`})
	due := time.Now().Truncate(time.Minute).Add(time.Minute)
	expect(t, "the next scheduled run", w.run(0, "status", "shop"), "* * * * * Europe/Berlin", "in ")

	// The slot is not taken back in between, because the manual run must be early in the minute.
	onMachine.releaseWhile(func() {
		pause(t, time.Until(due))
		// An earlier run may have failed too, if a minute began during the deployment.
		hasFailed := func(k task) bool { return k.Service == "shop/tidy" && k.State == "failed" && !k.Created.Before(due) }
		w.until("the scheduled run has failed", func() bool {
			return slices.ContainsFunc(w.tasks("shop"), hasFailed) && strings.Contains(w.run(0, "status", "shop"), "exited 3")
		})
		expect(t, "the status", w.run(0, "status"), "cron job tidy failed: exited 3", "gitswarm logs shop/tidy", "1/1 stacks healthy")
		expect(t, "ps", w.run(0, "ps", "shop/tidy"), "shop/tidy.run.", "failed", "next run in")
		expect(t, "events", w.run(0, "events"), "failed: exited 3")

		w.run(4, "run", "shop/tidy", "--", "exit", "4") // early in the minute, so it cannot overlap a scheduled run
		if status := w.run(0, "status", "shop"); strings.Contains(status, "exited 4") {
			t.Errorf("a manual run was reported as a scheduled run:\n%s", status)
		}
		w.wait(w.first, 0)
	})
}

func TestInterruptedRunGetsItsStopSignal(t *testing.T) {
	must(t, shared.PushSoftware(t.Context(), "postgres"))
	w := settled(t, map[string]string{"shop/compose.yaml": `services:
  tool:
    image: REGISTRY/postgres:debian
    entrypoint: [sh, -c]
    command: [sleep 1000]
    stop_signal: SIGUSR1
    stop_grace_period: 1m
    init: true
    volumes: ["data:/data"]
    ` + instant + `
volumes: {data: {}}
`})
	exists := func(file string) func() bool {
		return func() bool {
			_, exit := w.Run(t.Context(), "exec", "shop/tool.1", "--", "test", "-e", file)
			return exit == 0
		}
	}
	attached := w.command(t.Context(), "run", "shop/tool", "--", `trap 'echo stopping && touch /data/handled; exit' USR1; touch /data/ready; sleep 1000 & wait`)
	must(t, attached.Start())
	w.until("the command runs", exists("/data/ready"))
	must(t, attached.Process.Signal(os.Interrupt))
	_ = attached.Wait() // reports the interruption
	w.until("the handler has run", exists("/data/handled"))
}
