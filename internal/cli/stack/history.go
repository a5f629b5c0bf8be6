package stack

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func historyCommand(a *cli.App) *cobra.Command {
	var diff bool
	var limit int
	cmd := &cobra.Command{
		Use:   "history STACK",
		Short: "Show a stack's deployment history",
		Long: "List a stack's changes, newest first: commits, changes of variables, rollbacks, restores, restarts and scaling.\n" +
			"To return to one whose ROLLBACK column says available, run `gitswarm rollback STACK ID`.\n\n" +
			"The output of the latest pre_start steps follows the list; -o wide shows it for every rollout.\n\n" +
			"With --diff, the command shows what each rollout changed since the last healthy rollout before it.\n" +
			"Settings have the same names as in `gitswarm inspect`. If a file, password or encrypted value changed,\n" +
			"the command reports the change but does not show the contents.",
		Example: "  gitswarm stack history shop\n  gitswarm stack history shop --diff\n  gitswarm stack history shop -o json",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if limit < 0 {
				return fmt.Errorf("--limit %d is negative; pass a number of changes, or 0 for all", limit)
			}
			client, err := a.Client()
			if err != nil {
				return err
			}
			path := "/v1/stacks/" + url.PathEscape(args[0]) + "/history"
			entries, err := readHistory(cmd.Context(), client, path, limit)
			if err != nil {
				return err
			}
			if diff {
				return showDiffs(cmd.Context(), a, client, path, entries)
			}
			return a.Show(entries, func(wide bool) {
				writeHistory(a, entries, wide)
				if len(entries) == limit && !cmd.Flags().Changed("limit") {
					fmt.Fprintf(a.Stderr, "showing the newest %d changes; pass --limit 0 for all\n", limit)
				}
			})
		},
	}
	cmd.Flags().BoolVar(&diff, "diff", false, "show what each rollout changed: key, old value, new value")
	cmd.Flags().IntVarP(&limit, "limit", "n", control.HistoryPage, "number of changes to show, or 0 for all")
	return a.ListFlags(cmd)
}

// readHistory returns the newest entries of a stack's history, or all of them if limit is zero.
func readHistory(ctx context.Context, client *cli.Client, path string, limit int) ([]control.HistoryEntry, error) {
	if limit == 0 {
		limit = math.MaxInt
	}
	entries, query, size := []control.HistoryEntry{}, url.Values{}, control.HistoryPage
	for { // the first request has no parameters, which older managers would reject
		var page []control.HistoryEntry
		if err := client.Get(ctx, path, query, &page); err != nil {
			return nil, err
		}
		entries = append(entries, page...)
		isLast := len(page) < size || page[len(page)-1].Change == ""
		if isLast || len(entries) >= limit {
			return entries[:min(len(entries), limit)], nil
		}
		size = min(limit-len(entries), control.MaxHistoryPage)
		query = url.Values{"before": {page[len(page)-1].Change}, "limit": {strconv.Itoa(size)}}
	}
}

func writeHistory(a *cli.App, entries []control.HistoryEntry, wide bool) {
	list := a.Table("ID", "WHEN", "REVISION", "RESULT", "DURATION", "ROLLBACK", "CHANGE", "REASON")
	for _, entry := range entries {
		when, revision := cli.Ago(time.Now(), entry.Began), cli.ShortRevision(entry.Revision)
		if wide {
			when, revision = entry.Began.Local().Format(time.DateTime), entry.Revision
		}
		if entry.Rollback == control.RollbackUndeployed {
			entry.Rollback = ""
		}
		reason, _, _ := strings.Cut(cmp.Or(entry.Why, entry.Evidence), "\n")
		if entry.SupersededBy != "" {
			reason = "superseded by " + entry.SupersededBy
		}
		list.Add(entry.Name(), when, cli.OrDash(revision), resultOf(entry), cli.Elapsed(entry.Began, entry.Over),
			cli.OrDash(string(entry.Rollback)), cli.OrDash(describeChange(entry)+builtNote(entry.Rollout)), cli.OrDash(reason))
	}
	list.Write(a.Stdout)
	writePreStart(a, entries, wide)
}

// resultOf returns the outcome of an entry. Like `status`, it calls a successful rollout healthy.
func resultOf(entry control.HistoryEntry) string {
	switch {
	case entry.Change == "":
		return entry.Phase
	case entry.ID != 0 && entry.Outcome == string(changelog.Succeeded):
		return string(swarm.PhaseHealthy)
	}
	return entry.Outcome
}

// describeChange returns a text such as "commit by Ana: drop the cache (approved by ben)".
func describeChange(entry control.HistoryEntry) string {
	if entry.Change == "" {
		return whose(entry.Rollout)
	}
	text := entry.Kind
	if entry.By != "" {
		text += " by " + entry.By
	}
	if entry.Summary != "" {
		text += ": " + entry.Summary
	}
	if entry.Kind == string(changelog.Rollback) && entry.Subject != "" { // tells the rollouts of one commit apart
		text += " (" + entry.Subject + ")"
	}
	if entry.ApprovedBy != "" {
		text += " (approved by " + entry.ApprovedBy + ")"
	}
	return text
}

// writePreStart prints the pre_start output of the newest rollout that has any, or of all of them.
func writePreStart(a *cli.App, rollouts []control.HistoryEntry, all bool) {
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
	control.HistoryEntry
	Diff status.Diff `json:"diff"`
}

func showDiffs(ctx context.Context, a *cli.App, client *cli.Client, path string, rollouts []control.HistoryEntry) error {
	all := make([]comparedRollout, len(rollouts))
	for i, rollout := range rollouts {
		all[i].HistoryEntry = rollout
		if err := client.Get(ctx, fmt.Sprintf("%s/%d/diff", path, rollout.ID), nil, &all[i].Diff); err != nil {
			return err
		}
	}
	return a.Show(all, func(bool) {
		for i, each := range all {
			if i > 0 {
				fmt.Fprintln(a.Stdout)
			}
			head := strings.Join([]string{
				a.Paint.Bold(each.Name()), cli.ShortRevision(each.Revision), a.Paint.State(resultOf(each.HistoryEntry)),
				cli.Ago(time.Now(), each.Began), describeChange(each.HistoryEntry),
			}, "  ")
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
