package status

import (
	"cmp"
	"slices"

	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/swarm"
)

var codeNoBackup = define(Definition{
	Code: "no-backup", Kind: "WARN", Severity: Info,
	Meaning: "The default backups have not given a volume a recent copy that would survive the loss of its node.",
	Remedy:  "Follow the advice in the message, or set `backup: false` in the service's `x-gitswarm` if the data need not be kept.",
})

// maxListedVolumes is how many volumes a note names.
const maxListedVolumes = 3

// defaultBackupNotes has at most one line for each volume with an automatic policy. Those backups are
// only a default, so their trouble is a note, which fails nothing. The volumes that only lack a bucket share their stack's line.
func (s Snapshot) defaultBackupNotes() (found []Problem) {
	for _, r := range s.examined() {
		var local []string
		for _, p := range s.protectedVolumes(r) {
			c := p.checkDefaultBackups()
			switch {
			case !c.failing():
			case lacksBucket(c):
				local = append(local, p.shown(p.id))
			default:
				note := Problem{Code: codeNoBackup, Stack: r.Name, Subject: p.shown(p.id), Text: c.Text, Action: c.action}
				if c.Cause != "" {
					note.Text += ": " + HostNames(s.Nodes).Replace(c.Cause)
				}
				found = append(found, note)
			}
		}
		if len(local) > 0 {
			found = append(found, Problem{
				Code: codeNoBackup, Stack: r.Name, Subject: string(r.Name), Action: addTarget,
				Text: "the backups of " + prose.List(local, maxListedVolumes) + " are on the same node as the data, and would be lost with it",
			})
		}
	}
	return found
}

// checkDefaultBackups returns the first check of a volume's automatic policy that fails. A lost node is a problem
// of its own, and a volume without an attempt is empty or about to be backed up.
func (p *protected) checkDefaultBackups() DataCheck {
	if !p.automatic || !p.there(p.volume.Node) {
		return DataCheck{}
	}
	hasBackup := len(completed(p.list())) > 0
	if service := p.backedUpBy[0]; service.Backup.Schedule == "" && !hasBackup {
		return DataCheck{
			Event: swarm.NewsBackupFailed, action: inspectVolume(p.shown(p.id)),
			Text: "not backed up, because each node of the global service " + service.Name + " has its own data; " +
				"set schedule: in its x-gitswarm.backup, or backup: false",
		}
	}
	checks := []DataCheck{
		p.checkParts((*protected).checkLastBackup), p.checkParts((*protected).checkUpload), p.checkPolicies(p.checkDrill),
	}
	if hasBackup && !p.stack.IsStopped() {
		checks = append(checks, p.checkParts((*protected).checkSchedule))
	}
	checks = append(checks, p.checkParts((*protected).checkPlace))
	mayResolve := func(c DataCheck) bool { return p.Now.Before(c.NotBefore) && !lacksBucket(c) }
	return cmp.Or(slices.DeleteFunc(checks, func(c DataCheck) bool { return !c.failing() || mayResolve(c) })...)
}

// lacksBucket reports whether a check fails because the cluster has no other place for a backup.
func lacksBucket(c DataCheck) bool {
	return c.Event == swarm.NewsBackupAtRisk && c.action.command == addTarget.command
}
