// Package network makes a node's network what a Config says: a bridge for each
// network, a namespace for each container, virtual addresses for services, a
// resolver at 127.0.0.11, published ports. Set can be called again and again:
// it changes only what differs. All that matters lives in the kernel or in the
// proxy, a process of its own, so what a container has goes on while the daemon is
// away.
//
// It touches no link, table or namespace that carries another daemon's name, and
// chooses no address.
//
// The reasons for its design are in DESIGN.md, beside this file.
package network

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/supervisor"
	"github.com/gitswarm/gitswarm/nodeagent/network/balancing"
	"github.com/gitswarm/gitswarm/nodeagent/network/dns"
	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
	"github.com/gitswarm/gitswarm/nodeagent/network/proxy"
	"github.com/gitswarm/gitswarm/swarm"
)

// Options say where a Network lives.
type Options struct {
	Autolocked func() bool // optional: whether the node is a manager whose keys are locked

	Dir       string       // required: state that outlives a reboot
	RunDir    string       // required: namespaces below RunDir/netns; it must not outlive a reboot
	Prefix    string       // begins the names of links: one to four of a–z and 0–9; empty means "gs"; one for each daemon on a host
	HostNetNS string       // network namespace that is the host; empty means this process's own
	Balancing Balancing    // optional
	API       uint16       // TCP port of the users' API, which containers may ask too; 0 means none
	MTU       int          // bytes, of networks that name none; 0 means that of the host's default route
	Proxy     []string     // arguments that have this program call proxy.Run; none means that this process does its work, until Close
	Log       *slog.Logger // optional

	ProxyCrashed func(output []byte) // optional: called when the proxy process has ended unexpectedly

	build string // that tests claim to be of
}

const defaultPrefix = "gs"

// parallel is how many namespaces are worked on at once. The kernel waits for
// other processors at the end of each transaction, so more than the number of
// processors pays.
const parallel = 16

// Network is the network of a node.
type Network struct {
	home    *os.File // keeps Options.HostNetNS good, where that is this process's own
	options Options
	names   names
	kernel  *observedKernel
	proxied proxied
	log     *slog.Logger
	upward  *dns.Upstream // only for its search domains

	sockets   *balancing.Sockets // nil in tests
	byTables  error              // why containers' tables lead to replicas, and not their sockets; nil if these do
	frameless bool               // the kernel can't check what containers send

	noHeaderWrites bool // see refusesHeaderWrites

	mu     sync.Mutex // held by Set, Check, Close and Destroy
	last   Config
	want   layout
	around *neighborhood // of the last Config
	memory memory
	lost   []netip.Addr                   // whose connections were ended, see endLost
	ended  map[netip.Addr]swarm.NetworkID // where containers were, see abortConnectsToRemoved
	silent map[swarm.NodeID]time.Time     // nodes that are down, and since when they answer nobody
	keys   []ownKey                       // of this node, by edition
	taken  int                            // published ports that another program had at the last Set
	undone bool                           // the last Set failed in part: what differs is nobody else's doing

	mapsChecked time.Time // see mapCheckInterval

	underlay        underlay                   // of the last Set
	fits            room                       // the MTUs that the last Set derived
	relays          map[swarm.NodeID]relayMode // as the probes want them
	optionalFailure string                     // see setOptionalLinks
	peersChanged    chan struct{}              // wakes Probe

	firewall hostFirewall
	ledger   *ledger

	reports      sync.Mutex         // guards the rest
	told         []swarm.NodeKey    // see Keys
	paths        []swarm.PathReport // see Paths
	mtu          swarm.OverlayMTU
	repairReport repairReport
	changedBy    string // the program that changed our tables since the last Check
}

// proxied is what the proxy does. It answers the names of containers, by namespace,
// and forwards connections to published ports.
type proxied interface {
	Open(name, path string, prefer dns.Ports) (dns.Ports, error) // no change where it is open
	Ports(name string) (at dns.Ports, there bool)
	Close(name string)
	Listen(want map[netip.AddrPort]netip.AddrPort) (ports map[string]string, taken []netip.AddrPort)
	Listens(at netip.AddrPort) bool
	Serve(t *proxy.Table, since *dns.Changes) error
	Lookups() map[string]proxy.Lookups // nothing of those that nobody can tell of
	Leave()
	End()
}

// Open takes over what an earlier run left in the kernel. It changes nothing
// of it; the first Set does.
func Open(ctx context.Context, o Options) (_ *Network, err error) {
	o.Prefix = cmp.Or(o.Prefix, defaultPrefix)
	if !prefixPattern.MatchString(o.Prefix) {
		return nil, fmt.Errorf("open network: invalid prefix %q: must be 1 to 4 characters from a-z and 0-9, starting with a letter", o.Prefix)
	}
	if o.RunDir, err = filepath.Abs(o.RunDir); err != nil { // the proxy works in another folder
		return nil, fmt.Errorf("open network: %w", err)
	}
	for _, dir := range []string{o.Dir, filepath.Join(o.RunDir, "netns")} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return nil, fmt.Errorf("open network: %w", err)
		}
	}

	keeper, err := supervisor.Open(supervisor.Config{
		Dir: filepath.Join(o.RunDir, "proxy"), Arguments: o.Proxy, Service: proxy.NewServer, Build: cmp.Or(o.build, supervisor.Build()), Log: cmp.Or(o.Log, slog.New(slog.DiscardHandler)),
		Crashed: o.ProxyCrashed,
	})
	if err != nil {
		return nil, fmt.Errorf("open network: %w", err)
	}
	defer func() {
		if err != nil {
			keeper.Close()
		}
	}()
	upward, hostPath := dns.NewUpstream(o.HostNetNS), o.HostNetNS
	var home *os.File
	if o.HostNetNS == "" {
		if home, o.HostNetNS, err = namespace.Own(); err != nil {
			return nil, fmt.Errorf("open network: %w", err)
		}
	}
	n := &Network{home: home, options: o, names: names{o.Prefix}, log: o.Log, ledger: newLedger()}
	n.peersChanged = make(chan struct{}, 1)
	n.loadPaths()
	if n.log == nil {
		n.log = slog.New(slog.DiscardHandler)
	}
	k := &linux{names: n.names, host: o.HostNetNS, dir: filepath.Join(o.RunDir, "netns"), tables: map[string]seen{}}
	n.kernel, n.upward = &observedKernel{kernel: k, have: kernelState{}, dirty: map[string]bool{}}, upward
	client := proxy.NewClient(keeper, hostPath, n.log)
	n.proxied, k.engines = client, client.Conduit
	if n.options.MTU == 0 {
		n.options.MTU = k.defaultMTU()
	}
	n.noHeaderWrites = refusesHeaderWrites()
	err = tryFrames()
	if n.frameless = errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EOPNOTSUPP); n.frameless {
		n.log.Warn("containers can spoof each other's addresses: the kernel lacks CONFIG_NF_TABLES_BRIDGE", "err", err)
	}
	if err = n.openSockets(); err != nil {
		return nil, fmt.Errorf("open network: %w", err)
	}
	if n.keys, err = loadKeys(o.keyDirs()); err != nil {
		return nil, fmt.Errorf("open network: %w", err)
	}
	for _, key := range n.keys {
		n.told = append(n.told, key.NodeKey)
	}
	spaces, err := n.kernel.spaces()
	if err = errors.Join(err, n.kernel.refresh(ctx, append(spaces, ""), n.want)); err != nil {
		return nil, fmt.Errorf("open network: %w", err)
	}
	if err = n.openFirewall(); err != nil {
		return nil, fmt.Errorf("open network: %w", err)
	}
	return n, nil
}

// each calls do for all of them, some at once, and joins what they return.
func each[T any](ctx context.Context, all []T, do func(T) error) error {
	var group errgroup.Group
	group.SetLimit(parallel)
	failed := make([]error, len(all))
	for i, one := range all {
		group.Go(func() error {
			if failed[i] = ctx.Err(); failed[i] == nil {
				failed[i] = do(one)
			}
			return nil
		})
	}
	_ = group.Wait()
	return errors.Join(failed...)
}

// Set makes the network that of the Config, which must not change afterwards: the
// next one is compared with it. Once it returns without an error,
// no new connection goes to a backend that the Config does not have. An error
// names what failed; the rest was done, and Reached tells it. An endpoint that
// the Config makes impossible fails in Reached alone: trying again would not
// help it.
func (n *Network) Set(ctx context.Context, cfg Config) (reached Reached, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	before := n.last
	n.last = cfg
	n.memory.spend(func() {
		reached, err = n.set(ctx, cfg)
		n.flushRemoved(ctx, before)
	})
	return reached, err
}

func (n *Network) set(ctx context.Context, cfg Config) (Reached, error) {
	n.undone = true
	failed := errors.Join(n.kernel.refresh(ctx, n.kernel.dirtySpaces(), n.want), n.placeKeys(), n.renewKeys(cfg), n.inheritPorts(cfg))
	n.firewall.gate = n.gateFor(cfg)
	host := n.kernel.space("")
	g := readUnderlay(n.names, cfg, n.keys, host, n.around)
	g.useRelays(n.relays)
	if !maps.Equal(g.others, n.underlay.others) {
		select {
		case n.peersChanged <- struct{}{}:
		default:
		}
	}
	n.around, n.underlay = g.around, g
	cfg.Services = dns.ByID(reachableStarting(attainable(cfg, g), cfg, g))
	cfg, withheld, err := n.withoutForeignPorts(cfg)
	failed = errors.Join(failed, err)
	program, err := n.balance(cfg)
	g.program, g.api, failed = program, cmp.Or(n.options.API, cfg.API), errors.Join(failed, err)
	var turns dns.Changes
	n.want = lay(n.names, cfg, g, n.options.MTU, host, n.want, &turns)
	n.firewall.gate.lay(n.names, n.want.host, program)
	n.fits = g.room(n.options.MTU, host)
	if n.frameless {
		n.want.host.Frames = nil
	}
	if n.noHeaderWrites {
		n.want.host.omitHeaderWrites()
	}
	n.upward.Use(cfg.Upstream)
	reached := Reached{Endpoints: map[swarm.TaskID]EndpointState{}, Conflicts: slices.Concat(n.want.conflicts, withheld)}
	for _, e := range cfg.Endpoints {
		reached.Endpoints[e.Task] = EndpointState{Err: n.want.errorOf(e)}
	}

	// The table comes before anything is attached: nothing else keeps the
	// networks apart. What leads to other nodes is there before anybody is sent
	// there, and goes when nobody is any more.
	failed = errors.Join(failed, n.setGateLinks())
	err = n.setTables(n.want.host.keeping(n.kernel.space("")))
	if err == nil {
		n.setOptionalLinks(cfg)
		failed = errors.Join(failed, n.leave(ctx), n.setLinks(ctx))
		err = n.setTables(n.want.host)
	}
	if err != nil {
		for _, s := range n.want.containers {
			reached.Endpoints[s.endpoint.Task] = EndpointState{Err: err}
		}
		return reached, errors.Join(failed, err)
	}
	ports, taken := n.proxied.Listen(n.want.host.Forwarded)
	n.taken = len(taken)
	for _, at := range taken {
		reached.Conflicts = append(reached.Conflicts, Conflict{Port: portAt(at), By: "another process on the node"})
	}
	failed = errors.Join(failed, n.setContainers(ctx, cfg, ports, &turns, reached), n.settle(cfg, program))
	failed = errors.Join(failed, n.kernel.apply("", diffGone(n.want.host, n.kernel.space(""))))
	failed = errors.Join(failed, n.kernel.apply("", n.want.host.staleTable6(n.names.table6(), n.kernel.space(""))))
	n.tell()
	reached.Keys = n.Keys()
	n.undone = failed != nil
	return reached, failed
}

// setContainers sets all endpoints, some at once, and notes their states.
func (n *Network) setContainers(ctx context.Context, cfg Config, ports map[string]string, turns *dns.Changes, reached Reached) error {
	states := make([]EndpointState, len(n.want.containers))
	var order []int
	for i, s := range n.want.containers {
		if n.settled(s) {
			states[i] = n.stateOf(s)
		} else {
			order = append(order, i)
		}
	}
	failed := each(ctx, order, func(i int) error {
		states[i] = n.setContainer(n.want.containers[i])
		return states[i].Err
	})
	unheard := n.proxied.Serve(n.proxyTable(cfg, ports), turns)
	if unheard != nil {
		unheard = fmt.Errorf("configure proxy process: %w", unheard)
	}

	for i, s := range n.want.containers {
		if states[i].NetNS == "" {
			states[i].Err = ctx.Err() // it was not begun
		}
		if states[i].Err == nil {
			states[i].Err = unheard
		}
		reached.Endpoints[s.endpoint.Task] = states[i]
	}
	return errors.Join(failed, unheard)
}

// proxyTable is what the proxy has to know of a Config.
func (n *Network) proxyTable(cfg Config, ports map[string]string) *proxy.Table {
	t := &proxy.Table{Upstream: cfg.Upstream, Networks: cfg.Networks, Services: cfg.internalServices(), Ports: ports}
	for _, s := range n.want.containers {
		if _, there := n.proxied.Ports(s.name); there {
			e := s.endpoint
			t.Containers = append(t.Containers, proxy.Container{
				Space: s.name, Path: n.kernel.path(s.name), Service: e.Service, Addresses: e.Addresses, Servers: e.DNS.Servers,
				Self: cfg.resolvesToSelf(e), LocalDomains: e.LocalDomains, LocalAddress: e.LocalAddress,
			})
		}
	}
	return t
}

func portAt(at netip.AddrPort) swarm.Port {
	p := swarm.Port{Published: at.Port(), Protocol: swarm.TCP, ProxyHeader: true}
	if at.Addr().IsValid() {
		p.Address = at.Addr().String()
	}
	return p
}
