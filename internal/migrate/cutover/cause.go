package cutover

import (
	"errors"
	"regexp"
	"strings"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/errtext"
	"github.com/gitswarm/gitswarm/manager/api/failure"
)

// A cause is why a command failed.
type cause struct {
	code string // of a failure.Failure
	plan string // for control.CodeNotApproved
}

func causeOf(err error) cause {
	if run, ok := errors.AsType[*RunError](err); ok {
		err = run.Err
	}
	if _, ok := errors.AsType[*cli.AttachError](err); ok {
		return cause{code: control.CodeExec}
	}
	if failed, ok := errors.AsType[*failure.Failure](err); ok && failed.Code != "" {
		if failed.Code != control.CodeNotApproved {
			return cause{code: failed.Code}
		}
		for _, detail := range failed.Errors {
			if plan, ok := detail.Value.(string); ok && detail.Location == control.PlanLocation {
				return cause{failed.Code, plan}
			}
		}
	}
	return legacyCause(err.Error())
}

// legacyCause reads the error of a manager up to release 0.4.0, which reports these causes only as text.
func legacyCause(message string) cause {
	switch plan := regexp.MustCompile(errtext.ApproveFlag + `(p-[0-9a-f]+)`).FindStringSubmatch(message); {
	case plan != nil:
		return cause{control.CodeNotApproved, plan[1]}
	case strings.Contains(message, errtext.ConcurrentChange):
		return cause{code: control.CodeConcurrent}
	case strings.Contains(message, errtext.StaleCopy):
		return cause{code: control.CodeStaleCopy}
	case strings.Contains(message, errtext.Exec):
		return cause{code: control.CodeExec}
	}
	return cause{}
}
