package node

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func nodeDrainCommand(a *cli.App) *cobra.Command {
	var wait, yes, keepVolumes bool
	var timeout time.Duration
	cmd := &cobra.Command{
		Use: "drain NODE…", Short: "Move all tasks off nodes, for example for maintenance", Args: cobra.MinimumNArgs(1),
		Long: "Move all tasks to other nodes, for example before maintenance or a reboot. If a service can run an extra\n" +
			"replica, the old one stops only after its replacement is healthy; otherwise it stops first. If no other\n" +
			"node has the memory, CPU or label that a task requires, the task keeps running on this node until another\n" +
			"node can take it. Run `gitswarm ps` to see what is missing.\n\n" +
			"Volumes move with their replicas: they are copied while the replicas run,\n" +
			"which then stop briefly. For a quick reboot of a node with large volumes, pass --keep-volumes.\n" +
			"Replicas with data in volumes then stop and wait for the node.\n\n" +
			"Some replicas are stopped instead of moved. If a volume that stays, a host port or max_replicas_per_node\n" +
			"prevents a replica from running elsewhere, gitswarm will stop it until you run `gitswarm node activate`. If a\n" +
			"replica still runs an older revision because the newer one failed there, gitswarm will stop it permanently.\n\n" +
			"A running job, pre_start step, cron job or one-off command may finish first. The services that a job or\n" +
			"step depends on stay in place until then. To interrupt a job, run `gitswarm stop` for its stack.\n\n" +
			"A member of a quorum group stops only while the other members are healthy. If every other node has a member,\n" +
			"it stays with its volume and is stopped until the node is activated. So is a service that looks like one.\n\n" +
			"Before it drains the node, the command lists the volumes that move and the replicas that will be stopped.\n" +
			"Replicas with data in a host directory stop and wait, because it cannot move. On a terminal,\n" +
			"the command then prompts for confirmation; otherwise it only prints a warning.",
		Example: "  gitswarm node drain w2 --wait\n  gitswarm node activate w2",
		RunE: func(cmd *cobra.Command, args []string) error {
			body, query := map[string]any{"availability": swarm.NodeDrained}, url.Values{}
			if len(args) > 1 {
				query.Set("with", strings.Join(args, ","))
			}
			if keepVolumes {
				body["keepVolumes"], query["keepVolumes"] = true, []string{"true"}
			}
			nodes, err := confirmDrain(cmd.Context(), a, args, query, yes)
			if err == nil && !keepVolumes && len(nodes) == len(args) {
				err = pauseTogether(cmd.Context(), a, nodes)
			}
			if err == nil {
				err = postEach(cmd.Context(), a, args, "/availability", body)
			}
			if err != nil || !wait {
				return err
			}
			return awaitEmpty(cmd.Context(), a, args, timeout)
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not prompt for confirmation")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until no tasks are running on the nodes and their volumes and the floating IP have moved")
	cmd.Flags().BoolVar(&keepVolumes, "keep-volumes", false, "leave volumes on the nodes, and stop the replicas that use them")
	cmd.Flags().DurationVar(&timeout, "timeout", 10*time.Minute, "maximum time to wait")
	return a.ListFlags(cmd)
}

// pauseTogether pauses nodes that are drained together, so that no volume moves from one to another.
func pauseTogether(ctx context.Context, a *cli.App, nodes []status.Node) error {
	if len(nodes) < 2 || !slices.ContainsFunc(nodes, func(n status.Node) bool { return len(n.Moves)+len(n.MustStop) > 0 }) {
		return nil
	}
	for _, node := range nodes {
		if node.Availability != string(swarm.NodeActive) {
			continue
		}
		if err := a.Post(ctx, "/v1/nodes/"+node.ID+"/availability", map[string]any{"availability": swarm.NodePaused}, &control.Done{}); err != nil {
			return err
		}
	}
	return nil
}

// awaitEmpty waits until no task runs on nodes, and no volume is moving off them.
func awaitEmpty(ctx context.Context, a *cli.App, nodes []string, timeout time.Duration) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	ends := time.Now().Add(timeout)
	for _, name := range nodes {
		var waits []string
		for watched := make(map[string]bool); ; {
			var node status.Node
			if err := client.Get(ctx, "/v1/nodes/"+url.PathEscape(name), url.Values{"keepVolumes": {"true"}}, &node); err != nil {
				return err
			}
			moving, err := countMoves(ctx, a, client, node.ID, watched)
			if err != nil {
				return err
			}
			if node.Tasks+moving+len(node.Waits) == 0 && (node.FloatingIP == nil || !node.FloatingIP.Busy) {
				break
			}
			for _, wait := range node.Waits {
				if !slices.Contains(waits, wait) {
					fmt.Fprintf(a.Stderr, "%s: %s\n", name, wait)
				}
			}
			if waits = node.Waits; time.Now().After(ends) && len(waits) > 0 {
				stack, _, _ := strings.Cut(waits[0], "/")
				return &cli.ExitError{Code: status.CodeTimeout, Err: fmt.Errorf("drain %s: timed out while %s (see `gitswarm status %s`)", name, waits[0], stack)}
			}
			if time.Now().After(ends) && moving > 0 {
				return &cli.ExitError{Code: status.CodeTimeout, Err: fmt.Errorf("drain %s: timed out with %s still moving (see `gitswarm volume ls`)",
					name, cli.Plural(moving, "volume"))}
			}
			if time.Now().After(ends) && node.Tasks == 0 {
				return &cli.ExitError{Code: status.CodeTimeout, Err: fmt.Errorf("drain %s: timed out while it still serves connections to the floating IP (see `gitswarm node ls`)", name)}
			}
			if time.Now().After(ends) {
				return &cli.ExitError{Code: status.CodeTimeout, Err: fmt.Errorf("drain %s: timed out with %s still running (see `gitswarm node ps %s`)",
					name, cli.Plural(node.Tasks, "task"), name)}
			}
			if err := sleep.For(ctx, cli.WatchInterval); err != nil {
				return err
			}
		}
	}
	return nil
}

// countMoves returns the number of volumes that are moving off a node. It warns about a move that has
// failed since an earlier call, which added the volume to watched.
func countMoves(ctx context.Context, a *cli.App, client *cli.Client, node string, watched map[string]bool) (int, error) {
	var volumes []status.Volume
	if err := client.Get(ctx, "/v1/volumes", nil, &volumes); err != nil {
		return 0, err
	}
	moving := 0
	for _, v := range volumes {
		switch {
		case v.Node != node || v.Move == nil || v.Dropped != nil:
		case v.Move.Ended == nil:
			watched[v.ID] = true
			moving++
		case v.Move.Problem != "" && watched[v.ID]:
			delete(watched, v.ID)
			fmt.Fprintf(a.Stderr, "%s volume %s was not moved, so its replicas stop until the node is activated: %s\n", a.Paint.Yellow("warning:"), v.ID, v.Move.Problem)
		}
	}
	return moving, nil
}

// confirmDrain names what a drain of the nodes moves, stops or parts from its data, and asks
// where a person can answer. It returns the nodes that exist.
func confirmDrain(ctx context.Context, a *cli.App, nodes []string, query url.Values, yes bool) (found []status.Node, err error) {
	client, err := a.Client()
	if err != nil {
		return nil, err
	}
	harmed := 0
	for _, name := range nodes {
		var node status.Node
		if err := client.Get(ctx, "/v1/nodes/"+url.PathEscape(name), query, &node); err != nil {
			continue // the drain itself says what is wrong with it
		}
		if found = append(found, node); node.Availability == "drained" {
			node.MustStop = nil
		}
		harmed += len(node.Moves) + len(node.MustStop) + len(node.LeftBehind) + len(node.Waits)
		warn := func(what string, replicas []string) {
			if len(replicas) > 0 {
				fmt.Fprintf(a.Stderr, "%s draining %s %s:\n  %s\n", a.Paint.Yellow("warning:"), name, what, strings.Join(replicas, "\n  "))
			}
		}
		warn("moves these volumes, and stops their services briefly", node.Moves)
		warn("stops these replicas, which cannot run on another node, until "+name+" is back in service", withoutReplicas(node.MustStop, node.KeepRunning))
		warn("leaves these replicas running there until another node can take them", node.KeepRunning)
		warn("has to wait for jobs, quorum groups or copies", node.Waits)
		warn("leaves the data of these replicas on "+name, node.LeftBehind)
	}
	if harmed > 0 && !yes && a.Interactive() && !a.Confirm("Drain anyway?") {
		return nil, fmt.Errorf("nothing was drained")
	}
	return found, nil
}

// withoutReplicas returns the entries, which begin with a replica and a colon, whose replica is not among others.
func withoutReplicas(entries, others []string) []string {
	return slices.DeleteFunc(slices.Clone(entries), func(entry string) bool {
		replica, _, _ := strings.Cut(entry, ":")
		return slices.ContainsFunc(others, func(other string) bool { return strings.HasPrefix(other, replica+":") })
	})
}
