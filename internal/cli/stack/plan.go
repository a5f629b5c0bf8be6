package stack

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/markdown"
	"github.com/gitswarm/gitswarm/manager/status"
)

func planCommand(a *cli.App) *cobra.Command {
	var exitCode bool
	var source, stack, environment, against string
	var profiles, without []string
	cmd := &cobra.Command{
		Use:   "plan [PATH|REF]",
		Short: "Show what a commit or directory would change (dry run)",
		Long: "Show what the latest commit, another commit or a local directory would change. This is a dry run: the\n" +
			"cluster's scheduler computes the plan, but nothing is deployed. Without --env, it plans every environment.\n" +
			"Of a directory, it leaves out the files that git ignores, because a commit would not have them.\n\n" +
			"Use -o markdown to format the plan as a pull request comment. With --against main, the plan shows the\n" +
			"result of merging into main, even if main has newer commits than the branch.\n\n" +
			"With --without, it shows what would happen if nodes failed now: which services stop or lose their quorum,\n" +
			"where replicas restart, and how much data is lost. REPLICAS counts those that run now, right after the\n" +
			"failure, and once the cluster has reacted.\n\n" +
			"The exit code is 0 unless the command fails. With --exit-code, it is 0 for no changes, 1 for changes and\n" +
			"2 for an error. With --without, 1 means that a quorum is lost, a service stays down or data needs recovery.",
		Example: "  gitswarm plan\n  gitswarm plan feature/resize\n  gitswarm plan . --exit-code\n  gitswarm plan refs/pull/42/head --against main -o markdown\n" +
			"  gitswarm plan --without w2\n  gitswarm plan --without zone=a --exit-code",
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			var clean bool
			if !cmd.Flags().Changed("without") {
				clean, err = planEnvironments(cmd.Context(), a, append(args, "")[0], url.Values{
					"against": {against}, "source": {source}, "stack": {stack}, "environment": {environment}, "profiles": {strings.Join(profiles, ",")},
				})
			} else if err = checkOutageArgs(a, cmd, args, without); err == nil {
				clean, err = planOutage(cmd.Context(), a, without, stack)
			}
			switch {
			case err != nil && exitCode:
				return &cli.ExitError{Code: 2, Err: err}
			case err == nil && exitCode && !clean:
				return &cli.ExitError{Code: 1}
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&exitCode, "exit-code", false, "exit with 1 if there are changes and 2 on error")
	cmd.Flags().StringVar(&source, "source", "", "source to plan")
	cmd.Flags().StringVar(&stack, "stack", "", "stack to plan")
	cmd.Flags().StringVar(&against, "against", "", "plan the result of merging the branch or commit into this base branch")
	cmd.Flags().StringVar(&environment, "environment", "", "environment in gitswarm.yaml, when planning a directory")
	cmd.Flags().StringSliceVar(&profiles, "profile", nil, "Compose profiles to enable instead of those that the stacks select")
	cmd.Flags().StringSliceVar(&without, "without", nil, "simulate the failure of a node, or of all nodes with LABEL=VALUE; repeatable")
	return a.OutputFlag(cli.WarnIfUnknown(cmd), "json", "yaml", "wide", "markdown")
}

// planEnvironments shows the plan of each source that query selects, and reports whether all change nothing.
func planEnvironments(ctx context.Context, a *cli.App, what string, query url.Values) (unchanged bool, err error) {
	unchanged = true
	for i, source := range plannedSources(ctx, a, query) {
		if i > 0 {
			fmt.Fprintln(a.Stdout)
		}
		query := maps.Clone(query)
		query.Set("source", source)
		clean, err := planChanges(ctx, a, what, query)
		if err != nil {
			return false, err
		}
		unchanged = unchanged && clean
	}
	return unchanged, nil
}

// plannedSources returns all sources if query selects none and they are environments of one repository.
// Otherwise, and for output that is a single document, the manager selects the source or asks for one.
func plannedSources(ctx context.Context, a *cli.App, query url.Values) []string {
	selected := []string{query.Get("source")}
	if selected[0]+query.Get("environment")+query.Get("against") != "" || a.Output == "json" || a.Output == "yaml" {
		return selected
	}
	var sources []status.Source
	if a.Get(ctx, "/v1/sources", nil, &sources) != nil || len(sources) < 2 { // the plan's own request reports the error
		return selected
	}
	slices.SortFunc(sources, func(a, b status.Source) int { return strings.Compare(a.Environment, b.Environment) })
	var all []string
	for _, source := range sources {
		if source.URL != sources[0].URL || source.Environment == "" {
			return selected
		}
		if stack := query.Get("stack"); stack == "" || slices.Contains(source.Stacks, stack) {
			all = append(all, source.ID)
		}
	}
	if len(all) == 0 {
		return selected
	}
	return all
}

// planChanges shows the plan of a commit or directory, and reports whether it changes nothing.
func planChanges(ctx context.Context, a *cli.App, what string, query url.Values) (unchanged bool, err error) {
	plan, err := fetchPlan(ctx, a, what, query)
	if err != nil {
		return false, err
	}
	return plan.Changes == 0 && !cannot(plan), a.Show(plan, func(bool) {
		if a.Output == "markdown" {
			fmt.Fprint(a.Stdout, markdown.Plan(plan))
			return
		}
		WritePlan(a, plan)
	})
}

// cannot reports whether something of the plan would not happen.
func cannot(plan control.Plan) bool {
	if len(plan.Conflicts) > 0 {
		return true
	}
	for _, network := range plan.Networks {
		if network.Refused != "" {
			return true
		}
	}
	return slices.ContainsFunc(plan.Stacks, func(stack control.PlannedStack) bool { return stack.Problem != nil })
}

// fetchPlan asks for the plan of a folder if there is one of that name, and of a
// commit otherwise.
func fetchPlan(ctx context.Context, a *cli.App, what string, query url.Values) (control.Plan, error) {
	var plan control.Plan
	client, err := a.Client()
	if err != nil {
		return plan, err
	}
	for name := range query {
		if query.Get(name) == "" {
			query.Del(name)
		}
	}

	info, err := os.Stat(what)
	isPath := err == nil && info.IsDir()
	switch {
	case isPath && query.Has("against"):
		return plan, fmt.Errorf("plan %s: cannot merge a directory; commit and push it, then plan that branch with --against %s", what, query.Get("against"))
	case isPath:
		archive, omitted, err := packForPlan(ctx, a, query.Get("source"), what)
		if err != nil {
			return plan, err
		}
		if err = client.Call(ctx, http.MethodPost, "/v1/plan/tree", query, &archive.Buffer, "application/x-tar", &plan); err == nil {
			warnOfIgnoredFiles(ctx, a, plan, omitted)
		}
		return plan, err
	case strings.HasPrefix(what, ".") || strings.HasPrefix(what, "/"):
		return plan, fmt.Errorf("plan %s: not a directory; pass the directory that contains the stacks, or a branch, tag or commit", what)
	}
	query.Del("environment")
	if what != "" {
		query.Set("ref", what)
	}
	if err := client.Call(ctx, http.MethodPost, "/v1/plan", query, nil, "", &plan); err != nil {
		return plan, err
	}
	if query.Has("against") && plan.Against == "" {
		return plan, errors.New("plan: the manager's version does not support --against; run `gitswarm cluster upgrade`")
	}
	return plan, nil
}
