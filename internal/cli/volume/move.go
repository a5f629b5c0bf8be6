package volume

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func moveCommand(a *cli.App) *cobra.Command {
	var from string
	var stop bool
	var timeout time.Duration
	cmd := &cobra.Command{
		Use: "move STACK/VOLUME|STACK/SERVICE.SLOT NODE", Short: "Migrate a volume and its services to another node",
		Long: "Migrate a volume to another node. gitswarm copies the files while the services that use the volume\n" +
			"run. It then stops the services, sends what has changed, and starts them on the new node. If that node has\n" +
			"a standby copy, only the changes are sent. If the services mount other volumes, they move too.\n\n" +
			"To move the data of one replica, name the replica. If other replicas use\n" +
			"the same copy, they stay and keep running. A member of a quorum group stops only while the others are healthy.\n\n" +
			"The old node retains its copy for one day. `gitswarm volume ls` lists the copy, and\n" +
			"`gitswarm volume rm STACK/VOLUME --node NODE` deletes it sooner.\n\n" +
			"If you press Ctrl-C, a disk fills up or a node is lost, gitswarm cancels the move, and the services\n" +
			"run on the original node with all of their data. If you close the terminal, the move continues, and\n" +
			"you can follow its progress with `gitswarm volume ls`.",
		Example: "  gitswarm volume move shop/db-data w2\n  gitswarm volume move shop/db.2 w3\n  gitswarm volume move shop/db-data --cancel",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := a.Client()
			if err != nil {
				return err
			}
			source, err := findSource(cmd.Context(), a, args[0], from)
			switch {
			case err != nil:
				return err
			case stop && len(args) == 1:
				return cancelMove(cmd.Context(), a, client, source)
			case stop:
				return errors.New("--cancel takes only the volume, not a node")
			case len(args) == 1:
				return fmt.Errorf("a target node is required to move %s; run `gitswarm node ls` to list the nodes", args[0])
			}
			body := map[string]any{"volume": source.volume, "to": args[1]}
			if source.node != "" {
				body["from"] = source.node
			}
			if source.slot != 0 {
				body["slot"] = source.slot
			}
			fmt.Fprintf(a.Stderr, "checking capacity and pulling images on %s\n", args[1])
			var done control.Done
			if err := client.Post(cmd.Context(), "/v1/volumes/move", body, &done); err != nil {
				return err
			}
			fmt.Fprintln(a.Stderr, done.Text)
			return followMove(cmd.Context(), a, client, source, timeout)
		},
	}
	cmd.Flags().StringVar(&from, "from", "", "source `NODE`, if several nodes have a volume with this name")
	cmd.Flags().BoolVar(&stop, "cancel", false, "cancel a move in progress")
	cmd.Flags().DurationVar(&timeout, "timeout", 10*time.Minute, "maximum time to wait for the services after the volume has moved")
	return cmd
}

func cancelMove(ctx context.Context, a *cli.App, client *cli.Client, source moveSource) error {
	body := map[string]string{"volume": source.volume}
	if source.node != "" {
		body["node"] = source.node
	}
	var done control.Done
	if err := client.Post(ctx, "/v1/volumes/stop-move", body, &done); err != nil {
		return err
	}
	fmt.Fprintln(a.Stdout, done.Text)
	return nil
}

// cancelTimeout limits the request that cancels a move after an interrupt.
const cancelTimeout = 10 * time.Second

// followMove prints the progress of a move until the volume's services run on the target node.
// Canceling ctx cancels the move.
func followMove(ctx context.Context, a *cli.App, client *cli.Client, source moveSource, timeout time.Duration) error {
	name, live := source.volume, cli.IsTerminal(a.Stderr)
	last := ""
	for {
		volume, err := movingVolume(ctx, a, source)
		if err == nil && volume.Move == nil {
			if live {
				fmt.Fprintln(a.Stderr)
			}
			return finishSplit(ctx, a, volume, source.slot, timeout)
		}
		interrupted := ctx.Err() != nil
		if err == nil && volume.Move.Ended == nil {
			if text := moveProgress(*volume.Move); live {
				fmt.Fprint(cli.Raw(a.Stderr), "\r\033[K")
				fmt.Fprintf(a.Stderr, "%s: %s", name, text)
			} else if stage := moveStage(*volume.Move) + volume.Move.Waiting; stage != last {
				fmt.Fprintf(a.Stderr, "%s: %s\n", name, text)
				last = stage
			}
			interrupted = sleep.For(ctx, cli.WatchInterval) != nil
		}
		if live && (interrupted || err != nil || volume.Move.Ended != nil) {
			fmt.Fprintln(a.Stderr)
		}
		switch {
		case interrupted:
			ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), cancelTimeout)
			defer stop()
			if err := cancelMove(ctx, a, client, source); err != nil {
				return err
			}
			return context.Canceled
		case errors.Is(err, cli.ErrUnreachable) || cli.IsTransient(err): // the move continues; reconnect
			if err := sleep.For(ctx, cli.ReconnectInterval); err != nil {
				continue
			}
		case err != nil:
			return err
		case volume.Move.Ended != nil:
			return finishMove(ctx, a, volume, timeout)
		}
	}
}

// finishMove reports the result of a move and waits for the volume's services to start.
func finishMove(ctx context.Context, a *cli.App, volume status.Volume, timeout time.Duration) error {
	move := volume.Move
	if move.Problem != "" && move.Precopy {
		return fmt.Errorf("volume %s was not moved; it stays on %s: %s", volume.ID, nodeName(volume), move.Problem)
	}
	if move.Problem != "" {
		return fmt.Errorf("volume %s was not moved; its services are restarting on %s: %s", volume.ID, nodeName(volume), move.Problem)
	}
	fmt.Fprintf(a.Stdout, "volume %s is on %s; %s keeps the old copy for one day\n", volume.ID, move.Hostname, nodeName(volume))
	moved, err := selectVolumes(ctx, a, func(v status.Volume) bool { return v.ID == volume.ID && v.Node == move.To })
	if err != nil || len(moved) == 0 {
		return err
	}
	return awaitServices(ctx, a, moved[0], timeout)
}

// finishSplit reports that a replica has its own copy, and waits for it to start.
func finishSplit(ctx context.Context, a *cli.App, volume status.Volume, slot int, timeout time.Duration) error {
	fmt.Fprintf(a.Stdout, "replica %d has its own copy of volume %s on %s\n", slot, volume.ID, nodeName(volume))
	return awaitServices(ctx, a, volume, timeout)
}

// awaitServices waits until the services of a volume are healthy.
func awaitServices(ctx context.Context, a *cli.App, volume status.Volume, timeout time.Duration) error {
	if len(volume.Services) == 0 || strings.Contains(strings.Join(volume.Services, ""), "/") { // shared by several stacks
		return nil
	}
	goal := status.Goal{Stack: swarm.ServiceID(volume.ID).Stack(), Services: volume.Services, Accepted: true}
	goal.After = math.MaxInt32 // a move starts no rollout, so none decides its result
	return cli.AwaitGoal(ctx, a, goal, timeout)
}

// movingVolume returns the copy that moves. If several could be meant, it returns the one whose move
// started last. A split leaves no move on record, so after one it returns the slot's new copy.
func movingVolume(ctx context.Context, a *cli.App, source moveSource) (status.Volume, error) {
	volumes, err := selectVolumes(ctx, a, func(v status.Volume) bool { return v.HasName(source.volume) })
	if err != nil {
		return status.Volume{}, err
	}
	var split status.Volume
	if at := slices.IndexFunc(volumes, func(v status.Volume) bool { return v.Node != source.node && slices.Contains(v.Slots, source.slot) }); at >= 0 {
		split = volumes[at]
		split.Move = nil
	}
	volumes = slices.DeleteFunc(volumes, func(v status.Volume) bool {
		return v.Move == nil || source.node != "" && source.node != v.Hostname && !strings.HasPrefix(v.Node, source.node)
	})
	if len(volumes) == 0 && split.ID != "" {
		return split, nil
	}
	if len(volumes) == 0 {
		return status.Volume{}, fmt.Errorf("volume %s no longer exists on its node (see `gitswarm events`)", source.volume)
	}
	return slices.MaxFunc(volumes, func(v, w status.Volume) int { return v.Move.Began.Compare(w.Move.Began) }), nil
}

// moveStage returns the current stage of move: "precopy", "stopping", "copied" or "checked".
func moveStage(move status.VolumeMove) string {
	switch {
	case move.Precopy:
		return "precopy"
	case move.Checked > 0:
		return "checked"
	case move.Copied > 0:
		return "copied"
	}
	return "stopping"
}

func moveProgress(move status.VolumeMove) string {
	if move.Waiting != "" {
		return move.Waiting
	}
	switch moveStage(move) {
	case "precopy":
		return fmt.Sprintf("%s of %s copied while its services run", bytesize.Text(move.Copied), bytesize.Text(move.Size))
	case "checked":
		return fmt.Sprintf("%s of %s verified", bytesize.Text(move.Checked), bytesize.Text(move.Size))
	case "copied":
		return fmt.Sprintf("%s of %s copied", bytesize.Text(move.Copied), bytesize.Text(move.Size))
	}
	return "stopping its services; " + bytesize.Text(move.Size) + " to copy"
}
