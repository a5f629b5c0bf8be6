package volume

import (
	"cmp"
	"errors"
	"fmt"
	"io"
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

// formatMoment formats a time in the zone of now, so that --at accepts it.
func formatMoment(at, now time.Time) string {
	return at.In(now.Location()).Format("2006-01-02 15:04:05.999999 MST")
}

// showPoint says which moment --before has selected.
func showPoint(w io.Writer, point *control.PlannedPoint, now time.Time) {
	if point == nil || point.Change == "" {
		return
	}
	summary := cli.Pick(point.Summary == "", "", " ("+point.Summary+")")
	fmt.Fprintf(w, "change %s%s began to deploy at %s\n", point.Change, summary, formatMoment(point.Time, now))
	for _, note := range point.Notes {
		fmt.Fprintln(w, "note:", note)
	}
}

// writesSince names the period of writes that a restore sets aside.
func writesSince(volume string, taken, now time.Time) string {
	return fmt.Sprintf("the writes to %s from %s until now (%s) are set aside", volume, formatMoment(taken, now), status.Ago(now.Sub(taken)))
}

// describeWindow returns the period of a recovery window, and why it has ended.
func describeWindow(w *status.RecoveryWindow, now time.Time) string {
	if w.From == nil || w.Until == nil {
		return "continuous, without a usable base backup"
	}
	from, until := w.WholeSeconds()
	return "any time from " + formatMoment(from, now) + " to " + formatMoment(until, now) + cli.Pick(w.Ending == "", "", " (ended: "+w.Ending+")")
}

// windowProblem returns the worst thing that is known about a recovery window, or "".
func windowProblem(w *status.RecoveryWindow) string {
	if w.Drill != nil && w.Drill.Problem != "" {
		return cmp.Or(w.Damage, "failed a restore drill: "+w.Drill.Problem)
	}
	return cmp.Or(w.Damage, w.Problem, w.Warning)
}
