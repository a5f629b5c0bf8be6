package e2e

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// Additional addresses of the lab's switch, which has no route to any real network.
const (
	labPublic    = "203.0.113.7"
	labLinkLocal = "169.254.7.7"
	labMirror    = "10.77.0.7"
)

// sandboxSite is two hosts. The second one builds, and also runs the service shop/web.
type sandboxSite struct {
	*cluster
	manager, builder *lab.Host
}

func newSandboxSite(t *testing.T, managers int, prepare func(*sandboxSite)) *sandboxSite {
	onFive.take(t)
	must(t, shared.InstallBuilder(t.Context()))
	machines, err := shared.NewCluster(2)
	must(t, err)
	s := &sandboxSite{&cluster{hosts: &hosts{Cluster: machines}, t: t}, machines.Hosts[0], machines.Hosts[1]}
	t.Cleanup(func() {
		if t.Failed() {
			s.explain()
		}
		must(t, s.close())
	})
	prepare(s)
	must(t, s.startWith(managers))
	must(t, s.PushBase(t.Context(), "base:1"))
	s.on(s.manager, 0, "node", "label", s.builder.Name, "builder=yes")
	s.set("--build-nodes", "builder")
	s.deploy(1, "    ports: [\"8080:8080\"]\n", "      placement: {constraints: [node.labels.builder == yes]}\n")
	return s
}

func (s *sandboxSite) set(flags ...string) {
	s.t.Helper()
	s.on(s.manager, 0, append([]string{"cluster", "set"}, flags...)...)
}

// shell runs a script on the host that builds.
func (s *sandboxSite) shell(script string) string {
	s.t.Helper()
	output, err := s.builder.Exec(s.t.Context(), "sh", "-ec", script)
	must(s.t, err)
	return strings.TrimSpace(output)
}

// push commits a stack with one built service. options are more keys of its build section.
func (s *sandboxSite) push(stack, options, steps string) (commit string) {
	s.t.Helper()
	must(s.t, s.repo.Write(map[string]string{
		stack + "/compose.yaml": "services:\n  app:\n    build: {context: ., " + options + "}\n    deploy: {replicas: 0}\n",
		stack + "/Dockerfile":   "FROM " + s.Registry + "/base:1\n" + steps + "\n",
	}))
	commit, err := s.repo.Push(stack)
	must(s.t, err)
	return commit
}

// expect waits for a commit. It must fail with all of the given texts, or succeed if there are none.
func (s *sandboxSite) expect(commit string, failure ...string) {
	s.t.Helper()
	output, exit := s.manager.Run(s.t.Context(), "status", "--wait", "--revision", commit, "--timeout", "3m")
	if (exit == 0) != (len(failure) == 0) {
		s.t.Fatalf("exit %d, want the failure %q\n%s", exit, failure, output)
	}
	for _, want := range failure {
		if !strings.Contains(strings.Join(strings.Fields(output), " "), want) {
			s.t.Fatalf("the status lacks %q\n%s", want, output)
		}
	}
}

// remains lists the processes, links, mounts and loop devices of builds. With inert, it adds their
// cgroups and firewall rules.
func (s *sandboxSite) remains(inert bool) string {
	script := `ls -l /proc/[0-9]*/exe 2>/dev/null | grep -e busybox -e gitswarm-builder; ip -o link | grep build
		grep build-cache /proc/mounts; losetup -a | grep "` + s.builder.Dir + `.*build-cache"; `
	if inert {
		group := filepath.Base(s.builder.GroupsOf("")) + "-build"
		script += "nft list tables | grep build; find /sys/fs/cgroup -maxdepth 2 -name " + group + " 2>/dev/null; "
	}
	return s.shell("set +e; " + script + "true")
}

func (s *sandboxSite) expectNoRemains(inert bool) {
	s.t.Helper()
	s.until("nothing of the build is left", func() bool { return s.remains(inert) == "" })
}

// The builder is a follower, so these builds also pass through its relay.
func TestBuildsAreIsolatedAndFailAlone(t *testing.T) {
	s := newSandboxSite(t, 2, (*sandboxSite).startLoopbackResolver)
	before := running(t, s.builder)
	visits := s.Visit(t.Context(), 8080)

	s.checkNetwork()
	for _, c := range []struct{ flag, value, step, want string }{
		{"--build-memory", "128m", "dd if=/dev/zero of=/dev/null bs=512M count=1", "memory limit of 128.0MiB"},
		{"--build-disk", "64m", "dd if=/dev/zero of=/big bs=1M count=256", "disk limit of 64.0MiB"},
		{"--build-pids", "100", "for i in $(seq 200); do sleep 60 & done", "limit of 100 processes"},
		{"--build-timeout", "2s", "yes >/dev/null & yes >/dev/null", "time limit of 2s"},
		{"--build-timeout", "2s", "trap '' TERM; sleep 600", "time limit of 2s"},
	} {
		s.set(c.flag, c.value)
		s.expect(s.push("job", "", "RUN "+c.step), c.want, c.flag)
		s.expectNoRemains(true)
		s.set(c.flag, "")
	}
	s.expect(s.push("job", "", "RUN grep -x 1000 /proc/self/oom_score_adj && [ $(cut -d' ' -f41 /proc/self/stat) = 5 ] # SCHED_IDLE"))

	if answered, failed, first := visits.Leave(); answered == 0 || failed > 0 {
		t.Errorf("%d requests were answered and %d failed: %v", answered, failed, first)
	}
	if survivors(before, running(t, s.builder)) != 1 {
		t.Error("the service on the node was restarted")
	}
}

func (s *sandboxSite) checkNetwork() {
	for _, address := range []string{labPublic, labLinkLocal, labMirror} {
		must(s.t, s.Within(exec.Command("ip", "addr", "add", address+"/32", "dev", "br0").Run))
	}
	for _, within := range []func(func() error) error{s.Within, s.manager.Within, s.builder.Within} {
		s.serveIn(within, ":7000")
	}
	container := s.shell(`nsenter --net=$(ls -d ` + s.builder.Folders()[3] + `/netns/*) ip -o -4 addr show scope global | awk -F'[ /]+' '{print $4; exit}'`)
	closed := []string{
		"127.0.0.1:7000", s.builder.Address + ":7000", s.manager.Address + ":7000", labLinkLocal + ":7000",
		s.builder.Address + ":8080", s.manager.Address + ":8080", container + ":8080",
	}
	const get = "timeout 20 wget -qO/dev/null http://"
	reaches := func(address string) string { return "RUN " + get + address + "\n" }
	misses := func(addresses ...string) string {
		return fmt.Sprintf("RUN for to in %s; do if %s$to; then echo reached $to; exit 1; fi; done\n", strings.Join(addresses, " "), get)
	}
	for _, address := range append(closed, labMirror+":7000") { // the control: each of them answers the host
		s.shell("busybox wget -Y off -qO/dev/null http://" + address)
	}
	closed = append(closed, `$(ip route | awk '/default/ {print $3}'):7000`)

	s.expect(s.push("job", "", "ADD http://public.test:7000/ /page\n"+reaches("public.test:7000")+misses(append(closed, labMirror+":7000")...)))
	s.expect(s.push("job", "network: none", misses(labPublic+":7000")))
	s.set("--build-allow", "0.0.0.0/0")
	s.expect(s.push("job", "", reaches(labMirror+":7000")+misses(closed...)))
}

func (s *sandboxSite) serveIn(within func(func() error) error, address string) {
	var listener net.Listener
	must(s.t, within(func() (err error) { listener, err = net.Listen("tcp", address); return err }))
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprintln(w, r.Host) })}
	go server.Serve(listener)
	s.t.Cleanup(func() { server.Close() })
}

// startLoopbackResolver sets the builder's host up like one with systemd-resolved and strict
// reverse path filtering. Every name resolves to labPublic.
func (s *sandboxSite) startLoopbackResolver() {
	conf := filepath.Join(s.builder.Dir, "resolv.conf")
	must(s.t, os.WriteFile(conf, []byte("nameserver 127.0.0.53\n"), 0o644))
	s.shell("mount --bind " + conf + " /etc/resolv.conf; echo 1 >/proc/sys/net/ipv4/conf/all/rp_filter")
	var conn net.PacketConn
	must(s.t, s.builder.Within(func() (err error) { conn, err = net.ListenPacket("udp", "127.0.0.53:53"); return err }))
	s.t.Cleanup(func() { conn.Close() })
	go func() {
		for packet := make([]byte, 1500); ; {
			var m dnsmessage.Message
			n, from, err := conn.ReadFrom(packet)
			if err != nil || m.Unpack(packet[:n]) != nil {
				return
			}
			m.Response = true
			if q := m.Questions[0]; q.Type == dnsmessage.TypeA {
				m.Answers = []dnsmessage.Resource{{
					Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class},
					Body:   &dnsmessage.AResource{A: [4]byte(net.ParseIP(labPublic).To4())},
				}}
			}
			reply, _ := m.Pack()
			conn.WriteTo(reply, from)
		}
	}()
}
