package stack

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/manager/status"
)

// writeBuilds lists the builds of a stack's newest revision.
func writeBuilds(a *cli.App, w io.Writer, now time.Time, builds []status.Build) {
	if len(builds) == 0 {
		return
	}
	list := a.Table("BUILD", "STATE", "REVISION", "NODE", "DURATION", "STEP")
	for _, build := range builds {
		duration := "-"
		if build.Started != nil {
			duration = cli.Elapsed(*build.Started, cmp.Or(build.Finished, &now))
		}
		list.Add(strings.Join(build.Services, ", "), string(build.State), cli.ShortRevision(build.Revision),
			cli.OrDash(build.Node), duration, cli.OrDash(brief(build.Step)))
	}
	fmt.Fprintln(w)
	list.Write(w)
}

// builtNote returns a suffix such as " (built web)" for a rollout in the history.
func builtNote(rollout status.Rollout) string {
	if len(rollout.Built) == 0 {
		return ""
	}
	return " (built " + status.FirstFew(rollout.Built) + ")"
}
