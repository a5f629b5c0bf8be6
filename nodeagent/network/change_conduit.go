package network

import (
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// keepalive is how often a peer hears from this node at least. So there is always
// a session when one is needed, and its age tells whether the peer is there.
const keepalive = 25 * time.Second

// addConduit adds a WireGuard link that has no key and no peers yet.
type addConduit struct {
	name string
	link link
}

func (c addConduit) String() string {
	return fmt.Sprintf("ip link add %s mtu %d up type wireguard", c.name, c.link.MTU)
}

func (c addConduit) on(w kernelState, space string) {
	made := c.link
	made.Addresses, made.Key, made.Port, made.Peers = nil, "", 0, nil
	w.space(space).Links[c.name] = made
}

// setKey gives a conduit its key and port.
type setKey struct {
	name string
	link link
}

func (c setKey) String() string {
	return fmt.Sprintf("wg set %s listen-port %d private-key %s", c.name, c.link.Port, filepath.Base(c.link.KeyFile))
}

func (c setKey) on(w kernelState, space string) {
	l := w.space(space).Links[c.name]
	l.Key, l.Port = c.link.Key, c.link.Port
	w.space(space).Links[c.name] = l
}

// setPeers tells a conduit where nodes are, and what is behind them. It greets
// none of them yet.
type setPeers struct {
	name  string
	peers map[string]peer
}

func (c setPeers) String() string {
	var lines []string
	for _, key := range sorted(c.peers) {
		p := c.peers[key]
		allowed := make([]string, len(p.Allowed))
		for i, prefix := range p.Allowed {
			allowed[i] = prefix.String()
		}
		lines = append(lines, fmt.Sprintf("wg set %s peer %s endpoint %s allowed-ips %s", c.name, key, p.Endpoint, strings.Join(allowed, ",")))
	}
	return strings.Join(lines, "\n")
}

func (c setPeers) on(w kernelState, space string) {
	l := w.space(space).Links[c.name]
	l.Peers = maps.Clone(l.Peers)
	if l.Peers == nil {
		l.Peers = map[string]peer{}
	}
	for key, p := range c.peers {
		p.Alive = l.Peers[key].Alive
		l.Peers[key] = p
	}
	w.space(space).Links[c.name] = l
}

// greet lets a conduit begin to talk to new peers: the other end may not have
// known of this one until now. If both begin at the same moment each takes the
// other's word for the newer one, none is answered, and WireGuard tries again
// after 5 s. So one of the two waits a little.
type greet struct {
	name string
	keys []string
	wait bool
}

// headStart is what that one waits. A handshake takes a few milliseconds.
const headStart = 100 * time.Millisecond

func (c greet) String() string {
	lines := make([]string, len(c.keys))
	for i, key := range c.keys {
		lines[i] = fmt.Sprintf("wg set %s peer %s persistent-keepalive %d", c.name, key, int(keepalive.Seconds()))
	}
	if c.wait {
		lines = append([]string{fmt.Sprintf("sleep %g", headStart.Seconds())}, lines...)
	}
	return strings.Join(lines, "\n")
}

func (greet) on(kernelState, string) {}

type delPeers struct {
	name string
	keys []string
}

func (c delPeers) String() string {
	lines := make([]string, len(c.keys))
	for i, key := range c.keys {
		lines[i] = fmt.Sprintf("wg set %s peer %s remove", c.name, key)
	}
	return strings.Join(lines, "\n")
}

func (c delPeers) on(w kernelState, space string) {
	l := w.space(space).Links[c.name]
	l.Peers = maps.Clone(l.Peers)
	for _, key := range c.keys {
		delete(l.Peers, key)
	}
	w.space(space).Links[c.name] = l
}

// newPeers lists what a conduit has to be told. A peer that answers is where it
// says, whatever the managers know.
func newPeers(name string, want, have link) []change {
	come, now, later := map[string]peer{}, greet{name: name}, greet{name: name, wait: true}
	for _, key := range sorted(want.Peers) {
		p := want.Peers[key]
		there, known := have.Peers[key]
		if !known || !slices.Equal(p.Allowed, there.Allowed) || p.Endpoint != there.Endpoint && !there.Alive {
			if there.Alive { // behind a masquerading router it is not at its advertised address
				p.Endpoint = there.Endpoint
			}
			come[key] = p
		}
		switch {
		case known:
		case p.First:
			later.keys = append(later.keys, key)
		default:
			now.keys = append(now.keys, key)
		}
	}
	if len(come) == 0 {
		return nil
	}
	all := []change{setPeers{name, come}}
	for _, g := range []greet{now, later} {
		if len(g.keys) > 0 {
			all = append(all, g)
		}
	}
	return all
}

func stalePeers(name string, want, have link) []change {
	gone := slices.DeleteFunc(sorted(have.Peers), func(key string) bool {
		_, stays := want.Peers[key]
		return stays
	})
	if len(gone) == 0 {
		return nil
	}
	return []change{delPeers{name, gone}}
}

// setProxy says whether a bridge answers ARP for containers that are routed. The
// kernel would take up to 0.8 s for an answer if it were not told to hurry.
type setProxy struct {
	bridge  string
	answers bool
}

func (c setProxy) values() map[string]string {
	on := "0"
	if c.answers {
		on = "1"
	}
	return map[string]string{"net/ipv4/conf/" + c.bridge + "/proxy_arp": on, "net/ipv4/neigh/" + c.bridge + "/proxy_delay": "0"}
}

func (c setProxy) String() string {
	var lines []string
	for key, value := range c.values() {
		lines = append(lines, "sysctl -w "+strings.ReplaceAll(key, "/", ".")+"="+value)
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func (c setProxy) on(w kernelState, space string) {
	l := w.space(space).Links[c.bridge]
	l.Proxy = c.answers
	w.space(space).Links[c.bridge] = l
}

// announce tells the containers on a bridge that addresses are to be found at it
// from now on: one may have been a neighbour's until now.
type announce struct {
	bridge    string
	addresses []netip.Addr
}

func (c announce) String() string {
	lines := make([]string, len(c.addresses))
	for i, a := range c.addresses {
		lines[i] = fmt.Sprintf("arping -c 1 -U -I %s %s", c.bridge, a)
	}
	return strings.Join(lines, "\n")
}

func (announce) on(kernelState, string) {}
