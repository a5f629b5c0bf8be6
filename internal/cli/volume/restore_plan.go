package volume

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/manager/status"
)

func showRestorePlan(w io.Writer, verb string, plan control.RestorePlan, masked bool, now time.Time) {
	backup, source := plan.Backup, sourceOf(plan)
	showPoint(w, plan.Point, now)
	fmt.Fprintf(w, "%s %s on %s from %s\n", verb, plan.Volume+ofReplicas(plan.Replicas), plan.Node, describeSource(plan.Volume, backup, plan.Copy, now))
	if masked {
		fmt.Fprintf(w, "the data passes through the mask of %s\n", source)
	}
	if plan.Note != "" {
		fmt.Fprintln(w, plan.Note)
	}
	if backup.Drill != nil && backup.Drill.Problem != "" {
		fmt.Fprintln(w, "warning: the backup failed its restore drill:", backup.Drill.Problem)
	}
	if plan.Copy != nil && plan.Copy.Defect != "" {
		fmt.Fprintln(w, "warning: the copy is", plan.Copy.Defect)
	}
	if plan.Copy != nil && plan.Copy.Window != nil && windowProblem(plan.Copy.Window) != "" {
		fmt.Fprintln(w, "warning:", windowProblem(plan.Copy.Window))
	}
	showNewer(w, plan, now)
	if plan.Waits != "" {
		fmt.Fprintln(w, "the restore has to wait:", plan.Waits)
	}
	for _, step := range plan.Next {
		fmt.Fprintf(w, "then %s%s from %s\n", plan.Volume, ofReplicas(step.Replicas), describeSource(plan.Volume, step.Backup, step.Copy, now))
	}
	if source != plan.Volume { // the lines above are about the source
		fmt.Fprintf(w, "the restore replaces any current data of %s, and sets it aside for a day, for `gitswarm volume undo %[1]s`\n", plan.Volume)
	}
}

// showNewer says what a restore leaves out: the writes after a point in time, or else the copies with newer data.
func showNewer(w io.Writer, plan control.RestorePlan, now time.Time) {
	if plan.Point != nil && plan.Replaces != "" && sourceOf(plan) == plan.Volume {
		taken := plan.Backup.Began
		if plan.Copy != nil {
			taken = plan.Copy.Taken
		}
		fmt.Fprintf(w, "%s; `gitswarm volume undo %s` brings them back within a day\n", writesSince(plan.Volume, taken, now), plan.Volume)
		return
	}
	for _, newer := range plan.Newer {
		fmt.Fprintln(w, "newer:", describeNewerCopy(newer, plan, now))
	}
	if len(plan.Newer) == 0 && plan.Point == nil {
		fmt.Fprintln(w, "no newer copy exists")
	}
}

// sourceOf returns the volume whose copy a plan restores.
func sourceOf(plan control.RestorePlan) string {
	if plan.Copy != nil {
		return plan.Copy.Volume
	}
	return plan.Backup.Volume
}

// describeSource describes what a volume is restored from: other, or else the backup.
func describeSource(volume string, backup status.Backup, other *control.PlannedCopy, now time.Time) string {
	name, owner, taken := "backup "+backup.ID, backup.Volume, backup.Began
	details := []string{bytesize.Text(backup.Size), "on " + cli.OrDash(backup.Where)}
	if other != nil {
		name, owner, taken, details = copies.Describe(other.ID), other.Volume, other.Taken, []string{"on " + other.Hostname}
		if other.Size > 0 {
			details = []string{bytesize.Text(other.Size), details[0]}
		}
	}
	if owner != volume {
		name += " of " + owner
	}
	age := "taken " + cli.Ago(now, taken)
	if other != nil && other.Kind == string(copies.Found) {
		age = "of unknown age"
	} else if other != nil && other.Kind == string(copies.Window) {
		age = "as of " + formatMoment(taken, now)
	}
	return fmt.Sprintf("%s, %s (%s)", name, age, strings.Join(details, ", "))
}

// describeNewerCopy explains where a copy is, and how to restore it instead.
func describeNewerCopy(c control.NewerCopy, plan control.RestorePlan, now time.Time) string {
	source, where := sourceOf(plan), cli.Pick(c.Node == "", " off-site", " on "+c.Node)
	id := cmp.Or(c.ID, c.Kind) // an older daemon names only backups
	what, advice := copies.Describe(id), "to restore it, pass its ID: "+id
	switch c.Kind {
	case "volume":
		what, advice = "the current data of "+source, "the restore sets it aside for a day"
	case "backup":
		what, advice = "backup "+c.Backup, "to restore it, pass --backup "+c.Backup
	case "unrecorded":
		what = "a copy of unknown age"
	}
	if c.Taken != nil {
		what += " from " + cli.Ago(now, *c.Taken)
	}
	switch what += where; {
	case !c.Reachable && c.Kind == "volume" && source == plan.Volume:
		return what + ", which is unreachable; if the node returns after the restore, it sets that data aside for a day"
	case !c.Reachable:
		return what + ", which is unreachable"
	case c.Kind == "volume" && source != plan.Volume, c.ID == "" && c.Kind != "volume" && c.Kind != "backup":
		return what
	}
	return what + "; " + advice
}
