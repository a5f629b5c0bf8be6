package network

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"
)

// picture is all that a namespace shows of its network, counters left out.
func (l *lab) picture(where string) string {
	return l.run(where, "nft", "-s", "list", "ruleset") + l.run(where, "ip", "link") +
		l.run(where, "ip", "-br", "addr") + l.run(where, "ip", "route")
}

func TestARestartChangesNothingOnTheWire(t *testing.T) {
	t.Parallel()
	l := newShop(t)
	conn, err := l.dial(client, "tcp", vip)
	check(t, err)
	defer conn.Close()
	_, _, err = converse(conn)
	check(t, err)
	stop := l.hammer("outside", hostAddress+":8080")
	places := []string{"host", client, web(1)}
	var before []string
	for _, p := range places {
		before = append(before, l.picture(p))
	}

	l.network.Close()
	began := time.Now()
	l.open()
	l.set()
	t.Logf("open and set of four endpoints: %v", time.Since(began))

	for i, p := range places {
		if after := l.picture(p); after != before[i] {
			t.Errorf("%s changed from\n%s\nto\n%s", p, before[i], after)
		}
	}
	if got := l.lookup(client, "web", dns.TypeA); got != "NOERROR 10.20.0.2" {
		t.Errorf("lookup: %s", got)
	}
	if _, _, err := converse(conn); err != nil {
		t.Errorf("the connection ended: %v", err)
	}
	if answers, failures, first := stop(); failures > 0 || answers == 0 {
		t.Errorf("%d of %d requests failed: %v", failures, answers+failures, first)
	}
}

// TestALookupOutlivesARestart: one that nobody hears is not refused, so that its
// client asks again, on the same socket, and finds the next daemon.
func TestALookupOutlivesARestart(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.config = namedConfig(t)
	l.set()
	l.network.Close()
	packed, err := new(dns.Msg).SetQuestion("web.", dns.TypeA).Pack()
	check(t, err)
	conn, err := l.dial(client, "udp", "127.0.0.11:53")
	check(t, err)
	defer conn.Close()
	ask := func(patience time.Duration) error {
		_, err := conn.Write(packed)
		check(t, err)
		check(t, conn.SetReadDeadline(time.Now().Add(patience)))
		_, err = conn.Read(make([]byte, 512))
		return err
	}
	connected := make(chan error, 1)
	go func() { // its SYN is dropped and retransmitted for as long as the restart takes
		c, err := l.dialWithin(time.Minute, client, "tcp", "127.0.0.11:53")
		if err == nil {
			err = c.Close()
		}
		connected <- err
	}()

	if err := ask(100 * time.Millisecond); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("without a daemon a lookup ends with %v", err)
	}
	l.open()
	l.set()
	if err := ask(time.Minute); err != nil {
		t.Errorf("asked again, it ends with %v", err)
	}
	if err := <-connected; err != nil {
		t.Errorf("by TCP it ends with %v", err)
	}
}

func TestARestartRemovesWhatIsNoLongerWanted(t *testing.T) {
	t.Parallel()
	l := newShop(t)
	l.network.Close()
	l.open()
	l.config = shop(1)
	l.set()
	spaces, err := l.network.kernel.spaces()
	check(t, err)
	if want := []string{"shop~client.1.bbbbbb", "shop~web.1.aaaaaa"}; !slices.Equal(spaces, want) {
		t.Errorf("namespaces %v, want %v", spaces, want)
	}
	l.eventually(func() string {
		if links := l.run("host", "ip", "-br", "link", "show", "type", "veth"); strings.Count(links, "gsv") != 2 {
			return "links\n" + links
		}
		return ""
	})
}

func TestCheckPutsRightWhatOthersBroke(t *testing.T) {
	t.Parallel()
	l := newShop(t)
	bridge, end := l.network.names.bridge("shop/default"), l.network.names.veth(client, "shop/default")
	for _, c := range []struct {
		what, where string
		command     []string
		finds       string
	}{
		{"a rule of the host's table", "host", []string{"nft", "flush", "chain", "ip", "gitswarm_gs", "published"}, "nft add rule ip gitswarm_gs published"},
		{"the host's table", "host", []string{"nft", "delete", "table", "ip", "gitswarm_gs"}, "nft add table ip gitswarm_gs"},
		{"all tables", "host", []string{"nft", "flush", "ruleset"}, "nft add table ip gitswarm_gs"},
		{"an element in a container", client, []string{"nft", "flush", "map", "ip", "gitswarm_gs", "vips"}, "nft add element ip gitswarm_gs vips"},
		{"a foreign element", "host", []string{"nft", "add", "element", "ip", "gitswarm_gs", "ports", "{ tcp . 99 : goto p3-14 }"}, "nft delete element ip gitswarm_gs ports { tcp . 99 : goto p3-14 }"},
		{"a link down", "host", []string{"ip", "link", "set", end, "down"}, "ip link set " + end},
		{"a link off its bridge", "host", []string{"ip", "link", "set", end, "nomaster"}, "master " + bridge},
		{"a link", "host", []string{"ip", "link", "del", end}, "ip link add " + end},
		{"a route", client, []string{"ip", "route", "del", "default"}, "ip route replace default"},
		{"an address", client, []string{"ip", "addr", "flush", "dev", "eth0"}, "ip addr add 10.20.0.100/24"},
		{"the bridge", "host", []string{"ip", "link", "del", bridge}, "ip link add " + bridge},
		{"forwarding", "host", []string{"sysctl", "-qw", "net.ipv4.ip_forward=0"}, "sysctl -w net.ipv4.ip_forward=1"},
	} {
		l.run(c.where, c.command...)
		found, err := l.network.Check(t.Context())
		check(t, err)
		if !slices.ContainsFunc(found, func(f string) bool { return strings.Contains(f, c.finds) }) {
			t.Errorf("%s: found %q, want %q", c.what, found, c.finds)
		}
		if again, err := l.network.Check(t.Context()); err != nil || len(again) > 0 {
			t.Errorf("%s: not put right: %q, %v", c.what, again, err)
		}
		for from, to := range map[string]string{client: vip, "outside": hostAddress + ":8080"} {
			if got := l.spread(from, "tcp", to, 3); !maps.Equal(got, evenly(1)) {
				t.Errorf("%s: from %s %v", c.what, from, got)
			}
		}
	}
}

func TestANamespaceThatACrashLeftHalfMadeIsMadeAnew(t *testing.T) {
	l := newShop(t)
	l.network.Close()
	check(t, unix.Unmount(l.path(client), unix.MNT_DETACH)) // the file stays
	l.open()
	l.set()
	if got := l.spread(client, "tcp", vip, 3); !maps.Equal(got, evenly(1)) {
		t.Errorf("got %v", got)
	}
}

// unreadable is a kernel that cannot say what a namespace holds, as when it is short of
// memory.
type unreadable struct {
	*fake
	to string
}

func (k *unreadable) observe(name string) (*space, error) {
	if name == k.to {
		return nil, unix.ENOBUFS
	}
	return k.fake.observe(name)
}

// TestAContainerKeepsANamespaceThatCannotBeRead: it would stay in the old one, with
// no link to anywhere.
func TestAContainerKeepsANamespaceThatCannotBeRead(t *testing.T) {
	k := &unreadable{fake: newFake()}
	n := newFakeNetwork(t, k.fake)
	n.kernel.kernel = k
	set := func(text string) error {
		_, err := n.Set(t.Context(), parseConfig(t, text))
		return err
	}
	const config = "network shop/default 10.20.0.0/24 10.20.0.1\ntask shop/web.1.aaaaaa shop/default=10.20.0.11\n"
	check(t, set(config))
	k.take()

	k.to = "shop~web.1.aaaaaa"
	if _, err := n.Check(t.Context()); !errors.Is(err, unix.ENOBUFS) {
		t.Errorf("the check says %v", err)
	}
	if err := set(config); !errors.Is(err, unix.ENOBUFS) {
		t.Errorf("the set says %v", err)
	}
	k.to = ""
	check(t, set(config))
	over, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := n.Check(over); !errors.Is(err, context.Canceled) {
		t.Errorf("a check that was cut short says %v", err)
	}
	check(t, set(config))
	if done := k.take(); done != "" {
		t.Errorf("this was done:\n%s", done)
	}
}

func TestDestroyLeavesNothing(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	mounts := func() int {
		b, err := os.ReadFile("/proc/thread-self/mountinfo")
		check(t, err)
		return strings.Count(string(b), l.dir)
	}
	forwarding := func() string { return l.run("host", "sysctl", "net.ipv4.ip_forward") }
	l.eventually(func() string { // a new link settles
		if p := l.picture("host"); strings.Contains(p, "NO-CARRIER") {
			return p
		}
		return ""
	})
	picture, mounted, forwarded := l.picture("host"), mounts(), forwarding()

	l.config = shop(3)
	l.set()
	check(t, l.network.Destroy(context.Background()))
	if after := l.picture("host"); after != picture {
		t.Errorf("left\n%s\nwant\n%s", after, picture)
	}
	if after := mounts(); after != mounted {
		t.Errorf("%d mounts left, want %d", after, mounted)
	}
	if after := forwarding(); after != forwarded {
		t.Errorf("left %s", after)
	}

	l.set() // and it can begin again
	l.serve(web(1), 80)
	if name, _, err := l.ask(client, "tcp", "10.20.0.11:80"); err != nil || name != web(1) {
		t.Errorf("after a new start: %s, %v", name, err)
	}
}
