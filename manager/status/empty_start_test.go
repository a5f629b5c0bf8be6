package status

import (
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestVolumeWithoutDataOffersRestoreAndAbandon(t *testing.T) {
	both := []string{"gitswarm volume restore shop/data", "gitswarm volume abandon shop/data"}
	secondReplica := func(e *estate) {
		e.Volumes, e.db().Replicas = []swarm.KeptVolume{{ID: "shop/data", Node: "w1", Slots: "1"}}, 2
	}
	for name, tt := range map[string]struct {
		arrange  func(*estate)
		commands []string
		slots    swarm.SlotSet
	}{
		"a backup":         {func(*estate) {}, both, ""},
		"no copy":          {func(e *estate) { e.Backups = nil }, nil, ""},
		"abandoned":        {func(e *estate) { e.abandoned = []copies.Abandonment{{Volume: "shop/data", At: noon}} }, nil, ""},
		"another replica":  {func(e *estate) { e.abandoned = []copies.Abandonment{{Volume: "shop/data", Slots: "2", At: noon}} }, both, ""},
		"a preview":        {func(e *estate) { e.Stacks[0].Preview = &swarm.Preview{} }, nil, ""},
		"a new replica":    {secondReplica, nil, ""},
		"a former replica": {func(e *estate) { secondReplica(e); e.Backups[0].Slots = "2" }, both, "2"},
		"its node is down": {func(e *estate) { e.down(2) }, both[1:], ""},
	} {
		t.Run(name, func(t *testing.T) {
			e := newEstate()
			e.contents[e.Stacks[0].Healthy.Content].Volumes = []swarm.Volume{{Name: "data"}}
			e.Volumes, e.Tasks = nil, nil
			e.backup(time.Hour)
			tt.arrange(e)
			var commands []string
			for _, p := range e.awaitedVolumeProblems() {
				commands = append(commands, commandsOf(p)...)
			}
			if slots, _ := e.AwaitsRestore("shop/data"); !slices.Equal(commands, tt.commands) || slots != tt.slots {
				t.Errorf("got %q for slots %q, want %q for %q", commands, slots, tt.commands, tt.slots)
			}
		})
	}
}

func TestTargetWithoutABackupOfAVolumeIsReported(t *testing.T) {
	stored := func(target string) swarm.OffsiteCopy { return swarm.OffsiteCopy{Target: target, Uploaded: noon} }
	for name, tt := range map[string]struct {
		arrange  func(*estate)
		reported bool
	}{
		"its backups went with the old target": {func(*estate) {}, true},
		"only on the old target":               {func(e *estate) { e.backup(time.Hour).Offsite = stored("old") }, true},
		"on both":                              {func(e *estate) { b := e.backup(time.Hour); b.Offsite, b.Second = stored("old"), stored("s3") }, false},
		"the target was just added":            {func(e *estate) { e.BackupTargets[0].Created = noon }, false},
		"a new volume":                         {func(e *estate) { e.Volumes[0].Created = noon.Add(-time.Hour) }, false},
		"target: none":                         {func(e *estate) { e.db().Backup.Target = swarm.NoBackupTarget }, false},
	} {
		t.Run(name, func(t *testing.T) {
			e := newEstate()
			e.target()
			tt.arrange(e)
			if reported := slices.ContainsFunc(e.dataProblems(), func(p Problem) bool { return p.Code == codeBackupAtRisk }); reported != tt.reported {
				t.Errorf("reported = %v; the problems are %+v", reported, e.dataProblems())
			}
		})
	}
}
