package control

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// Statement is one line of the description of what a request would do.
type Statement struct {
	Kind StatementKind `json:"kind" enum:"fact,note,warning,loss"`
	Text string        `json:"text"`
}

// StatementKind determines how a client presents a statement.
type StatementKind string

// The kinds of statements.
const (
	StatementFact    StatementKind = "fact"
	StatementNote    StatementKind = "note"
	StatementWarning StatementKind = "warning"
	StatementLoss    StatementKind = "loss" // the web UI has the user accept it
)

// String returns the line for a terminal.
func (s Statement) String() string {
	if s.Kind == StatementNote || s.Kind == StatementWarning {
		return string(s.Kind) + ": " + s.Text
	}
	return s.Text
}

type statements []Statement

// add ignores empty texts.
func (s *statements) add(kind StatementKind, texts ...string) {
	for _, text := range texts {
		if text != "" {
			*s = append(*s, Statement{kind, text})
		}
	}
}

// Describe puts a plan into words, for the CLI and the web UI. The verb is "would restore" or "restoring", and
// times are in the zone of now.
func (p RestorePlan) Describe(verb string, now time.Time) []Statement {
	lines := statements(p.Point.Describe(now))
	lines.add(StatementFact, fmt.Sprintf("%s %s on %s from %s", verb, p.Volume+OfReplicas(p.Replicas), p.Node, p.describeSource(p.Backup, p.Copy, now)))
	if p.Masked {
		lines.add(StatementFact, "the data passes through the mask of "+p.source())
	}
	lines.add(StatementFact, p.Note)
	lines.add(StatementWarning, p.defects()...)
	lines.add(StatementWarning, p.Warnings...)
	lines.add(StatementFact, p.describeNewer(now)...)
	if p.Waits != "" {
		lines.add(StatementFact, "the restore has to wait: "+p.Waits)
	}
	for _, step := range p.Next {
		lines.add(StatementFact, fmt.Sprintf("then %s from %s", p.Volume+OfReplicas(step.Replicas), p.describeSource(step.Backup, step.Copy, now)))
	}
	lines.add(StatementLoss, p.describeLoss(now))
	return lines
}

// Describe names the moment that a change has selected. The point may be nil.
func (p *PlannedPoint) Describe(now time.Time) []Statement {
	if p == nil || p.Change == "" {
		return nil
	}
	change := p.Change
	if p.Summary != "" {
		change += " (" + p.Summary + ")"
	}
	var lines statements
	lines.add(StatementFact, fmt.Sprintf("change %s began to deploy at %s", change, FormatMoment(p.Time, now)))
	lines.add(StatementNote, p.Notes...)
	return lines
}

// source returns the volume whose copy a plan restores.
func (p RestorePlan) source() string {
	if p.Copy != nil {
		return p.Copy.Volume
	}
	return p.Backup.Volume
}

// defects returns what is known to be wrong with the copy.
func (p RestorePlan) defects() (texts []string) {
	if drill := p.Backup.Drill; drill != nil && drill.Problem != "" {
		texts = append(texts, "the backup failed its restore drill: "+drill.Problem)
	}
	if p.Copy != nil && p.Copy.Defect != "" {
		texts = append(texts, "the copy is "+p.Copy.Defect)
	}
	if p.Copy != nil && p.Copy.Window != nil {
		texts = append(texts, WindowProblem(p.Copy.Window))
	}
	return texts
}

// describeLoss names the writes that the volume lacks afterwards. It is empty if deleted data returns as it was.
func (p RestorePlan) describeLoss(now time.Time) string {
	var kind copies.Kind
	taken := p.Backup.Began
	if p.Copy != nil {
		kind, taken = copies.Kind(p.Copy.Kind), p.Copy.Taken
	}
	switch {
	case p.source() != p.Volume || kind == copies.Found: // the copy's time is unrelated to the volume's writes
		return fmt.Sprintf("the restore replaces any current data of %s, and sets it aside for a day, for `gitswarm volume undo %[1]s`", p.Volume)
	case p.Replaces != "" && p.Point == nil: // the result names the undo, with the ID of that data
		return WritesSince(p.Volume, taken, now) + " for a day"
	case p.Replaces != "":
		return fmt.Sprintf("%s; `gitswarm volume undo %s` brings them back within a day", WritesSince(p.Volume, taken, now), p.Volume)
	case kind == copies.Aside && len(p.Newer) == 0:
		return ""
	}
	return fmt.Sprintf("%s will lack any write after %s (%s)", p.Volume, FormatMoment(taken, now), ago(taken, now))
}

// describeNewer lists the copies with newer data. A user who selects a moment of intact data expects those.
func (p RestorePlan) describeNewer(now time.Time) (texts []string) {
	if p.Point != nil && p.Replaces != "" && p.source() == p.Volume {
		return nil
	}
	for _, newer := range p.Newer {
		texts = append(texts, "newer: "+p.describeNewerCopy(newer, now))
	}
	if len(p.Newer) == 0 && p.Point == nil {
		return []string{"no newer copy exists"}
	}
	return texts
}

// describeSource describes what a volume is restored from: other, or else the backup.
func (p RestorePlan) describeSource(backup status.Backup, other *PlannedCopy, now time.Time) string {
	name, owner, age := "backup "+backup.ID, backup.Volume, "taken "+ago(backup.Began, now)
	details := []string{bytesize.Text(backup.Size), "on " + cmp.Or(backup.Where, "-")}
	if other != nil {
		name, owner, age, details = copies.Describe(other.ID), other.Volume, other.describeAge(now), []string{"on " + other.Hostname}
		if other.Size > 0 {
			details = []string{bytesize.Text(other.Size), details[0]}
		}
	}
	if owner != p.Volume {
		name += " of " + owner
	}
	return fmt.Sprintf("%s, %s (%s)", name, age, strings.Join(details, ", "))
}

func (c *PlannedCopy) describeAge(now time.Time) string {
	switch c.Kind {
	case string(copies.Found):
		return "of unknown age"
	case string(copies.Window):
		return "as of " + FormatMoment(c.Taken, now)
	}
	return "taken " + ago(c.Taken, now)
}

// describeNewerCopy explains where a copy is, and how to restore it instead.
func (p RestorePlan) describeNewerCopy(c NewerCopy, now time.Time) string {
	source := p.source()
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
		what += " from " + ago(*c.Taken, now)
	}
	if c.Node == "" {
		what += " off-site"
	} else {
		what += " on " + c.Node
	}
	switch {
	case !c.Reachable && c.Kind == "volume" && source == p.Volume:
		return what + ", which is unreachable; if the node returns after the restore, it sets that data aside for a day"
	case !c.Reachable:
		return what + ", which is unreachable"
	case c.Kind == "volume" && source != p.Volume, c.ID == "" && c.Kind != "volume" && c.Kind != "backup":
		return what
	}
	return what + "; " + advice
}

func ago(then, now time.Time) string { return status.Ago(now.Sub(then)) + " ago" }

// FormatMoment formats a time in the zone of now, so that --at accepts it.
func FormatMoment(at, now time.Time) string {
	return at.In(now.Location()).Format("2006-01-02 15:04:05.999999 MST")
}

// WritesSince names the period of writes that a restore sets aside.
func WritesSince(volume string, taken, now time.Time) string {
	return fmt.Sprintf("the writes to %s from %s until now (%s) are set aside", volume, FormatMoment(taken, now), status.Ago(now.Sub(taken)))
}

// OfReplicas returns a phrase to follow a volume's name, or "" for the first replica, which is usually the only one.
func OfReplicas(replicas string) string {
	if replicas == "" || replicas == "1" {
		return ""
	}
	return " of " + volumeslots.Describe(swarm.SlotSet(replicas))
}

// WindowProblem returns the worst thing that is known about a recovery window, or "".
func WindowProblem(w *status.RecoveryWindow) string {
	if w.Drill != nil && w.Drill.Problem != "" {
		return cmp.Or(w.Damage, "failed a restore drill: "+w.Drill.Problem)
	}
	return cmp.Or(w.Damage, w.Problem, w.Warning)
}
