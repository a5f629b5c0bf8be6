package volume

import (
	"context"
	"fmt"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/bytesize"
	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/sleep"
	"github.com/gitswarm/gitswarm/manager/api"
)

func backupsCommand(a *cli.App) *cobra.Command {
	cmd := a.ListFlags(&cobra.Command{
		Use: "backups [STACK/VOLUME]", Short: "List volume backups and the nodes that store them", Args: cobra.MaximumNArgs(1),
		Long: "List volume backups and the nodes that store them, oldest first. Backups are configured per service,\n" +
			"with `x-gitswarm: {backup: …}` in the Compose file.",
		Example: "  gitswarm volume backups\n  gitswarm volume backups shop/data",
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := a.Client()
			if err != nil {
				return err
			}
			backups, err := listBackups(cmd.Context(), client, args...)
			if err != nil {
				return err
			}
			return a.Show(backups, func(bool) { showBackups(a, backups) })
		},
	})
	cmd.AddCommand(a.ListFlags(&cobra.Command{
		Use: "rm STACK/VOLUME BACKUP", Short: "Delete a volume backup", Args: cobra.ExactArgs(2),
		Long: "Delete a volume backup. As long as a service has backups configured, gitswarm also deletes backups\n" +
			"automatically when they fall outside the service's `keep:` retention policy.",
		Example: "  gitswarm volume backups rm shop/data 20261221-031500",
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.PostAndShow(a, cmd, "/v1/volumes/backups/remove", map[string]string{"volume": args[0], "backup": args[1]})
		},
	}))
	return cmd
}

// listBackups returns the backups of the given volume, or of all volumes if none is given.
func listBackups(ctx context.Context, client *cli.Client, volume ...string) ([]api.Backup, error) {
	query := url.Values{}
	for _, name := range volume {
		query.Set("volume", name)
	}
	backups := []api.Backup{}
	return backups, client.Get(ctx, "/v1/volumes/backups", query, &backups)
}

func showBackups(a *cli.App, backups []api.Backup) {
	now := time.Now()
	list := a.Table("VOLUME", "BACKUP", "AGE", "SIZE", "NODE", "IDENTITY", "NOTE")
	for _, backup := range backups {
		size, note := bytesize.Text(backup.Size), backup.Note
		switch {
		case backup.Ended == nil:
			size, note = "", "in progress"
		case backup.Problem != "":
			size, note = "", "failed: "+backup.Problem
		}
		list.Add(backup.Volume, backup.ID, cli.Ago(now, backup.Began), cli.OrDash(size), cli.OrDash(backup.Hostname),
			cli.OrDash(formatIdentity(backup.UID, backup.Generation)), cli.OrDash(note))
	}
	list.Write(a.Stdout)
}

func backupCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "backup STACK/VOLUME", Short: "Back up a volume now", Args: cobra.ExactArgs(1),
		Long: "Back up a volume now, using the `x-gitswarm: {backup: …}` settings of the service that mounts it, and\n" +
			"wait until the backup is stored on another node. If the settings include no dump command, gitswarm stops\n" +
			"the service during the backup.\n\n" +
			"If a dump is already running, gitswarm waits for it to finish before it starts the new backup. Once the\n" +
			"new backup has started, it continues even if you interrupt the command.",
		Example: "  gitswarm volume backup shop/data",
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := a.Client()
			if err != nil {
				return err
			}
			var backup api.Backup
			if err := client.Post(cmd.Context(), "/v1/volumes/backups", map[string]string{"volume": args[0]}, &backup); err != nil {
				return err
			}
			if backup, err = awaitBackup(cmd.Context(), client, backup); err != nil {
				return err
			}
			if backup.Problem != "" {
				return fmt.Errorf("back up volume %s: %s", backup.Volume, backup.Problem)
			}
			return a.Show(backup, func(bool) {
				fmt.Fprintf(a.Stdout, "backup %s of volume %s is on %s: %s\n", backup.ID, backup.Volume, backup.Hostname, bytesize.Text(backup.Size))
			})
		},
	})
}

// awaitBackup polls until backup has finished and returns its final state.
func awaitBackup(ctx context.Context, client *cli.Client, backup api.Backup) (api.Backup, error) {
	for backup.Ended == nil {
		if err := sleep.For(ctx, 500*time.Millisecond); err != nil {
			return backup, err
		}
		backups, err := listBackups(ctx, client, backup.Volume)
		if err != nil {
			return backup, err
		}
		found := false
		for _, current := range backups {
			if current.ID == backup.ID {
				backup, found = current, true
			}
		}
		if !found {
			return backup, fmt.Errorf("backup %s of volume %s no longer exists; see `gitswarm events`", backup.ID, backup.Volume)
		}
	}
	return backup, nil
}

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
