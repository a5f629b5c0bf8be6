package status

import (
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// fillGrace is how long a new target may be without a volume's backup before that is shown. The leader
	// begins to copy within half of it.
	fillGrace = 20 * time.Second
	// fillAlertGrace delays the alert, because copying a large backup takes a while.
	fillAlertGrace = time.Hour
)

// checkPlace reports a backup at risk, and otherwise a target without one.
func (p *protected) checkPlace(of series) DataCheck {
	location := p.checkLocation(of)
	if target := p.checkTarget(of); target.failing() && !location.failing() {
		return target
	}
	return location
}

// checkTarget fails if the target that a volume's backups go to has none of them. A volume that is newer
// than its target is not reported before its first backup, which checkSchedule awaits.
func (p *protected) checkTarget(of series) DataCheck {
	at := slices.IndexFunc(p.BackupTargets, func(t swarm.BackupTarget) bool {
		return !t.ReadOnly && (t.Name == of.policy.Target || of.policy.Target == "" && t.Default)
	})
	if at < 0 || p.volume.ID == "" {
		return DataCheck{}
	}
	target := p.BackupTargets[at]
	meantForIt := func(b swarm.Backup) bool { // checkUpload and checkLastBackup report on these
		return b.Offsite.Target == target.Name || copies.OnTarget(b, target.Name)
	}
	since, elsewhere := target.Created, len(of.copies) > 0
	if elsewhere { // a restore may have brought the data from another cluster's target
		since = latest(since, p.volume.Stamp.Since)
	}
	if slices.ContainsFunc(of.backups, meantForIt) || !elsewhere && !p.volume.Created.Before(since) || p.Now.Sub(since) < fillGrace {
		return DataCheck{}
	}
	return DataCheck{
		Event: swarm.NewsBackupAtRisk, action: p.backupAction(of), NotBefore: since.Add(fillAlertGrace),
		Text: fmt.Sprintf("backup target %s has no backup of it (%s)", target.Name, p.describeNewest(of)),
	}
}
