package volume

import (
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/internal/timeflag"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
)

func addPointFlags(cmd *cobra.Command) {
	cmd.Flags().String("at", "", "use the data of this `TIME`, such as \"2027-01-08 16:59:30\" (local) or 10m (ago); needs continuous backups")
	cmd.Flags().String("before", "", "use the data from just before this `CHANGE` or commit, as in gitswarm stack history")
	cmd.MarkFlagsMutuallyExclusive("at", "before")
}

// pointOf returns what --at or --before selects. It rejects an empty value, so that an unset shell variable does
// not select the latest backup.
func pointOf(cmd *cobra.Command, now time.Time) (point control.PointSelector, err error) {
	flags := cmd.Flags()
	at, _ := flags.GetString("at") // undo has neither flag
	point.Before, _ = flags.GetString("before")
	if flags.Changed("at") && at == "" || flags.Changed("before") && point.Before == "" {
		return point, errors.New("the value of --at or --before is empty")
	}
	if at != "" {
		moment, err := timeflag.Parse("--at", at, time.Time{}, now)
		if err != nil {
			return point, err
		}
		point.At = &moment
	}
	return point, nil
}

// describeWindow returns the period of a recovery window, and why it has ended.
func describeWindow(w *status.RecoveryWindow, now time.Time) string {
	if w.From == nil || w.Until == nil {
		return "continuous, without a usable base backup"
	}
	from, until := w.WholeSeconds()
	return "any time from " + control.FormatMoment(from, now) + " to " + control.FormatMoment(until, now) + cli.Pick(w.Ending == "", "", " (ended: "+w.Ending+")")
}
