package machine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os/exec"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/internal/sshconn"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// LoginLabel is the node label that holds a node's SSH destination. Operators can change labels, so a
// host that is reached through it gets no secret and supplies no package.
const LoginLabel = "gitswarm.ssh"

// pollTimeout bounds one attempt of Await, because a host that reboots does not close its connections.
const pollTimeout = time.Minute

// A Cluster gives a command both the API and root shells on the nodes.
type Cluster struct {
	App      *cli.App
	Client   *cli.Client
	Identity string        // SSH private key file; optional
	Timeout  time.Duration // of each wait

	serving string // ID of the node behind Client; unknown over HTTPS
	hosts   []*Host
}

// NewCluster returns a Cluster that is configured by flags of cmd. Call Open once they are parsed.
func NewCluster(a *cli.App, cmd *cobra.Command) *Cluster {
	c := &Cluster{App: a, Timeout: 30 * time.Minute}
	cmd.Flags().StringVar(&c.Identity, "identity", "", "SSH private key file (default: the keys in ssh-agent and ~/.ssh)")
	return c
}

// Open connects to the API. The caller must call Close.
func (c *Cluster) Open(ctx context.Context) (err error) {
	if c.Client, err = c.App.Client(); err != nil || strings.HasPrefix(c.Client.Host(), "https:") {
		return err
	}
	var place status.Place
	err = c.Client.Get(ctx, "/v1/machine", nil, &place)
	c.serving = place.Node
	return err
}

// Close ends all SSH connections.
func (c *Cluster) Close() {
	for _, host := range c.hosts {
		host.close()
	}
}

// Serves reports whether the API requests are known to go to node.
func (c *Cluster) Serves(node status.Node) bool { return c.serving == node.ID }

// Nodes lists the nodes.
func (c *Cluster) Nodes(ctx context.Context) (nodes []status.Node, err error) {
	err = c.Client.Get(ctx, "/v1/nodes", nil, &nodes)
	return nodes, err
}

// Node returns the node with a hostname, ID or ID prefix.
func (c *Cluster) Node(ctx context.Context, name string) (node status.Node, err error) {
	err = c.Client.Get(ctx, "/v1/nodes/"+url.PathEscape(name), nil, &node)
	return node, err
}

// Update changes a node's "availability", "role" or "labels".
func (c *Cluster) Update(ctx context.Context, node status.Node, property string, body map[string]any) error {
	return cli.RetryDuringOutage(ctx, func() error {
		return c.Client.Post(ctx, "/v1/nodes/"+node.ID+"/"+property, body, &control.Done{})
	})
}

// Logf reports progress.
func (c *Cluster) Logf(node status.Node, format string, args ...any) {
	fmt.Fprintf(c.App.Stderr, "%s: %s\n", node.Hostname, fmt.Sprintf(format, args...))
}

// Await polls until pending returns nil. If that takes long, it reports what pending returns.
func (c *Cluster) Await(ctx context.Context, pending func(context.Context) error) error {
	const reportInterval = 15 * time.Second
	began := time.Now()
	reported, reportedAt := "", began
	for {
		attempt, cancel := context.WithTimeout(ctx, pollTimeout)
		err := pending(attempt)
		cancel()
		switch {
		case err == nil || ctx.Err() != nil:
			return ctx.Err()
		case time.Since(began) > c.Timeout:
			return &cli.ExitError{Code: status.CodeTimeout, Err: fmt.Errorf("timed out: %w (run the command again to resume)", err)}
		case time.Since(reportedAt) > reportInterval && err.Error() != reported:
			reported, reportedAt = err.Error(), time.Now()
			fmt.Fprintln(c.App.Stderr, "waiting:", reported)
		}
		if err := sleep.For(ctx, cli.WatchInterval); err != nil {
			return err
		}
	}
}

// AwaitReady waits until a node is ready and, if it is a manager, has its vote.
func (c *Cluster) AwaitReady(ctx context.Context, id string) error {
	return c.Await(ctx, func(ctx context.Context) error {
		nodes, err := c.Nodes(ctx)
		if err != nil {
			return err
		}
		var node, leader status.Node
		for _, n := range nodes {
			if n.ID == id {
				node = n
			}
			if n.Leader {
				leader = n
			}
		}
		switch {
		case leader.ID == "":
			return errors.New("the cluster has no leader")
		case node.State != string(swarm.NodeReady):
			return fmt.Errorf("%s is not ready", cmp.Or(node.Hostname, id))
		case node.Role == swarm.RoleManager && node.Raft != "voter" && leader.Raft != "": // earlier releases do not report it
			return fmt.Errorf("%s has not caught up with the other managers, which must reach %s", node.Hostname, node.Address)
		}
		return nil
	})
}

// Login opens a root shell on a node, and checks that the host is that node.
func (c *Cluster) Login(ctx context.Context, node status.Node) (*Host, error) {
	gateway := sshGateway(c.Client.Host())
	target := login{destination: destinationOf(node, gateway), identity: c.Identity, hostKey: noHostKey}
	switch {
	case c.Serves(node) && c.Client.Host() == cli.DefaultHost:
		target.local, target.destination = true, node.Hostname
	case c.Serves(node) && gateway != nil:
		target.destination, gateway = gateway.String(), nil
	}
	host, err := c.connect(ctx, target)
	if errors.Is(err, errConnection) && gateway != nil { // the node may have only a private address
		c.Logf(node, "connecting through %s", gateway.Host)
		target.jump = gateway.String()
		host, err = c.connect(ctx, target)
	}
	if err == nil {
		err = host.checkIs(ctx, node)
	}
	if err != nil && !c.Serves(node) {
		err = fmt.Errorf("log in to %s: %w\nTo use another login, run `gitswarm node label %[1]s gitswarm.ssh=USER@HOST`", node.Hostname, err)
	}
	return host, err
}

// sshGateway returns the server of an ssh:// context, or nil.
func sshGateway(host string) *url.URL {
	address, err := url.Parse(host)
	if err != nil || !cli.IsSSH(host) {
		return nil
	}
	address.Path = ""
	return address
}

// destinationOf returns a node's recorded login, or else its address with the gateway's user or root.
func destinationOf(node status.Node, gateway *url.URL) string {
	user := "root"
	if gateway != nil {
		user = cmp.Or(gateway.User.Username(), user)
	}
	address, _, _ := net.SplitHostPort(node.Address) // empty if the node has none
	return cmp.Or(node.Labels[LoginLabel], user+"@"+cmp.Or(address, node.Hostname))
}

// UseManager sends all later API requests to the daemon of a manager, over SSH.
func (c *Cluster) UseManager(ctx context.Context, manager status.Node) error {
	host, err := c.Login(ctx, manager)
	if err != nil {
		return err
	}
	dialer := &sshconn.Dialer{Command: func() *exec.Cmd { return host.command(ctx, host.facts.asRoot("exec gitswarm dial-stdio")) }}
	app := *c.App
	app.Host, app.Dial = "unix://"+manager.Hostname, dialer.Dial
	c.App = &app
	return c.Open(ctx)
}
