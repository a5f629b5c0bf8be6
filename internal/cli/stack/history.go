package stack

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/manager/status"
)

func historyCommand(a *cli.App) *cobra.Command {
	var diff bool
	cmd := &cobra.Command{
		Use:   "history STACK",
		Short: "Show a stack's deployment history",
		Long: "List a stack's rollouts, newest first. To return to one of them, run `gitswarm rollback STACK REVISION`.\n\n" +
			"The output of the latest pre_start steps follows the list; -o wide shows it for every rollout.\n\n" +
			"With --diff, the command shows what each rollout changed since the last healthy rollout before it.\n" +
			"Settings have the same names as in `gitswarm inspect`. If a file, password or encrypted value changed,\n" +
			"the command reports the change but does not show the contents.",
		Example: "  gitswarm stack history shop\n  gitswarm stack history shop --diff\n  gitswarm stack history shop -o json",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := a.Client()
			if err != nil {
				return err
			}
			path, rollouts := "/v1/stacks/"+url.PathEscape(args[0])+"/history", []status.Rollout{}
			if err := client.Get(cmd.Context(), path, nil, &rollouts); err != nil {
				return err
			}
			if diff {
				return showDiffs(cmd.Context(), a, client, path, rollouts)
			}
			return a.Show(rollouts, func(wide bool) { writeHistory(a, rollouts, wide) })
		},
	}
	cmd.Flags().BoolVar(&diff, "diff", false, "show what each rollout changed: key, old value, new value")
	return a.ListFlags(cmd)
}

func writeHistory(a *cli.App, rollouts []status.Rollout, wide bool) {
	list := a.Table("WHEN", "REVISION", "RESULT", "DURATION", "CHANGE", "REASON")
	for _, rollout := range rollouts {
		when, revision := cli.Ago(time.Now(), rollout.Began), cli.ShortRevision(rollout.Revision)
		if wide {
			when, revision = rollout.Began.Local().Format(time.DateTime), rollout.Revision
		}
		list.Add(when, revision, rollout.Phase, cli.Elapsed(rollout.Began, rollout.Over), cli.OrDash(whose(rollout)+builtNote(rollout)), cli.OrDash(cmp.Or(rollout.Why, rollout.Evidence)))
	}
	list.Write(a.Stdout)
	writePreStart(a, rollouts, wide)
}

// writePreStart prints the pre_start output of the newest rollout that has any, or of all of them.
func writePreStart(a *cli.App, rollouts []status.Rollout, all bool) {
	for _, rollout := range rollouts {
		for _, run := range rollout.PreStart {
			fmt.Fprintf(a.Stdout, "\n%s  %s on %s: %s\n", a.Paint.Bold(cli.ShortRevision(rollout.Revision)), run.Step, run.Hostname, run.Message)
			for line := range strings.Lines(run.Output) {
				fmt.Fprintf(a.Stdout, "  %s\n", strings.TrimRight(line, "\n"))
			}
		}
		if len(rollout.PreStart) > 0 && !all {
			return
		}
	}
}

// comparedRollout is an entry of `history --diff`.
type comparedRollout struct {
	status.Rollout
	Diff status.Diff `json:"diff"`
}

func showDiffs(ctx context.Context, a *cli.App, client *cli.Client, path string, rollouts []status.Rollout) error {
	all := make([]comparedRollout, len(rollouts))
	for i, rollout := range rollouts {
		all[i].Rollout = rollout
		if err := client.Get(ctx, fmt.Sprintf("%s/%d/diff", path, rollout.ID), nil, &all[i].Diff); err != nil {
			return err
		}
	}
	return a.Show(all, func(bool) {
		for i, each := range all {
			if i > 0 {
				fmt.Fprintln(a.Stdout)
			}
			head := fmt.Sprintf("%s  %s  %s  %s", a.Paint.Bold(cli.ShortRevision(each.Revision)), a.Paint.State(each.Phase), cli.Ago(time.Now(), each.Began), whose(each.Rollout))
			fmt.Fprintln(a.Stdout, strings.TrimSpace(head))
			writeDiff(a, each.Diff)
		}
	})
}

func writeDiff(a *cli.App, diff status.Diff) {
	switch {
	case diff.Missing != "":
		fmt.Fprintf(a.Stdout, "  %s\n", diff.Missing)
	case diff.Against == "":
		fmt.Fprintln(a.Stdout, "  no earlier healthy rollout to compare with")
	case len(diff.Parts) == 0:
		fmt.Fprintf(a.Stdout, "  no changes from %s\n", cli.ShortRevision(diff.Against))
	default:
		fmt.Fprintf(a.Stdout, "  compared with %s, the previous healthy rollout\n", cli.ShortRevision(diff.Against))
	}
	for _, part := range diff.Parts {
		fmt.Fprintf(a.Stdout, "  %s %s %s\n", part.Kind, part.Name, part.Verb)
		for _, key := range part.Keys {
			change := cmp.Or(key.Old, "(not set)") + " → " + cmp.Or(key.New, "(not set)")
			switch {
			case part.Verb == "added":
				change = key.New
			case key.Old == key.New:
				change = "changed " + key.New
			}
			fmt.Fprintf(a.Stdout, "    %s: %s\n", key.Key, change)
		}
	}
}
