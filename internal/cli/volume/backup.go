package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/removal"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// BackupCommand returns the backup command, without its subcommand target.
func BackupCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "backup", Short: "List, verify and download backups, and store them off-site",
		Long: "List, verify and download backups, and store them off-site.\n\n" +
			"To back up or restore data, run `gitswarm volume backup` or `gitswarm volume restore`. For the cluster's own\n" +
			"state, run `gitswarm cluster backup` or `gitswarm cluster restore`.",
		Example: "  gitswarm volume backup shop/data\n  gitswarm backup ls shop/data\n  gitswarm volume restore shop/data",
	}
	cmd.AddCommand(backupsCommand(a), verifyCommand(a), downloadCommand(a), removeBackupCommand(a))
	return cmd
}

func backupsCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(cli.WarnIfUnknown(&cobra.Command{
		Use: "ls [STACK[/VOLUME]]", Short: "List volume backups and where they are stored", Args: cobra.MaximumNArgs(1),
		Long: "List volume backups and where they are stored, oldest first. Backups are configured per service,\n" +
			"with `x-gitswarm: {backup: …}` in the Compose file. A continuous backup is listed as a window,\n" +
			"with the period to which it can be restored.",
		Example: "  gitswarm backup ls\n  gitswarm backup ls shop/data",
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := a.Client()
			if err != nil {
				return err
			}
			backups, err := queryBackups(cmd.Context(), client, url.Values{"volume": args, "refresh": {"true"}})
			if err == nil && len(backups) == 0 && len(args) > 0 {
				backups, err = backupsOfStack(cmd.Context(), client, strings.TrimSuffix(args[0], "/"))
			}
			if err != nil {
				return err
			}
			return a.Show(backups, func(bool) { showBackups(a, backups) })
		},
	}))
}

func removeBackupCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "rm STACK[/VOLUME] BACKUP", Short: "Delete a volume backup", Args: cobra.ExactArgs(2),
		Long: "Delete a backup of a volume or of a whole stack. As long as a service has backups configured, gitswarm\n" +
			"also deletes backups when they fall outside the service's `keep:` retention policy.",
		Example: "  gitswarm backup rm shop/data 20261221-031500",
		RunE: func(cmd *cobra.Command, args []string) error {
			if stack, err := wholeStack(cmd.Context(), a, args[0]); err != nil {
				return err
			} else if stack != "" {
				return removeStackBackup(cmd.Context(), a, stack, args[1])
			}
			return cli.PostAndShow(a, cmd, "/v1/volumes/backups/remove", map[string]string{"volume": args[0], "backup": args[1]})
		},
	})
}

// listBackups returns the backups of the given volume, or of all volumes if none is given.
func listBackups(ctx context.Context, client *cli.Client, volume ...string) ([]status.Backup, error) {
	return queryBackups(ctx, client, url.Values{"volume": volume})
}

func queryBackups(ctx context.Context, client *cli.Client, query url.Values) ([]status.Backup, error) {
	backups := []status.Backup{}
	query.Set("windows", "true")
	err := client.Get(ctx, "/v1/volumes/backups", query, &backups)
	if errors.Is(err, cli.ErrOlderDaemon) {
		query.Del("windows")
		err = client.Get(ctx, "/v1/volumes/backups", query, &backups)
	}
	return backups, err
}

func showBackups(a *cli.App, backups []status.Backup) {
	now := time.Now()
	replicated := slices.ContainsFunc(backups, func(b status.Backup) bool { return control.OfReplicas(b.Replicas) != "" })
	row := func(replicas string, cells ...string) []string {
		if replicated {
			return slices.Insert(cells, 2, replicas)
		}
		return cells
	}
	list := a.Table(row("REPLICA", "VOLUME", "BACKUP", "AGE", "SIZE", "LOCATION", "IDENTITY", "DRILL", "NOTE")...)
	for _, backup := range backups {
		size, note := bytesize.Text(backup.Size), backup.Note
		switch {
		case backup.Window != nil:
			note = strings.TrimSuffix(describeWindow(backup.Window, now)+"; "+control.WindowProblem(backup.Window), "; ")
		case backup.Ended == nil:
			size, note = "", "in progress"
		case backup.Problem != "":
			size, note = "", "failed: "+backup.Problem
		case backup.Temporary:
			note = "temporary: taken to fill another stack"
		case backup.Kind == string(swarm.RecoveryPoint) && note == "":
			note = "before the " + backup.By
		case backup.Set != "" && note == "":
			note = "whole stack: " + backup.Set
		}
		list.Add(row(cli.OrDash(backup.Replicas), backup.Volume, backup.ID, cli.Ago(now, backup.Began), cli.OrDash(size), cli.OrDash(location(backup)),
			cli.OrDash(formatIdentity(backup.UID, backup.Generation)), drillColumn(backup), cli.OrDash(note))...)
	}
	list.Write(a.Stdout)
}

// location returns where a backup is stored. Older managers report only the node.
func location(backup status.Backup) string { return cmp.Or(backup.Where, backup.Hostname) }

// drillColumn returns the outcome of a backup's latest restore drill.
func drillColumn(backup status.Backup) string {
	switch drill := backup.Drill; {
	case drill == nil && backup.NeverRestored:
		return "never restored"
	case drill == nil:
		return "-"
	case drill.Ended == nil:
		return "running"
	case drill.Problem != "":
		return "failed"
	}
	return "passed"
}

func backupCommand(a *cli.App) *cobra.Command {
	var cancel bool
	cmd := a.ListFlags(&cobra.Command{
		Use: "backup STACK[/VOLUME]", Short: "Back up a volume or a whole stack now", Args: cobra.ExactArgs(1),
		Long: "Back up a volume now, and wait until the backup is stored on another node or a backup target. gitswarm uses\n" +
			"the `x-gitswarm: {backup: …}` settings of the service that mounts the volume. Without them, it dumps a known\n" +
			"database image, and archives the files of any other service. A service is stopped while its files are archived.\n\n" +
			"With a stack, all of its volumes are backed up together, under one ID. The services whose files are archived\n" +
			"stay stopped until the dumps have ended, so that rows and files fit each other.\n\n" +
			"If replicas have their own copies, gitswarm backs up one after the other while the command runs.\n\n" +
			"If a dump is already running, gitswarm waits for it to finish before it starts the new backup. Once the\n" +
			"new backup has started, it continues even if you interrupt the command. To stop it, use --cancel.",
		Example: "  gitswarm volume backup shop\n  gitswarm volume backup shop/data\n  gitswarm volume backup shop/data --cancel",
		RunE: func(cmd *cobra.Command, args []string) error {
			switch stack, err := wholeStack(cmd.Context(), a, args[0]); {
			case err != nil:
				return err
			case stack != "" && cancel:
				return cancelStackBackup(cmd.Context(), a, stack)
			case stack != "":
				return backUpStack(cmd.Context(), a, stack)
			case cancel:
				return cli.PostAndShow(a, cmd, "/v1/volumes/backups/cancel", map[string]string{"volume": args[0]})
			}
			return backUp(cmd.Context(), a, args[0])
		},
	})
	cmd.Flags().BoolVar(&cancel, "cancel", false, "stop the running backup instead of starting one")
	return cmd
}

// backUp takes a backup of a volume and waits for the result.
func backUp(ctx context.Context, a *cli.App, volume string) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	earlier, _ := listBackups(ctx, client, volume) // only for the notice; the request below reports errors
	for _, b := range earlier {
		if b.Ended == nil {
			fmt.Fprintf(a.Stderr, "waiting for backup %s, which is in progress; to stop it, run `gitswarm volume backup %s --cancel`\n", b.ID, volume)
		}
	}
	var backup status.Backup
	if err := client.Post(ctx, "/v1/volumes/backups", map[string]string{"volume": volume}, &backup); err != nil {
		return err
	}
	if backup, err = awaitBackup(ctx, client, backup); err != nil {
		return err
	}
	if backup.Problem != "" {
		return fmt.Errorf("back up volume %s: %s", backup.Volume, backup.Problem)
	}
	made := append(otherReplicas(ctx, client, backup, earlier), backup)
	warnAbout(a, made)
	warnAboutSkipped(ctx, a, backup)
	return a.Show(backup, func(bool) { showMade(a, made) })
}

// warnAboutSkipped names the replicas that the request for a backup has left out, because their node was removed.
func warnAboutSkipped(ctx context.Context, a *cli.App, last status.Backup) {
	if last.Replicas == "" {
		return
	}
	var volumes []status.Volume
	_ = a.Get(ctx, "/v1/volumes", nil, &volumes) // status reports the same loss
	for _, v := range volumes {
		if v.ID == last.Volume && v.Hostname == removal.Hostname && len(v.Slots) > 0 {
			fmt.Fprintf(a.Stderr, "warning: skipped %s, whose data was on a removed node; run `gitswarm status` for the ways to recover it\n",
				volumeslots.Describe(swarm.NewSlotSet(v.Slots...)))
		}
	}
}

func warnAbout(a *cli.App, made []status.Backup) {
	for _, b := range made {
		if offsite := b.Offsite; offsite != nil && offsite.Uploaded == nil {
			fmt.Fprintf(a.Stderr, "warning: the backup is not on target %s yet: %s\n", offsite.Target, offsite.Problem)
		}
		if b.Warning != "" {
			fmt.Fprintln(a.Stderr, "warning:", b.Warning)
		}
	}
}

func showMade(a *cli.App, made []status.Backup) {
	for _, b := range made {
		fmt.Fprintf(a.Stdout, "backup %s of volume %s%s is on %s: %s\n", b.ID, b.Volume, control.OfReplicas(b.Replicas), location(b), bytesize.Text(b.Size))
	}
}

// otherReplicas returns the backups that the request for last has made before it.
func otherReplicas(ctx context.Context, client *cli.Client, last status.Backup, earlier []status.Backup) []status.Backup {
	if control.OfReplicas(last.Replicas) == "" {
		return nil
	}
	all, _ := listBackups(ctx, client, last.Volume) // they are only shown; the request has reported any failure
	return slices.DeleteFunc(all, func(b status.Backup) bool {
		return b.Replicas == last.Replicas || b.ID > last.ID || b.By != last.By || b.Ended == nil || b.Problem != "" ||
			slices.ContainsFunc(earlier, func(old status.Backup) bool { return old.ID == b.ID })
	})
}

// awaitBackup polls until backup has finished and returns its final state.
func awaitBackup(ctx context.Context, client *cli.Client, backup status.Backup) (status.Backup, error) {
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
