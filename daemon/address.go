package daemon

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/network/addresses"
)

// withLink returns a copy of p that records which network interface has the advertise address. It
// records the interface only if the address was auto-detected.
func (p place) withLink(local []addresses.Local) place {
	was, ok := p.detectedAddr()
	at := slices.IndexFunc(local, func(a addresses.Local) bool { return a.IP == was })
	if ok && at >= 0 && !was.IsLoopback() {
		p.Link = local[at].Link
	}
	return p
}

// detectedAddr returns the advertise address and reports whether it was auto-detected rather than
// configured.
func (p place) detectedAddr() (_ netip.Addr, ok bool) {
	host, _, _ := net.SplitHostPort(p.Advertise)
	was, err := netip.ParseAddr(host)
	listen, _, _ := net.SplitHostPort(p.Listen)
	return was, !p.Given && err == nil && unspecified(listen)
}

// follow returns a copy of p whose auto-detected advertise address matches the host's current
// addresses. In order of preference, it uses:
//
//   - an address on the interface that was originally chosen
//   - the current address, if the host still has it
//   - the source address that the route function returns
//
// If there is no usable address, p is unchanged, because the network may not be up yet. It is also
// unchanged if no interface was recorded. Such a record comes from an older version, so the
// operator may have configured the address.
func (p place) follow(local []addresses.Local, route func() (netip.Addr, bool)) place {
	was, ok := p.detectedAddr()
	if !ok || p.Link == "" && !was.IsLoopback() || slices.Contains(local, addresses.Local{Link: p.Link, IP: was}) {
		return p
	}

	usable := func(ip netip.Addr) bool { return ip.Is4() == was.Is4() && ip.IsGlobalUnicast() } // other nodes' tunnels use a single address family
	at := slices.IndexFunc(local, func(a addresses.Local) bool { return a.Link == p.Link && usable(a.IP) })
	if at < 0 {
		if !was.IsLoopback() && slices.ContainsFunc(local, func(a addresses.Local) bool { return a.IP == was }) {
			return p
		}
		if found, ok := route(); ok && usable(found) {
			at = slices.IndexFunc(local, func(a addresses.Local) bool { return a.IP == found })
		}
	}
	if at < 0 {
		return p
	}
	_, port, _ := net.SplitHostPort(p.Advertise)
	p.Advertise, p.Link = net.JoinHostPort(local[at].IP.String(), port), cmp.Or(p.Link, local[at].Link)
	return p
}

const (
	linkTimeout      = 10 * time.Second // how long to wait at boot for the originally chosen interface
	linkPollInterval = 200 * time.Millisecond
)

// followWithTimeout is like follow, but first waits for the recorded interface to get an address.
// It switches to another interface only after the timeout. If the operator configured the address,
// it returns immediately.
func (p place) followWithTimeout(timeout time.Duration, list func() ([]addresses.Local, error), route func() (netip.Addr, bool)) (place, error) {
	if _, ok := p.detectedAddr(); !ok {
		return p, nil
	}
	for began := time.Now(); ; time.Sleep(linkPollInterval) {
		local, err := list()
		if err != nil {
			return p, err
		}
		now := p.follow(local, route)
		if now.Advertise == p.Advertise || now.withLink(local).Link == p.Link || p.Link == "" || time.Since(began) >= timeout {
			return now, nil
		}
	}
}

// routeToward returns a function that finds this host's source address for reaching one of the
// managers or, failing that, the internet.
func routeToward(managers []string) func() (netip.Addr, bool) {
	return func() (netip.Addr, bool) {
		for _, manager := range append(slices.Clone(managers), somewhere, somewhere6) {
			if host, _, err := net.SplitHostPort(manager); err != nil || net.ParseIP(host) == nil {
				continue // resolving a name could block
			}
			if from, ok := sourceToward(manager, "udp"); ok && !from.IsLoopback() {
				return from, true
			}
		}
		return netip.Addr{}, false
	}
}

// refreshPlace updates the node's advertise address to match the host's current addresses, and
// saves any change.
func (c Config) refreshPlace(p place, managers []string, timeout time.Duration) (place, error) {
	now, err := p.followWithTimeout(timeout, addresses.List, routeToward(managers))
	if err != nil || now.Advertise == p.Advertise {
		return p, err
	}
	c.Log.Warn("node address changed; notifying the other nodes", "advertise", now.Advertise, "was", p.Advertise)
	return now, now.save(c.placeFile())
}

const (
	addressDebounce       = time.Second     // address changes come in bursts
	addressResyncInterval = 5 * time.Minute // in case a kernel notification was lost
)

// watchAddress tracks changes of the host's address until ctx is done. The manager and the agent
// advertise a new address immediately.
func (d *daemon) watchAddress(ctx context.Context) error {
	changes := make(chan struct{}, 1)
	go addresses.Follow(ctx, changes)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-changes:
		case <-time.After(addressResyncInterval):
		}
		if sleep.For(ctx, addressDebounce) != nil {
			return nil
		}
		d.updateAddress()
	}
}

func (d *daemon) updateAddress() {
	d.turn.Lock()
	defer d.turn.Unlock()
	now, _ := d.membership()
	if now.self == nil || now.left || now.removed {
		return
	}
	next, err := d.config.refreshPlace(now.place, d.managers(now), 0)
	if err != nil {
		d.config.Log.Error("failed to save the new node address; retrying", "err", err)
	}
	if next.Advertise != now.place.Advertise {
		now.place = next
		d.become(now)
	}
}
