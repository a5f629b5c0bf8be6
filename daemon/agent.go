package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/daemon/internal/pressure"
	"github.com/gitswarm/gitswarm/internal/floatingip"
	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/internal/usage/archive"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/nodeagent"
	"github.com/gitswarm/gitswarm/nodeagent/accesslog"
	"github.com/gitswarm/gitswarm/nodeagent/network"
	"github.com/gitswarm/gitswarm/nodeagent/router"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// agentState is the measure of keepAgent.
type agentState struct {
	node          swarm.NodeID
	left, removed bool
}

func agentStateOf(m membership) agentState { return agentState{m.node(), m.left, m.removed} }

// keepAgent runs an agent while this machine is in a cluster, and clears the
// machine of what the agent ran once it has left.
func (d *daemon) keepAgent(ctx context.Context) error {
	return follow(ctx, d, agentStateOf, func(ctx context.Context, now membership) error {
		switch {
		case now.left:
			d.clear(ctx)
		case now.removed:
			d.clearRemoved(ctx)
		case now.self != nil:
			return d.runAgent(ctx, now)
		}
		<-ctx.Done()
		return nil
	})
}

// On a machine that is very busy, as after a reboot, what containers need may
// answer too late at first.
const (
	nodeTries = 4
	nodeAgain = 2 * time.Second
)

// openPatiently is openNode, tried several times. If the host is to blame, it tells the managers why, and
// tries until the host is repaired.
func (d *daemon) openPatiently(ctx context.Context) (*runtime.Runtime, *network.Network, error) {
	for tries, began := 0, time.Now(); ; {
		containers, links, err := openNode(ctx, d.config, d.tellLack)
		if err == nil || ctx.Err() != nil {
			return containers, links, err
		}
		lack, again := d.config.host().Ready(ctx), nodeAgain
		if lack == nil && errors.Is(err, runtime.ErrMissing) {
			lack = err
		}
		if lack != nil {
			d.tellLack(ctx, lack)
			again = max(again, min(requirementsAgain, time.Since(began))) // a new cluster's manager may not lead yet
		} else if tries++; tries == nodeTries {
			return nil, nil, err
		}
		d.config.Log.Warn("failed to open the container runtime or network; retrying", "err", err)
		if sleep.For(ctx, again) != nil {
			return nil, nil, err
		}
	}
}

// tellLack tells the managers why this machine runs no containers: it is down for
// them, and `gitswarm status` says why.
func (d *daemon) tellLack(ctx context.Context, lack error) {
	now, _ := d.membership()
	why := strings.TrimPrefix(lack.Error(), runtime.ErrMissing.Error()+": ")
	err := errors.Join(d.registerFounder(ctx, now, why), d.askManagers(now, func(address string) error {
		ctx, cancel := context.WithTimeout(ctx, askTime)
		defer cancel()
		return wire.ReportNotReady(ctx, now.self, address, why)
	}))
	if err != nil && ctx.Err() == nil {
		d.config.Log.Debug("failed to report missing requirements to the managers; will retry", "err", err)
	}
}

// runAgent opens containers and network and runs the agent.
func (d *daemon) runAgent(ctx context.Context, now membership) error {
	checked := d.monitorHost(ctx)
	containers, links, err := d.openPatiently(ctx)
	host := <-checked
	if ctx.Err() != nil && err != nil { // the machine has left before all was open: the daemon has to clear it
		return nil
	}
	if err != nil {
		return err
	}
	if err := d.config.mountHostKeys(); err != nil {
		return errors.Join(err, containers.Close())
	}
	rebooted, err := d.config.rebooted()
	if err != nil {
		return errors.Join(err, containers.Close())
	}
	http, wrong := d.config.http()
	routes, err := openRouter(d.config)
	if err = errors.Join(wrong, err); err != nil {
		return errors.Join(err, containers.Close())
	}
	defer routes.Leave()
	floating, err := openFloatingIP(d.config, now.node(), routes.Restart)
	if err != nil {
		return errors.Join(err, containers.Close())
	}
	defer floating.Close()
	defer d.floatingIP.Store(nil)
	d.containers.Store(containers)
	defer d.containers.Store(nil)
	requests := accesslog.New(d.config.accessDir(), d.config.Log)
	builder := nodeagent.NewBuilder(containers, links, d.config.Log)
	history := &usage.Recorder{Archive: archive.New(d.config.usageDir(), d.config.Log)}
	luck := rand.Float64() // once: RenewAt is asked again and again
	resources := &pressure.Monitor{Dir: d.config.DataDir}
	agent := nodeagent.New(nodeagent.Config{
		Node: now.node(), Dir: filepath.Join(d.config.DataDir, "agent"), Runtime: containers, Network: links, Router: routes, HTTP: http, Requests: requests, Keys: d.config.hostKeysDir(),
		Dial:     now.dialManager,
		Backups:  filepath.Join(d.config.DataDir, "backups"),
		DataDir:  d.config.DataDir,
		Managers: now.place.Managers,
		Own:      d.localManagerSocket,
		Papers: func() (role, issuer string) {
			peer := now.self.Peer()
			return peer.Role, peer.Issuer
		},
		Direct:     now.self.Direct,
		Upgrade:    d.successor.upgrade,
		Restart:    d.restart,
		Renew:      d.renew,
		Valid:      func() bool { return now.self.Valid(time.Now()) },
		RenewAt:    func() time.Time { return now.self.RenewAt(time.Now(), luck) },
		Removed:    d.removedBy,
		Describe:   d.nodeDescriber(links, routes, floating, builder, resources),
		FullDisk:   resources.FullDisk,
		Boot:       filepath.Join(d.config.RunDir, instanceFile),
		Builder:    builder,
		HostChecks: host,
		History:    history,
		Logs:       containers,
		Rebooted:   rebooted,
		FloatingIP: floating.Set,
		Log:        d.config.Log,
	})
	d.setAgent(agent)
	d.announceAPI()
	defer d.setAgent(nil)
	d.setUsage(links.Usage, routes.Counts)
	defer d.setUsage(nil, nil)
	running, together := errgroup.WithContext(ctx)
	running.Go(func() error { return agent.Run(together) })
	running.Go(func() error { return links.Watch(together) })
	running.Go(func() error { return links.Probe(together, agent.Redescribe) })
	running.Go(func() error { return host.Run(together, agent.Redescribe) })
	electing, stopElecting := context.WithCancel(together)
	defer stopElecting()
	elected := make(chan struct{})
	running.Go(func() error {
		defer close(elected)
		err := floating.Run(electing, func() { d.floatingIP.Store(floating.Report()); agent.Redescribe() })
		if electing.Err() != nil {
			return nil
		}
		return err
	})
	d.yieldFloatingIP.Store(new(func(ctx context.Context) { stopElecting(); <-elected; floating.Yield(ctx) }))
	defer d.yieldFloatingIP.Store(nil)
	running.Go(func() error { return requests.Keep(together, routes.Access) })
	running.Go(func() error { return d.recordUsage(together, history, agent, routes) })
	running.Go(func() error { return closeLostConnections(together, d.config.Log, links) })
	running.Go(func() error { return d.followTrust(together, now) })
	if err = running.Wait(); ctx.Err() != nil { // what was interrupted, as by `leave` right after `join`, has not failed
		err = nil
	}
	if current, _ := d.membership(); current.left {
		floating.Yield(context.WithoutCancel(ctx))
	}
	if detached := context.WithoutCancel(ctx); hostIsShuttingDown(detached) { // otherwise containers keep running
		d.shutDown(detached, agent, nodeagent.StopContainers)
	}
	links.Close()
	return errors.Join(err, containers.Close())
}

// nodeDescriber returns the function with which the agent describes this node to the managers.
func (d *daemon) nodeDescriber(
	links *network.Network, routes *router.Client, floating *floatingip.Client, builder *nodeagent.Builder, resources *pressure.Monitor,
) func() swarm.NodeDescription {
	return func() swarm.NodeDescription {
		description := describe(links, d.config.Offer, d.config.Log)
		now, _ := d.membership() // the machine may have another address by now
		description.Address, description.DataPath, description.Keys = now.place.Advertise, now.place.dataPath(), links.Keys()
		description.BusyPorts = slices.DeleteFunc(description.BusyPorts, routes.Holds)
		description.Repair, description.MTU = links.Repair(), links.OverlayMTU()
		description.Paths, description.FloatingIP = links.Paths(), floating.Report()
		description.Builder, description.NetworkMounts = builder.Status(), d.config.networkMounts()
		description.API = d.apiStatus()
		description.Health, description.LowSpace = resources.Health()
		description.Health.ManagerError, description.Health.BuildThrottle = d.managerError(), builder.Throttle()
		return description
	}
}

// dialManager connects the agent to a manager. An absolute path is the socket of this daemon's own manager.
func (m membership) dialManager(ctx context.Context, address string) (net.Conn, error) {
	if filepath.IsAbs(address) {
		return new(net.Dialer).DialContext(ctx, "unix", address)
	}
	return m.self.Dial(ctx, address, identity.ProtocolWire)
}

// localManagerSocket returns the socket of this daemon's own manager, or "" if none is running.
func (d *daemon) localManagerSocket() string {
	if d.manager() == nil {
		return ""
	}
	return d.config.agentSocket()
}

func (d *daemon) setAgent(agent *nodeagent.Agent) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.agent = agent
}

// trustEvery is how often a node asks which roots are trusted, so that one that
// was rotated away is believed no longer.
const trustEvery = 10 * time.Minute

func (d *daemon) followTrust(ctx context.Context, now membership) error {
	for wait := rand.N(trustEvery); ; wait = trustEvery { // nodes that began together don't ask together
		if sleep.For(ctx, wait) != nil {
			return nil
		}
		err := d.askManagers(now, func(address string) error {
			ctx, cancel := context.WithTimeout(ctx, askTime)
			defer cancel()
			return wire.FollowTrust(ctx, now.self, address)
		})
		if err != nil && ctx.Err() == nil {
			d.config.Log.Debug("failed to fetch trusted roots; will retry", "err", err)
		}
	}
}

// instanceFile, in the run directory, holds the random ID of this boot.
const instanceFile = "instance"

// rebooted reports whether this is the first agent since the machine started:
// what is in the run folder does not outlive that.
func (c Config) rebooted() (bool, error) {
	mark, err := os.OpenFile(filepath.Join(c.RunDir, agentRanFile), os.O_CREATE|os.O_EXCL, 0o600)
	switch {
	case errors.Is(err, fs.ErrExist):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("record agent start: %w", err)
	}
	return true, mark.Close()
}

func (d *daemon) currentAgent() *nodeagent.Agent {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.agent
}
