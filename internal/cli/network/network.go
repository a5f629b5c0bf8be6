// Package network has the commands of `gitswarm network`.
package network

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// Command is `gitswarm network`.
func Command(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "network", Short: "Manage shared overlay networks and troubleshoot connectivity",
		Long: "Manage overlay networks that are shared between stacks, and troubleshoot connectivity between services.\n\n" +
			"To attach a stack to a shared network, list the network under `networks:` in its Compose file with\n" +
			"`external: true`. A repository can also declare shared networks in its root gitswarm.yaml:\n" +
			"`networks: [{name: proxy}]`.",
		Example: "  gitswarm network ls\n  gitswarm network create proxy\n  gitswarm network inspect proxy\n  gitswarm network check shop/web shop/db",
	}
	cmd.AddCommand(listCommand(a), inspectCommand(a), checkCommand(a), createCommand(a), removeCommand(a))
	return cmd
}

func listCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "ls", Short: "List networks and the stacks that use them", Example: "  gitswarm network ls -o wide", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			networks := []status.Network{}
			return a.List(cmd, "/v1/networks", &networks, func(wide bool) { writeNetworks(a, networks, wide) })
		},
	})
}

func writeNetworks(a *cli.App, networks []status.Network, wide bool) {
	heads := []string{"NETWORK", "SUBNET", "STACKS", "NOTE"}
	if wide {
		heads = append(heads, "VNI", "GATEWAY", "IP RANGE", "LABELS")
	}
	list := a.Table(heads...)
	for _, network := range networks {
		cells := []string{network.ID, subnetsOf(network), cli.OrDash(strings.Join(network.Stacks, ", ")), cli.OrDash(noteOf(network))}
		if wide {
			cells = append(cells, strconv.Itoa(int(network.VNI)), gatewaysOf(network), cli.OrDash(network.IPRange), cli.OrDash(cli.FormatLabels(network.Labels)))
		}
		list.Add(cells...)
	}
	list.Write(a.Stdout)
}

// noteOf: "internal, encrypted, of source stacks".
func noteOf(network status.Network) string {
	var notes []string
	if network.Internal {
		notes = append(notes, "internal")
	}
	if network.Encrypted {
		notes = append(notes, "encrypted")
	}
	if network.Strict {
		notes = append(notes, "strict")
	}
	switch {
	case network.Leaving:
		notes = append(notes, "no longer declared; removed once unused")
	case network.Source != "":
		notes = append(notes, "declared by source "+network.Source)
	}
	return strings.Join(notes, ", ")
}

func inspectCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "inspect NETWORK", Short: "Show a network and its services and tasks", Args: cobra.ExactArgs(1),
		Long: "Show a network and the services and tasks attached to it, with their IP addresses and nodes. Refer to a\n" +
			"stack's own network as STACK/NETWORK.",
		Example: "  gitswarm network inspect proxy\n  gitswarm network inspect shop/default -o yaml",
		RunE: func(cmd *cobra.Command, args []string) error {
			var network status.Network
			return a.List(cmd, pathOf(args[0]), &network, func(bool) {
				writeNetworks(a, []status.Network{network}, true)
				fmt.Fprintln(a.Stdout)
				services := a.Table("SERVICE", "VIRTUAL ADDRESS")
				for _, service := range network.Services {
					services.Add(service.ID, cli.OrDash(both(service.VIP, service.VIPv6)))
				}
				services.Write(a.Stdout)
				fmt.Fprintln(a.Stdout)
				tasks := a.Table("TASK", "ADDRESS", "NODE", "STATE")
				for _, task := range network.Tasks {
					tasks.Add(task.ID, both(task.IP, task.IPv6), cli.OrDash(task.Hostname), task.State)
				}
				tasks.Write(a.Stdout)
			})
		},
	})
}

// pathOf is where a network is answered. A slash in its name would be one
// of the path.
func pathOf(name string) string {
	return "/v1/networks/" + url.PathEscape(swarm.NetworkID(name).Flat())
}

const notAttached = "only stack services can attach to networks"

func createCommand(a *cli.App) *cobra.Command {
	var request control.NetworkRequest
	var labels, subnets, ranges, gateways, reserved []string
	var six bool
	cmd := &cobra.Command{
		Use: "create NAME", Short: "Create a shared overlay network", Args: cobra.ExactArgs(1),
		Long: "Create an overlay network that stacks can share. If any stacks are waiting for this network, gitswarm\n" +
			"continues to deploy them automatically.\n\n" +
			"With --ipv6, pass --subnet, --ip-range and --gateway twice, once for IPv4 and once for IPv6.\n\n" +
			"With --strict, a service accepts connections only from the services listed under\n" +
			"`x-gitswarm: {allow: […]}` in its Compose file.",
		Example: "  gitswarm network create proxy\n" +
			"  gitswarm network create backend --internal --subnet 10.20.0.0/16 --ip-range 10.20.1.0/24 --label team=data\n" +
			"  gitswarm network create public --ipv6 --subnet 10.21.0.0/16 --subnet 2001:db8:21::/64\n" +
			"  gitswarm network create vault --encrypted --strict\n" +
			"  gitswarm network create office --subnet 10.22.0.0/24 --aux-address printer=10.22.0.9",
		RunE: func(cmd *cobra.Command, args []string) error {
			request.Name, request.Labels = args[0], map[string]string{}
			for _, label := range labels {
				name, value, _ := strings.Cut(label, "=")
				request.Labels[name] = value
			}
			for _, address := range reserved {
				request.Reserved = append(request.Reserved, address[strings.Index(address, "=")+1:])
			}
			var ipv6 status.NetworkIPv6
			err := errors.Join(byFamily("--subnet", subnets, &request.Subnet, &ipv6.Subnet),
				byFamily("--ip-range", ranges, &request.IPRange, &ipv6.IPRange), byFamily("--gateway", gateways, &request.Gateway, &ipv6.Gateway))
			if err != nil {
				return err
			}
			if six {
				request.IPv6 = &ipv6
			} else if ipv6 != (status.NetworkIPv6{}) {
				return errors.New("an IPv6 address requires --ipv6")
			}
			if request.Attachable {
				fmt.Fprintln(a.Stderr, "--attachable has no effect: "+notAttached)
			}
			var network status.Network
			if err := a.Post(cmd.Context(), "/v1/networks", request, &network); err != nil {
				return err
			}
			return a.Show(network, func(bool) {
				fmt.Fprintf(a.Stdout, "network %s created, %s; attach a stack with networks: {%[1]s: {external: true}}\n", network.ID, subnetsOf(network))
			})
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&six, "ipv6", false, "enable dual-stack networking: give each container an IPv6 address as well")
	flags.StringArrayVar(&subnets, "subnet", nil, "subnet in CIDR notation (default: a free subnet from the cluster's address pool)")
	flags.StringArrayVar(&ranges, "ip-range", nil, "range within the subnet to allocate container addresses from (default: the whole subnet)")
	flags.StringArrayVar(&gateways, "gateway", nil, "gateway address (default: the first address of the subnet)")
	flags.StringArrayVar(&reserved, "aux-address", nil, "reserve an address so that it is not assigned to a container, as [NAME=]ADDRESS; can be repeated")
	flags.BoolVar(&request.Internal, "internal", false, "restrict external access: containers cannot reach other networks or the internet through this network")
	flags.BoolVar(&request.Encrypted, "encrypted", false, "encrypt traffic between nodes with WireGuard")
	flags.BoolVar(&request.Strict, "strict", false, "deny connections to a service unless its allow: list permits them")
	flags.BoolVar(&request.Attachable, "attachable", false, "has no effect: "+notAttached)
	flags.IntVar(&request.MTU, "mtu", 0, "MTU in bytes (default: the largest that fits the nodes' links)")
	flags.StringArrayVar(&labels, "label", nil, "network label as NAME=VALUE; can be repeated")
	return a.ListFlags(cmd)
}

// byFamily sorts what a flag was given into its IPv4 and its IPv6 value.
func byFamily(flag string, values []string, four, six *string) error {
	for _, value := range values {
		to := four
		if strings.Contains(value, ":") {
			to = six
		}
		if *to != "" {
			return fmt.Errorf("%s is given twice: %s and %s", flag, *to, value)
		}
		*to = value
	}
	return nil
}

// both: "10.0.0.2, fd12:3456:789a::a00:2", or the one that there is.
func both(four, six string) string {
	if six == "" {
		return four
	}
	return four + ", " + six
}

func subnetsOf(network status.Network) string {
	if network.IPv6 == nil {
		return network.Subnet
	}
	return both(network.Subnet, network.IPv6.Subnet)
}

func gatewaysOf(network status.Network) string {
	if network.IPv6 == nil {
		return network.Gateway
	}
	return both(network.Gateway, network.IPv6.Gateway)
}

func removeCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "rm NETWORK…", Short: "Remove unused shared networks", Args: cobra.MinimumNArgs(1),
		Long: "Remove shared networks. You cannot remove a network while a service uses it. If you try, the error\n" +
			"message names that service.",
		Example: "  gitswarm network rm proxy",
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.ForEach(a, args, func(client *cli.Client, name string) (done control.Done, err error) {
				return done, client.Call(cmd.Context(), http.MethodDelete, pathOf(name), nil, nil, "", &done)
			})
		},
	})
}
