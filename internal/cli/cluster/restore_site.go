package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/backuptarget"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/site/recovery"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/status"
)

const (
	recoveryPollInterval = 500 * time.Millisecond
	restartTimeout       = 2 * time.Minute // for a daemon that restarts during a recovery
	settleTime           = 3 * time.Second // for the leader to notice that an obstacle is gone, such as a missing node
)

type restoreFlags struct {
	reachFlags
	bucket                  backuptarget.BucketFlags
	keyFile, state          string
	rehearsal, list, follow bool
	waitForNodes            time.Duration
}

func (f *restoreFlags) add(cmd *cobra.Command) {
	f.reachFlags.add(cmd)
	f.bucket.Register(cmd)
	flags := cmd.Flags()
	flags.StringVar(&f.keyFile, "key-file", "", "file containing the encryption key (default: standard input or a prompt)")
	flags.StringVar(&f.state, "state", "", "ID of the state backup in the bucket (default: the newest intact one)")
	flags.BoolVar(&f.list, "list", false, "list the state backups in the bucket and restore nothing")
	flags.BoolVar(&f.rehearsal, "rehearsal", false, "make an isolated trial copy that never writes to the bucket; the original cluster may keep running")
	flags.DurationVar(&f.waitForNodes, "wait-for-nodes", recovery.DefaultWaitForNodes,
		"maximum time for old workers to reconnect before volumes are restored from the bucket")
	flags.BoolVar(&f.follow, "follow", false, "show the progress of a restore from a bucket that was started earlier")
}

func isBucket(argument string) bool { return strings.HasPrefix(argument, "s3://") }

// check validates the arguments.
func (f *restoreFlags) check(cmd *cobra.Command, args []string) error {
	if f.follow {
		return cobra.ExactArgs(0)(cmd, args)
	}
	if err := cobra.ExactArgs(1)(cmd, args); err != nil || isBucket(args[0]) {
		return err
	}
	for _, name := range []string{"state", "list", "wait-for-nodes", "endpoint", "region", "ca-file", "credentials-file"} {
		if cmd.Flags().Changed(name) {
			return fmt.Errorf("--%s applies only to a restore from s3://BUCKET/PREFIX", name)
		}
	}
	return nil
}

// siteReport is the output of a site restore.
type siteReport struct {
	*control.SiteRestored
	Recovery recovery.Progress `json:"recovery"`
}

func restoreSite(ctx context.Context, a *cli.App, location string, flags *restoreFlags) error {
	access, err := flags.bucket.Access(a)
	if err != nil {
		return err
	}
	source := control.BucketSource{
		URL: location, Endpoint: access.Bucket.Endpoint, Region: access.Bucket.Region, CA: string(access.Bucket.Authority),
		AccessKey: access.AccessKey, SecretKey: access.SecretKey,
	}
	if source.Key, err = readTargetKey(a, flags.keyFile); err != nil {
		return err
	}
	client, err := a.Client()
	if err != nil {
		return err
	}
	client.AwaitStart(ctx)
	if flags.list {
		return listStates(ctx, a, source)
	}
	request := control.SiteRestoreRequest{Reach: flags.reach(), Source: source, State: flags.state, Rehearsal: flags.rehearsal, WaitForNodes: flags.waitForNodes.String()}
	var restored control.SiteRestored
	if err := client.Post(ctx, "/v1/machine/restore-site", request, &restored); err != nil {
		return err
	}
	out := noticesTo(a)
	for _, note := range restored.Notes {
		fmt.Fprintln(out, a.Paint.Yellow("warning:"), note)
	}
	if restored.MissingBlobs > 0 {
		fmt.Fprintln(out, a.Paint.Yellow("warning:"), "the state backup lacks", cli.Plural(restored.MissingBlobs, "blob")+"; the next commit brings back the affected stacks")
	}
	fmt.Fprintf(out, "cluster %s restored from state backup %s, taken %s\n", restored.Cluster, restored.State.ID, cli.Ago(time.Now(), restored.State.Taken))
	fmt.Fprintf(out, "this node, %s at %s, is the only manager\n", restored.Node, cli.OrDash(restored.Address))
	return followRecovery(ctx, a, siteReport{SiteRestored: &restored})
}

// readTargetKey reads a backup target's key from a file, standard input or a prompt.
func readTargetKey(a *cli.App, file string) (string, error) {
	text, err := cli.ReadSmallFile(file)
	if file == "" {
		text, err = readKey(a, "backup key")
	}
	if err != nil {
		return "", err
	}
	return backuptarget.FindKey(cmp.Or(file, "standard input"), text)
}

func listStates(ctx context.Context, a *cli.App, source control.BucketSource) error {
	var states []control.BucketState
	if err := a.Post(ctx, "/v1/machine/bucket-states", source, &states); err != nil {
		return err
	}
	return a.Show(states, func(bool) {
		table := a.Table("STATE", "TAKEN", "CLUSTER", "SIZE")
		for _, state := range states {
			table.Add(state.ID, cli.Ago(time.Now(), state.Taken), state.Cluster, bytesize.Text(state.Size))
		}
		table.Write(a.Stdout)
	})
}

// followRecovery prints each change of a recovery until it settles, and then what is left to do.
func followRecovery(ctx context.Context, a *cli.App, report siteReport) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	shown, awaited := make(map[string]recovery.LostVolume), make(map[string]bool)
	answered, busy := time.Now(), time.Now()
	for {
		var progress recovery.Progress
		switch err := client.Get(ctx, "/v1/cluster/recovery", nil, &progress); {
		case err == nil:
			answered = time.Now()
			writeChanges(noticesTo(a), progress, shown)
			writeStarting(noticesTo(a), progress, awaited)
		case !isRestarting(err) || time.Since(answered) > restartTimeout:
			return fmt.Errorf("follow the recovery: %w", err)
		}
		if !progress.Settled {
			busy = time.Now()
		} else if outcomeOf(progress) == nil || time.Since(busy) > settleTime {
			report.Recovery = progress
			if err := a.Show(report, func(bool) { report.write(a) }); err != nil {
				return err
			}
			return outcomeOf(progress)
		}
		if err := sleep.For(ctx, recoveryPollInterval); err != nil {
			fmt.Fprintln(a.Stderr, "the recovery continues; to follow it again, run `gitswarm cluster restore --follow`")
			return err
		}
	}
}

// isRestarting reports whether an error can be due to a daemon restart or a leader election.
func isRestarting(err error) bool {
	failed, answered := errors.AsType[*failure.Failure](err)
	return !answered || failed.Status == http.StatusServiceUnavailable || failed.Code == control.CodeJoining || failed.Code == control.CodeLocked
}

// writeChanges prints the volumes whose progress has changed. Those that need attention are left
// for the summary.
func writeChanges(w io.Writer, progress recovery.Progress, shown map[string]recovery.LostVolume) {
	for _, v := range progress.Volumes {
		if old := shown[v.Name()]; old.State == v.State && (old.Detail == v.Detail || v.State == recovery.Resolved) {
			continue
		}
		shown[v.Name()] = v
		switch v.State {
		case recovery.Restored:
			source := "backup " + v.Backup + ", taken"
			if copies.IsWindow(v.Backup) {
				source = "its continuous backup, as of"
			}
			fmt.Fprintf(w, "%s: restored from %s %s\n", v.Name(), source, cli.Ago(time.Now(), v.Taken))
			fallthrough
		case recovery.Pending, recovery.Restoring, recovery.Resolved:
			if v.Detail != "" {
				fmt.Fprintf(w, "%s: %s\n", v.Name(), v.Detail)
			}
		}
	}
}

// writeStarting names each service once that the command still waits for after the volumes.
func writeStarting(w io.Writer, progress recovery.Progress, shown map[string]bool) {
	if progress.Settled || progress.RestoresVolumes() {
		return
	}
	for _, s := range progress.Services {
		if !shown[s.Service] && s.State != recovery.Waiting {
			shown[s.Service] = true
			fmt.Fprintf(w, "%s: waiting for it to serve\n", s.Service)
		}
	}
}

// writeServices prints the services that do not serve, and why.
func writeServices(a *cli.App, p recovery.Progress) {
	for _, u := range p.Unplaced {
		fmt.Fprintf(a.Stdout, "%s service %s needs a node with %s\n  → join or label one: gitswarm node join-token worker, gitswarm node label\n",
			a.Paint.Problem("WAIT"), u.Service, strings.Join(u.Constraints, " and "))
	}
	for _, s := range p.Services {
		if slices.ContainsFunc(p.Unplaced, func(u recovery.Unplaced) bool { return u.Service == s.Service }) {
			continue
		}
		kind := cli.Pick(s.State == recovery.Failed, "FAIL", "WAIT")
		before := cli.Pick(s.FailedBefore, ", and was already failing before the loss", "")
		fmt.Fprintf(a.Stdout, "%s service %s does not serve%s: %s\n  → %s\n", a.Paint.Problem(kind), s.Service, before, s.Detail, s.Remedy)
	}
	for _, stack := range p.Stopped {
		fmt.Fprintf(a.Stdout, "%s stack %s was stopped, and stays stopped\n  → gitswarm start %[2]s\n", a.Paint.Problem("HOLD"), stack)
	}
}

// write prints the result of a settled recovery and the next steps.
func (r siteReport) write(a *cli.App) {
	w, p, restored := a.Stdout, r.Recovery, 0
	for _, warning := range p.Warnings {
		fmt.Fprintln(w, a.Paint.Yellow("warning:"), warning)
	}
	for _, problem := range p.Problems {
		fmt.Fprintln(w, a.Paint.Problem("FAIL"), problem)
	}
	for _, v := range p.Volumes {
		switch v.State {
		case recovery.Restored:
			restored++
		case recovery.Failed, recovery.Waiting:
			kind := cli.Pick(v.State == recovery.Failed, "FAIL", "WAIT")
			fmt.Fprintf(w, "%s volume %s is not restored: %s\n  → %s\n", a.Paint.Problem(kind), v.Name(), v.Detail, v.Remedy)
		}
	}
	writeServices(a, p)
	fmt.Fprintf(w, "%d of %s restored\n", restored, cli.Plural(len(p.Volumes), "volume"))
	if len(p.Services)+len(p.Unplaced) == 0 {
		fmt.Fprintln(w, "all services that should run are serving")
	} else {
		fmt.Fprintln(w, "→ to check again: gitswarm cluster restore --follow")
	}
	if r.SiteRestored != nil && r.Autolock {
		fmt.Fprintln(w, "→ autolock is on; store the key that the next restart needs: gitswarm cluster unlock-key")
	}
	if p.Rehearsal {
		fmt.Fprintln(w, "→ this is a rehearsal; to delete it: gitswarm leave --force")
		return
	}
	fmt.Fprintln(w, "→ point your DNS records to this node, and add two more managers: gitswarm node join-token manager")
	if len(p.LostNodes) > 0 {
		fmt.Fprintln(w, "→ if the old nodes are permanently lost, remove them, or new volumes will wait for them: gitswarm node rm --force", strings.Join(p.LostNodes, " "))
	}
}

// outcomeOf returns the exit status for a settled recovery.
func outcomeOf(p recovery.Progress) error {
	has := func(state recovery.State) bool {
		return slices.ContainsFunc(p.Volumes, func(v recovery.LostVolume) bool { return v.State == state })
	}
	switch {
	case has(recovery.Failed) || len(p.Problems) > 0:
		return &cli.ExitError{Code: status.CodeError, Err: errors.New("the cluster was restored, but some of its volumes were not")}
	case has(recovery.Waiting) || len(p.Unplaced) > 0 || p.HasService(recovery.Waiting): // other services may fail for lack of these
		return &cli.ExitError{Code: status.CodeHeld}
	case len(p.Services) > 0:
		return &cli.ExitError{Code: status.CodeError, Err: errors.New("the cluster was restored, but some of its services do not serve")}
	}
	return nil
}
