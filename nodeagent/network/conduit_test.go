package network

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
	"github.com/gitswarm/gitswarm/nodeagent/network/proxy"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestNothingOfAnEncryptedNetworkCanBeReadOnTheWire(t *testing.T) {
	inBoth(t, func(t *testing.T, m *cluster) {
		stops := []func() [][]byte{m.hosts[0].tap(), m.hosts[1].tap(), m.hosts[2].tap()}
		if unanswered := m.talk(); unanswered > 0 {
			t.Errorf("%d questions were not answered", unanswered)
		}
		for i, stop := range stops {
			packets := stop()
			read, encrypted := readable(packets), m.config.Networks[0].Encrypted
			if encrypted && read > 0 || !encrypted && read == 0 || len(packets) == 0 {
				t.Errorf("at %s %d of %d packets can be read", nodeAt(i), read, len(packets))
			}
		}
	})
}

// TestWithoutAWayNothingIsSentInClear takes away, one after the other, all that
// an encrypted network needs.
func TestWithoutAWayNothingIsSentInClear(t *testing.T) {
	t.Parallel()
	for what, damage := range map[string]string{
		"conduit":   "ip link del gsw0",
		"mesh":      "ip link del gsmeshc",
		"rules":     fmt.Sprintf("while ip rule del pref %d 2>/dev/null; do :; done", rulePriority),
		"routes":    "ip route flush table all proto 103",
		"ARP proxy": "sysctl -qw net.ipv4.conf." + (names{"gs"}).bridge("shop/default") + ".proxy_arp=0",
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel() // most of the time is spent on waiting for answers
			m := newShopCluster(t, true)
			m.withoutAWay(0, damage) // where it is asked
			m.withoutAWay(1, damage) // where it is answered
		})
	}
}

func (t *cluster) withoutAWay(host int, damage string) {
	t.t.Helper()
	stops := []func() [][]byte{t.hosts[0].tap(), t.hosts[1].tap()}
	held, err := t.dial("outside", "tcp", hostAt(0)+":8080")
	check(t.t, err)
	t.hosts[host].run("host", "sh", "-c", damage)
	_, _, _ = converse(held)
	_ = held.Close()
	t.talk()
	for _, stop := range stops {
		if packets := stop(); readable(packets) > 0 {
			t.t.Errorf("at %s %d packets could be read", nodeAt(host), readable(packets))
		}
	}

	damaged := t.hosts[host].network
	if found, err := damaged.Check(t.t.Context()); err != nil || len(found) == 0 {
		t.t.Errorf("at %s it finds %v (%v)", nodeAt(host), found, err)
	}
	if again, err := damaged.Check(t.t.Context()); err != nil || len(again) > 0 {
		t.t.Errorf("at %s it does not repair %v (%v)", nodeAt(host), again, err)
	}
	t.eventually(func() string {
		if unanswered := t.talk(); unanswered > 0 {
			return fmt.Sprintf("at %s it was repaired, and %d questions are not answered", nodeAt(host), unanswered)
		}
		return ""
	})
}

func TestANodeWhoseKeyIsNotKnownGetsNothing(t *testing.T) {
	t.Parallel()
	m := newShopCluster(t, true)
	stop := m.tap()
	unknown := m.partOf(0)
	unknown.Nodes[1].Keys = nil
	m.lab.config = unknown
	m.set()
	if name, _, err := m.ask(client, "tcp", "10.20.0.12:80"); err == nil {
		t.Errorf("%s answered", name)
	}
	for from, to := range map[string]string{client: vip, "outside": hostAt(0) + ":8080"} {
		if got := m.spread(from, "tcp", to, 10); !maps.Equal(got, map[string]int{web(1): 5, web(3): 5}) {
			t.Errorf("from %s: %v, want 5 of those that can be reached", from, got)
		}
	}
	if packets := stop(); readable(packets) > 0 {
		t.Errorf("%d packets can be read", readable(packets))
	}
}

func TestAPortThatIsTakenIsNamedAndBreaksEncryptedNetworksAlone(t *testing.T) {
	t.Parallel()
	m := newCluster(t, 2)
	var taken net.PacketConn
	check(t, namespace.Enter(m.path("host"), func() (err error) {
		taken, err = net.ListenPacket("udp4", ":51820")
		return err
	}))
	m.config = shop(2)
	m.config.Networks[0].Encrypted, m.where[swarm.TaskID(web(2))] = true, 1
	m.lab.config = m.partOf(0)
	if _, err := m.network.Set(t.Context(), m.lab.config); err == nil || !strings.Contains(err.Error(), "another process is using UDP port 51820") {
		t.Errorf("the error is %v", err)
	}
	m.serve(web(1), 80)
	if _, _, err := m.ask(client, "tcp", "10.20.0.11:80"); err != nil {
		t.Errorf("on the node itself: %v", err)
	}

	check(t, taken.Close())
	m.settle()
	m.hosts[1].serve(web(2), 80)
	if name, _, err := m.ask(client, "tcp", "10.20.0.12:80"); err != nil || name != web(2) {
		t.Errorf("once the port is free %q answers (%v)", name, err)
	}
}

func TestEncryptedNetworksAreKeptApart(t *testing.T) {
	t.Parallel()
	m := newShopCluster(t, true)
	m.config.Networks = append(m.config.Networks, swarm.AssignedNetwork{ID: "blog/default", VNI: 4098, Subnet: "10.21.0.0/24", Gateway: "10.21.0.1", Encrypted: true, Internal: true})
	for i, task := range []swarm.TaskID{"blog/web.1.cccccc", "blog/web.2.cccccc"} {
		m.config.Endpoints = append(m.config.Endpoints, Endpoint{Task: task, Service: "blog/web", Slot: i + 1,
			Addresses: []swarm.Address{{Network: "blog/default", IP: fmt.Sprintf("10.21.0.1%d", i+1)}}})
		m.where[task] = i
	}
	m.settle()
	m.hosts[1].serve("blog/web.2.cccccc", 80)
	if name, _, err := m.ask("blog/web.1.cccccc", "tcp", "10.21.0.12:80"); err != nil || name != "blog/web.2.cccccc" {
		t.Errorf("within the internal network %q answers (%v)", name, err)
	}
	for from, to := range map[string]string{client: "10.21.0.12:80", "blog/web.1.cccccc": "10.20.0.12:80"} {
		if name, _, err := m.ask(from, "tcp", to); err == nil {
			t.Errorf("%s reached %s at %s", from, name, to)
		}
	}
}

// TestFramesForAConduitComeByNoOtherWay sends what the nodes' mesh has inside of
// conduits in clear, from a node's address.
func TestFramesForAConduitComeByNoOtherWay(t *testing.T) {
	t.Parallel()
	for _, six := range []bool{false, true} {
		m := newCluster(t, 4)
		if six {
			m.useIPv6()
		}
		m.openShop(true)
		forged := frame(hostAt(2), hostAt(0), "forged")
		if m.hosts[2].inject("host", hostAt(0), coveredVNI, forged) == nil {
			t.Error("a node may send it")
		}
		m.hosts[2].run("host", "nft", "flush", "ruleset")
		for _, guarded := range []bool{true, false} {
			if !guarded {
				m.run("host", "nft", "flush", "chain", "ip", "gitswarm_gs", "guard")
			}
			before := m.run("host", "ip", "-s", "link", "show", "gsmeshc")
			check(t, m.hosts[2].inject("host", hostAt(0), coveredVNI, forged))
			if after := m.run("host", "ip", "-s", "link", "show", "gsmeshc"); (after == before) != guarded {
				t.Errorf("guarded: %v; the tunnel counted %s", guarded, after)
			}
		}
	}
}

// TestKeysAreRenewedWithoutLoss: no request fails, and datagrams go on. One may be
// lost where a busy machine ends a conduit before it got round to it.
// handshakeLost is how long a tunnel is silent at least that has lost a handshake: WireGuard
// tries again after 5 s. Busy cores are silent for a second or two.
const handshakeLost = 4 * time.Second

func TestKeysAreRenewedWithoutLoss(t *testing.T) {
	t.Parallel()
	m := newShopCluster(t, true)
	old := m.network.Keys()
	m.serve(client, 80)
	requests := m.hammer("outside", hostAt(3)+":8080")
	const patience = 200 * time.Millisecond
	streams := []func() (int, int, time.Duration){m.stream(client, "10.20.0.12:80", patience), m.home(web(2)).stream(web(2), "10.20.0.100:80", patience)}

	m.edition++
	m.eventually(func() (wrong string) {
		m.settle()                         // the managers tell all of them what each one says
		time.Sleep(100 * time.Millisecond) // it takes them a moment; what is under way arrives
		for _, l := range m.hosts {
			_, err := l.network.Check(t.Context())
			check(t, err)
			if links := l.run("host", "ip", "-br", "link"); !strings.Contains(links, "gsw1") || strings.Contains(links, "gsw0") {
				wrong = "the old conduit is still there:\n" + links
			}
		}
		return wrong
	})
	if now := m.network.Keys(); len(old) != 1 || len(now) != 1 || now[0].Public == old[0].Public || now[0].Edition != 1 {
		t.Errorf("the keys %v became %v", old, now)
	}
	if answers, failures, first := requests(); failures > 0 || answers == 0 {
		t.Errorf("%d of %d requests failed: %v", failures, answers+failures, first)
	}
	for _, s := range streams {
		if answers, lost, silence := s(); silence > handshakeLost || answers == 0 {
			t.Errorf("%d datagrams were lost and %d answered, with a silence of %v", lost, answers, silence)
		}
	}
}

// TestARestartInterruptsEncryptedNetworksForAMoment: where the kernel has no
// WireGuard the work is the daemon's. Where it has, nothing is interrupted.
func TestARestartInterruptsEncryptedNetworksForAMoment(t *testing.T) {
	m := newShopCluster(t, true)
	conn, err := m.dial(client, "tcp", "10.20.0.12:80")
	check(t, err)
	defer conn.Close()
	before, own := m.picture("host"), strings.Contains(m.run("host", "ip", "-d", "link", "show", "gsw0"), "wireguard ")
	patience := 50 * time.Millisecond
	if own {
		patience = slow // none may be lost, so a late answer must not count as lost
	}
	stream := m.stream(client, "10.20.0.12:80", patience)

	m.network.Close()
	began := time.Now()
	m.open()
	m.set()
	took := time.Since(began)
	m.eventually(func() string {
		if _, _, err := m.ask(client, "tcp", "10.20.0.13:80"); err != nil {
			return err.Error()
		}
		return ""
	})
	answers, lost, silence := stream()
	t.Logf("the kernel has WireGuard: %v; open and set took %v; silence of %v, %d answers, %d lost", own, took, silence, answers, lost)
	if silence > took+handshakeLost || own && lost > 0 {
		t.Errorf("it took %v to begin again; %d were lost, and all was silent for %v", took, lost, silence)
	}
	if _, _, err := converse(conn); err != nil {
		t.Errorf("a connection ended: %v", err)
	}
	if after := m.picture("host"); after != before {
		t.Errorf("the host changed from\n%s\nto\n%s", before, after)
	}
}

// BenchmarkStreamsBetweenNodes sends to a replica on another node, straight and
// by a published port of a third one.
func BenchmarkStreamsBetweenNodes(b *testing.B) {
	for _, kind := range []string{"in clear", "encrypted"} {
		m := newShopCluster(b, kind == "encrypted")
		m.config.Services[0].Ports = []swarm.Port{{Target: 81, Published: 8081, Protocol: swarm.TCP}}
		m.config.Services[0].Backends = m.config.Services[0].Backends[1:2]
		m.settle()
		m.home(web(2)).sink(web(2), 81)
		for way, c := range map[string]struct{ from, to string }{"straight": {client, "10.20.0.12:81"}, "published": {"outside", hostAt(3) + ":8081"}} {
			b.Run(kind+"/"+way, func(b *testing.B) {
				conn, err := m.dial(c.from, "tcp", c.to)
				check(b, err)
				defer conn.Close()
				piece := make([]byte, 256<<10)
				b.SetBytes(int64(len(piece)))
				for b.Loop() {
					_, err := conn.Write(piece)
					check(b, err)
				}
			})
		}
	}
}

// TestALinkIsFreeOnceItIsMade although programs start meanwhile, which hold copies of
// this process's files until they run.
func TestALinkIsFreeOnceItIsMade(t *testing.T) {
	l := newLab(t)
	ctx, stop := context.WithCancel(t.Context())
	var starting sync.WaitGroup
	for range 8 {
		starting.Go(func() {
			for ctx.Err() == nil {
				_ = exec.CommandContext(ctx, "true").Run()
			}
		})
	}
	defer starting.Wait()
	defer stop()
	k := &linux{host: l.spaces.path("host")}
	for i := range 100 {
		name := fmt.Sprintf("made%d", i)
		check(t, k.makeTUN(name))
		check(t, namespace.Enter(k.host, func() error {
			file, err := proxy.OpenTUN(name)
			if err != nil {
				return err
			}
			return errors.Join(unix.IoctlSetInt(file, unix.TUNSETPERSIST, 0), unix.Close(file))
		}))
	}
}
