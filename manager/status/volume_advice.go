package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

// Advice lists the ways out of a problem.
type Advice struct {
	Options []Option `json:"options" doc:"ordered by the data that they lose, least first"`
}

// Option is one way out of a problem.
type Option struct {
	Kind    string `json:"kind" enum:"wait,failover,restore,adopt,release"`
	Text    string `json:"text" doc:"what it does and what it costs, or why it is not possible"`
	Command string `json:"command,omitempty" doc:"absent if the option is not possible or needs no command"`
}

// lostVolumeProblems reports volumes that are in use but on a node that is down or gone.
func (s Snapshot) lostVolumeProblems() []Problem {
	var found []Problem
	var references *ownership.References // usually not needed
	for _, v := range s.Volumes {
		if !v.Current() || v.Node == "" || s.there(v.Node) || s.currentVolume(v.ID).Node != v.Node {
			continue
		}
		if references == nil {
			references = s.references()
		}
		users := references.Services(v.ID)
		if _, restoring := ownership.Restoring(s.Restores, v.ID); restoring || len(users) == 0 {
			continue
		}
		problem := Problem{
			Code: codeVolumeUnavailable, Subject: s.shown(v.ID), Text: "is on " + s.describeLost(v.Node),
			Stack: users[0].Stack(), Since: s.node(v.Node).Since, Cause: s.lostNodeCause(v.Node),
		}
		if s.holdOn(v).Operation == ownership.Failover {
			problem.Code = codeFailoverRunning
			problem.Text += fmt.Sprintf("; failing over to the standby copy on %s, which is %s", s.Hostname(v.Standby.Node), s.standbyAge(v))
			found = append(found, problem)
			continue
		}
		var wait []Option
		if name := s.Hostname(v.Node); s.node(v.Node).ID != "" {
			wait = []Option{{"wait", "Wait for " + name + " if it can come back: no data is lost", "gitswarm node inspect " + name}}
		}
		problem.Advice = &Advice{slices.Concat(wait, s.adoptOptions(v), s.copyOptions(v, s.releaseOption(v)))}
		found = append(found, problem)
	}
	return found
}

func (s Snapshot) node(id swarm.NodeID) swarm.Node {
	if i := slices.IndexFunc(s.Nodes, func(n swarm.Node) bool { return n.ID == id }); i >= 0 {
		return s.Nodes[i]
	}
	return swarm.Node{}
}

// describeLost names a node that is down or gone: "w2, which is down".
func (s Snapshot) describeLost(id swarm.NodeID) string {
	if s.node(id).ID == "" {
		return "a node that has left the cluster"
	}
	return s.Hostname(id) + ", which is down"
}

// adoptOptions offers the files of a lost volume that are on a node which has rejoined the cluster.
func (s Snapshot) adoptOptions(v swarm.KeptVolume) (options []Option) {
	for _, other := range swarm.UnrecordedCopies(v.ID, s.Nodes, s.Volumes) {
		disk, _ := s.volumeReport(other.Node).Find(v.ID)
		// Since distinguishes generations that got the same number after a cluster restore.
		if s.there(other.Node) && disk.MovedTo == "" && disk.Stamp.Satisfies(v.Stamp) && !disk.Stamp.Since.Before(v.Stamp.Since) {
			name := s.Hostname(other.Node)
			command := "gitswarm volume adopt " + s.shown(v.ID) + " --node " + name
			options = append(options, Option{"adopt", "Use the volume's files that were found on " + name, command})
		}
	}
	return options
}

// copyOptions returns the options that recover a volume from a copy, the newest data first. They
// are followed by doubtful copies, by options that are not possible, and by the last resort.
func (s Snapshot) copyOptions(v swarm.KeptVolume, lastResort Option) []Option {
	var options []Option
	taken := map[string]time.Time{} // by kind, of the copies that can be trusted
	if v.Standby.Node != "" || v.Standby.Policy.Interval != 0 {
		options = append(options, s.failoverOption(v))
		if options[0].Command != "" && !v.StandbyOutdated() {
			if taken["failover"] = v.Standby.Taken; v.StandbyComplete() {
				taken["failover"] = s.Now
			}
		}
	}
	options = append(options, s.restoreOption(v.ID))
	if backup, ok := newestWhere(s.backupsOf(v.ID), s.usable); ok {
		taken["restore"] = backup.Began
	}
	if old, ok := v.Former(s.Volumes); ok && s.there(old.Node) {
		taken["release"] = old.Move.Ended
	}
	slices.SortStableFunc(options, func(a, b Option) int { return number(a.Command == "") - number(b.Command == "") })
	options = append(options, lastResort)
	slices.SortStableFunc(options, func(a, b Option) int { return taken[b.Kind].Compare(taken[a.Kind]) })
	return options
}

// standbyAge describes how much a failover to a volume's standby copy can lose: "5m old".
func (s Snapshot) standbyAge(v swarm.KeptVolume) string {
	if v.StandbyComplete() {
		return "complete, so no writes are lost"
	}
	return s.age(v.Standby.Taken) + " old"
}

func (s Snapshot) failoverOption(v swarm.KeptVolume) Option {
	standby := v.Standby
	switch {
	case !standby.Usable():
		return Option{Kind: "failover", Text: "Failover is not possible: the first sync of the standby copy did not complete"}
	case !s.there(standby.Node):
		return Option{Kind: "failover", Text: "Failover is not possible: the standby copy is on " + s.describeLost(standby.Node)}
	}
	text := fmt.Sprintf("Fail over to the standby copy on %s, which is %s", s.Hostname(standby.Node), s.standbyAge(v))
	if v.StandbyOutdated() {
		text += " and predates the volume's last restore"
	}
	switch {
	case standby.Waiting != "":
		text += " (not automatic: " + strings.TrimSuffix(standby.Waiting, ".") + ")"
	case standby.Policy.MaxDataLoss > 0 && v.Fault == "":
		text += " (this happens automatically)"
	}
	return Option{"failover", text, "gitswarm volume failover " + s.shown(v.ID)}
}

// restoreOption offers the newest usable backup.
func (s Snapshot) restoreOption(id swarm.VolumeID) Option {
	backups := s.backupsOf(id)
	b, ok := newestWhere(backups, s.usable)
	if !ok {
		if b, ok := newestWhere(backups, s.readable); ok { // a failed restore changes nothing
			text := fmt.Sprintf("Try the backup on %s, which is %s old but failed its restore drill", s.backupLocation(b), s.age(b.Began))
			return Option{"restore", text, "gitswarm volume restore " + s.shown(id) + " --backup " + b.ID}
		}
		text := "A restore is not possible: there is no backup"
		if b, ok := newestWhere(backups, swarm.Backup.Good); ok {
			text = fmt.Sprintf("A restore is not possible: backup %s is not usable (%s)", b.ID, s.backupNote(b))
		}
		return Option{Kind: "restore", Text: text}
	}
	command := "gitswarm volume restore " + s.shown(id)
	// By default, the command takes a newer backup that failed its drill, and prefers the data from
	// before the volume started empty.
	if newest, _ := newestWhere(backups, s.readable); newest.ID != b.ID || s.hasBackupBeforeReset(b) {
		command += " --backup " + b.ID
	}
	text := fmt.Sprintf("Restore the backup on %s, which is %s old", s.backupLocation(b), s.age(b.Began))
	if s.hasBackupBeforeReset(b) {
		text += " and was taken after the volume started empty"
	}
	return Option{"restore", text, command}
}

// FailoverWarnings names the volumes for which a restore would lose less than a failover to standby
// copies that have every write up to taken.
func (s Snapshot) FailoverWarnings(volumes []swarm.VolumeID, taken time.Time) (warnings []string) {
	for _, id := range volumes {
		if b, ok := newestWhere(s.backupsOf(id), s.usable); ok && b.Began.After(taken) {
			warnings = append(warnings, fmt.Sprintf("a backup of volume %s is %s newer than the standby copy; to lose fewer writes, run `%s` instead",
				s.shown(id), Ago(b.Began.Sub(taken)), s.restoreOption(id).Command))
		}
	}
	return warnings
}

func (s Snapshot) releaseOption(v swarm.KeptVolume) Option {
	text := "As a last resort, start with an EMPTY volume (formerly volume release)"
	if old, ok := v.Former(s.Volumes); ok && s.node(old.Node).ID != "" {
		text = fmt.Sprintf("Go back to the copy that a move left on %s, which is %s old", s.Hostname(old.Node), s.age(old.Move.Ended))
		if !s.there(old.Node) {
			text += ", once that node is back"
		}
	}
	command := "gitswarm volume abandon " + s.shown(v.ID)
	if slices.ContainsFunc(s.Volumes, func(other swarm.KeptVolume) bool { return other.ID == v.ID && other.Node != v.Node && other.Current() }) {
		command += " --node " + s.Hostname(v.Node)
	}
	return Option{"release", text, command}
}

// VolumesOn returns the names of the volumes whose current data is on a node.
func (s Snapshot) VolumesOn(node swarm.NodeID) (names []swarm.VolumeID) {
	for _, v := range s.Volumes {
		if v.Node == node && v.Current() {
			names = append(names, ownership.Names(s.VolumeNames).Of(v.ID))
		}
	}
	return names
}

// RemovalWarnings lists the data that the cluster loses access to when a node is removed.
func (s Snapshot) RemovalWarnings(node swarm.NodeID) []string {
	var warnings []string
	name, references := s.Hostname(node), s.references()
	for _, v := range s.Volumes {
		switch {
		case !v.Current():
		case v.Node == node && (v.Orphan.IsZero() || len(references.To(v.ID)) > 0):
			warnings = append(warnings, fmt.Sprintf("volume %s was on %s; run `gitswarm status` for the ways to recover it", s.shown(v.ID), name))
		case v.Node == node:
			warnings = append(warnings, fmt.Sprintf("volume %s of a removed stack was on %s", s.shown(v.ID), name))
		case v.Standby.Node == node:
			warnings = append(warnings, fmt.Sprintf("the standby copy of volume %s was on %s; the volume cannot fail over until another node has one", s.shown(v.ID), name))
		}
	}
	for _, c := range s.AsideCopies() {
		if c.Node == string(node) {
			warnings = append(warnings, fmt.Sprintf("copy %s of volume %s was set aside on %s; an undo can no longer bring it back", c.ID, c.Volume, name))
		}
	}
	onlyThere := func(b swarm.Backup) bool { return b.Node == node && !b.Offsite.Stored() }
	for rest := s.Backups; len(rest) > 0; {
		id := rest[0].Volume
		backups := s.backupsOf(id)
		rest = rest[len(backups):]
		if b, ok := newestWhere(backups, swarm.Backup.Good); !ok || !onlyThere(b) {
			continue
		}
		text := fmt.Sprintf("the only backups of volume %s were on %s", s.shown(id), name)
		if b, ok := newestWhere(backups, func(b swarm.Backup) bool { return s.usable(b) && !onlyThere(b) }); ok {
			text = fmt.Sprintf("the newest backup of volume %s was only on %s, and the next one is %s old", s.shown(id), name, s.age(b.Began))
		}
		warnings = append(warnings, fmt.Sprintf("%s; run `gitswarm volume backup %s`", text, s.shown(id)))
	}
	return warnings
}
