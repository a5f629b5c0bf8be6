package doctor

import (
	"context"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/internal/hostfeatures"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/network"
	netdoctor "github.com/gitswarm/gitswarm/nodeagent/network/doctor"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	checkInterval = 10 * time.Second
	never         = time.Duration(0)

	// repairTimeout is how long a firewall may take to reload, and the daemon to restore its exceptions.
	repairTimeout = time.Minute

	maxFirewallFindings = 16 // a published range can have thousands of ports
)

// Monitor runs those of the doctor's checks that predict an outage, for as long as a daemon runs containers.
// Disk space, memory, clock skew, tunnels and ports in use are left out, because they have their own conditions.
type Monitor struct {
	checks   []watchedCheck
	firewall func(ports []swarm.Port) ([]netdoctor.Finding, error)
	managing func() uint16
	findings atomic.Pointer[[]swarm.HostFinding]

	mu       sync.Mutex // held while checks run
	needs    networkNeeds
	suspects []swarm.HostFinding // of the last firewall check
	blocked  []swarm.HostFinding // those that are reported
	repairBy time.Time           // when a transient state of the firewall counts as lasting; zero without one
}

// watchedCheck is a check with the intervals at which it is repeated.
type watchedCheck struct {
	namedCheck
	passing, failing time.Duration

	last Finding
	at   time.Time
}

// NewMonitor returns a monitor for the daemon whose network objects have the given prefix. The function
// managerPort returns 0 on a worker.
func NewMonitor(ctx context.Context, h Host, prefix string, managerPort func() uint16) *Monitor {
	m := &Monitor{managing: managerPort}
	m.firewall = func(ports []swarm.Port) ([]netdoctor.Finding, error) {
		return network.Firewall("", prefix, 0, ports...)
	}
	watch := func(passing, failing time.Duration, checks ...namedCheck) {
		for _, c := range checks {
			m.checks = append(m.checks, watchedCheck{namedCheck: c, passing: passing, failing: failing})
		}
	}
	installed := func() Finding {
		if err := runtime.Check(ctx, runtime.Config{Runner: h.Runtime}); err != nil {
			return Fail("", "%v", err) // the error says what to install
		}
		return Pass("installed")
	}
	watch(never, never, // these change only with a restart of the daemon
		namedCheck{"kernel", checkKernel}, namedCheck{"privileges", checkPrivileges},
		namedCheck{"shim", checkShim}, namedCheck{"certificates", checkCertificates})
	watch(never, time.Minute, kernelChecks()...) // these create namespaces, and may start modprobe
	watch(checkInterval, checkInterval,
		namedCheck{"data directory", h.checkDataDir}, namedCheck{"cgroups", checkCgroups},
		namedCheck{"runtime", installed}, namedCheck{"clock", checkClock})
	watch(checkInterval, time.Minute, namedCheck{"connection tracking", checkConnectionTracking}) // it could flap
	m.check(time.Now())
	return m
}

// Findings returns what is wrong with the host. It does not block.
func (m *Monitor) Findings() []swarm.HostFinding { return *m.findings.Load() }

// Run repeats the checks until ctx ends, and calls changed whenever the findings have changed.
func (m *Monitor) Run(ctx context.Context, changed func()) error {
	for sleep.For(ctx, sleep.Aligned(checkInterval)) == nil {
		if m.check(time.Now()) {
			changed()
		}
	}
	return nil
}

// NetworkChanged tells the monitor what the node's network is now, and which ports it serves. If the node
// needs more or less of the firewall than before, that is checked at once. The result is true if the findings
// have changed.
func (m *Monitor) NetworkChanged(config network.Config, served []swarm.Port) bool {
	needs := needsOf(config, served, m.managing())
	m.mu.Lock()
	defer m.mu.Unlock()
	if reflect.DeepEqual(needs, m.needs) {
		return false
	}
	before := m.needs
	m.needs = needs
	m.checkFirewall(time.Now(), func(f swarm.HostFinding) bool { return !before.includes(f) })
	return m.publish()
}

func (m *Monitor) check(now time.Time) (changed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var running sync.WaitGroup
	for i := range m.checks {
		if c := &m.checks[i]; c.due(now) {
			running.Go(func() { c.last, c.at = c.check(), now })
		}
	}
	running.Wait()
	suspects := m.suspects
	m.checkFirewall(now, func(f swarm.HostFinding) bool { return hasFinding(suspects, f) })
	return m.publish()
}

func (c *watchedCheck) due(now time.Time) bool {
	interval := c.passing
	if c.last.effect != "" {
		interval = c.failing
	}
	return c.at.IsZero() || interval != never && now.Sub(c.at) > interval-checkInterval/2 // ticks are not exact
}

// checkFirewall reports what was blocked before, and what confirmed accepts. A firewall that is being
// reloaded blocks traffic for a moment.
func (m *Monitor) checkFirewall(now time.Time, confirmed func(swarm.HostFinding) bool) {
	var all []netdoctor.Finding
	if m.needs.forwarding || len(m.needs.ports) > 0 {
		all, _ = m.firewall(m.needs.ports) // after an error, findings are missing but none is false
	}
	before, repairing := m.blocked, m.awaitsRepair(now, all)
	m.suspects, m.blocked = nil, nil
	for _, found := range all {
		f := swarm.HostFinding{Effect: swarm.HostPortClosed, Check: found.Name, Text: found.Text, Remedy: found.Remedy, Port: found.Port}
		if found.Code == netdoctor.CodeForwardDropped {
			f.Effect = swarm.HostForwardingBlocked
		}
		outage := found.Outage || transient(found) && !repairing
		if i := indexOf(before, f); !outage && repairing && i >= 0 {
			f, outage = before[i], true // a reload hides whether the cause is gone
		}
		tooMany := f.Effect == swarm.HostPortClosed && len(m.suspects) >= maxFirewallFindings
		if !outage || !m.needs.includes(f) || tooMany {
			continue
		}
		m.suspects = append(m.suspects, f)
		if hasFinding(before, f) || confirmed(f) {
			m.blocked = append(m.blocked, f)
		}
	}
}

// transient reports whether a finding ends without an administrator: the firewall is reloading, or the daemon
// has yet to restore its exceptions.
func transient(f netdoctor.Finding) bool { return f.Code == netdoctor.CodeForwardDropped && !f.Outage }

// awaitsRepair reports whether the firewall has been in a transient state for less than repairTimeout.
func (m *Monitor) awaitsRepair(now time.Time, all []netdoctor.Finding) bool {
	if !slices.ContainsFunc(all, transient) {
		m.repairBy = time.Time{}
	} else if m.repairBy.IsZero() {
		m.repairBy = now.Add(repairTimeout)
	}
	return now.Before(m.repairBy)
}

func hasFinding(all []swarm.HostFinding, f swarm.HostFinding) bool { return indexOf(all, f) >= 0 }

func indexOf(all []swarm.HostFinding, f swarm.HostFinding) int {
	return slices.IndexFunc(all, func(other swarm.HostFinding) bool { return other.Effect == f.Effect && other.Port == f.Port })
}

func (m *Monitor) publish() (changed bool) {
	var all []swarm.HostFinding
	for _, c := range m.checks {
		if c.last.effect == "" {
			continue
		}
		f := swarm.HostFinding{Effect: c.last.effect, Check: c.name, Text: c.last.Text, Remedy: c.last.Remedy}
		if f.Effect == swarm.HostLimitsIgnored {
			f.Controllers = hostfeatures.MissingControllers()
		}
		all = append(all, f)
	}
	all = append(all, m.blocked...)
	before := m.findings.Swap(&all)
	return before == nil || !reflect.DeepEqual(*before, all)
}

// checkConnectionTracking omits the number of connections, which would cost a Raft entry at each check.
func checkConnectionTracking() Finding {
	if f := netdoctor.ConnectionTracking(); !f.OK {
		return Warn(f.Remedy, "the table is more than 80%% full").causing(swarm.HostAtRisk)
	}
	return Pass("the table has room")
}
