package network

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// observed counts how often the host's namespace is read.
type observed struct {
	kernel
	times atomic.Int32
}

func (o *observed) observe(name string) (*space, error) {
	if name == "" {
		o.times.Add(1)
	}
	return o.kernel.observe(name)
}

// TestWhatOthersChangeIsPutRightAtOnce does what firewalls, people and network
// managers do to the host while the Network watches.
func TestWhatOthersChangeIsPutRightAtOnce(t *testing.T) {
	l := newShop(t)
	looks := &observed{kernel: l.network.kernel.kernel}
	l.network.kernel.kernel = looks
	ctx, stop := context.WithCancel(t.Context())
	watched := make(chan error)
	go func() { watched <- l.network.Watch(ctx) }()
	defer func() { stop(); check(t, <-watched) }()

	bridge, end := l.network.names.bridge("shop/default"), l.network.names.veth(client, "shop/default")
	l.eventually(func() string { // until it hears
		l.run("host", "ip", "link", "set", bridge, "alias", l.network.names.alias("trial"))
		if looks.times.Load() == 0 {
			return "a change of a link woke nobody"
		}
		return ""
	})
	for _, c := range []struct {
		command []string
		tells   string
	}{
		{[]string{"nft", "flush", "ruleset"}, "changed by nft and restored: nftables rules for published ports"},
		{[]string{"nft", "delete", "table", "ip", "gitswarm_gs"}, "rules for published ports"},
		{[]string{"ip", "link", "del", end}, "links and routes"},
		{[]string{"ip", "addr", "flush", "dev", bridge}, "links and routes"},
		{[]string{"sysctl", "-qw", "net.ipv4.ip_forward=0"}, "IP forwarding"},
	} {
		l.run("host", c.command...)
		began := time.Now()
		l.eventually(func() string {
			if _, _, err := l.ask("outside", "tcp", hostAddress+":8080"); err != nil || l.network.differs(t.Context(), "") {
				return strings.Join(c.command, " ") + " was not put right"
			}
			if told := l.network.Repair().Text; !strings.Contains(told, c.tells) { // it is reported after it is made
				return fmt.Sprintf("%s: told %q, want %q", strings.Join(c.command, " "), told, c.tells)
			}
			return ""
		})
		t.Logf("%s: put right after %v", strings.Join(c.command, " "), time.Since(began))
	}
	l.eventually(func() string { // its own changes lead to one look, and that to none
		before := looks.times.Load()
		time.Sleep(time.Second)
		if looks.times.Load() != before {
			return "it goes on looking though nobody changes anything"
		}
		return ""
	})
}

func TestABridgeKeepsItsMTUWithoutPorts(t *testing.T) {
	l := newLab(t)
	l.config = shop(1)
	l.config.Networks[0].MTU = 1400
	l.set()
	bridge := l.network.names.bridge(l.config.Networks[0].ID)
	for _, task := range l.config.Endpoints {
		l.run("host", "ip", "link", "del", l.network.names.veth(task.Task, l.config.Networks[0].ID))
	}
	if shown := l.run("host", "ip", "link", "show", "dev", bridge) + l.run("host", "ip", "link", "show", "master", bridge); strings.Count(shown, "mtu") != 1 || !strings.Contains(shown, "mtu 1400") {
		t.Errorf("the bridge and its ports are:\n%s", shown)
	}
}
