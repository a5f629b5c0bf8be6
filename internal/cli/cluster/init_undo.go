package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
)

// undoTimeout limits each cleanup step of a failed init. The steps also run after Ctrl-C.
const undoTimeout = time.Minute

// undoSource removes a source whose first sync failed, unless it already has stacks.
func undoSource(ctx context.Context, a *cli.App, c *cli.Client, id string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	var source status.Source
	path := "/v1/sources/" + url.PathEscape(id)
	err := c.Get(ctx, path, nil, &source)
	if err == nil && source.Head != "" && len(source.Stacks) > 0 {
		err = errors.New("it already has stacks")
	}
	if err == nil {
		err = c.Call(ctx, http.MethodDelete, path, nil, nil, "", new(control.Done))
	}
	if err != nil {
		fmt.Fprintf(a.Stderr, "source %s was kept: %v (to remove it, run `gitswarm source rm %s`)\n", id, err, id)
	}
}

// undoCluster removes the cluster that this command created, unless somebody has started to use it
// in the meantime. It reports whether the cluster is gone.
func undoCluster(ctx context.Context, a *cli.App, c *cli.Client) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	var status status.Status
	var nodes []struct{}
	err := errors.Join(c.Get(ctx, "/v1/status", nil, &status), c.Get(ctx, "/v1/nodes", nil, &nodes))
	if err == nil && (len(nodes) > 1 || len(status.Sources) > 0 || len(status.Stacks) > 0) {
		err = errors.New("it is already in use")
	}
	if err == nil {
		err = c.Post(ctx, "/v1/machine/leave", map[string]any{"force": true}, new(control.Done))
	}
	if err != nil {
		fmt.Fprintf(a.Stderr, "the new cluster was kept: %v (continue with `gitswarm source add`)\n", err)
		return false
	}
	fmt.Fprintln(a.Stderr, "no cluster was created; you can run the command again")
	return true
}
