package status

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func reportOfSeed(s Snapshot) *swarm.VolumeReport {
	return &swarm.VolumeReport{Aside: []swarm.AsideCopy{{Volume: "shop/data", ID: "seed-1", Reason: swarm.AsideSeed, Since: s.Now, Size: 2 << 30}}}
}

func TestASeedIsListedButProtectsNothing(t *testing.T) {
	s, db := databaseOnW1()
	db.Backup = &swarm.BackupPolicy{Volume: "data", Schedule: "@daily"}
	s.Nodes[0].State, s.Nodes[1].Description.Volumes = swarm.NodeDown, reportOfSeed(s)
	if got := s.CopiesOn("w2"); len(got) != 1 || got[0].Kind != "seed" || got[0].Needed || len(s.AsideCopiesAndSeeds()) != 1 {
		t.Errorf("got %+v, want a seed that is not needed", got)
	}
	if got := s.AsideCopies(); len(got) > 0 {
		t.Errorf("%+v is offered for an undo", got)
	}
	if got := s.ProtectionOf(s.Stacks[0])[0].Newest; got != nil {
		t.Errorf("%+v counts as protection", got)
	}
	if got := s.RemovalWarnings("w2"); got != nil {
		t.Errorf("the removal of its node warns: %q", got)
	}
	for _, option := range s.recoveryOptions(s.Volumes[0]) {
		if strings.Contains(option.Command, "seed") {
			t.Errorf("the advice has %q", option.Command)
		}
	}
}

func TestFullDiskAdviceNamesSeeds(t *testing.T) {
	s, _ := databaseOnW1()
	s.Nodes[0].Description.Volumes = reportOfSeed(s)
	s.Nodes[0].Description.Health.Largest = swarm.DataSize{Kind: swarm.DataAside, Volume: "shop/data", Size: 2 << 30}
	if text, _ := s.diskAdvice(s.Nodes[0]); !strings.HasPrefix(text, "seeds of volume shop/data take 2.0GiB") {
		t.Errorf("got %q, want the seeds and their size", text)
	}
}
