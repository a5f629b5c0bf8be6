package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
)

// Dial connects to a host from the address Outside.
func (c *Cluster) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return c.wires.dial(ctx, network, address)
}

// Partition drops all traffic between two groups of hosts. The rules are on the switch, so they
// survive reboots of the hosts. The registry, the git server and clients stay reachable. Partitions
// may overlap.
func (c *Cluster) Partition(left, right []*Host) (heal func() error, err error) {
	ports := func(hosts []*Host) string {
		var names []string
		for _, h := range hosts {
			names = append(names, strconv.Quote(h.port()))
		}
		return "{ " + strings.Join(names, ", ") + " }"
	}
	const drop = "iifname %s oifname %s drop"
	return c.filter("bridge", "forward", fmt.Sprintf(drop, ports(left), ports(right)), fmt.Sprintf(drop, ports(right), ports(left)))
}

// BlockRegistry makes the registry unreachable. Connections are reset if reset is true, and time
// out otherwise.
func (c *Cluster) BlockRegistry(reset bool) (heal func() error, err error) {
	return c.BlockPort(registryPort, reset)
}

// BlockGit is like BlockRegistry for the git server. Pushes still work, because they do not use the
// network.
func (c *Cluster) BlockGit(reset bool) (heal func() error, err error) {
	return c.BlockPort(gitPort, reset)
}

// BlockPort is like BlockRegistry for any TCP port of the address Outside.
func (c *Cluster) BlockPort(port string, reset bool) (heal func() error, err error) {
	verdict := "drop"
	if reset {
		verdict = "reject with tcp reset"
	}
	return c.filter("inet", "input", `iifname "br0" tcp dport `+port+" "+verdict)
}

// filterTables numbers the nftables tables of filter.
var filterTables atomic.Int64

// filter adds rules to the switch in a new nftables table. It returns a function that deletes the
// table.
func (c *Cluster) filter(family, hook string, rules ...string) (remove func() error, err error) {
	table := fmt.Sprintf("table %s fault%d", family, filterTables.Add(1))
	script := fmt.Sprintf("%s { chain c { type filter hook %s priority -500; %s; }; }", table, hook, strings.Join(rules, "; "))
	if err := c.wires.do("nft", script); err != nil {
		return nil, err
	}
	return func() error { return c.wires.do("nft", "delete "+table) }, nil
}

// Freeze simulates suspending a virtual machine. It pauses the host's daemon, shims and containers,
// and disconnects its network. When the host is thawed, its processes see all clocks jump forward.
func (h *Host) Freeze(ctx context.Context) (thaw func() error, err error) {
	var stopped []int
	var stopBelow func(parent int)
	stopBelow = func(parent int) { // parents first, so that they cannot fork
		for _, child := range childrenOf(strconv.Itoa(parent)) {
			if pid, err := strconv.Atoi(child); err == nil && syscall.Kill(pid, syscall.SIGSTOP) == nil {
				stopped = append(stopped, pid)
				stopBelow(pid)
			}
		}
	}
	running := h.On()
	thaw = func() error {
		for _, pid := range stopped {
			_ = syscall.Kill(pid, syscall.SIGCONT) // it may have been exiting when it was stopped
		}
		if running {
			h.Resume()
		}
		return h.Heal()
	}
	err = h.Cut()
	if running && err == nil {
		err = h.Pause(ctx)
		stopBelow(h.PID())
	}
	if err != nil {
		return nil, errors.Join(err, thaw())
	}
	stopBelow(h.box.pid())
	return thaw, nil
}
