package machine

import (
	"context"
	"encoding/json"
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

// A provisioner installs gitswarm on a remote host and joins it to the cluster.
type provisioner struct {
	*cli.App
	client  *cli.Client
	remote  *remote
	facts   facts
	changed bool

	role, file, advertise string
}

func addCommand(a *cli.App) *cobra.Command {
	add := provisioner{App: a}
	var identity, hostKey string
	cmd := &cobra.Command{
		Use:   "add USER@HOST",
		Short: "Install gitswarm on a host over SSH and join it to this cluster",
		Long: "Install gitswarm on a remote host over SSH and join it to this cluster. USER must be root or have\n" +
			"passwordless sudo. By default, the command installs a copy of the local binaries. To install a different\n" +
			"build, pass --package.\n\n" +
			"The command is idempotent: it skips steps that are already done, so you can run it again to finish an\n" +
			"interrupted installation.\n\n" +
			"The connection uses the local ssh client and your ~/.ssh/config. If the host key is unknown, ssh prompts\n" +
			"you to confirm it. In a script, pass the expected key with --host-key instead. If the host key has\n" +
			"changed, the connection is rejected.",
		Example: "  gitswarm node add root@10.0.0.7\n" +
			"  gitswarm node add --role manager --package dist admin@w2.example.org\n" +
			"  gitswarm node add --host-key SHA256:… --identity ~/.ssh/deploy root@10.0.0.8",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if add.role != swarm.RoleWorker && add.role != swarm.RoleManager {
				return fmt.Errorf("invalid role %q: must be worker or manager", add.role)
			}
			if add.client, err = a.Client(); err != nil {
				return err
			}
			var nodes []status.Node // query the cluster first, so that nothing is installed if there is none
			if err := add.client.Get(cmd.Context(), "/v1/nodes", nil, &nodes); err != nil {
				return err
			}
			if add.remote, err = connect(cmd.Context(), args[0], identity, hostKey, a.Stderr); err != nil {
				return err
			}
			defer add.remote.close()
			if err := add.run(cmd.Context()); err != nil {
				return fmt.Errorf("add %s: %w", args[0], err)
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.StringVar(&add.role, "role", swarm.RoleWorker, "node role: worker or manager")
	f.StringVar(&add.file, "package", "", "deb, rpm or tar.gz file to install, or the output directory of make packages")
	f.StringVar(&add.advertise, "advertise", "", "host[:port] that other nodes use to reach the host, if it has several addresses")
	f.StringVar(&identity, "identity", "", "SSH private key file (default: the keys in ssh-agent and ~/.ssh)")
	f.StringVar(&hostKey, "host-key", noHostKey, "expected fingerprint of the SSH host key, SHA256:…")
	f.Lookup("host-key").DefValue = ""
	return cmd
}

func (a *provisioner) run(ctx context.Context) error {
	if err := a.probeHost(ctx); err != nil {
		return err
	}
	if err := a.facts.checkRequirements(a.remote.destination); err != nil {
		return err
	}
	if a.facts["installed"] == "" {
		a.logStep("installing gitswarm")
		if err := install(ctx, a.remote, a.facts, a.file); err != nil {
			return err
		}
	}
	if a.facts["active"] == "" {
		a.logStep("starting the daemon")
		if _, err := a.remote.run(ctx, nil, a.facts.asRoot(startScript)); err != nil {
			return fmt.Errorf("start the daemon: %w (for details, run `journalctl -u gitswarm` on the host)", err)
		}
	}
	place, err := a.membership(ctx)
	if err != nil {
		return err
	}
	if place.Membership == "none" {
		if err := a.join(ctx); err != nil {
			return err
		}
		if place, err = a.membership(ctx); err != nil {
			return err
		}
	}
	return a.reportResult(ctx, place)
}

// startScript starts the daemon and waits up to 15 seconds for it to respond.
const startScript = `systemctl daemon-reload
systemctl enable --now gitswarm.service 2>&1 || exit
for i in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15; do
	gitswarm machine show >/dev/null 2>&1 && exit
	sleep 1
done
exec gitswarm machine show`

func (a *provisioner) logStep(text string) {
	a.changed = true
	fmt.Fprintf(a.Stderr, "%s: %s\n", a.remote.destination, text)
}

func (a *provisioner) probeHost(ctx context.Context) error {
	text, err := a.remote.run(ctx, nil, probeScript)
	a.facts = parseFacts(text)
	return err
}

// membership returns the cluster membership reported by the remote daemon.
func (a *provisioner) membership(ctx context.Context) (place status.Place, err error) {
	text, err := a.remote.run(ctx, nil, a.facts.asRoot("gitswarm machine show -o json"))
	if err != nil {
		return place, fmt.Errorf("query the remote daemon: %w (if the host has an older version, upgrade it or run `gitswarm join` there)", err)
	}
	if err := json.Unmarshal([]byte(text), &place); err != nil {
		return place, fmt.Errorf("parse the remote daemon's response: %w", err)
	}
	return place, nil
}

// join runs `gitswarm doctor` on the host and, if it passes, joins the host to the cluster. The
// token is passed on stdin because other users of the host can read command lines.
func (a *provisioner) join(ctx context.Context) error {
	if text, err := a.remote.run(ctx, nil, a.facts.asRoot("gitswarm doctor")); err != nil {
		return fmt.Errorf("the host cannot run containers yet; fix these problems and run the command again:\n%s", strings.TrimSpace(text))
	}
	var token control.JoinToken
	if err := a.client.Post(ctx, "/v1/cluster/join-token", map[string]any{"role": a.role, "rotate": false}, &token); err != nil {
		return err
	}
	words := strings.Fields(token.Command)
	if len(words) == 0 {
		return errors.New("the cluster did not return a manager address")
	}
	a.logStep("joining the cluster as " + a.role)
	command := "gitswarm join --token-file /dev/stdin " + quote(words[len(words)-1])
	if a.advertise != "" {
		command += " --advertise " + quote(a.advertise)
	}
	if _, err := a.remote.run(ctx, strings.NewReader(token.Token), a.facts.asRoot(command)); err != nil {
		return fmt.Errorf("join the cluster: %w", err)
	}
	return nil
}

// reportResult prints the host's role in the cluster, or returns an error if it is in another
// cluster or has a different role than requested.
func (a *provisioner) reportResult(ctx context.Context, place status.Place) error {
	var nodes []status.Node
	if err := a.client.Get(ctx, "/v1/nodes", nil, &nodes); err != nil {
		return err
	}
	i := slices.IndexFunc(nodes, func(node status.Node) bool { return node.ID == place.Node })
	switch {
	case place.Membership != swarm.RoleWorker && place.Membership != swarm.RoleManager:
		return errors.New(place.Text)
	case i < 0:
		return fmt.Errorf("the host belongs to another cluster, %s; run `gitswarm leave` on it first", place.Cluster)
	case nodes[i].Role != a.role:
		verb := map[string]string{swarm.RoleManager: "promote", swarm.RoleWorker: "demote"}[a.role]
		return fmt.Errorf("the host is already a %s in this cluster; run `gitswarm node %s %s` to make it a %s", nodes[i].Role, verb, nodes[i].Hostname, a.role)
	case a.changed:
		fmt.Fprintf(a.Stdout, "%s joined as %s\n", nodes[i].Hostname, a.role)
	default:
		fmt.Fprintf(a.Stdout, "%s is already a %s in this cluster; nothing was changed\n", nodes[i].Hostname, a.role)
	}
	return nil
}
