//go:build builds

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// hangingStep returns the PID of the step `sleep 600`, or "".
func (s *sandboxSite) hangingStep() string { return s.shell("pgrep -fx 'sleep 600' || true") }

func (s *sandboxSite) awaitHangingStep() {
	s.t.Helper()
	s.until("the step runs", func() bool { return s.hangingStep() != "" })
}

func (s *sandboxSite) cacheFiles() string {
	return s.shell("find " + filepath.Join(s.builder.Folders()[1], "build-cache") + " -type f 2>/dev/null || true")
}

func TestBuildLeavesNothingBehind(t *testing.T) {
	s := newSandboxSite(t, 1, func(*sandboxSite) {})
	source := regexp.MustCompile(`src-\w+`).FindString(s.on(s.manager, 0, "source", "ls"))
	s.on(s.manager, 0, "source", "set", source, "--poll", "1s")
	s.push("job", "", "RUN sleep 600")
	s.awaitHangingStep()
	for _, want := range []string{"gitswarm-builder", "build@", "/dev/loop", "table ip", "/sys/fs/cgroup"} {
		if found := s.remains(true); !strings.Contains(found, want) {
			t.Fatalf("the test does not see %q of a running build:\n%s", want, found)
		}
	}

	t.Log("a build that loses its firewall rules is started again")
	first := s.hangingStep()
	s.shell("nft delete $(nft list tables | grep build)")
	s.until("another attempt runs", func() bool { now := s.hangingStep(); return now != "" && now != first })

	t.Log("the daemon is killed")
	s.builder.Kill()
	s.expectNoRemains(false)
	s.set("--build-nodes", "none")
	must(t, s.builder.StartDaemon(t.Context()))
	s.expectNoRemains(true)
	s.set("--build-nodes", "builder")
	s.awaitHangingStep()

	t.Log("the host loses power")
	must(t, s.builder.Crash())
	must(t, s.builder.Boot())
	s.expectNoRemains(false)
	must(t, s.builder.StartDaemon(t.Context()))
	s.awaitHangingStep()

	t.Log("a newer commit cancels the build")
	s.expect(s.push("job", "", "RUN true"))
	s.expectNoRemains(true)

	t.Log("the node leaves")
	s.push("other", "", "RUN sleep 600")
	s.awaitHangingStep()
	s.on(s.builder, 0, append([]string{"leave"}, s.builder.Folders()...)...)
	if left := s.remains(true) + s.cacheFiles(); left != "" {
		t.Errorf("left behind:\n%s", left)
	}
}

func TestBuildCachesAreSeparateAndSpareALowDisk(t *testing.T) {
	s := newSandboxSite(t, 1, func(s *sandboxSite) { must(t, s.builder.MountImage(t.Context(), "ext4", 4<<30)) })
	const cached = "RUN --mount=type=cache,id=shared,target=/cache "
	s.expect(s.push("job", "", cached+"touch /cache/mark"))
	s.expect(s.push("other", "", cached+"test ! -e /cache/mark && touch /cache/poison"))
	s.expect(s.push("job", "", cached+"test -e /cache/mark -a ! -e /cache/poison"))
	s.expectNoRemains(true)
	s.on(s.manager, 0, "image", "prune", "--all")
	s.expect(s.push("job", "", cached+"test ! -e /cache/mark"))
	s.expectNoRemains(true)

	data := s.builder.Folders()[1]
	free := "$(df -m --output=avail " + data + " | tail -1)"
	s.shell("fallocate -l $((" + free + " - 1150))M " + data + "/filler")
	s.expect(s.push("job", "", "RUN dd if=/dev/zero of=/big bs=1M count=600"), "disk space that the node can spare")
	s.until("the space is free again", func() bool { return s.cacheFiles() == "" })
}

func TestBuildUsesTheProxyOnAHostWithDocker(t *testing.T) {
	s := newSandboxSite(t, 1, func(s *sandboxSite) {
		s.shell(`nft 'add table ip filter; add chain ip filter DOCKER-USER; add chain ip filter DOCKER
			add chain ip filter FORWARD { type filter hook forward priority 0; policy drop; }
			add rule ip filter FORWARD jump DOCKER-USER'`)
	})
	s.serveIn(s.Within, ":3128")
	s.builder.Stop()
	s.shell("ip link set eth0 mtu 1400")
	daemon, err := s.builder.Spawn("proxied", []string{"http_proxy=" + lab.Outside + ":3128", "SSL_CERT_FILE=" + s.certFile()},
		append([]string{s.Bin, "daemon"}, s.builder.Folders()...)...)
	must(t, err)
	defer daemon.Kill()
	s.expect(s.push("job", "", "RUN wget -qO- http://packages.test/ | grep packages.test && grep -x 1400 /sys/class/net/eth0/mtu"))
}

// certFile returns the CA certificate of the lab's registry.
func (s *sandboxSite) certFile() string {
	environment, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", s.manager.PID()))
	must(s.t, err)
	_, rest, _ := strings.Cut(string(environment), "\x00SSL_CERT_FILE=")
	file, _, _ := strings.Cut(rest, "\x00")
	return file
}
