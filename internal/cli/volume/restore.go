package volume

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/sleep"
	"github.com/gitswarm/gitswarm/manager/api"
)

func restoreCommand(a *cli.App) *cobra.Command {
	var backup, node string
	cmd := &cobra.Command{
		Use: "restore STACK/VOLUME", Short: "Restore a volume from a backup", Args: cobra.ExactArgs(1),
		Long: "Restore a volume from a backup, by default the latest successful one. gitswarm stops the services that\n" +
			"use the volume and restarts them with the files from the backup. If the backup is a dump, the services\n" +
			"start with an empty volume instead, and the `restore:` command of x-gitswarm.backup loads the data into\n" +
			"it.\n\n" +
			"If the restore fails, gitswarm puts the volume's previous contents back. If it succeeds, the node keeps\n" +
			"the previous contents for one day. If the node that held the volume is lost, the service starts on\n" +
			"another node. The restore continues even if you interrupt the command.\n\n" +
			"If a service started again with an empty volume, for example after `gitswarm volume release`, the newest\n" +
			"backups do not contain the earlier data. For one day, the command therefore selects the latest backup of\n" +
			"the earlier data by default. To restore a newer backup, select it with --backup. After that day, if there\n" +
			"are backups from both before and after, you must choose one with --backup.",
		Example: "  gitswarm volume restore shop/data\n  gitswarm volume restore shop/data --backup 20261221-031500 --node w2",
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := a.Client()
			if err != nil {
				return err
			}
			request := map[string]string{"volume": args[0], "backup": backup, "node": node}
			var restore api.Restore
			if err := client.Post(cmd.Context(), "/v1/volumes/restores", request, &restore); err != nil {
				return err
			}
			if restore.Note != "" && backup == "" {
				fmt.Fprintf(a.Stderr, "restoring backup %s: %s\n", restore.Backup, restore.Note)
			}
			if restore, err = awaitRestore(cmd.Context(), a, client, restore); err != nil {
				return err
			}
			if restore.Phase == "failed" {
				return fmt.Errorf("restore volume %s: %s", restore.Volume, restore.Problem)
			}
			return a.Show(restore, func(bool) {
				fmt.Fprintf(a.Stdout, "volume %s restored from backup %s\n", restore.Volume, restore.Backup)
			})
		},
	}
	cmd.Flags().StringVar(&backup, "backup", "", "ID of the backup to restore (default: the latest successful backup)")
	cmd.Flags().StringVar(&node, "node", "", "node to restore the volume on (default: its current node)")
	return a.ListFlags(cmd)
}

// awaitRestore polls until restore has finished and returns its final state. It prints each phase
// change to stderr.
func awaitRestore(ctx context.Context, a *cli.App, client *cli.Client, restore api.Restore) (api.Restore, error) {
	lastPhase := ""
	for restore.Phase != "done" && restore.Phase != "failed" {
		if restore.Phase != lastPhase {
			lastPhase = restore.Phase
			fmt.Fprintln(a.Stderr, map[string]string{
				"stopping": "stopping the services that use the volume", "copying": "copying files from backup " + restore.Backup, "starting": "starting the service",
				"filling": "populating the volume from backup " + restore.Backup, "returning": "restore failed; reverting to the previous contents",
			}[lastPhase])
		}
		if err := sleep.For(ctx, 500*time.Millisecond); err != nil {
			return restore, err
		}
		restores := []api.Restore{}
		if err := client.Get(ctx, "/v1/volumes/restores", nil, &restores); err != nil {
			return restore, err
		}
		for _, current := range restores {
			if current.Volume == restore.Volume && current.ID == restore.ID {
				restore = current
			}
		}
	}
	return restore, nil
}
