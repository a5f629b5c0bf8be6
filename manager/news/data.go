package news

import (
	"fmt"
	"strings"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// dataPrefix starts the subject of every observation about data safety.
const dataPrefix = "data "

// observeData returns the alert state of a data safety check. A check that keeps failing in the same
// way is reported only once.
func observeData(c status.DataCheck) observation {
	s := observation{
		subject: fmt.Sprintf("%s%s of %s%s in %s", dataPrefix, c.Kind, c.Volume, c.Target+c.Image, c.Stack),
		inFlux:  c.Event == "", silent: c.Silent, notBefore: c.NotBefore,
	}
	s.notification = swarm.Notification{
		Event: c.Event, Stack: c.Stack,
		Data: swarm.DataSubject{Kind: string(c.Kind), Volume: c.Volume.Shown(), Target: c.Target, Image: c.Image},
	}
	if c.Event != swarm.NewsHealthy {
		s.state = strings.TrimSpace(string(c.Event) + " " + c.Instance)
		s.notification.Why, s.notification.Data.Detail = c.Cause, c.Text+"; run: "+c.Command
	}
	return s
}

// dataRecoveries has the sentence for each kind of check that passes again.
var dataRecoveries = map[status.DataKind]string{
	status.CheckBackup:         "backups of %s succeed again",
	status.CheckBackupSchedule: "backups of %s are on schedule again",
	status.CheckBackupLocation: "the newest backup of %s is in a safe place again",
	status.CheckUpload:         "backups of %s are uploaded again",
	status.CheckDrill:          "a backup of %s passed its restore drill",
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
