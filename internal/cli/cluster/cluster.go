package cluster

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
)

func clusterCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "cluster", Short: "Configure, upgrade, back up and restore the cluster",
		Example: "  gitswarm cluster inspect\n  gitswarm cluster set --autolock=true",
	}
	cmd.AddCommand(clusterInspectCommand(a), clusterSetCommand(a), rotateKeysCommand(a), authorityCommand(a),
		unlockCommand(a), unlockKeyCommand(a), backupCommand(a), restoreCommand(a), upgradeCommand(a))
	return cmd
}

func clusterInspectCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "inspect", Short: "Show cluster settings", Args: cobra.NoArgs,
		Long: "Show cluster settings. While the cluster's certificate authority (CA) is being replaced with\n" +
			"`gitswarm cluster rotate-ca`, the output also lists the nodes that still need a certificate from the new CA, and\n" +
			"explains what to do about nodes that are down.",
		Example: "  gitswarm cluster inspect\n  gitswarm cluster inspect -o yaml",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var cluster control.Cluster
			return a.List(cmd, "/v1/cluster", &cluster, func(bool) { writeCluster(a, cluster) })
		},
	})
}

func writeCluster(a *cli.App, cluster control.Cluster) {
	name := cli.OrDash(cluster.ID)
	if cluster.Epoch != "" {
		name += " (epoch " + cluster.Epoch + ")"
	}
	authority := "-"
	if last := len(cluster.Pins) - 1; last >= 0 {
		authority = cluster.Pins[last]
		if last > 0 {
			authority += " (replaces " + strings.Join(cluster.Pins[:last], ", ") + ")"
		}
	}
	for _, line := range [][2]string{
		{"cluster", name},
		{"machines", fmt.Sprintf("%s, %s", cli.Plural(cluster.Managers, "manager"), cli.Plural(cluster.Nodes, "node"))},
		{"autolock", onOff(cluster.Autolock)},
		{"certificate expiry", cluster.CertExpiry},
		{"authority", authority},
		{"task history", cli.Plural(cluster.TaskHistory, "finished task") + " per slot"},
		{"history retention", cli.OrDash(cluster.HistoryRetention)},
		{"snapshot interval", fmt.Sprintf("%d log entries", cluster.SnapshotInterval)},
		{"heartbeat", cluster.Heartbeat},
		{"address pool", cmp.Or(strings.Join(cluster.AddressPool, ", "), "default")},
		{"data port", fmt.Sprintf("%d/udp", cluster.DataPort)},
		{"wireguard ports", fmt.Sprintf("%d/udp, %d/udp", cluster.WireGuardPort, cluster.WireGuardPort+1)},
		{"load balancers", cli.OrDash(strings.Join(cluster.LoadBalancers, ", "))},
		{"commit signers", cli.OrDash(strings.Join(cluster.CommitSigners, ", "))},
		{"stack policies", cli.OrDash(strings.Repeat("set (use -o json to show them)", min(len(cluster.Policies), 1)))},
		{"ingress nodes", cmp.Or(cluster.HTTPNodes, "all nodes")},
		{"floating IP", floatingIPOf(cluster)},
		{"TLS certificates", "issued by " + signerOf(cluster)},
		{"traefik labels", onOff(cluster.TraefikLabels)},
		{"encrypt traffic", onOff(cluster.EncryptTraffic)},
		{"rollback on errors", onOff(cluster.RollbackOnErrors)},
		{"build nodes", cmp.Or(cluster.BuildNodes, "all nodes")},
		{"build limits", buildLimitsOf(cluster.BuildSettings)},
		{"build network", buildAccessOf(cluster.BuildSettings)},
		{"key-value limits", kvLimitsOf(cluster.KVLimits)},
		{"OIDC issuer", cli.OrDash(cluster.OIDCIssuer)},
		{"API address", apiListenOf(cluster.RemoteSettings)},
		{"API domain", cli.OrDash(cluster.APIDomain)},
		{"login proxies", loginProxiesOf(cluster.RemoteSettings)},
	} {
		fmt.Fprintf(a.Stdout, "%-18s  %s\n", line[0], line[1])
	}
	writeAwaited(a, cluster.Awaited)
}

func floatingIPOf(cluster control.Cluster) string {
	if cluster.FloatingIP == "" {
		return cli.OrDash("")
	}
	return fmt.Sprintf("%s (nodes: %s, quorum: %s)", cluster.FloatingIP, cmp.Or(cluster.FloatingIPNodes, "all ingress nodes"), onOff(cluster.FloatingIPQuorum))
}

// signerOf is who signs the certificates of host names.
func signerOf(cluster control.Cluster) string {
	if cluster.ACMEURL == "off" || cluster.ACMEURL == "" && cluster.ACMEEmail == "" {
		return "the cluster"
	}
	signer := cmp.Or(cluster.ACMEURL, "Let's Encrypt")
	if cluster.ACMEEABKeyID != "" {
		signer += ", EAB key ID " + cluster.ACMEEABKeyID
	}
	if cluster.ACMEByDNS {
		signer += " (DNS-01 challenge)"
	}
	return signer
}

// writeAwaited says which nodes keep a rotation of the authority from ending.
func writeAwaited(a *cli.App, nodes []status.Awaited) {
	if len(nodes) == 0 {
		return
	}
	fmt.Fprintf(a.Stdout, "\nthe old CA stays trusted until %s a certificate from the new CA:\n", cli.Pick(len(nodes) == 1, "this node has", "these nodes have"))
	list := a.Table("NODE", "ROLE", "STATUS", "SINCE", "WHAT TO DO")
	for _, node := range nodes {
		list.Add(cmp.Or(node.Hostname, node.Node), node.Role, node.State, cli.Ago(time.Now(), node.Since), node.Remedy)
	}
	list.Write(a.Stdout)
}

func onOff(on bool) string {
	if on {
		return "on"
	}
	return "off"
}

func rotateKeysCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "rotate-keys", Short: "Rotate the WireGuard keys of encrypted networks", Args: cobra.NoArgs,
		Long: "Rotate the WireGuard keys of encrypted networks. Connections are not interrupted, because each node\n" +
			"keeps its old key until all other nodes have the new one.\n\n" +
			"gitswarm also rotates these keys automatically, once per certificate validity period.",
		Example: "  gitswarm cluster rotate-keys",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.CallAndShow(a, cmd, http.MethodPost, "/v1/cluster/rotate-keys", nil)
		},
	})
}

func authorityCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "rotate-ca", Short: "Rotate the cluster CA without downtime", Args: cobra.NoArgs,
		Long: "Replace the cluster's certificate authority (CA) without downtime. Nodes get new certificates within\n" +
			"minutes. Once every node has one, the cluster stops trusting the old CA, and join tokens refer to the\n" +
			"new CA. To see which nodes are still waiting for a certificate, run `gitswarm cluster inspect`.\n\n" +
			"Remote users keep access for a grace period of at least half the certificate validity (45 days by\n" +
			"default). When a user runs any command during that period, gitswarm saves the new CA in the user's\n" +
			"context. If the user sets GITSWARM_CA_PIN, the command prints the new pin to replace the old one with.\n" +
			"If you rotate the CA a second time, the grace period ends immediately.",
		Example: "  gitswarm cluster rotate-ca\n  gitswarm cluster inspect   # show pending nodes and the new pin\n" +
			"  gitswarm context add prod --replace --ca-pin sha256:…   # update a context that missed the grace period",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.CallAndShow(a, cmd, http.MethodPost, "/v1/cluster/rotate-ca", nil)
		},
	})
}
