package status

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/dbupgrade"
	"github.com/gitswarm/gitswarm/swarm"
)

// A DataCheck is the verdict on one aspect of the safety of a volume or of the cluster's state.
// Status, metrics and alerts are all derived from these checks.
type DataCheck struct {
	Kind   DataKind
	Stack  swarm.StackName // empty for the cluster's state
	Volume swarm.VolumeID  // likewise
	Target string          // backup target, for the cluster's state
	Image  string          // name, for CheckImage

	VolumeName string // the name that users know, which differs from the ID after a rename

	Event     swarm.NotificationEvent // NewsHealthy if the check passes; empty if the records cannot tell
	Instance  string                  // distinguishes failures that each deserve an alert, such as two restores
	Text      string                  // what is wrong; never quotes container output
	Cause     string                  // may quote container output
	Command   string
	NotBefore time.Time // until then the failure may resolve by itself, so it raises no alert
	Silent    bool      // the check passes, but not because a problem was solved

	action Action // DataChecks derives Command from it
	code   Code   // defaults to that of Event in dataCodes
}

// DataKind names the aspect that a DataCheck covers. The names are stored with the alert states.
type DataKind string

// The kinds of checks.
const (
	CheckBackup         DataKind = "backup"
	CheckBackupSchedule DataKind = "backup schedule"
	CheckBackupLocation DataKind = "backup location"
	CheckUpload         DataKind = "upload"
	CheckDrill          DataKind = "restore drill"
	CheckRestore        DataKind = "restore"
	CheckStandby        DataKind = "standby copy"
	CheckFailover       DataKind = "failover"
	CheckStateBackup    DataKind = "state backup"
)

var passed = DataCheck{Event: swarm.NewsHealthy}

func (c DataCheck) failing() bool { return c.Event != "" && c.Event != swarm.NewsHealthy }

// DataChecks evaluates the volumes, keyspaces and images of all stacks except previews, and the backups of
// the cluster's state.
func (s Snapshot) DataChecks() []DataCheck {
	var all []DataCheck
	for _, r := range s.examinedWithBorrowers() {
		if r.Preview != nil {
			continue
		}
		for _, p := range s.protectedVolumes(r) {
			all = append(all, p.checks()...)
		}
		all = append(all, s.keyspaceChecks(r)...)
	}
	all = slices.Concat(all, s.stateChecks(), s.imageChecks())
	for i := range all {
		all[i].Command = all[i].action.command
	}
	return all
}

func (p *protected) checks() []DataCheck {
	var all []DataCheck
	add := func(kind DataKind, c DataCheck) {
		c.Kind, c.Stack, c.Volume, c.VolumeName = kind, p.stack.Name, p.id, p.shown(p.id)
		all = append(all, c)
	}
	add(CheckRestore, p.checkRestore())
	if len(p.backedUpBy) > 0 && !p.automatic { // see defaultBackupNotes
		add(CheckBackup, p.checkParts((*protected).checkLastBackup))
		add(CheckBackupSchedule, p.checkParts((*protected).checkSchedule))
		add(CheckUpload, p.checkParts((*protected).checkUpload))
		add(CheckBackupLocation, p.checkParts((*protected).checkPlace))
		add(CheckDrill, p.checkPolicies(p.checkDrill))
	}
	if at := slices.IndexFunc(p.backedUpBy, isContinuous); p.wantsContinuous() {
		_, works := p.lastWindow(func(w continuous.Window) bool {
			hasSlot := w.Server != continuous.Server{}
			return w.Ending == continuous.Open && (hasSlot || len(w.Bases) > 0)
		})
		if works || !p.optionalLog { // a default lapses if the server no longer supports it
			add(CheckContinuous, p.checkContinuous(p.backedUpBy[at]))
		} else {
			add(CheckContinuous, DataCheck{Event: swarm.NewsHealthy, Silent: true})
		}
		add(CheckWindows, p.checkWindows())
		add(CheckWindowDrill, p.checkWindowDrill())
	}
	if len(p.standbyOf) > 0 {
		add(CheckStandby, p.checkStandby())
		add(CheckFailover, p.checkFailover())
	}
	return all
}

var dataCodes = map[swarm.NotificationEvent]Code{
	swarm.NewsBackupFailed: codeBackupFailed, swarm.NewsBackupOverdue: codeBackupOverdue, swarm.NewsBackupAtRisk: codeBackupAtRisk,
	swarm.NewsDrillFailed: codeDrillFailed, swarm.NewsRestoring: codeRestoreRunning, swarm.NewsRestoreFailed: codeRestoreFailed,
	swarm.NewsStandbyStale: codeStandbyStale, swarm.NewsFailover: codeFailedOver,
	swarm.NewsImageAtRisk: codeImageAtRisk, swarm.NewsKVLimit: codeKVLimit,
}

// dataProblems turns the failing checks into lines of the status page.
func (s Snapshot) dataProblems() []Problem {
	var found []Problem
	names := HostNames(s.Nodes)
	checks := s.DataChecks()
	for i, c := range checks {
		if !c.failing() {
			continue
		}
		problem := Problem{
			Code: cmp.Or(c.code, dataCodes[c.Event]), Stack: c.Stack, Subject: cmp.Or(c.Image, s.shown(c.Volume), string(c.Stack)),
			Text: c.Text, Action: c.action,
		}
		problem.Cause, problem.origin = s.dataCause(c), &origin{check: c}
		if c.Kind == CheckBackupSchedule && checks[i-1].failing() { // which is the volume's CheckBackup
			problem.Cause = problemID(codeBackupFailed, problem.Subject)
		}
		if c.Kind == CheckStateBackup {
			problem.Subject = "cluster state"
		}
		if c.Cause != "" {
			problem.Text += ": " + names.Replace(c.Cause)
		}
		same := func(p Problem) bool { return p.Subject == problem.Subject && p.Text == problem.Text }
		if !slices.ContainsFunc(found, same) { // stacks can share a volume
			found = append(found, problem)
		}
	}
	return slices.Concat(found, s.windowWarnings(), s.defaultBackupNotes())
}

// lastRestore returns the volume's most recent restore, ignoring drills.
func (s Snapshot) lastRestore(id swarm.VolumeID) (swarm.Restore, bool) {
	for i := len(s.Restores) - 1; i >= 0; i-- {
		if r := &s.Restores[i]; r.Volume == id && !r.Staging.Drill {
			return *r, true
		}
	}
	return swarm.Restore{}, false
}

// openRestore returns the restore that is in progress, or that failed and still matters. A failure
// is superseded when an operator accepts the volume's data by backing it up, or when the volume is
// released or fails over. Scheduled backups do not count: they may copy a half-filled volume.
func (p *protected) openRestore() (swarm.Restore, bool) {
	r, ok := p.lastRestore(p.id)
	if !ok || r.Phase != swarm.RestoreFailed {
		return r, ok && !r.Phase.Ended()
	}
	accepted := slices.ContainsFunc(completed(p.list()), func(b copies.Copy) bool { return b.Backup.By != "" && b.Taken.After(r.Since) })
	replaced := latest(p.volume.Created, p.volume.Failover.At).After(r.Since)
	withdrawn := r.Staging.Failure != "" && r.Staging.Failure != swarm.RestoreInterrupted
	upgrade := r.Staging.UpgradeTo != "" // its rollout reports the failure
	return r, !accepted && !replaced && !withdrawn && !upgrade
}

func (p *protected) checkRestore() DataCheck {
	r, open := p.openRestore()
	switch {
	case !open:
		return DataCheck{Event: swarm.NewsHealthy, Silent: r.Phase != swarm.RestoreDone}
	case r.Phase == swarm.RestoreFailed:
		cause := r.Problem
		if p.there(p.volume.Node) {
			cause += "; restore again, or accept the current data with `gitswarm volume backup " + p.shown(p.id) + "`"
		}
		return DataCheck{
			Event: swarm.NewsRestoreFailed, Instance: r.ID, Cause: cause, action: action(viewVolume, "backup ls", p.shown(p.id)),
			Text: fmt.Sprintf("the restore of %s failed %s ago", restoredFrom(r), p.age(r.Since)),
		}
	}
	c := DataCheck{
		Event: swarm.NewsRestoring, Instance: r.ID, action: inspectVolume(p.shown(p.id)),
		Text: fmt.Sprintf("being restored from %s, for %s so far: %s", restoredFrom(r), p.age(cmp.Or(r.Staging.Began, r.Since)), r.Phase.Describe()),
	}
	if r.Staging.UpgradeTo != "" {
		c.Text = fmt.Sprintf("%s, for %s so far: %s", dbupgrade.Name(r), p.age(r.Staging.Began), dbupgrade.Step(r))
	}
	if r.Phase == swarm.RestoreSwitching && !p.there(r.To) { // this phase waits for its node without a limit
		c.Cause = "waiting for " + p.describeLost(r.To) + "; to fail over or to restore on another node, cancel the restore"
		c.action = action(viewVolume, "volume restore", p.shown(p.id), "--cancel")
	}
	return c
}
