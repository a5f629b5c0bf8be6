package stack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/internal/timeflag"
	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/internal/usage/chart"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/status"
)

// historyFlags are the flags of `stats` that select the past.
type historyFlags struct{ since, until, node string }

// stackReport is the output of `stats STACK --since`.
type stackReport struct {
	chart.StackUsage
	Paths chart.StackPaths `json:"paths"`
}

func printUsageHistory(ctx context.Context, a *cli.App, target string, flags historyFlags) error {
	stack, service, qualified := strings.Cut(target, "/")
	change, sinceChange := changelog.ParseID(flags.since)
	switch {
	case flags.since == "":
		return errors.New("--until and --node select the past: add --since, such as --since 1d")
	case qualified && (stack == "" || service == ""):
		return fmt.Errorf("invalid target %q: use STACK or STACK/SERVICE", target)
	case flags.node != "" && target != "":
		return errors.New("--node shows all services of a node: omit either it or the target")
	case sinceChange && target == "":
		return fmt.Errorf("a change is compared for one stack: run `gitswarm stats STACK --since %s`", change)
	case sinceChange:
		flags.since = ""
	}
	now := time.Now()
	since, until, err := timeflag.ParseRange(flags.since, flags.until, now)
	if err != nil {
		return err
	}
	client, err := a.Client()
	if err != nil {
		return err
	}
	screen := usageScreen{App: a, now: now, flags: flags}
	if target == "" {
		return screen.showNodes(ctx, client, rangeQuery(since, until))
	}
	var compared, out chart.StackUsage
	path := "/v1/stacks/" + url.PathEscape(stack) + "/usage"
	if sinceChange {
		if err := client.Get(ctx, path, url.Values{"change": {change.String()}}, &compared); err != nil {
			return err
		}
		since, screen.flags.since = compared.Comparison.Before.Since, change.String()
	}
	if err := client.Get(ctx, path, rangeQuery(since, until), &out); err != nil {
		return err
	}
	if out.Comparison = compared.Comparison; service != "" {
		if err := keepService(&out, stack, service); err != nil {
			return err
		}
	}
	report, query := stackReport{StackUsage: out}, rangeQuery(since, until)
	query.Set("service", service)
	err = client.Get(ctx, "/v1/stacks/"+url.PathEscape(stack)+"/paths", query, &report.Paths)
	if failed, ok := errors.AsType[*failure.Failure](err); err != nil && (!ok || failed.Status != http.StatusNotFound) {
		return err // not found is a removed stack that had no requests
	}
	return a.Show(report, func(bool) { screen.writeStack(stack, report) })
}

func rangeQuery(since, until time.Time) url.Values {
	query := url.Values{"since": {since.UTC().Format(time.RFC3339Nano)}}
	if !until.IsZero() {
		query.Set("until", until.UTC().Format(time.RFC3339Nano))
	}
	return query
}

// keepService removes the other services from a response.
func keepService(out *chart.StackUsage, stack, service string) error {
	if _, found := out.Range.Totals[service]; !found && len(out.Range.Totals) > 0 {
		return fmt.Errorf("no usage is listed under %s/%s in that time; use one of the current names, without a replica's number: %s",
			stack, service, status.FirstFew(slices.Sorted(maps.Keys(out.Range.Totals))))
	}
	maps.DeleteFunc(out.Services, func(name string, _ []usage.ServicePoint) bool { return name != service })
	maps.DeleteFunc(out.Range.Totals, func(name string, _ usage.ServicePoint) bool { return name != service })
	out.Range.Markers = slices.DeleteFunc(out.Range.Markers, func(m chart.UsageMarker) bool { return cmp.Or(m.Service, service) != service })
	for i := range out.Range.Markers {
		m := &out.Range.Markers[i]
		m.Regressions = slices.DeleteFunc(m.Regressions, func(r chart.UsageRegression) bool { return r.Service != service })
	}
	if c := out.Comparison; c != nil {
		c.Services = slices.DeleteFunc(c.Services, func(s chart.ServiceComparison) bool { return s.Service != service })
	}
	return nil
}

func (s usageScreen) showNodes(ctx context.Context, client *cli.Client, query url.Values) error {
	if s.flags.node != "" {
		query.Set("node", s.flags.node)
	}
	var out chart.NodeUsage
	if err := client.Get(ctx, "/v1/usage", query, &out); err != nil {
		return err
	}
	return s.Show(out, func(bool) { s.writeNodes(out) })
}
