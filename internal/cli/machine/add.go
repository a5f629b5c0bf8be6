package machine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// A Provisioner installs gitswarm on a remote host and joins it to the cluster.
type Provisioner struct {
	*Cluster
	host    *Host
	changed bool

	file, advertise, hostKey string
}

// NewProvisioner returns a Provisioner that is configured by flags of cmd.
func NewProvisioner(a *cli.App, cmd *cobra.Command) *Provisioner {
	p, f := &Provisioner{Cluster: NewCluster(a, cmd)}, cmd.Flags()
	f.StringVar(&p.file, "package", "", "deb, rpm or tar.gz file to install, or the output directory of make packages")
	f.StringVar(&p.advertise, "advertise", "", "host[:port] that other nodes use to reach the host, if it has several addresses")
	f.StringVar(&p.hostKey, "host-key", noHostKey, "expected fingerprint of the SSH host key, SHA256:…")
	f.Lookup("host-key").DefValue = ""
	return p
}

func addCommand(a *cli.App) *cobra.Command {
	var add *Provisioner
	var role string
	cmd := &cobra.Command{
		Use:   "add USER@HOST",
		Short: "Install gitswarm on a host over SSH and join it to this cluster",
		Long: "Install gitswarm on a remote host over SSH and join it to this cluster. USER must be root or have\n" +
			"passwordless sudo. For another port, write ssh://USER@HOST:PORT. The login is saved in the node label\n" +
			"gitswarm.ssh, for upgrades and reboots.\n\n" +
			"By default, the host gets the deb package that is installed on this manager. If there is none, the local\n" +
			"binaries are copied to /usr/local. To install an rpm or a different build, pass --package.\n\n" +
			"The command is idempotent: it skips steps that are already done, so you can run it again to finish an\n" +
			"interrupted installation.\n\n" +
			"The connection uses the local ssh client and your ~/.ssh/config. If the host key is unknown, ssh prompts\n" +
			"you to confirm it. In a script, pass the expected key with --host-key instead. If the host key has\n" +
			"changed, the connection is rejected.",
		Example: "  gitswarm node add root@10.0.0.7\n" +
			"  gitswarm node add --role manager --package dist admin@w2.example.org\n" +
			"  gitswarm node add --host-key SHA256:… --identity ~/.ssh/deploy root@10.0.0.8",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if role != swarm.RoleWorker && role != swarm.RoleManager {
				return fmt.Errorf("invalid role %q: must be worker or manager", role)
			}
			if err := add.Open(cmd.Context()); err != nil {
				return err
			}
			defer add.Close()
			node, err := add.Add(cmd.Context(), args[0], role)
			if err != nil {
				return err
			}
			(&cli.HostWarnings{Node: node.Hostname}).Print(cmd.Context(), a, add.Client)
			return add.reportResult(node, role)
		},
	}
	add = NewProvisioner(a, cmd)
	cmd.Flags().StringVar(&role, "role", swarm.RoleWorker, "node role: worker or manager")
	return cmd
}

// Add makes the host at destination a node, and records its login. A host that is one already keeps its role.
func (a *Provisioner) Add(ctx context.Context, destination, role string) (node status.Node, err error) {
	if _, err := a.Nodes(ctx); err != nil { // so that nothing is installed if there is no cluster
		return node, err
	}
	if a.host, err = a.connect(ctx, login{destination: destination, identity: a.Identity, hostKey: a.hostKey, adding: true}); err != nil {
		return node, err
	}
	if a.hostKey != noHostKey && a.host.rememberHostKey(ctx) != nil {
		fmt.Fprintln(a.App.Stderr, "warning: cannot add the host key to ~/.ssh/known_hosts")
	}
	if err = a.startDaemon(ctx); err == nil {
		node, err = a.ensureJoined(ctx, role)
	}
	if err == nil {
		err = a.Update(ctx, node, "labels", map[string]any{"set": map[string]string{LoginLabel: destination}})
	}
	if err != nil && errors.Is(ctx.Err(), context.Canceled) {
		err = errors.New("interrupted; run the command again to continue")
	}
	if err != nil {
		return node, fmt.Errorf("add %s: %w", destination, err)
	}
	return node, nil
}

func (a *Provisioner) startDaemon(ctx context.Context) error {
	script := startScript
	if a.host.facts["installed"] == "" {
		p, err := a.loadPackage(ctx, a.host.facts, a.file)
		if err != nil {
			return err
		}
		a.logStep("installing " + cli.Pick(p.format == tarball, "gitswarm into /usr/local", "the gitswarm package"))
		if err := a.host.install(ctx, p); err != nil {
			return err
		}
		if p.format != tarball && a.host.facts["unpackaged"] != "" {
			script = switchToPackageScript
		}
	}
	if a.host.facts["active"] == "" {
		a.logStep("starting the daemon")
		if _, err := a.host.Run(ctx, script); err != nil {
			return fmt.Errorf("start the daemon: %w (for details, run `journalctl -u gitswarm` on the host)", err)
		}
	}
	return nil
}

// ensureJoined joins the host unless it is in a cluster, and returns its node in this one.
func (a *Provisioner) ensureJoined(ctx context.Context, role string) (node status.Node, err error) {
	place, err := a.host.Membership(ctx)
	if err != nil {
		return node, fmt.Errorf("%w (if the host has an older version, upgrade it or run `gitswarm join` there)", err)
	}
	removed := a.wasRemoved(ctx, place)
	if removed {
		a.logStep("leaving the cluster that removed this host")
		// Without --force, the daemon refuses if it is still a manager, and volumes are never deleted.
		if _, err := a.host.Run(ctx, "gitswarm leave"); err != nil {
			return node, fmt.Errorf("leave the cluster: %w", err)
		}
	}
	if removed || place.Membership == "none" {
		if err := a.join(ctx, role); err != nil {
			return node, err
		}
		if place, err = a.host.Membership(ctx); err != nil {
			return node, err
		}
	}
	nodes, err := a.Nodes(ctx)
	i := slices.IndexFunc(nodes, func(node status.Node) bool { return node.ID == place.Node })
	switch {
	case err != nil:
		return node, err
	case place.Membership != swarm.RoleWorker && place.Membership != swarm.RoleManager:
		return node, errors.New(place.Text)
	case i < 0:
		return node, fmt.Errorf("the host belongs to another cluster, %s; run `gitswarm leave` on it first", place.Cluster)
	}
	return nodes[i], nil
}

// wasRemoved reports whether a host was removed from its cluster. A manager takes some seconds to notice.
func (a *Provisioner) wasRemoved(ctx context.Context, place status.Place) bool {
	if place.Membership != swarm.RoleManager {
		return place.Membership == string(status.IsRemoved)
	}
	nodes, err := a.Nodes(ctx)
	if err != nil || slices.ContainsFunc(nodes, func(node status.Node) bool { return node.ID == place.Node }) {
		return false
	}
	var cluster struct{ ID string }
	return a.Client.Get(ctx, "/v1/cluster", nil, &cluster) == nil && cluster.ID == place.Cluster
}

// startScript starts the daemon and waits up to a minute for it to respond.
const startScript = `systemctl daemon-reload
systemctl enable --now gitswarm.service 2>&1 || exit
for i in $(seq 60); do
	gitswarm machine show >/dev/null 2>&1 && exit
	sleep 1
done
exec gitswarm machine show`

func (a *Provisioner) logStep(text string) {
	a.changed = true
	fmt.Fprintf(a.App.Stderr, "%s: %s\n", a.host.destination, text)
}

// join runs `gitswarm doctor` on the host and, if it passes, joins the host to the cluster. The
// token is passed on stdin because other users of the host can read command lines.
func (a *Provisioner) join(ctx context.Context, role string) error {
	report, err := a.host.Run(ctx, "gitswarm doctor")
	if err != nil {
		return fmt.Errorf("the host cannot run containers yet; fix these problems and run the command again:\n%s", strings.TrimSpace(report))
	}
	for _, warning := range doctorWarnings(report) { // now, because a closed port can make the join fail
		fmt.Fprintf(a.App.Stderr, "%s %s: %s\n", a.App.Paint.Yellow("warning:"), a.host.destination, warning)
	}
	var token control.JoinToken
	if err := a.Client.Post(ctx, "/v1/cluster/join-token", map[string]any{"role": role, "rotate": false}, &token); err != nil {
		return err
	}
	words := strings.Fields(token.Command)
	if len(words) == 0 {
		return errors.New("the cluster did not return a manager address")
	}
	a.logStep("joining the cluster as " + role)
	command := "gitswarm join --token-file /dev/stdin " + quote(words[len(words)-1])
	if a.advertise != "" {
		command += " --advertise " + quote(a.advertise)
	}
	if _, err := a.host.run(ctx, strings.NewReader(token.Token), a.host.facts.asRoot(command)); err != nil {
		return fmt.Errorf("join the cluster: %w", err)
	}
	return nil
}

// doctorWarnings returns the lines of a report of `gitswarm doctor` whose result is "warn".
func doctorWarnings(report string) (warnings []string) {
	for line := range strings.Lines(report) {
		if words := strings.Fields(line); len(words) > 1 && words[0] == "warn" {
			warnings = append(warnings, strings.Join(words[1:], " "))
		}
	}
	return warnings
}

// reportResult prints the node's role, or returns an error if it is not the requested one.
func (a *Provisioner) reportResult(node status.Node, role string) error {
	switch {
	case node.Role != role:
		verb := cli.Pick(role == swarm.RoleManager, "promote", "demote")
		return fmt.Errorf("the host is already a %s in this cluster; run `gitswarm node %s %s` to make it a %s", node.Role, verb, node.Hostname, role)
	case a.changed:
		fmt.Fprintf(a.App.Stdout, "%s joined as %s\n", node.Hostname, role)
	default:
		fmt.Fprintf(a.App.Stdout, "%s is already a %s in this cluster; nothing was changed on it\n", node.Hostname, role)
	}
	return nil
}
