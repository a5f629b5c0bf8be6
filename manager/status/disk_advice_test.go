package status

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// databaseOnW1 has volume shop/data on w1. Its service may run on every node but w4.
func databaseOnW1() (Snapshot, *swarm.Service) {
	content := &swarm.Stack{Name: "shop", Services: []swarm.Service{{
		Name: "db", Spec: "db", Mode: swarm.Replicated, Replicas: 1, Constraints: []string{"node.hostname!=w4"},
		Task: swarm.TaskSpec{Mounts: []swarm.Mount{{Kind: swarm.MountVolume, Source: "data", Target: "/data"}}},
	}}}
	rendered := swarm.Rendered{Content: "v1"}
	s := Snapshot{
		Now: time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC), Content: func(swarm.Digest) (*swarm.Stack, bool) { return content, true },
		Stacks:  []swarm.StackRecord{{Name: "shop", Accepted: rendered, Healthy: rendered, Rollout: swarm.Rollout{To: rendered, Phase: swarm.PhaseHealthy}}},
		Volumes: []swarm.KeptVolume{{ID: "shop/data", Node: "w1"}},
		Tasks: map[swarm.StackName][]swarm.Task{"shop": {{
			ID: "shop/db.1.a", Service: "shop/db", Slot: 1, Spec: "db", Node: "w1", Desired: swarm.DesiredRun, Status: swarm.TaskStatus{State: swarm.TaskHealthy},
		}}},
	}
	for _, name := range []string{"w1", "w2", "w3", "w4"} {
		s.Nodes = append(s.Nodes, swarm.Node{
			ID: swarm.NodeID(name), State: swarm.NodeReady, Availability: swarm.NodeActive, Description: swarm.NodeDescription{Hostname: name},
		})
	}
	return s, &content.Services[0]
}

func TestFullDiskAdviceNamesWhatFillsIt(t *testing.T) {
	for _, test := range []struct {
		kind          swarm.DataKind
		freeOnW3      int64
		text, command string
	}{
		{swarm.DataVolume, 3 << 30, "volume shop/data takes 2.0GiB", "gitswarm volume move shop/data w3"},
		{swarm.DataVolume, 1 << 30, "no other node can take it", ""},
		{swarm.DataAside, 0, "set aside takes 2.0GiB", "gitswarm volume prune --purge"},
		{swarm.DataBackups, 0, "backups of volume shop/data take 2.0GiB", "gitswarm backup ls shop/data"},
		{"", 0, "is low on disk space", "gitswarm image prune --node w1"},
	} {
		s, _ := databaseOnW1()
		s.Nodes[0].Description.LowSpace = "less than 1GiB free"
		s.Nodes[0].Description.Health.Largest = swarm.DataSize{Kind: test.kind, Volume: "shop/data", Size: 2 << 30}
		s.Disks = map[swarm.NodeID]swarm.DiskUsage{"w2": {Free: 2 << 30}, "w3": {Free: test.freeOnW3}, "w4": {Free: 1 << 40}}
		if got := s.healthProblems(); len(got) != 1 || !strings.Contains(got[0].Text, test.text) || got[0].Action.command != test.command {
			t.Errorf("got %+v, want %q with the command %q", got, test.text, test.command)
		}
	}
}

func TestCopyOfAnEmptyVolumeNextToTheDataIsNoProtection(t *testing.T) {
	s, db := databaseOnW1()
	db.Standby, db.Backup = &swarm.StandbyPolicy{Interval: time.Minute}, &swarm.BackupPolicy{Volume: "data"}
	s.Volumes[0].Standby = swarm.StandbyCopy{Node: "w2", Taken: s.Now}
	s.Backups = []swarm.Backup{{Volume: "shop/data", ID: "b", Node: "w2", Began: s.Now.Add(-time.Hour), Ended: s.Now}}
	if got := s.ProtectionOf(s.Stacks[0])[0]; got.Standby == nil || got.Backup == nil {
		t.Fatalf("without stray data, the protection is %+v, want both copies", got)
	}
	s.Tasks["shop"][0].Status.Stray = swarm.StrayData{Path: "/var/lib/db", Layer: true, Database: true, Only: true}
	if got := s.ProtectionOf(s.Stacks[0])[0]; got.Newest != nil || got.Standby != nil || got.Backup != nil || len(s.strayDataProblems()) != 1 {
		t.Errorf("got %+v and %+v, want no copy and one problem", got, s.strayDataProblems())
	}
	db.Standby, db.Backup.Type = nil, swarm.Postgres
	if got := s.ProtectionOf(s.Stacks[0])[0]; got.Newest == nil || len(s.strayDataProblems()) > 0 {
		t.Errorf("with dumps, got %+v and %+v, want the backup and no problem", got, s.strayDataProblems())
	}
}
