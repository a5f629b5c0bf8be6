package e2e

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

const plainWorker = "  worker: {image: REGISTRY/app:%s}\n"

// expectHeld pushes a commit that changes two services, of which web cannot run. Both must stay as they are until
// fix has run.
func (s *plainStack) expectHeld(web, reason string, fix func(commit string)) {
	s.deploy(plainWeb("v1") + fmt.Sprintf(plainWorker, "v1"))
	before := s.untilRuns(2)
	commit := s.push(web + fmt.Sprintf(plainWorker, "v2"))
	s.untilPrints("waiting", "status", s.name)
	s.untilPrints(reason, "status", s.name)
	s.untilServes("v1")
	s.expectRunning("while the rollout waits", before)
	s.untilRuns(2)
	fix(commit)
	s.untilServes("v2")
}

func waitsForImage(s *plainStack) {
	s.expectHeld(plainWeb("late"), "app:late", func(commit string) {
		must(s.t, s.PushApp("late", "APP_VERSION=v2"))
		s.wait(commit, 0)
	})
}

func waitsForMemory(s *plainStack) {
	s.expectHeld(plainWeb("v2", "mem_reservation: 90000G"), "not enough memory", func(string) {
		s.deploy(plainWeb("v2", "mem_reservation: 16M") + fmt.Sprintf(plainWorker, "v2"))
	})
}

func waitsForPort(s *plainStack) {
	taken := strconv.Itoa(s.port + 1)
	var listeners []net.Listener
	for _, h := range s.Hosts {
		must(s.t, h.Within(func() error {
			listener, err := new(net.ListenConfig).Listen(s.t.Context(), "tcp", ":"+taken)
			if err == nil {
				listeners = append(listeners, listener)
				s.t.Cleanup(func() { _ = listener.Close() })
			}
			return err
		}))
	}
	web := strings.Replace(plainWeb("v2"), "ports: [", `ports: ["`+taken+`:8080", `, 1)
	s.expectHeld(web, taken, func(commit string) {
		for _, listener := range listeners {
			must(s.t, listener.Close())
		}
		s.wait(commit, 0)
	})
}

func replacesReplicasInTurn(s *plainStack) {
	s.deploy(plainWeb("v1", "scale: 2"))
	s.untilServes("v1")
	leave := s.visit("", s.port)
	s.deploy(plainWeb("v2", "scale: 2"))
	replicas := s.untilRuns(2)
	leave()
	s.untilServes("v2")

	var starts []time.Duration
	for p := range replicas {
		_, field, _ := strings.Cut(p.ID, ":")
		ticks, err := strconv.Atoi(field)
		must(s.t, err)
		starts = append(starts, time.Duration(ticks)*time.Second/100) // USER_HZ
	}
	if gap := slices.Max(starts) - slices.Min(starts); gap < 5*time.Second {
		s.t.Errorf("the second replica started %s after the first, want 5s or more", gap)
	}
}

func servesWhileContainerPortChanges(s *plainStack) {
	s.deploy(plainWeb("v1"))
	s.untilServes("v1")
	leave := s.visit("", s.port)
	s.deploy(strings.Replace(plainWeb("v2", "environment: {APP_PORT: 8081, APP_SLOW_START: 1s}"), ":8080", ":8081", 1))
	s.untilRuns(1)
	leave()
	s.untilServes("v2")
}

// Traefik labels are the only way for a plain file to have a domain.
func servesDomainDuringUpdate(s *plainStack) {
	const domain, site = "shop.example.org", `services:
  web:
    image: REGISTRY/app:%s
    environment: {APP_SLOW_START: 1s}
    labels:
      traefik.http.routers.shop.rule: Host("shop.example.org")
      traefik.http.routers.shop.entrypoints: web
      traefik.http.services.shop.loadbalancer.server.port: "8080"
`
	s.deploy(fmt.Sprintf(site, "v1"))
	for _, h := range s.Hosts {
		s.until("the response of "+h.Name, "200 OK", func() string { return s.statusOf(h, domain, 80) })
	}
	leave := s.visit(domain, 80)
	s.deploy(fmt.Sprintf(site, "v2"))
	s.untilRuns(1)
	leave()
	expect(s.t, "the only replica", s.in("web", "get", "http://127.0.0.1:8080/"), "hello from v2")
}

// Each node has memory for one replica, so an update that waited for room would never end.
func updatesWithoutRoomForBoth(s *plainStack) {
	var machine syscall.Sysinfo_t
	must(s.t, syscall.Sysinfo(&machine))
	keys := []string{"scale: 3", fmt.Sprint("mem_reservation: ", machine.Totalram*uint64(machine.Unit)/100*55)}
	s.deploy(plainWeb("v1", keys...))
	s.deploy(plainWeb("v2", keys...))
	for p := range s.untilRuns(3) {
		expect(s.t, p.Hostname, environOf(p), "APP_VERSION=v2")
	}
}

// environOf returns the environment of a process, which is empty once it has ended.
func environOf(p lab.Process) string {
	pid, _, _ := strings.Cut(p.ID, ":")
	environ, _ := os.ReadFile("/proc/" + pid + "/environ")
	return string(environ)
}

// The old worker outlasts its stop signal, so a new one that started at the signal would overlap too.
func neverRunsWorkerTwice(s *plainStack) {
	const worker = "services: {worker: {image: REGISTRY/app:%s, environment: {APP_LINGER: 2s}}}\n"
	s.deploy(fmt.Sprintf(worker, "v1"))
	old := s.untilRuns(1)

	ctx, stop := context.WithCancel(s.t.Context())
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer stop()
	watcher.Go(func() {
		for ctx.Err() == nil {
			for p := range s.processes() {
				if old[p] != nil {
					continue
				}
				for former := range old { // looking now proves an overlap, which a single scan does not
					if environOf(former) != "" {
						s.t.Errorf("%v runs next to %v", p, former)
					}
				}
				return
			}
			pause(s.t, 200*time.Millisecond)
		}
	})
	s.deploy(fmt.Sprintf(worker, "v2"))
	expect(s.t, "the worker", s.in("worker", "get", "http://127.0.0.1:8080/"), "hello from v2")
}

func rollsBackWholeStack(s *plainStack) {
	stack := func(version, needs string) string {
		s.write("greeting.txt", "config of "+version)
		s.write("token.txt", "secret of "+version)
		return plainWeb(version, "configs: [greeting]", "secrets: [token]") + fmt.Sprintf(`  api:
    image: REGISTRY/app:%s
    ports: ["%d:8080"]
    environment: {APP_NEEDS: %q}
    depends_on: [web]
configs: {greeting: {file: greeting.txt}}
secrets: {token: {file: token.txt}}
`, version, s.port+1, needs)
	}
	s.deploy(stack("v1", ""))
	s.expectRolledBack(s.push(stack("v2", "/missing")), "exited 9")
	if !strings.Contains(s.run(0, "logs", s.name+"/web"), "started v2") {
		s.t.Fatal("web was never updated, so it had nothing to roll back")
	}
	before := s.untilRuns(2)
	expect(s.t, "the config", s.get(s.manager, s.port, "/file/greeting"), "config of v1")
	expect(s.t, "the secret", s.get(s.manager, s.port, "/file/run/secrets/token"), "secret of v1")
	expect(s.t, "api", s.get(s.manager, s.port+1, "/"), "hello from v1")

	again := s.push(stack("v2", "/missing") + "# the same content in another commit\n")
	expect(s.t, "the same content", s.wait(again, exitRolledBack), "gitswarm retry")
	s.expectRunning("after another commit with the failed content", before)
	if starts := strings.Count(s.run(0, "logs", s.name+"/web"), "started v2"); starts != 1 {
		s.t.Errorf("the failed revision of web started %d times, want once", starts)
	}
}

// expectRolledBack checks that v1 serves again, and what the exit code, status and events report about a commit.
func (s *plainStack) expectRolledBack(commit, reason string) {
	s.t.Helper()
	expect(s.t, "the result", s.wait(commit, exitRolledBack), "rolled-back", reason)
	s.untilServes("v1")
	status, _ := s.manager.Run(s.t.Context(), "status", s.name)
	expect(s.t, "status", status, commit[:7]+" rolled back")
	events := s.run(0, "events", s.name)
	expect(s.t, "the events", events, commit[:7]+" was rolled back", " is healthy")
	if strings.Contains(events, commit[:7]+" is healthy") {
		s.t.Errorf("an event reports the commit as a success:\n%s", events)
	}
	s.wait(commit, exitRolledBack) // the result stays, now that the stack is healthy again
}

// The release names another port, because a port that used to be open would get minutes to warm up.
func rollsBackClosedPort(s *plainStack) {
	s.deploy(plainWeb("v1"))
	release := strings.Replace(plainWeb("v1", "environment: {APP_VERSION: v2}"), ":8080", ":8081", 1)
	s.expectRolledBack(s.push(release), "8081")
}

func rollsBackServerErrors(s *plainStack) {
	s.deploy(plainWeb("v1"))
	s.expectRolledBack(s.push(plainWeb("v2", "environment: {APP_FAIL_EVERY: 1}")), "returns 500")
}

// A deploy label cannot be in a plain file. TestWhatDoesNotChangeTheContainerRestartsNothing changes one.
func keepsContainers(s *plainStack) {
	must(s.t, s.PushApp("moving", "APP_VERSION=v1"))
	s.deploy(plainWeb("moving"))
	before := s.untilRuns(1)
	must(s.t, s.PushApp("moving", "APP_VERSION=v2"))
	for _, change := range []string{"# a comment", "stop_grace_period: 3s", "stop_signal: SIGINT", "scale: 2"} {
		s.deploy(plainWeb("moving", change))
		s.expectRunning(fmt.Sprintf("after the tag has moved, and a commit with %q", change), before)
	}
	both := s.untilRuns(2)
	s.deploy(plainWeb("moving"))
	for p := range s.untilRuns(1) {
		if both[p] == nil {
			s.t.Errorf("scaling down started %v", p)
		}
		expect(s.t, "the remaining replica", environOf(p), "APP_VERSION=v1")
	}
}

func judgesEveryKey(s *plainStack) {
	validate := func(exit int) string {
		return s.run(exit, "validate", s.repo.Work, "--host", "unix:///run/no-daemon.sock")
	}
	s.deploy(plainWeb("v1", "group_add: [4711]", "mem_swappiness: 10"))
	before := s.untilRuns(1)
	expect(s.t, "a supported key", s.in("web", "cat", "/proc/1/status"), "Groups:", "4711")
	expect(s.t, "status with an unsupported key", s.run(0, "status", s.name), "mem_swappiness", "has no effect")
	expect(s.t, "validate with an unsupported key", validate(0), "compose.yaml:6", "mem_swappiness", "has no effect")

	for key, value := range map[string]string{"cpu_rt_period": "1000", "restrat": "always"} {
		s.wait(s.push(plainWeb("v2", key+": "+value)), exitInvalid)
		expect(s.t, "status", s.run(0, "status", s.name), "compose.yaml:5", key)
		expect(s.t, "validate", validate(1), "compose.yaml:5", key)
		s.expectRunning("after a commit with "+key, before)
	}
}

// A replica refuses connections for its first two seconds, and exits with 7 if it gets one after its stop signal.
func balancesOverListeningReplicas(s *plainStack) {
	const environment = "environment: {APP_SLOW_START: 2s, APP_LINGER: 500ms}"
	s.deploy(plainWeb("v1", environment))
	s.untilServes("v1")
	for _, h := range s.Hosts { // two of them have no replica
		expect(s.t, "the client's address through "+h.Name, s.get(h, s.port, "/"), " to "+lab.Outside)
	}

	leave := s.visit("", s.port)
	s.run(0, "scale", s.name+"/web=2", "--wait")
	for p := range s.untilRuns(2) {
		s.until("a page", " on "+p.Hostname+" ", func() string { return s.get(s.manager, s.port, "/") })
	}
	s.run(0, "scale", s.name+"/web=1", "--wait")
	s.deploy(plainWeb("v2", environment))
	s.untilRuns(1)
	leave()
	logs := s.until("the number of stopped replicas", "[2 stopped]", func() string {
		logs := s.run(0, "logs", s.name)
		return fmt.Sprintf("[%d stopped]\n%s", strings.Count(logs, "stopped v1"), logs)
	})
	if strings.Contains(logs, "connected after the stop signal") {
		s.t.Errorf("a replica got connections after its stop signal:\n%s", logs)
	}
}
