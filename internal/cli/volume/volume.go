// Package volume implements `gitswarm volume`, which lists, creates, moves, backs up, restores and
// deletes volumes.
package volume

import (
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// Command returns the `gitswarm volume` command.
func Command(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "volume", Short: "Back up, restore, move and delete volumes and databases",
		Example: "  gitswarm volume ls\n  gitswarm volume backup shop/data\n  gitswarm volume restore shop/data",
	}
	cmd.AddCommand(
		listCommand(a),
		inspectCommand(a),
		removeCommand(a),
		undoCommand(a),
		releaseCommand(a),
		openCommand(a),
		failoverCommand(a),
		syncCommand(a),
		adoptCommand(a),
		pruneCommand(a),
		moveCommand(a),
		createCommand(a),
		backupCommand(a),
		restoreCommand(a),
	)
	return cmd
}

func removeCommand(a *cli.App) *cobra.Command {
	cmd := actionCommand(a, "rm", "remove", "Delete an unused volume",
		"Delete a volume that no Compose file or container refers to. Its node keeps the data for one day, unless the\n"+
			"disk gets full, and `gitswarm volume undo` brings it back. With --node, you can also delete the copy that a\n"+
			"move left on that node, a standby copy, or files that are listed as not in use.\n\n"+
			"If you do not delete them yourself, gitswarm deletes a copy left by a move after one day, and the\n"+
			"volumes of a removed stack after 7 days.")
	cmd.Flags().Bool("purge", false, "delete the data at once, also if the volume was deleted before; this cannot be undone")
	return cmd
}

func adoptCommand(a *cli.App) *cobra.Command {
	cmd := actionCommand(a, "adopt", "adopt", "Accept the files on a node as a volume's current data",
		"Use the files on a node as a volume's current data. If a volume's directory was replaced or holds an\n"+
			"outdated copy, gitswarm does not start the service that mounts it. Run this command to let the service\n"+
			"start with those files anyway. The service will not see any newer data that was written to another copy.\n\n"+
			"If gitswarm expects the volume on a different node, but that node is lost or the data is missing there,\n"+
			"gitswarm abandons that copy and uses the node that you specify instead.\n\n"+
			"With the absolute path of a host directory instead of a volume, the command takes its services back to the\n"+
			"files that they once had on that node, and abandons their current ones. It deletes nothing.")
	cmd.Flags().String("stack", "", "stack that gets a host directory, if several use its path")
	cmd.Use += " --node NODE"
	cmd.Flags().Lookup("node").Usage = "node that holds the files"
	_ = cmd.MarkFlagRequired("node") // cannot fail: the flag exists
	return cmd
}

// formatIdentity formats a volume's abbreviated UID and its generation, such as "3fa94c1e/2".
func formatIdentity(uid string, generation uint64) string {
	if uid == "" {
		return ""
	}
	return fmt.Sprintf("%.8s/%d", uid, generation)
}

func formatSize(size *int64) string {
	if size == nil {
		return "-"
	}
	return bytesize.Text(*size)
}

func listCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "ls", Short: "List volumes with their nodes and sizes", Example: "  gitswarm volume ls", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			volumes := []status.Volume{}
			if err := a.Get(cmd.Context(), "/v1/volumes", url.Values{"sizes": {"true"}}, &volumes); err != nil {
				return err
			}
			return a.Show(&volumes, func(bool) {
				now := time.Now()
				list := a.Table("VOLUME", "NODE", "CREATED", "REPLICAS", "IDENTITY", "SIZE", "NEWEST COPY", "NOTE")
				for _, volume := range volumes {
					list.Add(volume.ID, cli.OrDash(volume.Hostname), cli.Ago(now, volume.Created), cli.OrDash(replicasOf(volume)),
						cli.OrDash(formatIdentity(volume.UID, volume.Generation)), formatSize(volume.Size), newestCopy(volume, now), cli.OrDash(listNote(volume, now)))
				}
				list.Write(a.Stdout)
				showAside(cmd.Context(), a, now)
			})
		},
	})
}

// newestCopy returns the NEWEST COPY column, such as "backup on w2, 3h ago".
func newestCopy(volume status.Volume, now time.Time) string {
	switch p := volume.Protection; {
	case p == nil:
		return "-"
	case p.Newest == nil:
		return "none"
	case p.Newest.Complete:
		return fmt.Sprintf("%s on %s, complete", p.Newest.Kind, p.Newest.Where)
	default:
		return fmt.Sprintf("%s on %s, %s", p.Newest.Kind, p.Newest.Where, cli.Ago(now, p.Newest.Taken))
	}
}

// protectionNote describes a restore, a failover or a problem with the volume's copies.
func protectionNote(volume status.Volume, now time.Time) string {
	var notes []string
	if volume.Standby != nil && volume.Standby.FailingOver {
		return "failing over to " + volume.Standby.Hostname
	}
	if p := volume.Protection; p != nil {
		if r := p.Restore; r != nil && r.Upgrade != "" && r.Step != "" {
			return r.Upgrade + ": " + r.Step
		} else if r != nil && r.Phase != swarm.RestoreFailed.String() {
			return fmt.Sprintf("restoring %s: %s", restoredFrom(*r), r.Step)
		}
		if p.DataOutside != "" {
			notes = append(notes, "is empty: its service keeps its data in "+p.DataOutside)
		}
		if len(p.Problems) > 0 {
			notes = append(notes, strings.Join(p.Problems, ", ")+"; see gitswarm status")
		}
	}
	if volume.Upgraded != "" {
		notes = append(notes, volume.Upgraded)
	}
	if f := volume.Failover; f != nil && f.KeptUntil != nil && f.KeptUntil.After(now) {
		notes = append(notes, fmt.Sprintf("%s keeps the data from before the failover for %s", f.Hostname, status.Ago(f.KeptUntil.Sub(now))))
	}
	return strings.Join(notes, "; ")
}

// listNote is statusNote with the path of a host directory.
func listNote(volume status.Volume, now time.Time) string {
	if volume.HostPath == "" {
		return statusNote(volume, now)
	}
	return strings.TrimSuffix("host directory "+volume.HostPath+"; "+statusNote(volume, now), "; ")
}

// statusNote returns the NOTE column for volume, which describes a fault, restore, move or pending removal.
// It returns "" if there is nothing to report.
func statusNote(volume status.Volume, now time.Time) string {
	move, protection := volume.Move, protectionNote(volume, now)
	switch {
	case protection != "" && (volume.Fault == "" && !moving(volume) || volume.Protection != nil && volume.Protection.Restore != nil):
		return protection
	case volume.Mounts != "":
		return "backed by " + volume.Mounts
	case volume.Fault != "":
		return swarm.VolumeFault(volume.Fault).Describe() + "; see gitswarm status"
	case volume.Unrecorded:
		return "found on the node, not in use"
	case volume.FailedOver:
		return "replaced by a failover; set aside when its node returns"
	case volume.Dropped != nil:
		return "abandoned " + cli.Ago(now, *volume.Dropped) + ", pending removal"
	case moving(volume):
		return "moving to " + move.Hostname + ": " + moveProgress(*move)
	case move != nil && move.Problem == "" && volume.Removal.Before(now):
		return fmt.Sprintf("moved to %s %s; this copy is removed once that node has the volume and is ready", move.Hostname, cli.Ago(now, *move.Ended))
	case move != nil && move.Problem == "":
		return fmt.Sprintf("moved to %s %s; this copy is removed in %s", move.Hostname, cli.Ago(now, *move.Ended), status.Ago(volume.Removal.Sub(now)))
	case volume.Orphan != nil && volume.Removal == nil:
		return "stack removed " + cli.Ago(now, *volume.Orphan) + "; kept because another stack refers to it"
	case volume.Orphan != nil && volume.Removal != nil && volume.Keys > 0:
		return fmt.Sprintf("stack removed %s; the volume and the stack's %s are removed in %s",
			cli.Ago(now, *volume.Orphan), cli.Plural(volume.Keys, "key"), status.Ago(volume.Removal.Sub(now)))
	case volume.Orphan != nil && volume.Removal != nil:
		return fmt.Sprintf("stack removed %s; the volume is removed in %s", cli.Ago(now, *volume.Orphan), status.Ago(volume.Removal.Sub(now)))
	case move != nil && now.Sub(*move.Ended) < swarm.MovedKept:
		return "did not move to " + move.Hostname + ": " + move.Problem
	}
	return ""
}

func moving(volume status.Volume) bool { return volume.Move != nil && volume.Move.Ended == nil }

func actionCommand(a *cli.App, name, verb, summary, long string) *cobra.Command {
	var node string
	cmd := &cobra.Command{
		Use: name + " STACK/VOLUME", Short: summary, Long: long, Args: cobra.ExactArgs(1),
		Example: "  gitswarm volume " + name + " shop/data --node w2",
		RunE: func(cmd *cobra.Command, args []string) error {
			body := map[string]any{"volume": args[0]}
			if purge, _ := cmd.Flags().GetBool("purge"); purge { // only some commands have the flag
				body["purge"] = true
			}
			if stack, _ := cmd.Flags().GetString("stack"); stack != "" {
				body["stack"] = stack
			}
			if node != "" {
				body["node"] = node
			}
			return cli.PostAndShow(a, cmd, "/v1/volumes/"+verb, body)
		},
	}
	cmd.Flags().StringVar(&node, "node", "", "node that holds the volume, if several nodes have a volume with this name")
	return a.ListFlags(cmd)
}
