package volume

import (
	"fmt"
	"io"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
)

// showRestorePlan prints the description that the web UI shows too, with the times in this host's zone.
func showRestorePlan(w io.Writer, verb string, plan control.RestorePlan, now time.Time) {
	showStatements(w, plan.Describe(verb, now))
}

func showStatements(w io.Writer, statements []control.Statement) {
	for _, statement := range statements {
		fmt.Fprintln(w, statement)
	}
}
