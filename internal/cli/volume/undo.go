package volume

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// asideRequest selects data that was set aside.
type asideRequest struct {
	Volume string `json:"volume"`
	Node   string `json:"node,omitempty"`
	ID     string `json:"id,omitempty"`

	SkipPreStart bool `json:"skip_pre_start,omitempty"`
}

func undoCommand(a *cli.App) *cobra.Command {
	var request asideRequest
	cmd := &cobra.Command{
		Use: "undo STACK[/VOLUME] [ID]", Short: "Bring back a deleted volume, or the data from before a restore", Args: cobra.RangeArgs(1, 2),
		Long: "Bring back data that was set aside within the last day: a volume that was deleted, pruned, abandoned or has\n" +
			"expired, or the data that a restore or failover replaced. `gitswarm volume ls` lists such data. Without an\n" +
			"ID, the command takes the data that was most recently in use. With a stack, it undoes its last restore as a whole.\n\n" +
			"If the volume has data now, its services stop briefly and that data is set aside in turn, so another undo\n" +
			"brings it back. The command returns when the data is in place and its service has started.",
		Example: "  gitswarm volume undo shop/data\n  gitswarm volume undo shop/data 20261221-031500",
		RunE: func(cmd *cobra.Command, args []string) error {
			if request.Volume = args[0]; len(args) > 1 {
				request.ID = args[1]
			}
			return runUndo(cmd.Context(), a, request)
		},
	}
	cmd.Flags().StringVar(&request.Node, "node", "", "node that has the data, if several nodes have some")
	cmd.Flags().BoolVar(&request.SkipPreStart, "skip-pre-start", false, skipPreStartUsage)
	return orWholeStack(a, a.ListFlags(cmd))
}

func runUndo(ctx context.Context, a *cli.App, request asideRequest) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	var restore status.Restore
	if err := client.Post(ctx, "/v1/volumes/undo", request, &restore); err != nil {
		return err
	}
	if restore, err = finishRestore(ctx, a, client, "undo", restore); err != nil {
		return err
	}
	return a.Show(restore, func(bool) {
		fmt.Fprintf(a.Stdout, "volume %s is back on %s, with %s\n", restore.Volume, restore.Node, restoredFrom(restore))
	})
}

// asideTimeout is how long undoAdvice waits for a node to report data that it has to set aside.
const asideTimeout = 15 * time.Second

// undoAdvice returns the command that brings back the data which a restore has replaced on a node. The
// restore's own node keeps it under the restore's ID. Any other node chooses the ID, when it learns of the switch.
func undoAdvice(ctx context.Context, a *cli.App, restore status.Restore, node string) string {
	command := "gitswarm volume undo " + restore.Volume
	if node == restore.Node {
		return command + " " + restore.ID
	}
	if hostdir.IsVolume(swarm.VolumeID(restore.Volume)) { // the files stay where they are
		return command + " --node " + node
	}
	replaced := func(c status.AsideCopy) bool {
		return c.Volume == restore.Volume && c.Hostname == node && c.Reason == string(swarm.AsideDeleted) && restore.Began != nil && c.Since.After(*restore.Began)
	}
	ctx, cancel := context.WithTimeout(ctx, asideTimeout)
	defer cancel()
	for {
		aside, err := asideCopies(ctx, a, nil)
		if at := slices.IndexFunc(aside, replaced); at >= 0 {
			return command + " " + aside[at].ID
		}
		if err != nil || sleep.For(ctx, cli.WatchInterval) != nil { // the data may have been empty
			return command + " --node " + node
		}
	}
}

// asideCopies returns the data that can be brought back. An older daemon has none.
func asideCopies(ctx context.Context, a *cli.App, query url.Values) (copies []status.AsideCopy, err error) {
	err = a.Get(ctx, "/v1/volumes/aside", query, &copies)
	if errors.Is(err, cli.ErrOlderDaemon) && query != nil {
		return asideCopies(ctx, a, nil)
	}
	if failed, ok := errors.AsType[*failure.Failure](err); ok && failed.Status == http.StatusNotFound {
		return nil, nil
	}
	return copies, err
}

// showAside writes to stderr, so that a script that reads the list of volumes sees only those.
func showAside(ctx context.Context, a *cli.App, now time.Time) {
	copies, err := asideCopies(ctx, a, nil)
	if err != nil {
		fmt.Fprintln(a.Stderr, "warning: cannot list the data that is set aside:", err)
	}
	if len(copies) == 0 {
		return
	}
	fmt.Fprintln(a.Stderr, "\nSet aside; `gitswarm volume undo VOLUME [ID]` brings it back:")
	list := a.Table("VOLUME", "NODE", "REASON", "IDENTITY", "KEPT FOR", "ID")
	for _, c := range copies {
		list.Add(c.Volume, c.Hostname, c.Reason+" "+cli.Ago(now, c.Since), cli.OrDash(formatIdentity(c.UID, c.Generation)), status.Ago(max(c.Until.Sub(now), 0)), c.ID)
	}
	list.Write(a.Stderr)
}
