package network

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/network/proxy"
	"github.com/gitswarm/gitswarm/swarm"
)

// newLabWithProxy is a lab whose daemon has a proxy of its own, of build "one".
func newLabWithProxy(t *testing.T) *lab {
	l := newLab(t)
	l.network.Close()
	l.build = "one"
	l.open()
	return l
}

// restart ends the daemon, has do happen without one, and starts one of a build.
func (l *lab) restart(build string, do func()) {
	l.t.Helper()
	l.network.Close()
	do()
	l.build = build
	l.open()
	l.set()
}

// slow is longer than a busy machine takes, and shorter than a client waits before it
// asks again.
const slow = 3 * time.Second

// lookups asks without a pause, by both protocols, until the returned function is
// called and it has asked 20 times. That returns how many were slow or without an answer.
func (l *lab) lookups(where, name, want string) (stop func() (asked int, bad []string)) {
	over, done := make(chan struct{}), make(chan struct{})
	asked, bad := 0, []string(nil)
	asking := &lab{t: l.t, spaces: l.spaces, network: l.network} // which l replaces meanwhile
	asking.ports.Store(10_000)
	go func() {
		defer close(done)
		for ; ; asked++ {
			select {
			case <-over:
				if asked >= 20 {
					return
				}
			case <-time.After(2 * time.Millisecond):
			}
			began := time.Now()
			said, err := asking.query(where, []string{"udp", "tcp"}[asked%2], name, dns.TypeA)
			switch took := time.Since(began); {
			case err != nil:
				bad = append(bad, err.Error())
			case len(said.Answer) != 1 || said.Answer[0].(*dns.A).A.String() != want:
				bad = append(bad, fmt.Sprint("answered ", said.Answer))
			case took > slow:
				bad = append(bad, fmt.Sprintf("took %s by %s at %s", took, []string{"UDP", "TCP"}[asked%2], began.Format("05.000")))
			}
		}
	}()
	return func() (int, []string) {
		close(over)
		<-done
		return asked, bad
	}
}

func TestNamesAreAnsweredWhateverHappensToTheDaemon(t *testing.T) {
	l := newLabWithProxy(t)
	l.config = namedConfig(t)
	l.upstreamServer()
	l.set()
	own, others := l.lookups(client, "web", "10.20.0.2"), l.lookups(web(1), "example.com", "192.0.2.1")
	for i := range 20 {
		l.restart([]string{"one", "one", "two"}[i%3], func() {
			if got := l.lookup(client, "web", dns.TypeA); got != "NOERROR 10.20.0.2" {
				t.Errorf("without a daemon: %s", got)
			}
		})
	}
	for what, stop := range map[string]func() (int, []string){"of its own": own, "of the outside": others} {
		if asked, bad := stop(); len(bad) > 0 {
			t.Errorf("%d of %d look-ups %s were bad, as: %.300q", len(bad), asked, what, bad)
		}
	}
}

// TestAChangeReachesTheProxy: one that an earlier daemon has started, too.
func TestAChangeReachesTheProxy(t *testing.T) {
	l := newLabWithProxy(t)
	l.config = namedConfig(t)
	l.upstreamServer()
	l.set()
	l.restart("one", func() {
		if got := l.lookup(client, "tasks.web", dns.TypeA); got != "NOERROR 10.20.0.11 10.20.0.12" {
			t.Errorf("without a daemon: %s", got)
		}
	})
	l.config.Services[0].Backends = l.config.Services[0].Backends[1:]
	l.config.Services = append(l.config.Services[:1:1], l.config.Services[2:]...)
	l.set()
	for name, want := range map[string]string{"tasks.web": "NOERROR 10.20.0.12", "rr": "NXDOMAIN", "blog_web": "NOERROR 10.21.0.2"} {
		if got := l.lookup(client, name, dns.TypeA); got != want {
			t.Errorf("%s is %s, want %s", name, got, want)
		}
	}

	l.config.Endpoints = l.config.Endpoints[:3] // the others' sockets go with their namespaces
	l.set()
	if names := l.network.proxied.(*proxy.Client).Sockets(); len(names) != 6 {
		t.Errorf("of three containers the daemon keeps %q", names)
	}
}

// TestAForwardedConversationOutlivesDaemonsAndBuilds: a client that was introduced
// to its replica goes on, whatever it has just said, and new ones are served.
func TestAForwardedConversationOutlivesDaemonsAndBuilds(t *testing.T) {
	l := newLabWithProxy(t)
	l.config = shop(1)
	l.config.Services[0].Ports = []swarm.Port{{Target: 81, Published: 8080, Protocol: swarm.TCP, ProxyHeader: true}}
	l.set()
	l.serveHeaders(web(1), 81)
	quiet, err := l.dial("outside", "tcp", hostAddress+":8080")
	check(t, err)
	defer quiet.Close()
	_, _, err = converse(quiet)
	check(t, err)
	busy, err := l.dial("outside", "tcp", hostAddress+":8080")
	check(t, err)
	defer busy.Close()
	stop := l.hammer("outside", hostAddress+":8080")
	var over atomic.Bool
	var talking sync.WaitGroup
	talking.Go(func() {
		for said := 0; said < 20 || !over.Load(); said++ {
			if name, _, err := converse(busy); err != nil || name != web(1) {
				t.Errorf("after %d answers it hears %q (%v)", said, name, err)
				return
			}
		}
	})

	for i := range 10 {
		l.restart([]string{"one", "two"}[i%2], func() {
			if name, _, err := l.ask("outside", "tcp", hostAddress+":8080"); err != nil || name != web(1) {
				t.Errorf("without a daemon a new client hears %q (%v)", name, err)
			}
		})
	}
	over.Store(true)
	talking.Wait()
	if _, _, err := converse(quiet); err != nil {
		t.Errorf("the quiet one: %v", err)
	}
	if answers, failures, first := stop(); failures > 0 || answers == 0 {
		t.Errorf("%d of %d requests failed: %v", failures, answers+failures, first)
	}
}

// killProxy kills the proxy of the only lab that has one.
func killProxy(t *testing.T) {
	t.Helper()
	var children []byte
	all, _ := filepath.Glob("/proc/self/task/*/children") // each thread has its own
	for _, file := range all {
		text, _ := os.ReadFile(file) // it may have ended
		children = append(children, text...)
	}
	for _, word := range strings.Fields(string(children)) {
		command, _ := os.ReadFile("/proc/" + word + "/cmdline")
		pid, err := strconv.Atoi(word)
		check(t, err)
		if !strings.Contains(string(command), "\x00"+proxyWord+"\x00") {
			continue
		}
		check(t, unix.Kill(pid, unix.SIGKILL))
		for unix.Kill(pid, 0) == nil {
			time.Sleep(time.Millisecond)
		}
		return
	}
	t.Fatal("there is no proxy")
}

// TestAnEncryptedNetworkGoesOnWithoutADaemon, also where the kernel has no WireGuard.
// Another build has to shake hands with the other nodes again, which takes a moment.
func TestAnEncryptedNetworkGoesOnWithoutADaemon(t *testing.T) {
	m := newShopCluster(t, true)
	m.network.Close()
	m.build = "one"
	m.open()
	m.set()
	m.eventually(func() string {
		if _, _, err := m.ask(client, "tcp", "10.20.0.12:80"); err != nil {
			return err.Error()
		}
		return ""
	})
	conn, err := m.dial(client, "tcp", "10.20.0.12:80")
	check(t, err)
	defer conn.Close()
	for _, c := range []struct{ what, build string }{{"a restart", "one"}, {"another build", "two"}, {"a killed proxy", ""}} {
		stream := m.stream(client, "10.20.0.12:80", 50*time.Millisecond)
		if c.build == "" {
			killProxy(t)
		} else {
			m.restart(c.build, func() {
				if _, _, err := converse(conn); err != nil {
					t.Errorf("%s: without a daemon a connection hears %v", c.what, err)
				}
			})
		}
		if got := m.lookup(client, "web", dns.TypeA); got != "NOERROR 10.20.0.2" {
			t.Errorf("%s: a look-up hears %s", c.what, got)
		}
		_, _, err := converse(conn)
		answers, lost, silence := stream()
		t.Logf("%s: silence of %v, %d answers, %d lost", c.what, silence, answers, lost)
		if err != nil || answers == 0 || silence > 2*slow {
			t.Errorf("%s: all was silent for %v, and a connection hears %v", c.what, silence, err)
		}
	}
	if found, err := m.network.Check(t.Context()); err != nil || len(found) > 0 {
		t.Errorf("the kernel differs: %q (%v)", found, err)
	}
}
