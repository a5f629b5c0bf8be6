package network

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/manager/status"
)

func checkCommand(a *cli.App) *cobra.Command {
	var port uint16
	cmd := &cobra.Command{
		Use: "check FROM TO", Short: "Troubleshoot connectivity between two services", Args: cobra.ExactArgs(2),
		Long: "Troubleshoot network connectivity from one service to another. The command checks each step, stops at\n" +
			"the first failure and suggests a fix. FROM and TO are STACK/SERVICE, STACK/SERVICE.SLOT or a task ID.\n\n" +
			"The command first checks in the cluster state that the services share a network, that the allow: lists\n" +
			"permit the connection, and that there are healthy replicas. Then, from inside a replica of FROM, it\n" +
			"resolves the DNS name, pings each replica of TO, sends full-size packets to test the MTU and connects to\n" +
			"the port. These live probes take a few seconds and require the operator role.\n\n" +
			"The exit code is 0 if TO is reachable and 1 otherwise.",
		Example: "  gitswarm network check shop/web shop/db\n  gitswarm network check shop/web.2 shop/db --port 5432",
		RunE: func(cmd *cobra.Command, args []string) error {
			return checkPath(cmd.Context(), a, url.Values{"from": {args[0]}, "to": {args[1]}, "port": {strconv.Itoa(int(port))}})
		},
	}
	cmd.Flags().Uint16Var(&port, "port", 0, "TCP port of TO to connect to (default: a port from its Compose file)")
	return a.ListFlags(cmd)
}

// checkPath checks the network path between two services. It first checks the cluster state, which
// any user role may do and which contacts no node. If that check passes, it runs the live probes.
func checkPath(ctx context.Context, a *cli.App, query url.Values) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	var path status.Path
	if err := client.Get(ctx, "/v1/path", query, &path); err != nil {
		return err
	}
	var probeErr error
	if path.OK {
		probeErr = client.Call(ctx, http.MethodPost, "/v1/path", query, nil, "", &path)
	}

	err = a.Show(path, func(bool) { WritePath(a, path) })
	if err = errors.Join(err, probeErr); err == nil && !path.OK {
		return &cli.ExitError{Code: 1}
	}
	return err
}

// WritePath prints the result of each hop in path, followed by the verdict and a suggested fix.
func WritePath(a *cli.App, path status.Path) {
	for _, hop := range path.Hops {
		word, took := a.Paint.Green("ok")+"  ", ""
		if !hop.OK {
			word = a.Paint.Red("FAIL")
		}
		if hop.Seconds > 0 {
			took = time.Duration(hop.Seconds * float64(time.Second)).Round(10 * time.Microsecond).String()
		}
		fmt.Fprintf(a.Stdout, "%s  %-8s  %8s  %s\n", word, hop.Name, took, hop.Text)
	}
	fmt.Fprintln(a.Stdout, a.Paint.Bold(path.Verdict))
	if path.Remedy != "" {
		fmt.Fprintln(a.Stdout, "→ "+a.Paint.Cyan(path.Remedy))
	}
}
