package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/status"
)

func syncCommand(a *cli.App) *cobra.Command {
	cmd := actionCommand(a, "sync", "sync", "Update a volume's standby copy now",
		"Send a volume's changes to its standby copy without waiting for the interval. When the command returns,\n"+
			"the copy has every write from before you ran it. The service needs `x-gitswarm.standby`.")
	cmd.Example = "  gitswarm volume sync shop/db-data"
	return cmd
}

type failoverRequest struct {
	Volume   string `json:"volume"`
	Node     string `json:"node,omitempty"`
	DryRun   bool   `json:"dryRun,omitempty"`
	Lossless bool   `json:"lossless,omitempty"`
}

func failoverCommand(a *cli.App) *cobra.Command {
	var request failoverRequest
	var yes bool
	var timeout time.Duration
	cmd := &cobra.Command{
		Use: "failover STACK/VOLUME", Short: "Start a volume's services from its standby copy", Args: cobra.ExactArgs(1),
		Long: "Start the services that use a volume on the node with its standby copy. The command first states which\n" +
			"data is lost, and on a terminal it prompts for confirmation.\n\n" +
			"If the volume's node is down, the writes since the last sync are lost. There are none if the copy is\n" +
			"complete, as it is after a clean stop or shutdown. If that node returns, it sets its data aside for one day.\n" +
			"If the node is up, nothing is lost: the volume moves as with `gitswarm volume move`.",
		Example: "  gitswarm volume failover shop/db-data --dry-run\n  gitswarm volume failover shop/db-data",
		RunE: func(cmd *cobra.Command, args []string) error {
			request.Volume = args[0]
			return failOver(cmd.Context(), a, request, yes, timeout)
		},
	}
	cmd.Flags().StringVar(&request.Node, "node", "", "node that holds the volume, if several nodes have a volume with this name")
	cmd.Flags().BoolVar(&request.DryRun, "dry-run", false, "only state what would happen")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not prompt for confirmation")
	cmd.Flags().DurationVar(&timeout, "timeout", failoverTimeout, "maximum time to wait for the services after the failover")
	return cmd
}

const (
	failoverPath    = "/v1/volumes/failover"
	failoverTimeout = 10 * time.Minute
)

func failOver(ctx context.Context, a *cli.App, request failoverRequest, yes bool, timeout time.Duration) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	var plan control.FailoverPlan
	if err := client.Post(ctx, failoverPath, failoverRequest{Volume: request.Volume, Node: request.Node, DryRun: true}, &plan); err != nil {
		return err
	}
	fmt.Fprintln(a.Stdout, plan.Text)
	for _, warning := range plan.Warnings {
		fmt.Fprintln(a.Stderr, a.Paint.Yellow("warning:"), warning)
	}
	if request.DryRun {
		return nil
	}
	if !yes && a.Interactive() && !a.Confirm("Fail over?") {
		return errors.New("nothing was changed")
	}

	request.Node, request.Lossless = plan.From, plan.Switchover || plan.Lossless // only what was stated may happen
	if err := client.Post(ctx, failoverPath, request, &plan); err != nil {
		return err
	}
	if plan.Switchover {
		return followMove(ctx, a, client, moveSource{volume: plan.Volumes[0]}, timeout)
	}
	fmt.Fprintln(a.Stderr, "failing over; this waits for any lease of the old node to expire")
	volume, err := awaitFailover(ctx, a, plan)
	if err != nil {
		return err
	}
	fmt.Fprintf(a.Stdout, "volume %s is on %s\n", volume.ID, nodeName(volume))
	return awaitServices(ctx, a, volume, timeout)
}

// awaitFailover waits for the end of a failover and returns the volume on its new node.
func awaitFailover(ctx context.Context, a *cli.App, plan control.FailoverPlan) (status.Volume, error) {
	for {
		volumes, err := selectVolumes(ctx, a, func(v status.Volume) bool { return v.ID == plan.Volumes[0] && v.Dropped == nil && !v.Unrecorded })
		old := slices.IndexFunc(volumes, func(v status.Volume) bool { return v.Node == plan.From })
		promoted := slices.IndexFunc(volumes, func(v status.Volume) bool { return v.Node == plan.To && v.Failover != nil })
		switch {
		case errors.Is(err, cli.ErrUnreachable) || cli.IsTransient(err): // the failover continues; reconnect
		case err != nil:
			return status.Volume{}, err
		case old < 0 && promoted >= 0:
			return volumes[promoted], nil
		case old < 0 || volumes[old].Standby == nil:
			return status.Volume{}, fmt.Errorf("volume %s did not fail over; see `gitswarm events`", plan.Volumes[0])
		case !volumes[old].Standby.FailingOver:
			return status.Volume{}, fmt.Errorf("volume %s did not fail over: %s", plan.Volumes[0], cmp.Or(volumes[old].Standby.Waiting, "see `gitswarm events`"))
		}
		if err := sleep.For(ctx, cli.WatchInterval); err != nil {
			return status.Volume{}, err
		}
	}
}
