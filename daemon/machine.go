package daemon

import (
	"context"
	"errors"
	"hash/fnv"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	goruntime "runtime"
	"strconv"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/util/build"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/nodeagent/network"
	"github.com/gitswarm/gitswarm/nodeagent/network/addresses"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// openNode opens the node's containers and its network. Daemons with other
// data folders on the same machine have other names for both. While the machine lacks
// what containers need, lacks is told again and again.
func openNode(ctx context.Context, config Config, lacks func(context.Context, error)) (*runtime.Runtime, *network.Network, error) {
	wanted := config.containers()
	if err := awaitRequirements(ctx, wanted, lacks); err != nil {
		return nil, nil, err
	}
	containers, err := runtime.Open(ctx, wanted)
	if err != nil {
		return nil, nil, err
	}
	_, port, _ := net.SplitHostPort(config.APIListen)
	api, _ := net.LookupPort("tcp", port) // whoever listens there says what is wrong with it
	links, err := network.Open(ctx, network.Options{
		Dir: filepath.Join(config.DataDir, "network"), RunDir: config.RunDir, Prefix: config.networkPrefix(), Log: config.Log,
		Balancing: network.Balancing(config.Balancing), API: uint16(api), Proxy: []string{proxyArgument},
		ProxyCrashed: config.crashHandler(proxyArgument), Autolocked: config.isAutolocked,
	})
	if err != nil {
		return nil, nil, errors.Join(err, containers.Close())
	}
	return containers, links, nil
}

func (c Config) isAutolocked() bool {
	_, err := seal.Open(c.keysFile(), nil)
	return errors.Is(err, seal.ErrLocked)
}

// networkPrefix begins the names of the daemon's links and nftables tables.
func (c Config) networkPrefix() string {
	if name := c.instance(); name != "" {
		return "g" + name[1:4]
	}
	return "gs"
}

// containers says how the daemon runs containers.
func (c Config) containers() runtime.Config {
	return runtime.Config{
		Dir: c.DataDir, RunDir: c.RunDir, Namespace: "gitswarm" + c.instance(), Log: c.Log,
		Socket: c.Containerd, Runner: c.Runtime, CredentialsFile: c.RegistryConfig, ShimCrashed: c.crashHandler("shim"),
	}
}

// requirementsAgain is how often a machine that lacks a program is looked at.
const requirementsAgain = 5 * time.Second

// awaitRequirements waits until the machine has what containers need. Meanwhile the
// daemon goes on: a manager keeps its part of the quorum, and answers.
func awaitRequirements(ctx context.Context, config runtime.Config, lacks func(context.Context, error)) error {
	for said := false; ; said = true {
		err := runtime.Check(ctx, config)
		if err == nil || !errors.Is(err, runtime.ErrMissing) {
			return err
		}
		if !said {
			config.Log.Error("this node cannot run containers until its requirements are met", "err", err)
		}
		lacks(ctx, err)
		if sleep.For(ctx, requirementsAgain) != nil {
			return err
		}
	}
}

// instance tells daemons on one machine apart: empty for the one with the
// usual folder, "-" and a hash of the folder for others.
func (c Config) instance() string {
	if c.DataDir == DefaultDataDir {
		return ""
	}
	hash := fnv.New32a()
	hash.Write([]byte(c.DataDir))
	text := strconv.FormatUint(uint64(hash.Sum32()), 36)
	return "-" + ("000000" + text)[len(text):]
}

// describe says what this machine is and has. Without links it can't tell which
// ports are busy.
func describe(links *network.Network, offer Offer, log *slog.Logger) swarm.NodeDescription {
	hostname, _ := os.Hostname() // empty is shown as such
	var busy []swarm.Port
	if links != nil {
		busy, _ = links.Listening() // a machine that can't tell has none to refuse
	}
	var routes []string
	for _, route := range hostRoutes(log) {
		routes = append(routes, route.String())
	}
	return swarm.NodeDescription{
		HostRoutes: routes,
		Hostname:   hostname, OS: goruntime.GOOS, Arch: goruntime.GOARCH, Build: build.Version().Version, BusyPorts: busy, Level: store.Level,
		Labels: offer.Labels, Resources: swarm.Resources{NanoCPUs: int64(goruntime.NumCPU()) * 1e9, Memory: totalMemory(), Generic: offer.Generic},
	}
}

func totalMemory() int64 {
	var info syscall.Sysinfo_t
	if err := syscall.Sysinfo(&info); err != nil {
		return 0
	}
	return int64(info.Totalram) * int64(info.Unit)
}

// hostRoutes are the destinations that this machine reaches; none if they cannot be listed.
func hostRoutes(log *slog.Logger) []netip.Prefix {
	routes, err := addresses.HostRoutes()
	if err != nil {
		log.Warn("failed to read host routes; a new container subnet may overlap them", "err", err)
	}
	return routes
}

// hostSubnets are those of the machine's own addresses: no network may shadow them.
func hostSubnets() []netip.Prefix {
	all, err := net.InterfaceAddrs()
	if err != nil {
		return nil
	}
	var routes []netip.Prefix
	for _, address := range all {
		prefix, err := netip.ParsePrefix(address.String())
		if err == nil && !prefix.Addr().IsLoopback() && !prefix.Addr().IsLinkLocalUnicast() {
			routes = append(routes, prefix.Masked())
		}
	}
	return routes
}
