package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	firstReportTimeout = 5 * time.Second // for a new node's agent to start
	firstReportPoll    = 100 * time.Millisecond
)

// HostWarnings prints the problems that nodes find with their hosts, each of them once.
type HostWarnings struct {
	Node  string // hostname; empty for all nodes
	shown []string
}

// Print writes the problems to stderr, after a new node has had a moment to report them. The command has
// done its work by then, so a failure to read them is not an error.
func (w *HostWarnings) Print(ctx context.Context, a *App, client *Client) {
	for deadline := time.Now().Add(firstReportTimeout); time.Now().Before(deadline) && w.awaitsReport(ctx, client); {
		_ = sleep.For(ctx, firstReportPoll) // the next request fails too
	}
	ctx, cancel := context.WithTimeout(ctx, firstReportTimeout)
	defer cancel()
	var page status.Status
	if client.Get(ctx, "/v1/status", nil, &page) != nil {
		return
	}
	for _, p := range page.Problems {
		line := p.Subject + " " + p.Text
		if !p.AboutHost() || w.Node != "" && p.Node != w.Node || slices.Contains(w.shown, line) {
			continue
		}
		w.shown = append(w.shown, line)
		if p.Command != "" {
			line += "  → " + a.Paint.Cyan(p.Command)
		}
		fmt.Fprintln(a.Stderr, a.Paint.Yellow("warning:"), line)
	}
}

func (w *HostWarnings) awaitsReport(ctx context.Context, client *Client) bool {
	ctx, cancel := context.WithTimeout(ctx, firstReportTimeout)
	defer cancel()
	var nodes []status.Node
	if client.Get(ctx, "/v1/nodes", nil, &nodes) != nil {
		return false
	}
	return !slices.ContainsFunc(nodes, func(n status.Node) bool {
		return (w.Node == "" || n.Hostname == w.Node) && n.State != string(swarm.NodeUnknown)
	})
}
