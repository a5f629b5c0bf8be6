package volume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func releaseCommand(a *cli.App) *cobra.Command {
	cmd := actionCommand(a, "abandon", "release", "Let a service start on another node without its volume's data",
		"A replica can run only on the node that holds its volume. If that node is lost, abandon the volume to\n"+
			"let the replica start on another node with an EMPTY volume. This is the last resort, because\n"+
			"`gitswarm volume restore` brings back any other copy. On a terminal, the command lists the copies and\n"+
			"prompts for confirmation.\n\n"+
			"A service whose volume has no data does not start while a backup or another copy exists. Abandon the volume to\n"+
			"let it start empty. The copies are kept.\n\n"+
			"If the original node is still in the cluster, it sets the old data aside for one day. If the volume was moved\n"+
			"to the lost node and the copy from before the move still exists, the replica starts with that copy instead.\n\n"+
			"With the absolute path of a host directory instead of a volume, the command lets its services start although\n"+
			"the directory has lost its files, or its node is lost. It deletes nothing.")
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
	if strings.HasPrefix(name, "/") || hostdir.IsVolume(swarm.VolumeID(name)) {
		if !a.Confirm("Let the services of host directory " + name + " start without its files?") {
			return errors.New("nothing was abandoned")
		}
		return nil
	}
	records, err := selectVolumes(ctx, a, func(v status.Volume) bool { return v.HasName(name) && v.Dropped == nil && !v.Unrecorded })
	if err != nil {
		return err
	}
	list, err := copiesOf(ctx, a, name)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(records, func(v status.Volume) bool { return !isMoved(v) && (node == "" || node == v.Node || node == v.Hostname) })
	if node == "" && slices.ContainsFunc(list, func(c status.VolumeCopy) bool { return c.Awaited }) {
		at = -1 // only the replicas without data start empty
	}
	if at < 0 && len(list) == 0 {
		return nil // the release says that there is no such volume
	}
	outcome, question := "with an EMPTY volume", "Start without the data?"
	if at >= 0 {
		question = "Give up the data on " + nodeName(records[at]) + "?"
		left := func(v status.Volume) bool { return isMoved(v) && v.Move.To == records[at].Node }
		if old := slices.IndexFunc(records, left); old >= 0 {
			outcome = fmt.Sprintf("with the OLD data that a move left on %s %s, not with an empty volume",
				nodeName(records[old]), cli.Ago(time.Now(), *records[old].Move.Ended))
		}
	}
	fmt.Fprintf(a.Stderr, "%s the services of %s will start %s\n", a.Paint.Yellow("warning:"), name, outcome)
	if list = slices.DeleteFunc(list, func(c status.VolumeCopy) bool { return c.Kind == "live" || isSeed(c) }); len(list) > 0 {
		fmt.Fprintf(a.Stderr, "To use one of these copies instead, run `gitswarm volume restore %s ID`:\n%s", name, copiesTable(a, list))
	}
	if !a.Confirm(question) {
		return errors.New("nothing was abandoned")
	}
	return nil
}

// isMoved reports whether v is the copy that a move left behind.
func isMoved(v status.Volume) bool {
	return v.Move != nil && v.Move.Ended != nil && v.Move.Problem == ""
}
