package status

import (
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// awaitConstraint adds a waiting rollout that gives shop/db another constraint.
func (e *estate) awaitConstraint(constraint string) {
	r, to := &e.Stacks[0], e.render(e.db().Backup)
	e.contents[to.Content].Services[0].Constraints = []string{constraint}
	r.Head, r.Accepted, r.Rollout = to, to, swarm.Rollout{To: to, Phase: swarm.PhaseWaiting}
}

func TestPinnedServiceIsOfferedANodeBeforeARestore(t *testing.T) {
	e := newEstate()
	e.backup(time.Hour)
	e.db().Constraints = []string{"node.labels.db==yes"}
	e.Nodes[0].Labels, e.Nodes[1].Labels = map[string]string{"db": "yes"}, map[string]string{"db": "no"}
	if got := e.constraintProblems(); len(got) != 0 {
		t.Fatalf("got %+v while the node is up", got)
	}
	e.down(1)
	want := []string{"gitswarm node inspect w1", "gitswarm node label w3 db=yes"}
	got := slices.Concat(e.constraintProblems(), e.lostVolumeProblems())
	if len(got) != 2 || got[0].Code != codeServicePinned || !slices.Equal(commandsOf(got[0]), want) || !slices.Equal(commandsOf(got[1]), want) {
		t.Fatalf("got %+v, want two problems with only the commands %q", got, want)
	}
	e.awaitConstraint("node.id==w2")
	got = slices.Concat(e.constraintProblems(), e.lostVolumeProblems())
	if len(got) != 1 || summarize(commandsOf(got[0])[1]) != "backup" {
		t.Errorf("got %+v, want a restore once a commit has changed the constraint", got)
	}
}

func TestVolumeOnAnExcludedNodeIsOfferedAMove(t *testing.T) {
	for constraint, want := range map[string]string{
		"node.id==w3": "gitswarm volume move shop/data w3", "node.id==w9": "gitswarm node ls", "node.id!=w3": "",
	} {
		e, got := newEstate(), ""
		e.awaitConstraint(constraint)
		for _, p := range e.constraintProblems() {
			got += p.Action.command
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", constraint, got, want)
		}
	}
}

func TestReplicaIsNotMovedOntoAnotherReplicasCopy(t *testing.T) {
	e := newReplicatedEstate()
	e.db().Constraints = []string{"node.id!=w1"}
	if got := e.constraintProblems(); len(got) != 1 || got[0].Action.command != "gitswarm volume move shop/data w3 --from w1" {
		t.Errorf("got %+v, want a move of the first copy to the free node", got)
	}
}

func TestRestoreIsNotSuggestedWithoutANodeForIt(t *testing.T) {
	e := newReplicatedEstate()
	b := e.backup(time.Hour)
	b.Slots, b.Node = "2", "w1"
	e.down(2)
	e.Nodes[2].Availability = swarm.NodeDrained
	want := []string{"gitswarm node inspect w2", "gitswarm node activate w3", "gitswarm volume abandon shop/data --node w2"}
	if got := commandsOf(e.lostVolumeProblems()[0]); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	e.db().Task.Mounts[0].Subpath = "data-{{.Task.Slot}}"
	if got := commandsOf(e.lostVolumeProblems()[0]); summarize(got[1]) != "backup" {
		t.Errorf("got %q, want a restore, because replicas with a directory each can share a node", got)
	}
	e.db().Quorum = "db"
	if got := commandsOf(e.lostVolumeProblems()[0]); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q, because a second member must not stop for the restore", got, want)
	}
}
