package status

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// maxUploadLag is well above the minute that passes between two records of a window's progress.
	maxUploadLag = 5 * time.Minute

	// The first base backup is overdue after this time, or three times the duration of the last dump.
	slowBaseBackup = 30 * time.Minute

	gapWarning = 24 * time.Hour // how long a gap is reported after continuous backups have resumed
)

// The kinds of checks of continuous backups.
const (
	CheckContinuous  DataKind = "continuous backup"
	CheckWindows     DataKind = "recovery window"
	CheckWindowDrill DataKind = "recovery window drill"
)

var (
	codeContinuousFailed = define(Definition{
		Code: "continuous-failed", Kind: "FAIL", Severity: Warning, Event: swarm.NewsBackupFailed,
		Meaning: "A database's log is not being uploaded, so new writes cannot be restored to a point in time.",
		Remedy:  "Fix the cause that the message names. Uploads then resume by themselves.",
	})
	codeContinuousBehind = define(Definition{
		Code: "continuous-behind", Kind: "FAIL", Severity: Warning, Event: swarm.NewsBackupOverdue,
		Meaning: "The uploaded log of a running database is over 5 minutes old, or its first base backup is overdue.",
		Remedy:  "Check that the database's node reaches the backup target, and has the bandwidth for its writes.",
	})
	codeContinuousGap = define(Definition{
		Code: "continuous-gap", Kind: "WARN", Severity: Warning, Event: swarm.NewsBackupAtRisk,
		Meaning: "A part of a database's log was lost before its upload, so that period cannot be restored.",
		Remedy:  "Fix the cause that the message names. A new base backup starts by itself, and the warning ends a day later.",
	})
	codeContinuousDamaged = define(Definition{
		Code: "continuous-damaged", Kind: "FAIL", Severity: Warning, Event: swarm.NewsBackupAtRisk,
		Meaning: "An object of a recovery window is missing or corrupt, so some of its moments cannot be restored.",
		Remedy:  "Check the bucket's lifecycle rules. A new window starts by itself; delete the damaged one with `gitswarm backup rm`.",
	})
	codeBackupPartial = define(Definition{
		Code: "backup-partial", Kind: "WARN", Severity: Info,
		Meaning: "A database's newest dump leaves something out, or may be inconsistent.",
		Remedy:  "Make the change that the message names. The warning ends with the next backup.",
	})
	codeContinuousPartial = define(Definition{
		Code: "continuous-partial", Kind: "WARN", Severity: Info,
		Meaning: "A database has data that its continuous backup does not contain, such as unlogged tables.",
		Remedy:  "If that data matters, run `ALTER TABLE … SET LOGGED`.",
	})
)

// checkContinuous fails while the log of a database that should have continuous backups is not being uploaded.
func (p *protected) checkContinuous(service swarm.Service) DataCheck {
	onlyReads := p.Rehearsal || p.SupersededBy != ""
	if p.stack.IsStopped() || p.stack.Preview != nil || onlyReads {
		return DataCheck{Event: swarm.NewsHealthy, Silent: true}
	}
	open, _ := p.lastWindow(func(w continuous.Window) bool { return w.Ending == continuous.Open && w.Epoch == p.cluster.Epoch })
	_, until, usable := open.Period()
	since, runs := p.runningSince(service)
	inspect := inspectVolume(p.shown(p.id))
	failed := DataCheck{Event: swarm.NewsBackupFailed, code: codeContinuousFailed, action: inspect}
	behind := DataCheck{Event: swarm.NewsBackupOverdue, code: codeContinuousBehind, action: listTargets}
	switch {
	case !p.canUpload(*service.Backup):
		failed.Text, failed.action = "is not backed up continuously: it has no backup target that can be written to", addTarget
		return failed
	case open.Problem != "":
		failed.Text, failed.Cause = "is not backed up continuously ("+p.describeRestorable()+")"+describeSlot(open), open.Problem
		return failed
	case !runs:
		return DataCheck{}
	case usable && open.DatabaseTime(p.Now).Sub(until) <= maxUploadLag:
		return passed
	case usable && p.Now.Sub(since) > maxUploadLag:
		behind.Text = "its continuous backup is behind (" + p.describeRestorable() + ")" + describeSlot(open)
		return behind
	case usable:
		return DataCheck{}
	}
	waiting := p.Now.Sub(latest(since, open.Began, p.configuredSince(service.Name, isContinuous)))
	dump, _ := completed(p.list()).Newest()
	if waiting <= max(slowBaseBackup, 3*dump.Backup.Ended.Sub(dump.Backup.Began)) {
		return DataCheck{}
	}
	behind.Text = fmt.Sprintf("its continuous backup has had no base backup for %s (%s)", Ago(waiting), p.describeRestorable())
	return behind
}

// describeSlot describes where the log of a window waits, if its server has responded.
func describeSlot(w continuous.Window) string {
	if w.Server.System == "" {
		return ""
	}
	return "; replication slot " + continuous.Slot + " retains its log, in up to a quarter of the free disk space"
}

// canUpload reports whether a policy has a backup target that the cluster may write to.
func (s Snapshot) canUpload(policy swarm.BackupPolicy) bool {
	return slices.ContainsFunc(s.BackupTargets, func(t swarm.BackupTarget) bool {
		return !t.ReadOnly && (t.Name == policy.Target || policy.Target == "" && t.Default)
	})
}

// runningSince returns since when a service has had a healthy replica, or false if it has none.
func (p *protected) runningSince(service swarm.Service) (time.Time, bool) {
	id := swarm.NewServiceID(p.stack.Name, service.Name)
	for _, t := range p.Tasks[p.stack.Name] {
		serves := t.Desired == swarm.DesiredRun && t.Status.State == swarm.TaskHealthy && !t.Status.Unready
		if t.Service == id && t.Run == nil && serves && p.there(t.Node) {
			return t.Status.Healthy, true
		}
	}
	return time.Time{}, false
}

// describeRestorable returns the age of the newest moment that a window has, as a clause.
func (p *protected) describeRestorable() string {
	if w := p.newestWindow(); w != nil && w.Until != nil {
		return "the newest moment that can be restored is " + p.age(*w.Until) + " old"
	}
	return "no moment can be restored"
}

// checkWindows fails while a window is damaged, and from a gap until a day after the next window has become usable.
func (p *protected) checkWindows() DataCheck {
	c := DataCheck{Event: swarm.NewsBackupAtRisk, action: action(viewVolume, "backup ls", p.shown(p.id))}
	if w, ok := p.lastWindow(func(w continuous.Window) bool { return w.Damage != "" }); ok {
		c.code, c.Instance, c.Cause, c.Text = codeContinuousDamaged, w.ID, w.Damage, "recovery window "+w.ID+" is damaged"
		return c
	}
	gap, ok := p.lastWindow(func(w continuous.Window) bool { return w.Ending == continuous.Gap })
	if !ok {
		return passed
	}
	began := cmp.Or(gap.Uploaded.Time, gap.Began).UTC().Format(time.DateTime + " MST")
	c.code, c.Instance, c.Cause = codeContinuousGap, "gap "+gap.ID, gap.Problem
	c.Text = "its continuous backup has a gap since " + began + ", until a new base backup is uploaded"
	for _, next := range p.windowsOf(p.id) {
		if from, _, usable := next.Period(); usable && next.ID != gap.ID && !next.Began.Before(gap.Began) {
			if p.Now.Sub(gap.Ended) > gapWarning && p.Now.Sub(from) > gapWarning {
				return passed
			}
			c.Text = fmt.Sprintf("its continuous backup has a gap from %s to %s", began, from.UTC().Format(time.DateTime+" MST"))
			break
		}
	}
	return c
}

// checkWindowDrill fails from a failed drill of a window until a drill of any window passes.
func (p *protected) checkWindowDrill() DataCheck {
	var last continuous.Window
	for _, w := range p.windowsOf(p.id) {
		if w.Drill.Ended.After(last.Drill.Ended) {
			last = w
		}
	}
	if !last.Drill.Failed() {
		return DataCheck{Event: swarm.NewsHealthy, Silent: last.ID == ""}
	}
	return DataCheck{
		Event: swarm.NewsDrillFailed, Cause: last.Drill.Problem, action: action(viewVolume, "backup verify", p.shown(p.id), last.ID),
		Text: fmt.Sprintf("recovery window %s failed its restore drill %s ago", last.ID, p.age(last.Drill.Ended)),
	}
}

// windowWarnings reports what continuous backups and dumps leave out. That may be deliberate, so no check fails.
func (s Snapshot) windowWarnings() (found []Problem) {
	found = s.dumpWarnings()
	for _, w := range s.Windows {
		isExamined := func(r swarm.StackRecord) bool { return r.Name == s.owner(w.Volume) }
		if w.Warning != "" && w.Ending == continuous.Open && slices.ContainsFunc(s.examined(), isExamined) {
			found = append(found, Problem{
				Code: codeContinuousPartial, Stack: s.owner(w.Volume), Subject: s.shown(w.Volume),
				Text: "its continuous backup is incomplete: " + w.Warning, Action: inspectVolume(s.shown(w.Volume)),
			})
		}
	}
	return found
}

// dumpWarnings reports what the newest backup of a volume that is still backed up leaves out.
func (s Snapshot) dumpWarnings() (found []Problem) {
	if !slices.ContainsFunc(s.Backups, func(b swarm.Backup) bool { return b.Warning != "" }) {
		return nil
	}
	for _, r := range s.examined() {
		for _, p := range s.protectedVolumes(r) {
			newest, _ := completed(p.list()).Newest()
			if warning := newest.Backup.Warning; warning != "" && !newest.Backup.Live && len(p.backedUpBy) > 0 && r.Preview == nil {
				found = append(found, Problem{
					Code: codeBackupPartial, Stack: r.Name, Subject: s.shown(p.id),
					Text: "its backup is incomplete: " + warning, Action: action(viewVolume, "backup ls", s.shown(p.id)),
				})
			}
		}
	}
	return found
}
