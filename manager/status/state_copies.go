package status

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// exportLifetime is how long a file from `gitswarm cluster backup` counts as a copy of the state.
const exportLifetime = 7 * 24 * time.Hour

var (
	codeNoStateBackup = define(Definition{
		Code: "no-state-backup", Kind: "WARN", Severity: Info,
		Meaning: "The cluster has data, but its state, with its secrets and generated passwords, is only on one manager.",
		Remedy:  "Add a backup target or a worker, or run `gitswarm cluster backup FILE` at least weekly.",
	})
	codeBackupKeyUnsaved = define(Definition{
		Code: "backup-key-unsaved", Kind: "WARN", Severity: Info,
		Meaning: "Workers store the cluster's state, but its key is only on one manager.",
		Remedy:  "Run `gitswarm backup key`, and store the key outside the cluster.",
	})
)

// stateCopyProblems reports a cluster with data whose state would be lost with one disk. stateChecks covers
// those that have a target.
func (s Snapshot) stateCopyProblems() []Problem {
	if s.local || s.Rehearsal || s.Restricted || len(s.Volumes) == 0 {
		return nil
	}
	record := s.stateBackup(swarm.NoBackupTarget)
	managers, workers, copied := 0, 0, false
	for i := range s.Nodes {
		if node := &s.Nodes[i]; node.Role == swarm.RoleManager {
			managers++
		} else if node.State == swarm.NodeReady || slices.Contains(record.Nodes, node.ID) {
			workers++
			copied = copied || slices.Contains(record.Nodes, node.ID)
		}
	}
	hasTarget := slices.ContainsFunc(s.BackupTargets, func(t swarm.BackupTarget) bool { return !t.ReadOnly })
	exported := !record.Exported.IsZero() && s.Now.Sub(record.Exported) < exportLifetime
	if managers != 1 || hasTarget || exported {
		return nil
	}
	switch failing := record.Problem != ""; {
	case workers == 0 || failing:
		text := "its state, with secrets and generated passwords, has no backup"
		if failing && copied {
			text = "the backup of its state on workers is " + s.age(record.Taken) + " old"
		}
		if failing && workers > 0 {
			text += ": " + record.Problem
		}
		return []Problem{{Code: codeNoStateBackup, Subject: "cluster", Text: text, Action: commandOnly("gitswarm cluster backup cluster.gsb")}}
	case !record.KeySaved:
		return []Problem{{
			Code: codeBackupKeyUnsaved, Subject: "cluster", Action: commandOnly("gitswarm backup key > backup.key"),
			Text: "the key to its backups is only on the manager; store it outside the cluster",
		}}
	}
	return nil
}
