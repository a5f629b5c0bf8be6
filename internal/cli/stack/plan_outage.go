package stack

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control/outageplan"
)

// checkOutageArgs rejects what selects a commit, because --without plans no commit.
func checkOutageArgs(a *cli.App, cmd *cobra.Command, args, without []string) error {
	const reason = "it describes what runs now"
	switch {
	case len(without) == 0:
		return errors.New("--without needs a node or LABEL=VALUE; run `gitswarm node ls` to list nodes")
	case len(args) > 0:
		return fmt.Errorf("--without cannot plan %q, because %s; for several nodes, repeat the flag", args[0], reason)
	case a.Output == "markdown":
		return errors.New("--without has no markdown output; use -o json or -o yaml")
	}
	for _, flag := range []string{"source", "against", "environment", "profile"} {
		if cmd.Flags().Changed(flag) {
			return fmt.Errorf("--without cannot be combined with --%s, because %s", flag, reason)
		}
	}
	return nil
}

// planOutage shows what would happen without some nodes, and reports whether the cluster survives it.
func planOutage(ctx context.Context, a *cli.App, without []string, stack string) (survives bool, err error) {
	query := url.Values{"without": without}
	if stack != "" {
		query.Set("stack", stack)
	}
	var outage outageplan.Prediction
	if err := a.Get(ctx, "/v1/plan/outage", query, &outage); err != nil {
		return false, err
	}
	return outage.Survives, a.Show(outage, func(wide bool) { writeOutage(a, outage, wide) })
}

func writeOutage(a *cli.App, outage outageplan.Prediction, wide bool) {
	nodes := strings.Join(outage.Nodes, ", ")
	verdict := a.Paint.Green("The cluster survives the loss of " + nodes + ".")
	if !outage.Survives {
		verdict = a.Paint.Red("The cluster needs an operator after the loss of " + nodes + ".")
	}
	fmt.Fprintf(a.Stdout, "%s\n%s\n", verdict, outage.Managers.Summary)

	services := a.Table("SERVICE", "OUTCOME", "REPLICAS", "DETAILS")
	replicas := a.Table("SERVICE", "SLOT", "FROM", "TO", "REASON")
	for _, s := range outage.Services {
		services.Add(string(s.Service), string(s.Outcome), fmt.Sprintf("%d → %d → %d", s.Before, s.During, s.After), s.Summary)
		for _, r := range s.Replicas {
			replicas.Add(string(s.Service), cli.Pick(r.Slot == 0, "-", fmt.Sprint(r.Slot)), r.From, cli.OrDash(r.To), r.Reason)
		}
	}
	groups := a.Table("GROUP", "OUTCOME", "DETAILS")
	for _, g := range outage.Groups {
		groups.Add(string(g.Stack)+"/"+g.Name, string(g.Outcome), g.Summary)
	}
	data := a.Table("DATA", "NODE", "WHAT IS LOST")
	for _, d := range outage.Data {
		data.Add(strings.ReplaceAll(d.Kind, "-", " ")+" "+d.Name, d.Node, d.Summary)
	}

	write := func(table *cli.Table, shown bool) {
		if shown {
			fmt.Fprintln(a.Stdout)
			table.Write(a.Stdout)
		}
	}
	write(services, len(outage.Services) > 0)
	write(replicas, len(outage.Services) > 0 && wide)
	write(groups, len(outage.Groups) > 0)
	write(data, len(outage.Data) > 0)
	if len(outage.Services)+len(outage.Data) == 0 {
		fmt.Fprintln(a.Stdout, "No running replica and no data is affected.")
	}
}
