package status

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestTroubleWithDefaultBackupsIsOneNote(t *testing.T) {
	for name, tt := range map[string]struct {
		change        func(*estate)
		text, command string
	}{
		"an empty volume":  {func(*estate) {}, "", ""},
		"a recent backup":  {func(e *estate) { e.backup(time.Hour) }, "", ""},
		"a failure":        {func(e *estate) { e.backup(50 * time.Hour).Problem = "too large" }, "no usable backup): too large", "gitswarm volume backup shop/data"},
		"an old backup":    {func(e *estate) { e.backup(50 * time.Hour) }, "overdue", "gitswarm volume backup shop/data"},
		"a single node":    {func(e *estate) { e.Nodes, e.backup(time.Hour).Node = e.Nodes[:1], "w1" }, "would be lost with it", addTarget.command},
		"a global service": {func(e *estate) { e.db().Mode = swarm.Global }, "each node of the global service db", "gitswarm volume inspect shop/data"},
		"backup: false":    {func(e *estate) { e.db().BackupOptOut.All, e.backup(time.Hour).Problem = true, "too large" }, "", ""},
	} {
		e := newEstate()
		e.db().Backup = nil
		tt.change(e)
		found := e.dataProblems()
		if tt.text == "" && len(found) == 0 {
			continue
		}
		if len(found) != 1 || found[0].Code != codeNoBackup || !strings.Contains(found[0].Text, tt.text) || found[0].Action.command != tt.command {
			t.Errorf("%s: got %+v, want a note with %q and %q", name, found, tt.text, tt.command)
		}
	}
}
