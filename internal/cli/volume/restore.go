package volume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/status"
)

// restoreRequest omits the options that are not set, because an older daemon would reject them.
type restoreRequest struct {
	Volume       string `json:"volume"`
	Backup       string `json:"backup,omitempty"`
	Node         string `json:"node,omitempty"`
	From         string `json:"from,omitempty"`
	Replicas     string `json:"replicas,omitempty"`
	SkipVerify   bool   `json:"skip_verify,omitempty"`
	AllowPreview bool   `json:"allow_preview,omitempty"`
}

func restoreCommand(a *cli.App) *cobra.Command {
	var request restoreRequest
	var dryRun, cancel bool
	cmd := &cobra.Command{
		Use: "restore STACK/VOLUME [BACKUP]", Short: "Restore a volume from a backup", Args: cobra.RangeArgs(1, 2),
		Long: "Restore a volume from a backup, by default the latest successful one. The command first shows which\n" +
			"backup it takes, and whether a newer copy of the data exists.\n\n" +
			"gitswarm first stops the services that use the volume, restores the backup into a separate copy, and checks\n" +
			"that the service starts on that copy. Clients cannot reach the service meanwhile. Only then does the\n" +
			"copy replace the volume, and the node keeps the previous contents for one day. If the restore fails or\n" +
			"is canceled, the volume is unchanged. If the volume's node is lost, the service moves to another node.\n" +
			"The restore continues even if you interrupt the command.\n\n" +
			"If replicas have their own copies, each gets its own backup, one after the other while the command runs. If\n" +
			"some have lost their data, only those are restored. --backup restores the replicas that the backup belongs to.\n\n" +
			"If a service started again with an empty volume, for example after `gitswarm volume abandon`, the newest\n" +
			"backups do not contain the earlier data. For one day, the command therefore selects the latest backup of\n" +
			"the earlier data by default. To restore a newer backup, select it with --backup. After that day, if there\n" +
			"are backups from both before and after, you must choose one with --backup.",
		Example: "  gitswarm volume restore shop/data --dry-run\n  gitswarm volume restore shop/data\n" +
			"  gitswarm volume restore shop/data 20261221-031500 --node w2\n  gitswarm volume restore staging/data --from shop/data",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 {
				if request.Backup != "" {
					return errors.New("name the backup once: as BACKUP or with --backup")
				}
				request.Backup = args[1]
			}
			if request.Volume = args[0]; cancel {
				return cli.PostAndShow(a, cmd, "/v1/volumes/restores/cancel", map[string]string{"volume": args[0]})
			}
			return runRestore(cmd.Context(), a, request, dryRun)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&request.Backup, "backup", "", "ID of the backup to restore, like BACKUP (default: the latest successful backup)")
	flags.StringVar(&request.Node, "node", "", "node to restore the volume on (default: its current node)")
	flags.StringVar(&request.From, "from", "", "restore a backup of another `STACK/VOLUME`")
	flags.BoolVar(&request.SkipVerify, "skip-verify", false, "switch to the restored data without starting the service on it first")
	flags.BoolVar(&request.AllowPreview, "allow-preview", false, "with --from: allow restoring into a pull request preview")
	flags.BoolVar(&dryRun, "dry-run", false, "only show which backup would be restored, and any newer copies")
	flags.BoolVar(&cancel, "cancel", false, "cancel the restore that is in progress")
	cmd.MarkFlagsMutuallyExclusive("cancel", "dry-run")
	return a.ListFlags(cmd)
}

func runRestore(ctx context.Context, a *cli.App, request restoreRequest, dryRun bool) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	var plan control.RestorePlan
	err = client.Post(ctx, "/v1/volumes/restores/plan", request, &plan)
	switch failed, _ := errors.AsType[*failure.Failure](err); {
	case failed != nil && failed.Status == http.StatusNotFound && !dryRun: // an older daemon; any other cause recurs below
	case err != nil:
		return err
	case dryRun:
		return a.Show(plan, func(bool) { showRestorePlan(a.Stdout, "would restore", plan, time.Now()) })
	default:
		showRestorePlan(a.Stderr, "restoring", plan, time.Now())
		request.Backup, request.Replicas = plan.Backup.ID, plan.Replicas
	}
	restore, err := restoreOnce(ctx, a, client, request)
	done := []status.Restore{restore}
	for i := 0; err == nil && i < len(plan.Next); i++ {
		request.Backup, request.Replicas = plan.Next[i].Backup.ID, plan.Next[i].Replicas
		fmt.Fprintf(a.Stderr, "restoring %s%s\n", plan.Volume, ofReplicas(request.Replicas))
		if restore, err = restoreOnce(ctx, a, client, request); err != nil {
			err = fmt.Errorf("%w\nthe earlier replicas are restored; to continue, run `gitswarm volume restore %s --backup %s`", err, plan.Volume, request.Backup)
		}
		done = append(done, restore)
	}
	if err != nil {
		return err
	}
	return a.Show(restore, func(bool) {
		for _, r := range done {
			fmt.Fprintf(a.Stdout, "volume %s%s restored from backup %s\n", r.Volume, ofReplicas(r.Replicas), r.Backup)
		}
		if slices.ContainsFunc(plan.Newer, func(c control.NewerCopy) bool { return c.Kind == "volume" && c.Reachable }) {
			fmt.Fprintf(a.Stderr, "to bring the previous data back within a day, run `gitswarm volume undo %s`%s\n",
				restore.Volume, cli.Pick(len(done) > 1, " with --node for each replica's node", ""))
		}
	})
}

// restoreOnce runs one restore to its end.
func restoreOnce(ctx context.Context, a *cli.App, client *cli.Client, request restoreRequest) (restore status.Restore, err error) {
	if err := client.Post(ctx, "/v1/volumes/restores", request, &restore); err != nil {
		return restore, err
	}
	if restore, err = awaitRestore(ctx, a, client, restore); err != nil {
		return restore, err
	}
	if restore.Phase == "failed" {
		return restore, fmt.Errorf("restore volume %s%s: %s", restore.Volume, ofReplicas(restore.Replicas), restore.Problem)
	}
	if restore.Warning != "" {
		fmt.Fprintln(a.Stderr, "warning:", restore.Warning)
	}
	return restore, nil
}

func showRestorePlan(w io.Writer, verb string, plan control.RestorePlan, now time.Time) {
	backup, name := plan.Backup, plan.Backup.ID
	if backup.Volume != plan.Volume {
		name += " of " + backup.Volume
	}
	fmt.Fprintf(w, "%s %s on %s from backup %s, taken %s (%s, on %s)\n",
		verb, plan.Volume+ofReplicas(plan.Replicas), plan.Node, name, cli.Ago(now, backup.Began), bytesize.Text(backup.Size), cli.OrDash(backup.Where))
	if plan.Note != "" {
		fmt.Fprintln(w, plan.Note)
	}
	if backup.Drill != nil && backup.Drill.Problem != "" {
		fmt.Fprintln(w, "warning: the backup failed its restore drill:", backup.Drill.Problem)
	}
	for _, newer := range plan.Newer {
		fmt.Fprintln(w, "newer:", describeNewerCopy(newer, plan, now))
	}
	if len(plan.Newer) == 0 {
		fmt.Fprintln(w, "no newer copy exists")
	}
	if plan.Waits != "" {
		fmt.Fprintln(w, "the restore has to wait:", plan.Waits)
	}
	for _, step := range plan.Next {
		fmt.Fprintf(w, "then %s%s from backup %s, taken %s\n", plan.Volume, ofReplicas(step.Replicas), step.Backup.ID, cli.Ago(now, step.Backup.Began))
	}
	if backup.Volume != plan.Volume { // the lines above are about the source
		fmt.Fprintf(w, "the restore replaces any current data of %s, and sets it aside for a day\n", plan.Volume)
	}
}

// describeNewerCopy says where a copy is, and how to use it instead of the backup.
func describeNewerCopy(c control.NewerCopy, plan control.RestorePlan, now time.Time) string {
	source, age, where := plan.Backup.Volume, "", " on "+c.Node
	if c.Taken != nil {
		age = cli.Ago(now, *c.Taken)
	}
	if c.Node == "" {
		where = " off-site"
	}
	hasCurrent := slices.ContainsFunc(plan.Newer, func(c control.NewerCopy) bool { return c.Kind == "volume" && c.Reachable })
	var what, advice string
	switch c.Kind {
	case "volume":
		what, advice = "the current data of "+source+where, "the restore sets it aside for a day"
	case "backup":
		what, advice = fmt.Sprintf("backup %s from %s%s", c.Backup, age, where), "to restore it, pass --backup "+c.Backup
	case "standby":
		what, advice = "the standby copy from "+age+where, "to use it, run `gitswarm volume failover "+source+"`"
		if hasCurrent {
			advice = "the next sync replaces it with the restored data"
		}
	case "moved":
		what, advice = "the copy that a move left "+age+where, "to use it, run `gitswarm volume adopt "+source+" --node "+c.Node+"`"
		if hasCurrent { // an adoption is refused while that is intact
			advice = "the current data is newer"
		}
	default:
		what, advice = "a copy of unknown age"+where, "to use it, run `gitswarm volume adopt "+source+" --node "+c.Node+"`"
	}
	switch {
	case !c.Reachable && c.Kind == "volume" && source == plan.Volume:
		return what + ", which is unreachable; if the node returns after the restore, it sets that data aside for a day"
	case !c.Reachable:
		return what + ", which is unreachable"
	case source != plan.Volume && c.Kind != "backup":
		return what
	}
	return what + "; " + advice
}

// restoreOutage is how long awaitRestore tolerates errors. A restore outlasts a leader change.
const restoreOutage = time.Minute

// awaitRestore polls until restore has finished and returns its final state. It prints each step to
// stderr.
func awaitRestore(ctx context.Context, a *cli.App, client *cli.Client, restore status.Restore) (status.Restore, error) {
	for shown, seen := "", time.Now(); restore.Phase != "done" && restore.Phase != "failed"; {
		if step := cli.Pick(restore.Step != "", restore.Step, restore.Phase); step != shown {
			shown = step
			fmt.Fprintln(a.Stderr, step)
		}
		if err := sleep.For(ctx, 500*time.Millisecond); err != nil {
			return restore, err
		}
		var restores []status.Restore
		err := client.Get(ctx, "/v1/volumes/restores", nil, &restores)
		switch at := slices.IndexFunc(restores, func(r status.Restore) bool { return r.Volume == restore.Volume && r.ID == restore.ID }); {
		case at >= 0:
			restore, seen = restores[at], time.Now()
		case time.Since(seen) > restoreOutage:
			return restore, errors.Join(fmt.Errorf("the result of restoring volume %s is unknown; see `gitswarm events`", restore.Volume), err)
		}
	}
	return restore, nil
}
