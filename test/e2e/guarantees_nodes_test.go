package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// onlyOn lets only one node take new replicas while deploy runs.
func (s *plainStack) onlyOn(chosen *lab.Host, deploy func()) {
	for _, h := range s.Hosts {
		if h != chosen {
			s.run(0, "node", "pause", h.Name)
			defer s.run(0, "node", "activate", h.Name)
		}
	}
	deploy()
}

// useDefaultHeartbeat lets the manager notice the loss of a node in the usual time, until reset is called. It
// restarts the node's daemon, which would otherwise learn the interval only with its next heartbeat.
func (s *plainStack) useDefaultHeartbeat(h *lab.Host) (reset func()) {
	s.run(0, "cluster", "set", "--heartbeat", defaultHeartbeat)
	h.Stop()
	must(s.t, h.StartDaemon(s.t.Context()))
	s.untilPrints(s.name+"/web", "image", "ls", "--node", h.Name)
	return func() { s.run(0, "cluster", "set", "--heartbeat", slowHeartbeat) }
}

// A plain file cannot ask for volume failover, which is the guarantee's exception.
func outlivesDaemon(s *plainStack) {
	home := s.workers[1]
	s.onlyOn(home, func() { s.deploy(plainWeb("v1")) })
	before := s.untilRuns(1)
	s.untilServes("v1")
	expectAdopted := func(when string) {
		s.t.Helper()
		s.untilPrints(s.name+"-web-", "exec", s.name+"/web", "--", "/app", "cat", "/etc/hostname")
		s.expectRunning(when, before)
	}

	for when, end := range map[string]func(){"after a stop": home.Stop, "after a crash": home.Kill} {
		end()
		s.expectRunning(when, before)
		expect(s.t, "the page "+when, s.get(home, s.port, "/"), "hello from v1")
		must(s.t, home.StartDaemon(s.t.Context()))
		expectAdopted(when + " and a start")
	}

	// An upgrade compares digests, so one more byte makes another build without linking one.
	next := filepath.Join(home.Dir, "bin", "next")
	must(s.t, os.Mkdir(next, 0o755))
	shell(s.t, next, "cp", shared.Bin, shared.Bin+"-shim", ".")
	shell(s.t, next, "truncate", "--size=+1", "gitswarm")
	expect(s.t, "the upgrade", s.run(0, "upgrade", lab.NextBinary, "--node", home.Name), home.Name+" gets ")
	expectAdopted("after an upgrade")

	defer s.useDefaultHeartbeat(home)()
	home.Kill()
	killed := time.Now()
	s.untilRuns(2)
	took := time.Since(killed).Round(100 * time.Millisecond)
	s.t.Logf("the replica also ran elsewhere %s after the crash", took)
	if took >= 30*time.Second { // a busy machine exceeds 3 seconds, but only a planned restart gets this long
		s.t.Error("the crash was treated like a planned restart")
	}
	s.expectRunning("after the failover", before)
	must(s.t, home.StartDaemon(s.t.Context()))
	s.untilRuns(1)
	s.untilServes("v1")
}

func confinesSecret(s *plainStack) {
	values := secretValues{"the secret": random()}
	s.write("token.age", encryptAge(s.t, recipient(s.t, s.run(0, "secret", "recipient")), values["the secret"]))
	s.deploy(plainWeb("v1", "secrets: [token]") + "secrets: {token: {file: token.age}}\n")
	s.untilServes("v1")
	var user *lab.Host
	for _, h := range s.untilRuns(1) {
		user = h
	}
	if len(values.filesContaining(s.t, hostRunDir(user))) == 0 {
		s.t.Fatalf("the search does not find the secret on %s, which runs the container", user.Name)
	}
	for _, h := range s.workers {
		if h == user {
			continue
		}
		values.expectNotInDir(s.t, "/run of "+h.Name, hostRunDir(h))
		values.expectNotInDir(s.t, "the disk of "+h.Name, h.Dir)
		if !memoryContains(s.t, h.PID(), h.Dir) {
			s.t.Errorf("the search does not find the daemon's own directory in its memory on %s", h.Name)
		}
		if memoryContains(s.t, h.PID(), values["the secret"]) {
			s.t.Errorf("the daemon on %s has the secret in memory, but runs no container that uses it", h.Name)
		}
	}
	expect(s.t, "the container's secret", s.in("web", "cat", "/run/secrets/token"), values["the secret"])
}

// neverFallsBackToPlaintext blocks WireGuard on a node that forwards requests, and leaves VXLAN open.
func neverFallsBackToPlaintext(s *plainStack) {
	s.deploy(plainWeb("v1"))
	s.untilServes("v1")
	forwarders := slices.Clone(s.Hosts)
	var home *lab.Host
	for _, home = range s.untilRuns(1) {
		forwarders = slices.DeleteFunc(forwarders, func(h *lab.Host) bool { return h == home })
	}
	blocked := forwarders[len(forwarders)-1]
	for _, port := range []int{23770, 23771} {
		must(s.t, blocked.Silence(port))
	}
	expectNoResponse := func() {
		if page := s.get(blocked, s.port, "/"); strings.Contains(page, "hello") {
			s.t.Fatalf("%s forwards requests without WireGuard: %s", blocked.Name, page)
		}
	}
	s.until("status", "degraded", func() string {
		expectNoResponse()
		status, _ := s.manager.Run(s.t.Context(), "status", s.name)
		return status
	})
	expectNoResponse() // the cluster knows of the broken link now
	expect(s.t, "the page of "+home.Name, s.get(home, s.port, "/"), "hello from v1")
	must(s.t, blocked.Heal())
	s.untilServes("v1")
	must(s.t, lab.Poll(s.t.Context(), plainTimeout, "the nodes report no faulty path", func() bool {
		return !strings.Contains(s.run(0, "node", "ls", "-o", "json"), `"paths"`)
	}))
}
