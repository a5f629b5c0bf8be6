package news

import (
	"fmt"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// dataRecoveries has the sentence for each kind of check that passes again.
var dataRecoveries = map[status.DataKind]string{
	status.CheckBackup:         "backups of %s succeed again",
	status.CheckBackupSchedule: "backups of %s are on schedule again",
	status.CheckBackupLocation: "the newest backup of %s is in a safe place again",
	status.CheckUpload:         "backups of %s are uploaded again",
	status.CheckDrill:          "a backup of %s passed its restore drill",
	status.CheckContinuous:     "the continuous backup of %s is up to date again",
	status.CheckWindows:        "the continuous backup of %s has no recent gap and no damage",
	status.CheckWindowDrill:    "the continuous backup of %s passed its restore drill",
	status.CheckRestore:        "the restore of %s is complete",
	status.CheckStandby:        "the standby copy of %s is up to date again",
	status.CheckImage:          "the cluster has enough copies of %s again",
	status.CheckStateBackup:    "backups of the cluster's state to %s succeed again",
	status.CheckKVSize:         "the keys of %s are well below the size limit again",
	status.CheckKVSessions:     "the sessions of %s are well below the limit again",
	status.CheckKVRequests:     "key-value requests of %s are no longer rejected",
}

// dataSentence describes a group of notifications about data safety. The subjects argument names
// its volumes or targets.
func (g *group) dataSentence(subjects string) string {
	kind := status.DataKind(g.Data.Kind)
	if format, ok := dataRecoveries[kind]; ok && g.Event == swarm.NewsHealthy {
		return fmt.Sprintf(format, subjects)
	}
	if kind == status.CheckStateBackup {
		subjects = "cluster state on " + subjects
	}
	switch {
	case len(g.names) == 1 && kind == status.CheckStateBackup:
		return "cluster state: " + g.Data.Detail
	case len(g.names) == 1:
		return subjects + ": " + g.Data.Detail
	case kind == status.CheckUpload:
		return subjects + ": backups were not uploaded; run: gitswarm status"
	}
	return subjects + ": " + phrase(g.Event, true) + "; run: gitswarm status"
}

// detailLines returns the details that do not fit into the sentence of a group with several
// subjects.
func (g *group) detailLines() (lines []string) {
	if len(g.names) == 1 {
		return nil
	}
	for _, detail := range g.details[:min(len(g.details), maxReasons)] {
		lines = append(lines, "  "+detail)
	}
	return lines
}
