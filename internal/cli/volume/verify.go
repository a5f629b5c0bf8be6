package volume

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/status"
)

// drillCleanupWait is how long the command waits for the scratch copy of a failed drill to be
// deleted. Its node may be down.
const drillCleanupWait = time.Minute

func verifyCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "verify STACK/VOLUME [BACKUP]", Short: "Test a backup with a restore drill", Args: cobra.RangeArgs(1, 2),
		Long: "Test a backup, by default the latest successful one, with a restore drill. It restores the backup\n" +
			"into a scratch copy, starts the service on it without network access, and runs the health check and the\n" +
			"query or command of `verify:`. It then records the result and deletes the copy.\n\n" +
			"The service and its volume are not touched. The drill continues even if you interrupt the command.",
		Example: "  gitswarm backup verify shop/data\n  gitswarm backup verify shop/data 20261221-031500",
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := a.Client()
			if err != nil {
				return err
			}
			request := map[string]string{"volume": args[0]}
			if len(args) > 1 {
				request["backup"] = args[1]
			}
			var drill status.Restore
			if err := client.Post(cmd.Context(), "/v1/volumes/backups/verify", request, &drill); err != nil {
				return err
			}
			fmt.Fprintf(a.Stderr, "restoring backup %s into a scratch copy on %s\n", drill.Backup, drill.Node)
			if drill, err = awaitDrill(cmd.Context(), client, drill); err != nil {
				return err
			}
			backup, err := drillResult(cmd.Context(), client, drill)
			if err != nil {
				return err
			}
			return a.Show(backup, func(bool) {
				fmt.Fprintf(a.Stdout, "backup %s of volume %s passed the restore drill\n", backup.ID, backup.Volume)
				if backup.Drill.Output != "" {
					fmt.Fprintf(a.Stdout, "result: %s\n", backup.Drill.Output)
				}
			})
		},
	})
}

// awaitDrill polls until the drill is over, and returns its last known state.
func awaitDrill(ctx context.Context, client *cli.Client, drill status.Restore) (status.Restore, error) {
	for lastClean := time.Now(); time.Since(lastClean) < drillCleanupWait; {
		if err := sleep.For(ctx, 500*time.Millisecond); err != nil {
			return drill, err
		}
		var restores []status.Restore
		if err := client.Get(ctx, "/v1/volumes/restores", url.Values{"drills": {"true"}}, &restores); err != nil {
			return drill, fmt.Errorf("wait for the drill, whose result will appear in `gitswarm backup ls %s`: %w", drill.Volume, err)
		}
		at := slices.IndexFunc(restores, func(r status.Restore) bool { return r.Volume == drill.Volume && r.ID == drill.ID })
		if at < 0 { // the record is deleted after the scratch copy
			break
		}
		if drill = restores[at]; drill.Problem == "" {
			lastClean = time.Now()
		}
	}
	return drill, nil
}

// drillResult returns the backup that a finished drill tested, or an error unless it passed.
func drillResult(ctx context.Context, client *cli.Client, drill status.Restore) (status.Backup, error) {
	backups, err := listBackups(ctx, client, drill.Volume)
	if err != nil {
		return status.Backup{}, err
	}
	for _, backup := range backups {
		if backup.ID == drill.Backup && backup.Problem != "" {
			return backup, fmt.Errorf("backup %s of volume %s failed the restore drill: %s", backup.ID, backup.Volume, backup.Problem)
		}
		if backup.ID != drill.Backup || backup.Drill == nil || drill.Began == nil || !backup.Drill.Began.Equal(*drill.Began) {
			continue
		}
		if backup.Drill.Problem != "" {
			return backup, fmt.Errorf("backup %s of volume %s failed the restore drill: %s", backup.ID, backup.Volume, backup.Drill.Problem)
		}
		return backup, nil
	}
	return status.Backup{}, fmt.Errorf("the drill of backup %s ended without a result: %s", drill.Backup, cmp.Or(drill.Problem, "see `gitswarm events` for the reason"))
}
