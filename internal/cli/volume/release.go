package volume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/manager/status"
)

func releaseCommand(a *cli.App) *cobra.Command {
	cmd := actionCommand(a, "abandon", "release", "Let a service start on another node without its volume's data",
		"A replica can run only on the node that holds its volume. If that node is lost, abandon the volume to\n"+
			"let the replica start on another node with an EMPTY volume. This is the last resort, because\n"+
			"`gitswarm volume failover` and `gitswarm volume restore` bring data back.\nOn a terminal, the command prompts for confirmation.\n\n"+
			"If the original node is still in the cluster, it keeps the old data for one day, and\n"+
			"`gitswarm volume undo` brings it back. If the volume was moved to the lost node and the copy from before the\n"+
			"move still exists, the replica starts with that copy instead.")
	yes := cmd.Flags().BoolP("yes", "y", false, "do not prompt for confirmation")
	release := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !*yes && a.Interactive() {
			if err := confirmRelease(cmd.Context(), a, args[0], cmd.Flag("node").Value.String()); err != nil {
				return err
			}
		}
		return release(cmd, args)
	}
	return cmd
}

// confirmRelease says what a release gives up and which copies could be used instead, and prompts.
func confirmRelease(ctx context.Context, a *cli.App, name, node string) error {
	copies, err := selectVolumes(ctx, a, func(v status.Volume) bool { return v.HasName(name) && v.Dropped == nil && !v.Unrecorded })
	at := slices.IndexFunc(copies, func(v status.Volume) bool { return !isMoved(v) && (node == "" || node == v.Node || node == v.Hostname) })
	if err != nil || at < 0 {
		return err // if there is no such volume, the release says so
	}
	volume, now := copies[at], time.Now()
	outcome := "with an EMPTY volume"
	old := slices.IndexFunc(copies, func(v status.Volume) bool { return isMoved(v) && v.Move.To == volume.Node })
	if old >= 0 && nodeName(copies[old]) != copies[old].Node { // a node that was removed has no hostname
		outcome = fmt.Sprintf("with the OLD data that a move left on %s %s", nodeName(copies[old]), cli.Ago(now, *copies[old].Move.Ended))
	}
	fmt.Fprintf(a.Stderr, "%s the services of %s will start %s\n", a.Paint.Yellow("warning:"), name, outcome)
	if standby := volume.Standby; standby != nil && standby.Taken != nil {
		fmt.Fprintf(a.Stderr, "  to use the standby copy from %s instead: gitswarm volume failover %s\n", cli.Ago(now, *standby.Taken), name)
	}
	fmt.Fprintf(a.Stderr, "  to look for a backup instead: gitswarm backup ls %s\n", name)
	if !a.Confirm("Give up the data on " + nodeName(volume) + "?") {
		return errors.New("nothing was abandoned")
	}
	return nil
}

// isMoved reports whether v is the copy that a move left behind.
func isMoved(v status.Volume) bool {
	return v.Move != nil && v.Move.Ended != nil && v.Move.Problem == ""
}
