package volume

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func pruneCommand(a *cli.App) *cobra.Command {
	var yes, purge bool
	cmd := &cobra.Command{
		Use: "prune", Short: "Delete all unused volumes", Args: cobra.NoArgs,
		Long: "Delete all volumes that no Compose file or container refers to. A volume becomes unused when\n" +
			"you remove its stack, or remove the volume from the stack's Compose file. Copies left behind by\n" +
			"`gitswarm volume move` are deleted only together with their volume.\n\n" +
			"Nodes keep the data for one day, unless the disk gets full, and `gitswarm volume undo` brings it back. To\n" +
			"free the space now, pass --purge. That also deletes all data that was set aside before, and all seeds.\n\n" +
			"The command lists the volumes and prompts for confirmation. If you run it without a terminal, you must\n" +
			"pass --yes.",
		Example: "  gitswarm volume prune",
		RunE: func(cmd *cobra.Command, _ []string) error {
			unused, err := selectVolumes(cmd.Context(), a, isPrunable)
			if err != nil {
				return err
			}
			var aside []status.AsideCopy
			if purge {
				if aside, err = asideCopies(cmd.Context(), a, url.Values{"seeds": {"true"}}); err != nil {
					return err
				}
			}
			if len(unused)+len(aside) == 0 {
				fmt.Fprintln(a.Stdout, "no unused volumes: nothing to delete")
				return nil
			}
			if err := confirmPrune(a, unused, aside, yes); err != nil {
				return err
			}
			return pruneVolumes(cmd.Context(), a, unused, aside, purge)
		},
	}
	cmd.Flags().BoolVar(&purge, "purge", false, "delete the data at once, and all data that is set aside; this cannot be undone")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not prompt for confirmation")
	return cmd
}

// isPrunable reports whether prune should delete v. The copy that a move leaves on the old node is
// not pruned although it is unused, because it is the fallback if the new node is lost.
func isPrunable(v status.Volume) bool {
	moved := v.Move != nil && v.Move.Ended != nil && v.Move.Problem == ""
	return v.Unused && v.Dropped == nil && !moved
}

func selectVolumes(ctx context.Context, a *cli.App, match func(status.Volume) bool) ([]status.Volume, error) {
	var volumes []status.Volume
	if err := a.Get(ctx, "/v1/volumes", nil, &volumes); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(volumes, func(v status.Volume) bool { return !match(v) }), nil
}

func confirmPrune(a *cli.App, volumes []status.Volume, aside []status.AsideCopy, yes bool) error {
	if yes {
		return nil
	}
	for _, volume := range volumes {
		fmt.Fprintf(a.Stderr, "  %s on %s\n", volume.ID, nodeName(volume))
	}
	for _, c := range aside {
		what := cli.Pick(c.Reason == string(swarm.AsideSeed), "a seed, last used", "set aside")
		fmt.Fprintf(a.Stderr, "  %s on %s, %s %s\n", c.Volume, c.Hostname, what, cli.Ago(time.Now(), c.Since))
	}
	if !a.Interactive() {
		return fmt.Errorf("deleting %s, including the data, requires confirmation; pass --yes when not on a terminal", cli.Plural(len(volumes)+len(aside), "volume"))
	}
	if !a.Confirm("Delete " + cli.Plural(len(volumes)+len(aside), "volume") + ", including the data?") {
		return fmt.Errorf("nothing was deleted")
	}
	return nil
}

// pruneVolumes deletes the volumes one at a time. If one cannot be deleted, for example because
// another stack uses it, pruneVolumes prints the error and continues.
func pruneVolumes(ctx context.Context, a *cli.App, volumes []status.Volume, aside []status.AsideCopy, purge bool) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	failed := 0
	post := func(name, path string, request any) {
		var done control.Done
		if err := client.Post(ctx, path, request, &done); err != nil {
			failed++
			fmt.Fprintf(a.Stderr, "cannot delete %s: %v\n", name, err)
			return
		}
		fmt.Fprintln(a.Stdout, done.Text)
	}
	for _, c := range aside {
		post(c.Volume, "/v1/volumes/aside/purge", asideRequest{Volume: c.Volume, Node: c.Node, ID: c.ID})
	}
	for _, volume := range volumes {
		request := map[string]any{"volume": volume.ID, "node": volume.Node}
		if purge {
			request["purge"] = true
		}
		post(volume.ID, "/v1/volumes/remove", request)
	}
	if failed > 0 {
		return fmt.Errorf("%s could not be deleted", cli.Plural(failed, "volume"))
	}
	return nil
}

func nodeName(volume status.Volume) string {
	return cmp.Or(volume.Hostname, volume.Node)
}
