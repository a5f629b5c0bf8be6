package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
)

// beginFlags say how a cluster begins.
type beginFlags struct {
	reachFlags
	autolock, forceNew bool
	certExpiry         time.Duration
	heartbeat          time.Duration
	taskHistory        int
	snapshotInterval   uint64
	addressPool        []string
	dataPort           uint16
	wireguardPort      uint16
}

func (f *beginFlags) add(cmd *cobra.Command) {
	f.reachFlags.add(cmd)
	flags := cmd.Flags()
	flags.BoolVar(&f.autolock, "autolock", false, "require an unlock key each time a manager's daemon starts; the key is printed once")
	flags.BoolVar(&f.forceNew, "force-new-cluster", false, "recover from permanent quorum loss, using only this manager's state")
	flags.DurationVar(&f.certExpiry, "cert-expiry", 0, "validity period of node certificates (default: 90d)")
	flags.DurationVar(&f.heartbeat, "heartbeat", 0, "node heartbeat interval; a node that misses three heartbeats is marked down (default: 800ms)")
	flags.IntVar(&f.taskHistory, "task-history", 0, "number of finished tasks to retain per replica (default: 5)")
	flags.Uint64Var(&f.snapshotInterval, "snapshot-interval", 0, "number of Raft log entries between snapshots (default: 4096)")
	flags.StringSliceVar(&f.addressPool, "address-pool", nil, "CIDR ranges to allocate network subnets from (default: 10.0.0.0/8)")
	flags.Uint16Var(&f.dataPort, "data-port", 0, "UDP port for overlay network traffic between nodes (default: 4789)")
	flags.Uint16Var(&f.wireguardPort, "wireguard-port", 0, "first of two consecutive UDP ports for encrypted (WireGuard) networks (default: 23770)")
}

// given names a flag of a cluster's beginning that was set.
func (f *beginFlags) given(cmd *cobra.Command) string {
	for _, name := range []string{
		"advertise", "listen", "data-path", "autolock", "cert-expiry", "heartbeat", "task-history",
		"snapshot-interval", "address-pool", "data-port", "wireguard-port", "force-new-cluster",
	} {
		if cmd.Flags().Changed(name) {
			return name
		}
	}
	return ""
}

func (f *beginFlags) request() control.BeginRequest {
	request := control.BeginRequest{
		Reach: f.reach(), Autolock: f.autolock, ForceNew: f.forceNew, TaskHistory: f.taskHistory,
		SnapshotInterval: f.snapshotInterval, AddressPool: f.addressPool, DataPort: f.dataPort, WireGuardPort: f.wireguardPort,
	}
	if f.certExpiry > 0 {
		request.CertExpiry = f.certExpiry.String()
	}
	if f.heartbeat > 0 {
		request.Heartbeat = f.heartbeat.String()
	}
	return request
}

// beginCluster begins a cluster if this machine is in none, or anew if that is
// forced. It returns nil where there is nothing to begin.
func beginCluster(ctx context.Context, a *cli.App, cmd *cobra.Command, flags beginFlags, repo string) (*control.Beginner, error) {
	client, err := a.Client()
	if err != nil {
		return nil, err
	}
	client.AwaitStart(ctx)
	var place status.Place
	if err := client.Get(ctx, "/v1/machine", nil, &place); err != nil {
		return nil, err
	}
	set := flags.given(cmd)
	switch {
	case flags.forceNew && set != "force-new-cluster":
		return nil, fmt.Errorf("init: --force-new-cluster keeps the existing settings and cannot be combined with --%s", set)
	case place.Membership == "none" && flags.forceNew:
		return nil, errors.New("init: this host has no cluster state to recover (to start from a backup, run `gitswarm cluster restore`)")
	case place.Membership == "none" || flags.forceNew:
	case place.Membership != "manager":
		return nil, fmt.Errorf("init: %s", place.Text)
	case slices.Contains([]string{"advertise", "listen", "data-path"}, set):
		return nil, fmt.Errorf("init: this node is already a manager; to change its address, set %s in %s and restart the daemon",
			strings.ReplaceAll(set, "-", "_"), cli.DefaultConfigFile)
	case set != "":
		return nil, fmt.Errorf("init: this node is already a manager, and --%s applies only to a new cluster (to change settings, run `gitswarm cluster set`)", set)
	case repo == "":
		return nil, errors.New("init: this node is already a manager (pass --repo URL to add a repository, or run `gitswarm node join-token worker` to add a node)")
	default:
		return nil, nil
	}
	var begun control.Beginner
	if err := client.Post(ctx, "/v1/machine/begin", flags.request(), &begun); err != nil {
		return nil, err
	}
	if flags.listen == "" && !strings.Contains(flags.advertise, ":") && strings.HasSuffix(begun.Address, ":2378") {
		fmt.Fprintln(a.Stderr, "port 2377 is in use, possibly by Docker Swarm; this cluster uses 2378\n"+"run `gitswarm doctor` for the rules that allow container traffic through Docker's firewall")
	}
	return &begun, nil
}

// writeBegun says what began and how other machines join.
func writeBegun(a *cli.App, w io.Writer, begun control.Beginner) {
	fmt.Fprintf(w, "cluster %s: this node is manager %s at %s\n", begun.Cluster, begun.Node, cli.OrDash(begun.Address))
	if begun.UnlockKey != "" {
		fmt.Fprintf(w, "unlock key: %s\n%s\n", begun.UnlockKey, keepKey)
	}
	fmt.Fprintf(w, "to add a node, run %s\n", a.Paint.Cyan("gitswarm node join-token worker"))
}

// noticesTo is where a person reads what belongs to no answer in JSON or YAML.
func noticesTo(a *cli.App) io.Writer {
	if a.Output == "json" || a.Output == "yaml" {
		return a.Stderr
	}
	return a.Stdout
}
