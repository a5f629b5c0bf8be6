package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/build"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/status"
)

// ErrOlderDaemon matches the error for a request that the daemon's version does not support. That error
// also wraps the daemon's failure.Failure.
var ErrOlderDaemon = errors.New("the daemon is older than the client")

// UpgradeRemedy is the advice for the user of a newer client.
const UpgradeRemedy = "upgrade the cluster with `gitswarm cluster upgrade`, or use a client of its version"

type skewError struct {
	cause *failure.Failure
	text  string
}

func (e *skewError) Error() string   { return e.text }
func (e *skewError) Unwrap() []error { return []error{ErrOlderDaemon, e.cause} }

// explainSkew returns failed, or a better error if the daemon or its leader is too old for the request.
func (c *Client) explainSkew(ctx context.Context, route string, failed *failure.Failure) error {
	feature := unsupported(failed)
	// Every version has the routes that are requested below, and none has a route for an empty name.
	if feature == "" || route == "/v1/version" || route == "/v1/nodes" || route != path.Clean(route) {
		return failed
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var daemon control.Version
	if c.Get(ctx, "/v1/version", nil, &daemon) != nil {
		return failed
	}
	client := build.Version()
	older := "the daemon (" + build.Display(daemon.Version) + ")"
	// The API only grows, so another build of the same level that lacks a feature is older.
	if daemon.Level > client.Level || daemon.Level == client.Level && daemon.Version == client.Version && daemon.Build == client.Build {
		var nodes []status.Node
		_ = c.Get(ctx, "/v1/nodes", nil, &nodes) // without them, the original error stands
		at := slices.IndexFunc(nodes, func(n status.Node) bool { return n.Leader && n.Build != daemon.Version && n.Build != daemon.Build })
		if at < 0 {
			return failed
		}
		older = fmt.Sprintf("the leader %s (%s)", nodes[at].Hostname, cmp.Or(build.Display(nodes[at].Build), "devel"))
	}
	return &skewError{failed, fmt.Sprintf("this client (%s) is newer than %s, which does not support %s; %s",
		client.Version, older, feature, UpgradeRemedy)}
}

// unsupported describes the part of a request that the daemon does not know, or returns "". Released
// daemons have no error code for this, only the texts of their HTTP framework.
func unsupported(failed *failure.Failure) string {
	if failed.Title == "" && (failed.Status == http.StatusNotFound || failed.Status == http.StatusMethodNotAllowed) {
		return "this command"
	}
	for _, detail := range failed.Errors {
		if detail.Message == "unexpected property" || detail.Message == "unknown query parameter" {
			return fmt.Sprintf("the option %q", path.Ext("." + detail.Location)[1:])
		}
	}
	return ""
}
