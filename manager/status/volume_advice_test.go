package status

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// summarize shortens a restore to the copy that it names, and another command to its verb.
func summarize(command string) string {
	switch words := strings.Fields(command); {
	case words[2] != "restore":
		return words[1] + " " + words[2]
	case strings.HasPrefix(words[4], "2026"):
		return "backup"
	default:
		return words[4]
	}
}

func commandsOf(p Problem) (commands []string) {
	for _, option := range p.Advice.Options {
		if option.Command != "" {
			commands = append(commands, option.Command)
		}
	}
	return commands
}

func TestAdviceLosesTheLeastDataFirst(t *testing.T) {
	for name, tt := range map[string]struct {
		arrange  func(*estate)
		commands string
		text     string
	}{
		"both copies":       {func(e *estate) { e.down(1) }, "node inspect,standby,backup,volume abandon", "w3, which is 90s old"},
		"node removed":      {func(e *estate) { e.Nodes = e.Nodes[1:] }, "standby,backup,volume abandon", "w2, which is 9h old"},
		"standby node down": {func(e *estate) { e.down(1); e.down(3) }, "node inspect,backup,volume abandon", "Failover is not possible"},
		"backup node down":  {func(e *estate) { e.down(1); e.down(2) }, "node inspect,standby,volume abandon", "(its node is down)"},
		"not automatic":     {func(e *estate) { e.down(1); e.Volumes[0].Standby.Waiting = "too old" }, "node inspect,standby,backup,volume abandon", "not automatic: too old"},
		"failing over":      {func(e *estate) { e.down(1); e.Volumes[0].Standby.Promotion.Began = noon }, "", "failing over to the standby copy on w3"},
		"being restored":    {func(e *estate) { e.down(1); e.restore(swarm.RestoreLoading, 0) }, "", "being restored"},
		"directory missing": {func(e *estate) { e.Volumes[0].Fault = swarm.VolumeMissing }, "standby,backup,volume abandon", "Put its directory back"},
		"backup is newer":   {func(e *estate) { e.down(1); e.backup(time.Minute) }, "node inspect,backup,standby,volume abandon", "60s old"},
		"standby predates a restore": {func(e *estate) {
			e.down(1)
			e.Volumes[0].Stamp, e.Volumes[0].Standby.Stamp = swarm.VolumeStamp{UID: "a", Generation: 2}, swarm.VolumeStamp{UID: "a", Generation: 1}
		}, "node inspect,backup,standby,volume abandon", "predates"},
		"directory missing, backup is newer": {
			func(e *estate) { e.Volumes[0].Fault = swarm.VolumeMissing; e.backup(time.Minute) }, "backup,standby,volume abandon", "or restore backup",
		},
		"node is up": {func(*estate) {}, "", ""},
	} {
		e := newEstate()
		e.backup(9 * time.Hour)
		e.standby(90 * time.Second)
		tt.arrange(e)
		var commands, texts []string
		for _, p := range New(e.Snapshot).Problems {
			if texts = append(texts, p.Text); p.Advice == nil {
				continue
			}
			for _, option := range p.Advice.Options {
				if texts = append(texts, option.Text); option.Command != "" {
					commands = append(commands, summarize(option.Command))
				}
			}
		}
		if got := strings.Join(commands, ","); got != tt.commands || !strings.Contains(strings.Join(texts, "\n"), tt.text) {
			t.Errorf("%s: got commands %q and texts %q, want %q and %q", name, got, texts, tt.commands, tt.text)
		}
	}
}

func TestFailoverWarnsOfANewerUsableBackup(t *testing.T) {
	e := newEstate()
	e.standby(time.Hour)
	warnings := func() string {
		return strings.Join(e.FailoverWarnings([]swarm.VolumeID{"shop/data"}, noon.Add(-time.Hour)), "\n")
	}
	if e.backup(2 * time.Hour); warnings() != "" {
		t.Errorf("with an older backup: got %q", warnings())
	}
	if e.backup(10 * time.Minute); !strings.Contains(warnings(), "10m old") || !strings.Contains(warnings(), "`gitswarm volume restore shop/data "+e.Backups[1].ID) {
		t.Errorf("with a newer backup: got %q", warnings())
	}
	if e.down(2); warnings() != "" {
		t.Errorf("with the backup's node down: got %q", warnings())
	}
}

func TestRemovalWarningsNameTheDataOnTheNode(t *testing.T) {
	e := newEstate()
	e.backup(time.Hour)
	e.standby(0)
	for node, want := range map[swarm.NodeID]string{"w1": "volume shop/data was on w1", "w2": "the only backups", "w3": "the standby copy"} {
		if got := e.RemovalWarnings(node); len(got) != 1 || !strings.HasPrefix(got[0], want) {
			t.Errorf("%s: got %q, want one warning that starts with %q", node, got, want)
		}
	}
	e.Backups[0].Offsite = swarm.OffsiteCopy{Target: "s3", Uploaded: noon}
	if got := e.RemovalWarnings("w2"); got != nil {
		t.Errorf("got %q for a node whose backups are also off-site", got)
	}
	aside := &swarm.VolumeReport{Aside: []swarm.AsideCopy{{Volume: "shop/data", ID: "1"}}}
	e.Nodes = append(e.Nodes, swarm.Node{ID: "w9", Description: swarm.NodeDescription{Volumes: aside}})
	if got := e.RemovalWarnings("w9"); len(got) != 1 || !strings.Contains(got[0], "set aside") || e.RemovalWarnings("w2") != nil {
		t.Errorf("got %q, want one warning about the data that was set aside, and only for its node", got)
	}
}

func TestRestoreAdviceSkipsBackupThatFailedItsDrill(t *testing.T) {
	e := newEstate()
	want := "gitswarm volume restore shop/data " + e.backup(9*time.Hour).ID
	e.backup(time.Hour).Drill = swarm.Drill{Ended: noon, Problem: "corrupt"}
	if got := e.recoveryOptions(e.Volumes[0])[0]; got.Command != want {
		t.Errorf("got %+v, want the command %q", got, want)
	}
}

func TestAdviceForOutdatedCopyNamesDownNodeWithNewerData(t *testing.T) {
	e := newEstate()
	e.Volumes[0].Fault = swarm.VolumeStale
	e.Nodes[0].Description.Volumes = &swarm.VolumeReport{Copies: []swarm.VolumeCopy{{ID: "shop/data", MovedTo: "w2"}}}
	e.down(2)
	if got := e.volumeProblems()[0]; !strings.Contains(got.Text, "Start w2, which has the newer data") {
		t.Errorf("got %q, want the advice to start w2", got.Text)
	}
	e.standby(time.Minute)
	got := e.volumeProblems()[0].Advice
	if got == nil || !strings.HasPrefix(got.Options[0].Text, "Start w2") || got.Options[1].Kind != "failover" {
		t.Errorf("got %+v, want the advice to start w2, and then to fail over", got)
	}
}

func TestCopyLeftByMoveIsOfferedBeforeOlderBackup(t *testing.T) {
	for age, want := range map[time.Duration][]string{9 * time.Hour: {"moved", "backup"}, time.Minute: {"backup", "moved"}} {
		e := newEstate()
		e.backup(age)
		move := &swarm.VolumeMove{To: "w1", Ended: noon.Add(-time.Hour)}
		e.Volumes = append(e.Volumes, swarm.KeptVolume{ID: "shop/data", Node: "w3", Move: move})
		e.down(1)
		if got := commandsOf(e.lostVolumeProblems()[0]); len(got) != 3 || summarize(got[1]) != want[0] || summarize(got[2]) != want[1] {
			t.Errorf("backup is %s old: got %q, want %q after waiting, and no abandon, which would not start empty", age, got, want)
		}
	}
}

func TestCopyOnRemovedNodeIsNotOffered(t *testing.T) {
	e := newEstate()
	e.Volumes = append(e.Volumes, swarm.KeptVolume{ID: "shop/data", Node: "removed", Move: &swarm.VolumeMove{To: "w1", Ended: noon.Add(-time.Hour)}})
	e.down(1)
	if got := e.lostVolumeProblems()[0].Advice.Options; !strings.Contains(got[len(got)-1].Text, "EMPTY") {
		t.Errorf("got %+v, want an empty volume as the last resort", got)
	}
}

func TestFilesOfRejoinedNodeAreOfferedFirst(t *testing.T) {
	for generation, want := range map[uint64]string{2: "found", 1: "backup"} {
		e := newEstate()
		e.backup(time.Hour)
		e.Volumes[0].Stamp = swarm.VolumeStamp{UID: "a", Generation: 2}
		files := swarm.VolumeCopy{ID: "shop/data", Stamp: swarm.VolumeStamp{UID: "a", Generation: generation}}
		e.Nodes[2].Description.Volumes = &swarm.VolumeReport{Copies: []swarm.VolumeCopy{files}}
		e.Nodes = e.Nodes[1:]
		if got := e.lostVolumeProblems()[0].Advice.Options[0]; summarize(got.Command) != want {
			t.Errorf("generation %d: got %+v, want the command %q", generation, got, want)
		}
	}
}

func TestLostReplicaGetsAdviceForItsOwnData(t *testing.T) {
	e := newReplicatedEstate()
	shared := e.backup(3 * time.Hour)
	shared.Slots, shared.Node = "1-2", "w3"
	id := shared.ID
	other := e.backup(time.Hour)
	other.Slots, other.Node = "1", "w3"
	e.Nodes = slices.Delete(e.Nodes, 1, 2)
	want := []string{"gitswarm volume restore shop/data " + id + " --replica 2", "gitswarm volume abandon shop/data --node w2"}
	if got := e.lostVolumeProblems(); len(got) != 1 || !strings.Contains(got[0].Text, "replica 2") || !slices.Equal(commandsOf(got[0]), want) {
		t.Errorf("got %+v, want the commands %q", got, want)
	}
	e.db().Replicas, e.Tasks["shop"] = 1, e.Tasks["shop"][:1]
	if got := e.lostVolumeProblems(); len(got) != 0 {
		t.Errorf("got %+v for the copy of a replica that was scaled away", got)
	}
}

func TestBackupFromBeforeAnEmptyStartIsOfferedToo(t *testing.T) {
	e := newEstate()
	e.backup(5 * time.Hour).Stamp = swarm.VolumeStamp{UID: "a", Created: noon.Add(-99 * time.Hour)}
	e.backup(2 * time.Hour).Stamp = swarm.VolumeStamp{UID: "b", Created: noon.Add(-3 * time.Hour)}
	e.backup(time.Hour).Stamp = e.Backups[1].Stamp
	got := e.recoveryOptions(e.Volumes[0])
	if len(got) != 3 || !strings.Contains(got[0].Text, "started empty") || !strings.HasSuffix(got[1].Command, e.Backups[0].ID) {
		t.Errorf("got %+v, want the newest backup of each identity", got)
	}
}

func TestDataOfAnEmptyStartThatWasUndoneIsMarked(t *testing.T) {
	e := newEstate()
	e.Volumes[0].Stamp = swarm.VolumeStamp{UID: "a", Created: noon.Add(-99 * time.Hour)}
	e.backup(5 * time.Hour).Stamp = e.Volumes[0].Stamp
	empty := swarm.AsideCopy{Volume: "shop/data", ID: "1", Since: noon.Add(-time.Hour), Stamp: swarm.VolumeStamp{UID: "b", Created: noon.Add(-2 * time.Hour)}}
	e.Nodes[2].Description.Volumes = &swarm.VolumeReport{Aside: []swarm.AsideCopy{empty}}
	if got := e.recoveryOptions(e.Volumes[0]); !strings.Contains(got[0].Text, "set aside") || !strings.Contains(got[0].Text, "started empty") {
		t.Errorf("got %+v, want the data that was set aside with a warning", got)
	}
}

func TestOnlyTheBestCopyOfALostVolumeIsNeeded(t *testing.T) {
	e := newEstate()
	e.backup(time.Hour)
	e.standby(time.Minute)
	needed := func(node swarm.NodeID) bool { return e.CopiesOn(node)[0].Needed }
	if needed("w3") {
		t.Error("the standby copy of an intact volume is needed")
	}
	if e.down(1); !needed("w3") || needed("w2") {
		t.Errorf("got %+v, want only the standby copy to be needed", e.CopiesOf("shop/data"))
	}
}

func TestFilesWithoutAnIdentityAreOfferedBeforeAnEmptyVolume(t *testing.T) {
	e := newEstate()
	e.Volumes[0].Stamp.UID, e.Volumes[0].Fault = "a", swarm.VolumeReplaced
	e.Nodes[0].Description.Volumes = &swarm.VolumeReport{Copies: []swarm.VolumeCopy{{ID: "shop/data"}}}
	want := []string{"gitswarm volume adopt shop/data --node w1", "gitswarm volume abandon shop/data"}
	if got := commandsOf(e.volumeProblems()[0]); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
