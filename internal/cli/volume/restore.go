package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// restoreRequest omits the options that are not set, because an older daemon would reject them.
type restoreRequest struct {
	Volume       string `json:"volume"`
	Backup       string `json:"backup,omitempty"`
	Copy         string `json:"copy,omitempty"`
	CopyNode     string `json:"copy_node,omitempty"`
	AnyCopy      bool   `json:"any_copy,omitempty"`
	Node         string `json:"node,omitempty"`
	From         string `json:"from,omitempty"`
	Replicas     string `json:"replicas,omitempty"`
	SkipVerify   bool   `json:"skip_verify,omitempty"`
	SkipPreStart bool   `json:"skip_pre_start,omitempty"`
	AllowPreview bool   `json:"allow_preview,omitempty"`
	Mask         bool   `json:"mask,omitempty"`

	control.PointSelector
}

const skipPreStartUsage = "do not run pre_start on the restored data, for example to get back from a bad migration"

func restoreCommand(a *cli.App) *cobra.Command {
	var request restoreRequest
	var dryRun, cancel bool
	var file string
	cmd := &cobra.Command{
		Use: "restore STACK[/VOLUME] [COPY]", Short: "Restore a volume or a whole stack from a backup, another copy or a file", Args: cobra.RangeArgs(1, 2),
		Long: "Bring back a volume's data. COPY is an ID that `gitswarm volume inspect` lists: that of a backup or of data\n" +
			"that was set aside, or standby, moved or found. The default is the latest backup or, if the volume is lost,\n" +
			"missing or deleted, its newest copy of any kind. The command first shows which copy it takes, and whether\n" +
			"a newer one exists. With --file, it restores a file from `gitswarm backup download`.\n\n" +
			"With continuous backups, --at restores PostgreSQL to any moment of a period that `gitswarm backup ls` lists.\n" +
			"--before takes the moment at which a change or commit began to deploy. Without continuous backups, it\n" +
			"restores the last backup from before that moment.\n\n" +
			"gitswarm first stops the services that use the volume, restores the backup into a separate copy, and checks\n" +
			"that the service starts on that copy. Clients cannot reach the service meanwhile. Only then does the\n" +
			"copy replace the volume, and the node keeps the previous contents for one day. If the restore fails or\n" +
			"is canceled, the volume is unchanged. If the volume's node is lost, the service moves to another node.\n" +
			"The restore continues even if you interrupt the command, except during an upload.\n\n" +
			"With a stack, all of its volumes are restored together or not at all, and the command returns when the stack is\n" +
			"healthy. COPY is then the ID of a backup of the whole stack, or of a restore to undo. --from copies another stack\n" +
			"or environment; if that has no backup from the last day, its current data is copied while it keeps running.\n" +
			"With --mask, volumes that have no mask are skipped, unless an unmasked-data grant releases them.\n\n" +
			"The services that depend on the data restart, after their pre_start steps and the one-shot services that they\n" +
			"await have run on it. If one of those fails, so does the command.\n\n" +
			"If replicas have their own data, each gets its own copy, one after the other while the command runs. If\n" +
			"some have lost their data, only those are restored. COPY restores the replicas that it belongs to.\n\n" +
			"If a service started again with an empty volume, for example after `gitswarm volume abandon`, the newest\n" +
			"backups do not contain the earlier data. For one day, the command therefore selects the latest backup of\n" +
			"the earlier data by default. After that day, if there are backups from both before and after, you must\n" +
			"name one.",
		Example: "  gitswarm volume restore shop/data --dry-run\n  gitswarm volume restore shop/data\n" +
			"  gitswarm volume restore shop/data 20261221-031500 --node w2\n  gitswarm volume restore shop/data standby\n" +
			"  gitswarm volume restore shop/data --at \"2027-01-08 16:59:30\"\n  gitswarm volume restore shop/data --before c-42\n" +
			"  gitswarm volume restore shop/data --file shop.sql\n  gitswarm volume restore shop\n  gitswarm volume restore staging --from shop --mask",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if request.PointSelector, err = pointOf(cmd, time.Now()); err != nil {
				return err
			}
			if len(args) == 2 {
				if request.Backup != "" || file != "" {
					return errors.New("name the backup once: as COPY, with --backup or with --file")
				}
				request.Copy = args[1]
			}
			switch request.Volume = args[0]; {
			case cancel:
				return cli.PostAndShow(a, cmd, "/v1/volumes/restores/cancel", map[string]string{"volume": args[0]})
			case cmd.Flags().Changed("file"):
				return restoreFile(cmd.Context(), a, request, file)
			}
			return runRestore(cmd.Context(), a, request, dryRun)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&request.Backup, "backup", "", "ID of the backup to restore, like COPY")
	flags.StringVar(&file, "file", "", "restore the downloaded backup at `PATH`, or - for standard input")
	flags.StringVar(&request.Node, "node", "", "node to restore the volume on (default: its current node), or the one that has COPY")
	flags.StringVar(&request.Replicas, "replica", "", "restore only the replica with this `NUMBER`")
	flags.StringVar(&request.From, "from", "", "restore a copy of another `STACK[/VOLUME]`, or of the same stack in another environment")
	flags.BoolVar(&request.SkipVerify, "skip-verify", false, "switch to the restored data without starting the service on it first")
	flags.BoolVar(&request.SkipPreStart, "skip-pre-start", false, skipPreStartUsage)
	flags.BoolVar(&request.AllowPreview, "allow-preview", false, "with --from: allow restoring into a pull request preview")
	flags.BoolVar(&request.Mask, "mask", false, "with --from: apply the backup's mask within an environment too; between environments it always applies")
	flags.BoolVar(&dryRun, "dry-run", false, "only show which copy would be restored, and any newer ones")
	flags.BoolVar(&cancel, "cancel", false, "cancel the restore that is in progress")
	addPointFlags(cmd)
	cmd.MarkFlagsMutuallyExclusive("cancel", "dry-run", "file")
	cmd.MarkFlagsMutuallyExclusive("cancel", "file", "at", "before")
	cmd.MarkFlagsMutuallyExclusive("file", "backup")
	cmd.MarkFlagsMutuallyExclusive("file", "from")
	cmd.MarkFlagsMutuallyExclusive("file", "mask")
	return orWholeStack(a, a.ListFlags(cmd))
}

// planRestore asks for a plan. For an older daemon, which restores only backups, it changes the request.
func planRestore(ctx context.Context, client *cli.Client, request *restoreRequest) (plan control.RestorePlan, err error) {
	request.AnyCopy = true
	err = client.Post(ctx, "/v1/volumes/restores/plan", request, &plan)
	if request.hasPoint() { // no older daemon restores one
		return plan, err
	}
	if failed, _ := errors.AsType[*failure.Failure](err); failed == nil || failed.Status != http.StatusNotFound && failed.Status != http.StatusUnprocessableEntity {
		return plan, err
	}
	older := *request
	older.Backup, older.Copy, older.AnyCopy = cmp.Or(request.Backup, request.Copy), "", false
	again := client.Post(ctx, "/v1/volumes/restores/plan", older, &plan)
	if again != nil && request.Copy != "" && !isNotFound(again) {
		return plan, err
	}
	*request = older
	return plan, again
}

func (r restoreRequest) hasPoint() bool { return r.PointSelector != control.PointSelector{} }

func isNotFound(err error) bool {
	failed, ok := errors.AsType[*failure.Failure](err)
	return ok && failed.Status == http.StatusNotFound
}

func runRestore(ctx context.Context, a *cli.App, request restoreRequest, dryRun bool) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	request.From = sourceVolume(ctx, a, request.Volume, request.From)
	plan, err := planRestore(ctx, client, &request)
	switch {
	case isNotFound(err) && !dryRun && !request.hasPoint(): // a daemon without plans; any other cause recurs below
		plan.Backup.ID, plan.Replicas = request.Backup, request.Replicas
	case err != nil:
		return err
	case dryRun:
		return a.Show(plan, func(bool) { showRestorePlan(a.Stdout, "would restore", plan, time.Now()) })
	default:
		showRestorePlan(a.Stderr, "restoring", plan, time.Now())
	}
	if plan.Copy != nil && plan.Copy.FailoverFrom != "" {
		failover := failoverRequest{Volume: plan.Volume, Node: plan.Copy.FailoverFrom, DryRun: true}
		if client.Post(ctx, failoverPath, failover, new(control.FailoverPlan)) == nil { // otherwise this volume is copied alone
			return restoreByFailover(ctx, a, plan)
		}
	}
	if plan.Point != nil {
		request.PointSelector = plan.Point.Selector()
	}
	first := control.RestoreStep{Replicas: plan.Replicas, Backup: plan.Backup, Copy: plan.Copy, Replaces: plan.Replaces}
	steps := append([]control.RestoreStep{first}, plan.Next...)
	var done []status.Restore
	for i, step := range steps {
		if i > 0 {
			fmt.Fprintf(a.Stderr, "restoring %s%s\n", plan.Volume, control.OfReplicas(step.Replicas))
		}
		restore, err := restoreOnce(ctx, a, client, request.forStep(step))
		if err != nil && i > 0 {
			return fmt.Errorf("%w\nthe earlier replicas are restored; once the cause is fixed, continue with `gitswarm volume restore %s %s`", err, plan.Volume, stepArguments(step))
		} else if err != nil {
			return err
		}
		done = append(done, restore)
	}
	return a.Show(done[len(done)-1], func(bool) {
		for i, r := range done {
			showRestored(ctx, a, r, steps[i].Replaces)
		}
	})
}

// forStep returns the request that restores exactly the copy which the plan has shown.
func (r restoreRequest) forStep(step control.RestoreStep) restoreRequest {
	r.Backup, r.Copy, r.AnyCopy, r.Replicas = step.Backup.ID, "", false, step.Replicas
	if step.Copy != nil {
		r.Copy, r.CopyNode = step.Copy.ID, step.Copy.Node
	}
	return r
}

func stepArguments(step control.RestoreStep) string {
	if step.Copy != nil {
		return step.Copy.ID + " --replica " + step.Replicas
	}
	return "--backup " + step.Backup.ID
}

// restoreByFailover brings up the standby copy of a volume whose node is lost.
func restoreByFailover(ctx context.Context, a *cli.App, plan control.RestorePlan) error {
	progress := *a
	progress.Stdout, progress.Output = a.Stderr, ""
	if err := failOver(ctx, &progress, failoverRequest{Volume: plan.Volume, Node: plan.Copy.FailoverFrom}, true, failoverTimeout); err != nil {
		return err
	}
	restore := status.Restore{
		Volume: plan.Volume, Copy: plan.Copy.ID, Phase: swarm.RestoreDone.String(), Since: time.Now().UTC(), Node: plan.Node, Replicas: plan.Replicas,
	}
	return a.Show(restore, func(bool) { showRestored(ctx, a, restore, "") })
}

// showRestored reports a finished restore, which has set aside intact data if replaced names a node.
func showRestored(ctx context.Context, a *cli.App, r status.Restore, replaced string) {
	masked := cli.Pick(r.Seed != "", " (masked)", "") // a user's restore copies a seed only with --mask
	fmt.Fprintf(a.Stdout, "volume %s%s restored from %s%s\n", r.Volume, control.OfReplicas(r.Replicas), restoredFrom(r), masked)
	if replaced != "" {
		fmt.Fprintf(a.Stderr, "to bring the previous data back within a day, run `%s`\n", undoAdvice(ctx, a, r, replaced))
	}
}

func restoredFrom(r status.Restore) string {
	if r.At != nil {
		return "the continuous backup as of " + control.FormatMoment(*r.At, time.Now())
	}
	if id := cmp.Or(r.Copy, r.Undo); id != "" {
		return copies.Describe(id)
	}
	return "backup " + r.Backup
}

// restoreOnce runs one restore to its end.
func restoreOnce(ctx context.Context, a *cli.App, client *cli.Client, request restoreRequest) (restore status.Restore, err error) {
	if err := client.Post(ctx, "/v1/volumes/restores", request, &restore); err != nil {
		return restore, err
	}
	return finishRestore(ctx, a, client, "restore", restore)
}

// finishRestore waits for a restore that has begun, and returns an error unless it has succeeded.
func finishRestore(ctx context.Context, a *cli.App, client *cli.Client, verb string, restore status.Restore) (status.Restore, error) {
	restore, err := awaitRestore(ctx, a, client, restore)
	if err != nil {
		return restore, err
	}
	if restore.Warning != "" && restore.Phase != "failed" {
		fmt.Fprintln(a.Stderr, "warning:", restore.Warning)
	}
	if restore.Phase == "failed" || restore.Problem != "" {
		return restore, fmt.Errorf("%s volume %s%s: %s", verb, restore.Volume, control.OfReplicas(restore.Replicas), restore.Problem)
	}
	return restore, nil
}

// indexOfRestore returns the index of a restore's current state, or -1. Its ID is unique only for its volume, whose
// name may have changed: a commit that renames or moves a lost volume is deployed as soon as the data is back.
func indexOfRestore(restores []status.Restore, r status.Restore) int {
	if at := slices.IndexFunc(restores, func(now status.Restore) bool { return now.Volume == r.Volume && now.ID == r.ID }); at >= 0 {
		return at
	}
	return slices.IndexFunc(restores, func(now status.Restore) bool {
		return now.ID == r.ID && now.Began != nil && r.Began != nil && now.Began.Equal(*r.Began)
	})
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
		interval := 500 * time.Millisecond
		if restore.Phase == "starting" { // the last phase
			interval = 100 * time.Millisecond
		}
		if err := sleep.For(ctx, interval); err != nil {
			return restore, err
		}
		var restores []status.Restore
		err := client.Get(ctx, "/v1/volumes/restores", nil, &restores)
		switch at := indexOfRestore(restores, restore); {
		case at >= 0:
			restore, seen = restores[at], time.Now()
		case time.Since(seen) > restoreOutage:
			return restore, errors.Join(fmt.Errorf("the result of restoring volume %s is unknown; see `gitswarm events`", restore.Volume), err)
		}
	}
	return restore, nil
}
