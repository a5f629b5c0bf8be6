package network

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/network/internal/firewall"
	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
	"github.com/gitswarm/gitswarm/swarm"
)

// firewallInterval is how often the host's firewall is polled. iptables-legacy sends no change
// notifications.
const firewallInterval = 5 * time.Second

// Files in Options.Dir.
const (
	gateAwareFile  = "firewall.seen"         // exists once a release with the gate has configured the node
	unfilteredFile = "unfiltered_ports.json" // see hostFirewall.inherited
)

// hostFirewall is what a Network knows about the host's firewall. Network.mu guards it.
type hostFirewall struct {
	rules   firewall.Ruleset
	filters bool // the host has had a firewall since it booted, see Network.gateFor
	gate    gate // of the last Set

	tried       bool // unsupported is known
	unsupported error

	// inherited are the ports that clients reached past the input chains before an upgrade, or under
	// Docker. They keep bypassing the gate, so that no client is cut off.
	inherited []servicePort
	upgrading bool // inherited is still to be determined
	recorded  bool // gateAwareFile exists
}

// servicePort is a published port of a service.
type servicePort struct {
	Service  swarm.ServiceID `json:"service"`
	Port     uint16          `json:"port"`
	Protocol swarm.Protocol  `json:"protocol"`
}

// eachRedirectedPort calls do for every published port that the kernel redirects.
func (c Config) eachRedirectedPort(do func(id servicePort, p swarm.Port, fromDocker bool)) {
	visit := func(service swarm.ServiceID, ports []swarm.Port, fromDocker bool) {
		for _, p := range ports {
			if p.Published != 0 && !p.ProxyHeader {
				do(servicePort{service, p.Published, cmp.Or(p.Protocol, swarm.TCP)}, p, fromDocker)
			}
		}
	}
	for _, s := range c.Services {
		visit(s.ID, s.Ports, s.TakesPorts)
	}
	for _, e := range c.Endpoints {
		visit(e.Service, e.Ports, e.TakesPorts)
	}
}

// openFirewall reads the firewall before the first Set, which must not publish a closed port even
// for a moment.
func (n *Network) openFirewall() error {
	exists := func(path string) bool {
		_, err := os.Stat(path)
		return err == nil
	}
	f, host := &n.firewall, n.kernel.space("")
	configured := host != nil && host.Table != nil
	f.filters = configured && host.Table.Chains["gate"].Rules != nil
	f.recorded = exists(filepath.Join(n.options.Dir, gateAwareFile))
	// After a reboot, only the saved sysctls show that an earlier release had configured the node.
	f.upgrading = !f.recorded && (configured || exists(forwarding4(n.options.Dir).file) || exists(n.closeWaitFile()))

	data, err := os.ReadFile(filepath.Join(n.options.Dir, unfilteredFile))
	if err == nil {
		err = json.Unmarshal(data, &f.inherited)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("load %s: %w", unfilteredFile, err)
	}
	if f.rules, err = n.readFirewall(); err != nil {
		n.log.Warn("cannot read all of the host's firewall", "err", err)
	}
	return nil
}

func (n *Network) readFirewall() (rules firewall.Ruleset, err error) {
	err = namespace.Enter(n.kernel.path(""), func() error {
		rules, err = firewall.Read()
		return err
	})
	return rules, err
}

// gateFor returns the gate for a Config. Once on, it stays on until the host reboots, because a
// firewall has no rules for a moment while it reloads.
func (n *Network) gateFor(cfg Config) (g gate) {
	f := &n.firewall
	if f.filters = f.filters || f.rules.FiltersPorts(); !f.filters {
		return g
	}
	if !f.tried {
		if f.tried, f.unsupported = true, tryGate(); f.unsupported != nil {
			n.log.Warn("the host's firewall cannot decide about published ports: the kernel lacks nft_dup_ipv4 or nft_dup_ipv6", "err", f.unsupported)
		}
	}
	if g.on = f.unsupported == nil; !g.on {
		return g
	}
	cfg.eachRedirectedPort(func(id servicePort, p swarm.Port, fromDocker bool) {
		// Docker's own rules would redirect a packet on its way to the gate.
		if (fromDocker || slices.Contains(f.inherited, id) && !n.openedToAll(p)) && f.rules.Forwards(n.names.prefix, p) {
			g.unfiltered = append(g.unfiltered, fmt.Sprintf("%s . %d", id.Protocol, id.Port))
		}
	})
	slices.Sort(g.unfiltered)
	return g
}

// openedToAll reports whether the input chains accept every client of a port, so that the gate cuts
// none off. The forward chains may have accepted only some.
func (n *Network) openedToAll(p swarm.Port) (open bool) {
	_ = namespace.Enter(n.kernel.path(""), func() error { // after a failure, the port keeps its path
		open = n.firewall.rules.OpensToAll(n.names.prefix, p)
		return nil
	})
	return open
}

// inheritPorts records which ports must keep bypassing the gate: of the first Config after an
// upgrade, and of stacks that move from Docker.
func (n *Network) inheritPorts(cfg Config) error {
	f := &n.firewall
	if (f.upgrading || cfg.takesPorts()) && f.rules.FiltersPorts() {
		all := slices.Clone(f.inherited)
		err := namespace.Enter(n.kernel.path(""), func() error {
			cfg.eachRedirectedPort(func(id servicePort, p swarm.Port, fromDocker bool) {
				if (f.upgrading || fromDocker) && !slices.Contains(all, id) && f.rules.ReliesOnForward(n.names.prefix, p) {
					all = append(all, id)
				}
			})
			return nil
		})
		if err == nil && len(all) > len(f.inherited) {
			file := filepath.Join(n.options.Dir, unfilteredFile)
			n.log.Warn("these ports keep bypassing the firewall's input rules; to end that, remove the file and restart the daemon", "ports", all, "file", file)
			f.inherited, err = all, atomicfile.WriteFile(file, must(json.Marshal(all)))
		}
		if err != nil {
			return fmt.Errorf("record the ports that bypass the firewall: %w", err)
		}
	}
	if f.recorded {
		return nil
	}
	err := os.WriteFile(filepath.Join(n.options.Dir, gateAwareFile), nil, 0o600)
	f.upgrading, f.recorded = false, err == nil
	return err
}

// watchFirewall follows the host's firewall until ctx is canceled. Docker or a firewall may start or
// reload at any time.
func (n *Network) watchFirewall(ctx context.Context) {
	var seen uint32 // the nftables generation at the last success
	for lastErr := ""; ; {
		generation, legacy, err := n.firewallVersion()
		if err == nil && (generation != seen || legacy) {
			err = n.followFirewall(ctx)
		}
		if err == nil {
			seen, lastErr = generation, ""
		} else if err.Error() != lastErr && ctx.Err() == nil {
			lastErr = err.Error()
			n.log.Warn("failed to adapt to the host's firewall, which may drop container traffic", "err", err)
		}
		if sleep.For(ctx, sleep.Aligned(firewallInterval)) != nil {
			return
		}
	}
}

// firewallVersion returns the nftables generation, and whether iptables-legacy, which has none, is in use.
func (n *Network) firewallVersion() (generation uint32, legacy bool, err error) {
	ns, err := os.Open(n.kernel.path(""))
	if err != nil {
		return 0, false, err
	}
	defer ns.Close()
	if generation, err = generationOf(ns); err != nil {
		return 0, false, fmt.Errorf("get nftables generation: %w", err)
	}
	err = namespace.Enter(n.kernel.path(""), func() error {
		legacy = firewall.UsesLegacy()
		return nil
	})
	return generation, legacy, err
}

// followFirewall adapts the gate to the host's firewall, and lets container traffic through it.
func (n *Network) followFirewall(ctx context.Context) error {
	rules, err := n.readFirewall()
	n.mu.Lock()
	n.firewall.rules = rules
	if g := n.gateFor(n.last); n.want.host != nil && (g.on != n.firewall.gate.on || !slices.Equal(g.unfiltered, n.firewall.gate.unfiltered)) {
		_, failed := n.set(ctx, n.last)
		err = errors.Join(err, failed)
	}
	n.mu.Unlock()
	return errors.Join(err, namespace.Enter(n.kernel.path(""), func() error { return rules.Admit(ctx, n.names.prefix) }))
}

// leaveFirewall removes what was added to the host's firewall, and what was recorded about it.
func (n *Network) leaveFirewall(ctx context.Context) (failed error) {
	n.firewall = hostFirewall{rules: n.firewall.rules}
	for _, name := range []string{gateAwareFile, unfilteredFile} {
		if err := os.Remove(filepath.Join(n.options.Dir, name)); !errors.Is(err, fs.ErrNotExist) {
			failed = errors.Join(failed, err)
		}
	}
	if !namespace.Is(n.kernel.path("")) {
		return failed
	}
	return errors.Join(failed, namespace.Enter(n.kernel.path(""), func() error {
		rules, _ := firewall.Read() // nothing was added to a table that cannot be read
		return rules.Revoke(ctx, n.names.prefix)
	}))
}
