package volume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/environment"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

type stackRestoreRequest struct {
	Stack        string `json:"stack"`
	From         string `json:"from,omitempty"`
	ID           string `json:"id,omitempty"`
	SkipVerify   bool   `json:"skip_verify,omitempty"`
	SkipPreStart bool   `json:"skip_pre_start,omitempty"`
	AllowPreview bool   `json:"allow_preview,omitempty"`
	Mask         bool   `json:"mask,omitempty"`
	DryRun       bool   `json:"dry_run,omitempty"`

	control.PointSelector
}

// orWholeStack makes `volume restore` or `volume undo` cover a whole stack if its first argument names one.
func orWholeStack(a *cli.App, cmd *cobra.Command) *cobra.Command {
	ofVolume := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		text := func(flag string) string { value, _ := cmd.Flags().GetString(flag); return value } // undo lacks most flags
		isSet := func(flag string) bool { value, _ := cmd.Flags().GetBool(flag); return value }
		if isSet("mask") && text("from") == "" {
			return errors.New("--mask is for another environment's data; name it with --from")
		}
		stack, err := wholeStack(cmd.Context(), a, args[0])
		if err != nil {
			return err
		}
		from, volume, _ := strings.Cut(text("from"), "/")
		if stack == "" || volume != "" && args[0] == stack { // the volume may not exist yet
			return ofVolume(cmd, args)
		}
		for _, flag := range []string{"node", "replica", "file"} {
			if cmd.Flags().Changed(flag) || volume != "" {
				return fmt.Errorf("%s is a whole stack, but --%s is for one volume; name it as %[1]s/VOLUME", stack, cli.Pick(volume != "", "from", flag))
			}
		}
		request := stackRestoreRequest{
			Stack: stack, From: from, ID: text("backup"), DryRun: isSet("dry-run"), Mask: isSet("mask"),
			SkipVerify: isSet("skip-verify"), SkipPreStart: isSet("skip-pre-start"), AllowPreview: isSet("allow-preview"),
		}
		if request.PointSelector, err = pointOf(cmd, time.Now()); err != nil {
			return err
		}
		if len(args) > 1 && request.ID != "" {
			return errors.New("name the backup once: as an argument or with --backup")
		} else if len(args) > 1 {
			request.ID = args[1]
		}
		client, err := a.Client()
		switch {
		case err != nil:
			return err
		case isSet("cancel"):
			return cancelStackRestore(cmd, a, client, stack)
		case cmd.Name() == "undo" && request.ID == "":
			if request.ID, err = lastStackRestore(cmd.Context(), client, stack); err != nil {
				return err
			}
		}
		return restoreStack(cmd.Context(), a, client, request)
	}
	return cmd
}

func restoresOfStack(ctx context.Context, client *cli.Client, stack string) (restores []status.Restore, err error) {
	err = client.Get(ctx, "/v1/volumes/restores", nil, &restores)
	return slices.DeleteFunc(restores, func(r status.Restore) bool { return string(swarm.ServiceID(r.Volume).Stack()) != stack }), err
}

// lastStackRestore returns the ID of the restore that an undo of a stack reverses. It fails if a volume has
// been deleted or replaced since, because the undo would then bring back older data than the user means.
func lastStackRestore(ctx context.Context, client *cli.Client, stack string) (id string, err error) {
	restores, err := restoresOfStack(ctx, client, stack)
	if err != nil {
		return "", err
	}
	restores = slices.DeleteFunc(restores, func(r status.Restore) bool { return r.Phase != "done" })
	for _, r := range restores {
		id = max(id, r.Set)
	}
	if id == "" {
		return "", fmt.Errorf("stack %s was not restored as a whole within the last day; to bring back one volume, name it as %[1]s/VOLUME", stack)
	}
	var advice []string
	for _, r := range restores {
		if r.Set != id {
			continue
		}
		var list []status.VolumeCopy
		if err := client.Get(ctx, "/v1/volumes/copies", url.Values{"volume": {r.Volume}}, &list); err != nil {
			return "", err
		}
		if at := replacedSince(r, list); at >= 0 {
			when := cli.Pick(list[at].Reachable, "", " once "+list[at].Hostname+" is back")
			advice = append(advice, fmt.Sprintf("to bring back the later data of %s%s, run `gitswarm volume undo %[1]s`", r.Volume, when))
		}
	}
	if len(advice) > 0 {
		return "", fmt.Errorf("undo stack %s: data was deleted or replaced after its last restore\n%s\n"+
			"to return to the data from before that restore, run `gitswarm volume restore %[1]s %[3]s`", stack, strings.Join(slices.Compact(advice), "\n"), id)
	}
	return id, nil
}

// replacedSince returns the index of the newest data that was in use after a restore had ended and is now set aside, or -1.
func replacedSince(r status.Restore, list []status.VolumeCopy) int {
	return slices.IndexFunc(list, func(c status.VolumeCopy) bool {
		isLive := func(live status.VolumeCopy) bool { // c is then a retired standby copy
			return live.Kind == string(copies.Live) && live.UID == c.UID && live.Generation == c.Generation
		}
		later := c.ID != r.ID && c.Taken != nil && c.Taken.After(r.Since)
		return c.Kind == string(copies.Aside) && c.Defect != string(copies.Empty) && later && !slices.ContainsFunc(list, isLive)
	})
}

// cancelStackRestore cancels one restore of the stack, which takes the rest of its set with it.
func cancelStackRestore(cmd *cobra.Command, a *cli.App, client *cli.Client, stack string) error {
	restores, err := restoresOfStack(cmd.Context(), client, stack)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(restores, func(r status.Restore) bool { return r.Step != "" })
	if at < 0 {
		return fmt.Errorf("no restore of stack %s is in progress; see `gitswarm events`", stack)
	}
	var done control.Done
	if err := client.Post(cmd.Context(), "/v1/volumes/restores/cancel", map[string]string{"volume": restores[at].Volume}, &done); err != nil {
		return err
	}
	if restores[at].Set != "" {
		done.Text = "canceled the restore of stack " + stack + "; no volume was changed"
	}
	return a.Show(done, func(bool) { fmt.Fprintln(a.Stdout, done.Text) })
}

func restoreStack(ctx context.Context, a *cli.App, client *cli.Client, request stackRestoreRequest) error {
	const path = "/v1/volumes/restores/stack"
	request.From = sourceStack(ctx, a, request)
	check := request
	check.DryRun = true
	var plan control.StackRestore
	if err := client.Post(ctx, path, check, &plan); err != nil {
		return err
	}
	if request.DryRun {
		return a.Show(plan, func(bool) { showStackPlan(a.Stdout, "would restore", plan, time.Now()) })
	}
	if plan.Point != nil {
		request.PointSelector = plan.Point.Selector()
	} else if plan.NeedsBackup {
		var err error
		if request.ID, err = backUpSource(ctx, a, client, plan); err != nil {
			return err
		}
	}
	plan = control.StackRestore{}
	if err := client.Post(ctx, path, request, &plan); err != nil {
		return err
	}
	showStackPlan(a.Stderr, "restoring", plan, time.Now())
	restores, err := awaitStackRestore(ctx, a, client, plan)
	if err != nil {
		return err
	}
	if err := stackOutcome(plan, restores); err != nil {
		return err
	}
	return a.Show(plan, func(bool) {
		fmt.Fprintf(a.Stdout, "stack %s is restored%s\n", plan.Stack, cli.Pick(plan.Stopped, "; it is stopped → gitswarm start "+plan.Stack, " and healthy"))
		fmt.Fprintln(a.Stderr, undoCondition(ctx, a, plan)+stackUndoAdvice(plan))
	})
}

// sourceStack lets --from name an environment, as it does in `gitswarm promote`. A stack of that name comes first.
func sourceStack(ctx context.Context, a *cli.App, request stackRestoreRequest) string {
	if request.From == "" {
		return ""
	}
	e, err := environment.Load(ctx, a, request.From)
	if err != nil || slices.ContainsFunc(e.Cluster.Stacks, func(s status.Stack) bool { return s.Name == request.From }) {
		return request.From // a removed stack, or one of another cluster, may still have backups
	}
	if stack, err := e.Stack(request.Stack); err == nil && stack.Name != request.Stack {
		return stack.Name
	}
	return request.From
}

// sourceVolume completes a --from that names only a stack or an environment with the name of the volume that is
// restored. An external volume of that name comes first.
func sourceVolume(ctx context.Context, a *cli.App, volume, from string) string {
	stack, name, owned := strings.Cut(volume, "/")
	if !owned || from == "" || strings.Contains(from, "/") {
		return from
	}
	source, _ := wholeStack(ctx, a, sourceStack(ctx, a, stackRestoreRequest{Stack: stack, From: from})) // errors recur in the request
	if external, _ := copiesOf(ctx, a, from); source == "" || len(external) > 0 {
		return from
	}
	return source + "/" + name
}

// backUpSource takes a temporary backup of the stack that is copied, and returns its ID. If that fails, older
// backups will do, and the ID is empty.
func backUpSource(ctx context.Context, a *cli.App, client *cli.Client, plan control.StackRestore) (string, error) {
	fmt.Fprintf(a.Stderr, "%s has no backup of all volumes from the last day; copying its current data while it keeps running\n", plan.From)
	var set control.StackBackup
	err := client.Post(ctx, "/v1/volumes/backups/stack", stackBackupRequest{Stack: plan.From, Temporary: true}, &set)
	switch {
	case err == nil:
		return set.ID, nil
	case ctx.Err() != nil || slices.ContainsFunc(plan.Volumes, func(v control.RestoredVolume) bool { return v.Copy == "" }):
		return "", fmt.Errorf("%w\nrun `gitswarm volume backup %s`, which stops its services as needed, and then this command again", err, plan.From)
	}
	fmt.Fprintf(a.Stderr, "warning: %v; using its older backups\n", err)
	return "", nil
}

func showStackPlan(w io.Writer, verb string, plan control.StackRestore, now time.Time) {
	showStatements(w, plan.Point.Describe(now))
	for _, v := range plan.Volumes {
		name := v.Volume + control.OfReplicas(v.Replicas) + cli.Pick(v.Masked, " (masked)", "")
		if plan.NeedsBackup {
			fmt.Fprintf(w, "%s %s from the current data of %s, which keeps running\n", verb, name, v.Source)
			continue
		}
		from := copies.Copy{ID: v.Copy, Kind: copies.Kind(v.Kind)}.Describe() + cli.Pick(v.Source != v.Volume, " of "+v.Source, "")
		age := cli.Pick(v.Kind == string(copies.Window), "as of "+control.FormatMoment(*v.Taken, now), "taken "+cli.Ago(now, *v.Taken))
		fmt.Fprintf(w, "%s %s on %s from %s, %s\n", verb, name, v.Node, from, age)
		if plan.Point != nil && !v.New && v.Source == v.Volume {
			fmt.Fprintln(w, control.WritesSince(name, *v.Taken, now))
		}
	}
	showSkipped(w, plan.Skipped)
	for _, note := range plan.Notes {
		fmt.Fprintln(w, "warning:", note)
	}
	fmt.Fprintf(w, "the restore stops stack %s%s\n", plan.Stack, cli.Pick(replacesData(plan), ", and sets its current data aside for a day", ""))
	if plan.Point != nil && replacesData(plan) {
		fmt.Fprintf(w, "`gitswarm volume undo %s` brings that data back\n", plan.Stack)
	}
}

func replacesData(plan control.StackRestore) bool {
	return slices.ContainsFunc(plan.Volumes, func(v control.RestoredVolume) bool { return !v.New })
}

// awaitStackRestore polls until all restores of a set have ended, and returns them. It prints each step to stderr.
func awaitStackRestore(ctx context.Context, a *cli.App, client *cli.Client, plan control.StackRestore) ([]status.Restore, error) {
	shown := make(map[string]string)
	for seen := time.Now(); ; {
		restores, err := restoresOfStack(ctx, client, plan.Stack)
		restores = slices.DeleteFunc(restores, func(r status.Restore) bool { return r.Set != plan.ID })
		for _, r := range restores {
			if name := r.Volume + control.OfReplicas(r.Replicas); r.Step != "" && r.Step != shown[name] {
				shown[name] = r.Step
				fmt.Fprintf(a.Stderr, "%s: %s\n", name, r.Step)
			}
		}
		switch {
		case len(restores) < len(plan.Volumes) && time.Since(seen) > restoreOutage:
			return nil, errors.Join(fmt.Errorf("the result of restoring stack %s is unknown; see `gitswarm events`", plan.Stack), err)
		case len(restores) < len(plan.Volumes):
		case !slices.ContainsFunc(restores, func(r status.Restore) bool { return r.Step != "" }):
			return restores, nil
		default:
			seen = time.Now()
		}
		if err := sleep.For(ctx, 500*time.Millisecond); err != nil {
			return nil, err
		}
	}
}

// stackOutcome returns an error unless all volumes are restored and the application works.
func stackOutcome(plan control.StackRestore, restores []status.Restore) error {
	switched := slices.ContainsFunc(restores, func(r status.Restore) bool { return r.Phase == "done" })
	failed := slices.DeleteFunc(slices.Clone(restores), func(r status.Restore) bool { return r.Phase != "failed" })
	if len(failed) > 0 {
		cause := failed[max(0, slices.IndexFunc(failed, func(r status.Restore) bool { return r.Failure != string(swarm.RestoreWithSet) }))]
		err := fmt.Errorf("restore stack %s: volume %s%s: %s", plan.Stack, cause.Volume, control.OfReplicas(cause.Replicas), cause.Problem)
		if switched {
			return fmt.Errorf("%w\nother volumes are restored, so the stack stays stopped; repeat the command, and then run `gitswarm start %s`\n%s",
				err, plan.Stack, stackUndoAdvice(plan))
		}
		return fmt.Errorf("%w\nno other volume was changed", err)
	}
	if at := slices.IndexFunc(restores, func(r status.Restore) bool { return r.Problem != "" }); at >= 0 {
		return fmt.Errorf("restore stack %s: %s\n%s", plan.Stack, restores[at].Problem, stackUndoAdvice(plan))
	}
	return nil
}

// undoCondition names a node that is down with data that a restore has replaced, or returns "".
func undoCondition(ctx context.Context, a *cli.App, plan control.StackRestore) string {
	for _, v := range plan.Volumes {
		list, _ := copiesOf(ctx, a, v.Volume) // without it, the undo itself names the node
		for _, c := range list {
			if c.ID == copies.Pending && !c.Reachable && c.Hostname != "" {
				return "the previous data of " + v.Volume + " is on a node that is down, and is available once " + c.Hostname + " is back\n"
			}
		}
	}
	return ""
}

func stackUndoAdvice(plan control.StackRestore) string {
	if !replacesData(plan) {
		return "the volumes that are restored had no data, so there is nothing to undo"
	}
	return fmt.Sprintf("to bring the previous data back within a day, run `gitswarm volume restore %s %s`", plan.Stack, plan.ID)
}
