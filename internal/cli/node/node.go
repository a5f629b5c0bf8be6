// Package node implements `gitswarm node`: listing, labelling, draining and removing nodes.
package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/stack"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/build"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// Command returns the `gitswarm node` command.
func Command(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "node", Short: "Manage cluster nodes",
		Long:    "Manage cluster nodes. NODE is a node's hostname, ID or ID prefix.",
		Example: "  gitswarm node ls\n  gitswarm node drain w2 --wait\n  gitswarm node promote w3",
	}
	cmd.AddCommand(nodeListCommand(a), nodeTasksCommand(a), nodeInspectCommand(a),
		nodeDrainCommand(a),
		availabilityCommand(a, "pause", swarm.NodePaused, "Stop scheduling new tasks on nodes (cordon); running tasks stay"),
		availabilityCommand(a, "activate", swarm.NodeActive, "Resume scheduling on paused or drained nodes (uncordon)"),
		roleCommand(a, "promote", swarm.RoleManager, "Promote workers to managers"),
		roleCommand(a, "demote", swarm.RoleWorker, "Demote managers to workers, unless too few managers would remain"),
		nodeLabelCommand(a), nodeRemoveCommand(a), rebootCommand(a), replaceCommand(a))
	return cmd
}

func nodeListCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "ls", Short: "List nodes", Example: "  gitswarm node ls -o wide", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			nodes := []status.Node{}
			return a.List(cmd, "/v1/nodes", &nodes, func(wide bool) { writeNodes(a, nodes, wide) })
		},
	})
}

func writeNodes(a *cli.App, nodes []status.Node, wide bool) {
	heads := []string{"ID", "HOSTNAME", "STATUS", "AVAILABILITY", "ROLE", "TASKS", "VERSION", "ADDRESS"}
	if wide {
		heads = append(heads, "SINCE", "CPUS", "MEMORY", "PLATFORM", "LABELS")
	}
	floating := slices.ContainsFunc(nodes, func(n status.Node) bool { return n.FloatingIP != nil })
	if floating {
		heads = append(heads, "FLOATING IP")
	}
	list := a.Table(heads...)
	for _, node := range nodes {
		cells := []string{
			node.ID, cli.OrDash(node.Hostname), node.State, node.Availability, nodeRole(node),
			strconv.Itoa(node.Tasks), cli.OrDash(build.Display(node.Build)), cli.OrDash(node.Address),
		}
		if wide {
			cells = append(cells, cli.Ago(time.Now(), node.Since), fmt.Sprintf("%.3g", float64(node.NanoCPUs)/1e9),
				bytesize.Text(node.Memory), node.OS+"/"+node.Arch, cli.OrDash(cli.FormatLabels(node.Labels)))
		}
		if node.FloatingIP != nil {
			cells = append(cells, node.FloatingIP.Role)
		} else if floating {
			cells = append(cells, cli.OrDash(""))
		}
		list.Add(cells...)
	}
	list.Write(a.Stdout)
}

// nodeRole is leader, manager or worker.
func nodeRole(node status.Node) string {
	if node.Leader {
		return "leader"
	}
	return cli.OrDash(node.Role)
}

func nodeTasksCommand(a *cli.App) *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use: "ps [NODE…]", Short: "List the tasks on the given nodes, or on all nodes",
		Example: "  gitswarm node ps w2\n  gitswarm node ps w1 w2 --all",
		RunE: func(cmd *cobra.Command, args []string) error {
			tasks, err := tasksOn(cmd.Context(), a, args, all)
			if err != nil {
				return err
			}
			return a.Show(tasks, func(wide bool) { stack.TaskTable(a, time.Now(), tasks, wide).Write(a.Stdout) })
		},
	}
	cmd.Flags().BoolVarP(&all, "all", "a", false, "include finished tasks")
	return a.ListFlags(cmd)
}

// tasksOn lists the tasks of nodes, node by node.
func tasksOn(ctx context.Context, a *cli.App, nodes []string, all bool) ([]status.Task, error) {
	client, err := a.Client()
	if err != nil {
		return nil, err
	}
	if len(nodes) == 0 {
		nodes = []string{""}
	}
	tasks := []status.Task{}
	for _, node := range nodes {
		query := url.Values{"all": {strconv.FormatBool(all)}}
		if node != "" {
			query.Set("node", node)
		}
		var found []status.Task
		if err := client.Get(ctx, "/v1/tasks", query, &found); err != nil {
			return nil, err
		}
		tasks = append(tasks, found...)
	}
	return tasks, nil
}

func nodeInspectCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "inspect NODE…", Short: "Show node details and tasks", Args: cobra.MinimumNArgs(1),
		Example: "  gitswarm node inspect w2\n  gitswarm node inspect w1 w2 -o yaml",
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := a.Client()
			if err != nil {
				return err
			}
			nodes := make([]inspectedNode, len(args))
			for i, name := range args {
				if nodes[i], err = inspectNode(cmd.Context(), client, name); err != nil {
					return err
				}
			}
			var value any = nodes
			if len(nodes) == 1 {
				value = nodes[0]
			}
			tasks, err := tasksOn(cmd.Context(), a, args, false)
			if err != nil {
				return err
			}
			return a.Show(value, func(wide bool) {
				var listed []status.Node
				for _, node := range nodes {
					listed = append(listed, node.Node)
				}
				writeNodes(a, listed, wide)
				for _, node := range nodes {
					writeNodeFacts(a, node.Node)
					writePeers(a, node)
				}
				fmt.Fprintln(a.Stdout)
				stack.TaskTable(a, time.Now(), tasks, wide).Write(a.Stdout)
			})
		},
	})
}

// inspectedNode is a node with those that it reaches on encrypted networks.
type inspectedNode struct {
	status.Node
	Peers        []control.Peer `json:"peers,omitempty"`
	PeersProblem string         `json:"peersProblem,omitempty"` // why it does not tell them
}

func inspectNode(ctx context.Context, c *cli.Client, name string) (node inspectedNode, err error) {
	path := "/v1/nodes/" + url.PathEscape(name)
	if err := c.Get(ctx, path, nil, &node.Node); err != nil {
		return node, err
	}
	err = c.Get(ctx, path+"/peers", nil, &node.Peers)
	var failed *failure.Failure
	switch {
	case ctx.Err() != nil:
		return node, ctx.Err()
	case errors.As(err, &failed) && failed.Status == http.StatusNotFound: // the leader, upgraded last, may not know of peers yet
	case err != nil:
		node.PeersProblem = err.Error()
	}
	return node, nil
}

func writeNodeFacts(a *cli.App, node status.Node) {
	fmt.Fprintf(a.Stdout, "\n%s  %s since %s, joined %s, %s/%s, %.3g CPUs, %s\n", a.Paint.Bold(cli.OrDash(node.Hostname)),
		a.Paint.State(node.State), cli.Ago(time.Now(), node.Since), cli.Ago(time.Now(), node.Joined), node.OS, node.Arch,
		float64(node.NanoCPUs)/1e9, bytesize.Text(node.Memory))
	for _, fact := range [][2]string{
		{"labels", cli.FormatLabels(node.Labels)}, {"engine labels", cli.FormatLabels(node.EngineLabels)},
		{"generic", strings.Join(node.Generic, ", ")}, {"data path", node.DataPath},
		{"paths", strings.Join(node.Paths, "\n         ")},
		{"port conflict", strings.Join(node.NoHosts, "\n                 ")},
		{"floating IP", floatingIPFact(node)},
	} {
		if fact[1] != "" {
			fmt.Fprintf(a.Stdout, "  %s: %s\n", fact[0], fact[1])
		}
	}
}

func floatingIPFact(node status.Node) string {
	f := node.FloatingIP
	if f == nil {
		return ""
	}
	return strings.TrimSuffix(fmt.Sprintf("%s, %s: %s", f.Address, f.Role, f.Problem), ": ")
}

// writePeers lists whom a node reaches on encrypted networks.
func writePeers(a *cli.App, node inspectedNode) {
	if node.PeersProblem != "" {
		fmt.Fprintf(a.Stdout, "  %s: %s\n", a.Paint.State("unknown"), node.PeersProblem)
	}
	if len(node.Peers) == 0 {
		return
	}
	fmt.Fprintln(a.Stdout)
	list := a.Table("PEER", "ENDPOINT", "LATEST HANDSHAKE", "RECEIVED", "SENT")
	for _, peer := range node.Peers {
		handshake := "never"
		if peer.Handshake != nil {
			handshake = cli.Ago(time.Now(), *peer.Handshake)
		}
		list.Add(cli.OrDash(peer.Hostname), peer.Endpoint, handshake, bytesize.Text(peer.Received), bytesize.Text(peer.Sent))
	}
	list.Write(a.Stdout)
}

// postEach posts the same body to a path of each node.
func postEach(ctx context.Context, a *cli.App, nodes []string, path string, body any) error {
	return cli.ForEach(a, nodes, func(client *cli.Client, name string) (done control.Done, err error) {
		return done, client.Post(ctx, "/v1/nodes/"+url.PathEscape(name)+path, body, &done)
	})
}

func availabilityCommand(a *cli.App, verb string, wanted swarm.Availability, short string) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: verb + " NODE…", Short: short, Args: cobra.MinimumNArgs(1),
		Example: "  gitswarm node " + verb + " w2",
		RunE: func(cmd *cobra.Command, args []string) error {
			return postEach(cmd.Context(), a, args, "/availability", map[string]any{"availability": wanted})
		},
	})
}

func roleCommand(a *cli.App, verb, role, short string) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: verb + " NODE…", Short: short, Args: cobra.MinimumNArgs(1),
		Example: "  gitswarm node " + verb + " w2 w3",
		RunE: func(cmd *cobra.Command, args []string) error {
			if role == swarm.RoleWorker {
				warnOfTwoManagers(cmd.Context(), a, args)
			}
			return postEach(cmd.Context(), a, args, "/role", map[string]any{"role": role})
		},
	})
}

func nodeLabelCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "label NODE… NAME=VALUE… NAME-…", Short: "Add or remove node labels", Args: cobra.MinimumNArgs(2),
		Long: "Add node labels (NAME=VALUE) or remove them (NAME-). Placement constraints refer to them as\n" +
			"node.labels.NAME. If the node no longer satisfies a task's constraints after the change, gitswarm\n" +
			"reschedules the task on another node.",
		Example: "  gitswarm node label w2 zone=eu disk=ssd\n  gitswarm node label w1 w2 zone-",
		RunE: func(cmd *cobra.Command, args []string) error {
			nodes, set, remove, err := splitLabels(args)
			if err != nil {
				return err
			}
			return postEach(cmd.Context(), a, nodes, "/labels", map[string]any{"set": set, "remove": remove})
		},
	})
}

// splitLabels tells nodes, labels to set ("zone=eu") and labels to remove
// ("zone-") apart.
func splitLabels(args []string) (nodes []string, set map[string]string, remove []string, err error) {
	set, remove = map[string]string{}, []string{}
	for _, arg := range args {
		name, value, sets := strings.Cut(arg, "=")
		gone, removes := strings.CutSuffix(arg, "-")
		switch {
		case sets:
			set[name] = value
		case removes:
			remove = append(remove, gone)
		case len(set)+len(remove) > 0:
			return nil, nil, nil, fmt.Errorf("invalid label %q: use NAME=VALUE to set a label or NAME- to remove one", arg)
		default:
			nodes = append(nodes, arg)
		}
	}
	if len(nodes) == 0 || len(set)+len(remove) == 0 {
		return nil, nil, nil, fmt.Errorf("a node and a label are required: gitswarm node label NODE NAME=VALUE")
	}
	return nodes, set, remove, nil
}
