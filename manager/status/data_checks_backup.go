package status

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/backuppolicy"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// A backup is overdue half a period after it was due, within these limits.
	minBackupGrace = time.Minute
	maxBackupGrace = time.Hour

	// A backup hangs if it takes this long and three times as long as the previous one.
	slowBackup = 15 * time.Minute

	maxDrillGrace = 24 * time.Hour
	uploadGrace   = 6 * time.Hour // for an upload that neither completes nor fails

	// relocationGrace delays the alert about a backup's location. In that time its node may come
	// back, or the leader may copy the backup to another node.
	relocationGrace = 30 * time.Second
)

// series is the backups that one service makes of a volume.
type series struct {
	service string
	policy  swarm.BackupPolicy
	backups []swarm.Backup // every attempt, oldest first
	copies  copies.List    // those that completed, newest first
}

// lastAttempt returns the most recent attempt that matches. It tells how the backup job is doing, not which data exists.
func (of series) lastAttempt(matches func(swarm.Backup) bool) (swarm.Backup, bool) {
	for _, b := range slices.Backward(of.backups) {
		if matches(b) {
			return b, true
		}
	}
	return swarm.Backup{}, false
}

// checkPolicies applies a check to each backup policy of the volume and returns the first failure.
// Backups made by a service that no longer has a policy, such as a renamed one, count for all.
func (p *protected) checkPolicies(check func(series) DataCheck) (result DataCheck) {
	for _, service := range p.backedUpBy {
		backups := p.backups
		if len(p.backedUpBy) > 1 {
			backups = slices.DeleteFunc(slices.Clone(backups), func(b swarm.Backup) bool {
				made := func(other swarm.Service) bool { return b.Service == swarm.NewServiceID(p.stack.Name, other.Name) }
				return !made(service) && slices.ContainsFunc(p.backedUpBy, made)
			})
		}
		own := make(map[string]bool, len(backups))
		for _, b := range backups {
			own[b.ID] = true
		}
		kept := completed(p.list()).Where(func(c copies.Copy) bool { return own[c.ID] && c.Defect != copies.Temporary })
		c := check(series{service.Name, *service.Backup, backups, kept})
		if c.failing() {
			c.action = cmp.Or(c.action, action(viewVolume, "backup ls", p.shown(p.id)))
			return c
		}
		if result.Event == "" {
			result = c
		}
	}
	return result
}

// checkParts is checkPolicies for each part of the volume that is backed up separately.
func (p *protected) checkParts(check func(*protected, series) DataCheck) (result DataCheck) {
	parts := p.parts(p.backedUpBy[0])
	for i, part := range parts {
		c := part.checkPolicies(func(of series) DataCheck { return check(part, of) })
		if c.failing() {
			if len(parts) > 1 {
				c.Text = volumeslots.Describe(part.slots) + ": " + c.Text
			}
			return c
		}
		if i == 0 || c.Event == "" {
			result = c
		}
	}
	return result
}

// describeNewest returns the age of the newest usable backup, as a clause.
func (p *protected) describeNewest(of series) string {
	if b, ok := of.copies.Usable().Newest(); ok {
		return "the newest backup is " + p.age(b.Taken) + " old"
	}
	return "there is no usable backup"
}

// backupAction returns the command that makes a new backup or, if that would fail, the step before it.
func (p *protected) backupAction(of series) Action {
	switch {
	case p.volume.Node != "" && !p.there(p.volume.Node):
		return listNodes
	case p.stack.IsStopped() && of.policy.Dumps():
		return startStack(p.stack.Name)
	}
	return action(viewVolume, "volume backup", p.shown(p.id))
}

// checkLastBackup fails from a failed backup until one succeeds. Canceled and interrupted backups
// are not failures; if no other backup follows, checkSchedule reports it.
func (p *protected) checkLastBackup(of series) DataCheck {
	last, ok := of.lastAttempt(func(b swarm.Backup) bool {
		return !b.Ended.IsZero() && b.Failure != swarm.BackupCanceled && b.Failure != swarm.BackupInterrupted
	})
	switch {
	case !ok:
		return DataCheck{}
	case last.Good():
		return passed
	case last.Lost():
		return DataCheck{
			Event: swarm.NewsBackupFailed, Cause: last.Problem, action: p.backupAction(of),
			Text: fmt.Sprintf("backup %s is %s (%s)", last.ID, last.Failure, p.describeNewest(of)),
		}
	}
	return DataCheck{
		Event: swarm.NewsBackupFailed, Cause: last.Problem, action: p.backupAction(of),
		Text: fmt.Sprintf("not backed up (failed %s ago; %s)", p.age(last.Ended), p.describeNewest(of)),
	}
}

// checkSchedule fails if a scheduled backup has not completed in time. It needs no record of an
// attempt, so it also detects backups that never start.
func (p *protected) checkSchedule(of series) DataCheck {
	good, exists := of.lastAttempt(func(b swarm.Backup) bool { return b.Good() && !p.imported(b) })
	running, isRunning := of.lastAttempt(func(b swarm.Backup) bool { return b.Ended.IsZero() })
	stuck := DataCheck{
		Event: swarm.NewsBackupOverdue, action: action(viewVolume, "volume backup", p.shown(p.id), "--cancel"),
		Text: fmt.Sprintf("backup is overdue: %s has been running for %s (%s)", running.ID, p.age(running.Began), p.describeNewest(of)),
	}
	if isRunning && exists && p.Now.Sub(running.Began) > max(slowBackup, 3*good.Ended.Sub(good.Began)) {
		return stuck
	}
	neverRan := p.stack.Healthy.Content == "" || p.volume.ID == "" && !of.policy.Dumps()
	if of.policy.Schedule == "" || p.NextRun == nil || neverRan || exists && isFinalBackup(p.stack, of.policy, good) {
		return DataCheck{Event: swarm.NewsHealthy, Silent: true}
	}
	if exists && !p.overdue(of, good.Began, good.Ended.Sub(good.Began), false) {
		return passed
	}
	since := p.configuredSince(of.service, func(s swarm.Service) bool {
		return s.Backup == nil && p.automatic || s.Backup != nil && cmp.Or(s.Backup.Schedule, backuppolicy.Schedule) == of.policy.Schedule
	})
	since = latest(since, p.stack.Stop.Started)
	if !exists {
		since = latest(since, p.volume.Created)
	}
	first := !exists && of.policy.Dumps() // the first dump is due at once
	if earlier := volumeslots.LastUnslotted(p.backupsOf(p.id)); !exists && p.slots != "" && earlier.ID != "" {
		since, first = latest(since, earlier.Began), false
	}
	if !p.overdue(of, since, 0, first) {
		return DataCheck{}
	}
	if isRunning && p.Now.Sub(running.Began) > minBackupGrace/2 {
		return stuck
	}
	if p.stack.IsStopped() && of.policy.Dumps() {
		return DataCheck{
			Event: swarm.NewsBackupOverdue, action: startStack(p.stack.Name),
			Text: fmt.Sprintf("backup is overdue: dumps do not run while the stack is stopped (%s)", p.describeNewest(of)),
		}
	}
	return DataCheck{
		Event: swarm.NewsBackupOverdue, action: p.backupAction(of),
		Text: fmt.Sprintf("backup is overdue (schedule %q; %s)", of.policy.Schedule, p.describeNewest(of)),
	}
}

// imported reports whether a backup was made by another cluster, whose target this one only reads.
func (s Snapshot) imported(b swarm.Backup) bool {
	return b.Node == "" && slices.ContainsFunc(s.BackupTargets, func(t swarm.BackupTarget) bool { return t.ReadOnly && t.Name == b.Offsite.Target })
}

// overdue reports whether the first backup that was scheduled after from should have completed. The
// took argument is the duration of the previous backup.
func (p *protected) overdue(of series, from time.Time, took time.Duration, dueAtOnce bool) bool {
	due, err := p.NextRun(of.policy.Schedule, of.policy.TimeZone, latest(from, time.Unix(0, 0)))
	if err != nil {
		return false
	}
	following, err := p.NextRun(of.policy.Schedule, of.policy.TimeZone, due)
	if err != nil {
		return false
	}
	grace := min(max(following.Sub(due)/2, minBackupGrace), maxBackupGrace) + took
	if dueAtOnce {
		due = from
	}
	return p.Now.After(due.Add(grace))
}

// checkUpload fails from a failed upload until one succeeds.
func (p *protected) checkUpload(of series) DataCheck {
	if name := of.policy.Target; name != "" && name != swarm.NoBackupTarget && !p.hasTarget(name) {
		return DataCheck{
			Event: swarm.NewsBackupFailed, action: listTargets,
			Text: "backups are not uploaded: backup target " + name + " does not exist",
		}
	}
	last, ok := of.lastAttempt(func(b swarm.Backup) bool {
		c := b.Offsite
		return b.Good() && c.Target != "" && !p.imported(b) && (c.Stored() || c.Problem != "" || p.Now.Sub(b.Ended) > uploadGrace)
	})
	switch {
	case of.policy.Target == swarm.NoBackupTarget || ok && !p.hasTarget(last.Offsite.Target):
		return DataCheck{Event: swarm.NewsHealthy, Silent: true}
	case !ok:
		return DataCheck{}
	case last.Offsite.Stored():
		return passed
	}
	newest := "there is no off-site copy"
	if b, ok := of.copies.Where(isOffsite).Newest(); ok {
		newest = "the newest off-site copy is " + p.age(b.Taken) + " old"
	}
	return DataCheck{
		Event: swarm.NewsBackupFailed, Cause: last.Offsite.Problem, action: listTargets,
		Text: fmt.Sprintf("backup %s was not uploaded to %s (%s)", last.ID, last.Offsite.Target, newest),
	}
}

func (s Snapshot) hasTarget(name string) bool {
	return slices.ContainsFunc(s.BackupTargets, func(t swarm.BackupTarget) bool { return t.Name == name })
}

// checkLocation fails if the newest backup is only on a lost node, or only on the volume's node.
func (p *protected) checkLocation(of series) DataCheck {
	newest, ok := of.copies.Newest()
	b, node := newest.Backup, p.Hostname(newest.Node)
	c := DataCheck{Event: swarm.NewsBackupAtRisk, action: p.backupAction(of)}
	switch {
	case !ok:
		return DataCheck{}
	case isOffsite(newest):
		return passed
	case b.Node == "":
		c.Text = fmt.Sprintf("the last backup is missing from target %s (%s)", b.Offsite.Target, p.describeNewest(of))
	case !p.there(b.Node):
		c.Text = fmt.Sprintf("the last backup is only on %s (%s)", p.describeLost(b.Node), p.describeNewest(of))
		c.NotBefore = p.node(b.Node).Since.Add(relocationGrace)
	case !p.besideVolume(b):
		return passed
	case p.slots != "" && b.Slots != "" && p.volume.Node != b.Node: // it is beside another replica's copy
		return passed
	case p.hasTarget(b.Offsite.Target): // the upload is pending, or checkUpload reports it
		return DataCheck{}
	case p.SupersededBy != "": // which has its own check
		return DataCheck{}
	case len(p.Nodes) == 1 && of.policy.Target == swarm.NoBackupTarget: // the user chose this
		return DataCheck{Event: swarm.NewsHealthy, Silent: true}
	default:
		c.Text = "the newest backup is only on " + node + ", the volume's own node, and would be lost with it"
		c.NotBefore = latest(b.Ended, latest(p.volume.Created, p.volume.Stamp.Since)).Add(relocationGrace)
		if !slices.ContainsFunc(p.Nodes, func(n swarm.Node) bool { return n.ID != b.Node && n.State == swarm.NodeReady }) {
			c.action = addTarget
		}
	}
	return c
}

// lastDrilled returns the backup with the most recently ended drill that matches.
func lastDrilled(backups []swarm.Backup, matches func(swarm.Drill) bool) (last swarm.Backup, ok bool) {
	for i := range backups {
		if d := backups[i].Drill; d.Ended.After(last.Drill.Ended) && matches(d) {
			last, ok = backups[i], true
		}
	}
	return last, ok
}

// checkDrill fails from a failed restore drill until one passes, and if the scheduled drill
// does not take place.
func (p *protected) checkDrill(of series) DataCheck {
	last, drilled := lastDrilled(of.backups, func(swarm.Drill) bool { return true })
	verify := action(viewVolume, "backup verify", p.shown(p.id))
	if last.Drill.Failed() {
		return DataCheck{
			Event: swarm.NewsDrillFailed, Cause: last.Drill.Problem, action: verify,
			Text: fmt.Sprintf("backup %s failed its restore drill %s ago", last.ID, p.age(last.Drill.Ended)),
		}
	}
	every := of.policy.Verify.Every
	late := func(from time.Time) bool { return p.Now.Sub(from) > every+min(every+maxBackupGrace, maxDrillGrace) }
	untested := slices.IndexFunc(of.backups, func(b swarm.Backup) bool { return b.Good() && b.Ended.After(last.Drill.Began) })
	if every > 0 && untested >= 0 && late(of.backups[untested].Ended) &&
		late(p.configuredSince(of.service, func(s swarm.Service) bool { return s.Backup != nil && s.Backup.Verify.Every == every })) {
		return DataCheck{
			Event: swarm.NewsBackupOverdue, action: verify,
			Text: "restore drill is overdue: no backup has been tested for " + p.age(of.backups[untested].Ended),
		}
	}
	if !drilled {
		return DataCheck{}
	}
	return passed
}
