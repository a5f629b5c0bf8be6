package turns

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// turnsOfLeader are turns over a real store, and the clock of its leader.
type turnsOfLeader struct {
	*testing.T
	store   *store.Store
	touched *store.Subscription
	turns   *Queue
	now     time.Time
}

// newTurnsOfLeader makes a cluster of nodes with one stack on each, named after it.
func newTurnsOfLeader(t *testing.T, nodes ...swarm.NodeID) *turnsOfLeader {
	keyring, err := seal.Create(filepath.Join(t.TempDir(), "keys"))
	must(t, err)
	state, err := store.Open(store.Config{Dir: filepath.Join(t.TempDir(), "raft"), Node: "m", Keyring: keyring})
	must(t, err)
	t.Cleanup(func() { state.Close() })
	r := &turnsOfLeader{T: t, store: state, turns: New(), now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)}
	for !<-state.Leading() {
	}
	for _, id := range nodes {
		r.node(id, swarm.NodeReady)
		r.task(swarm.StackName("on-"+id), id, swarm.TaskHealthy)
	}
	r.touched = state.Subscribe()
	t.Cleanup(r.touched.Close)
	r.take()
	return r
}

func (r *turnsOfLeader) propose(c store.Command) {
	r.Helper()
	c.At = r.now
	_, err := r.store.Propose(r.Context(), c)
	must(r.T, err)
}

func (r *turnsOfLeader) node(id swarm.NodeID, state swarm.NodeState) {
	r.Helper()
	r.propose(store.Command{PutNode: &swarm.Node{ID: id, State: state, Availability: swarm.NodeActive}})
}

// task gives a stack a task.
func (r *turnsOfLeader) task(stack swarm.StackName, node swarm.NodeID, state swarm.TaskState) {
	r.Helper()
	if _, there := r.store.View().Stack(stack); !there {
		r.propose(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{{Name: stack}}}})
	}
	record, _ := r.store.View().Stack(stack)
	service := swarm.NewServiceID(stack, "web")
	id := swarm.TaskID(fmt.Sprintf("%s.%d", service, len(r.store.View().Tasks(stack))))
	r.propose(store.Command{Decide: &store.Decide{Decision: swarm.Decision{Stack: stack, Version: record.Version, Create: []swarm.Task{{
		ID: id, Service: service, Slot: 1, Node: node, Desired: swarm.DesiredRun, Status: swarm.TaskStatus{State: state},
	}}}}})
}

// take returns the stacks that take the next turn, and has them looked at.
func (r *turnsOfLeader) take() []swarm.StackName {
	news, _ := r.touched.Take()
	names := r.turns.stacks(r.store.View(), news, r.now)
	for _, name := range names {
		r.turns.NoteStep(r.store.View(), name, time.Time{}, name == "everywhere")
	}
	return names
}

// want compares the stacks that take the next turn.
func (r *turnsOfLeader) want(why string, want ...swarm.StackName) {
	r.Helper()
	if got := r.take(); !slices.Equal(got, want) {
		r.Errorf("%s: looked at %v, want %v", why, got, want)
	}
}

func TestANodeThatChangesConcernsOnlyWhatRunsThere(t *testing.T) {
	r := newTurnsOfLeader(t, "n1", "n2", "n3")
	r.task("everywhere", "n1", swarm.TaskHealthy)
	r.want("a task was made", "everywhere")
	r.node("n2", swarm.NodeDown)
	r.want("a node went down", "everywhere", "on-n2")
	r.node("n2", swarm.NodeDown)
	r.want("a node is as it was")
	r.node("n4", swarm.NodeReady)
	r.want("a node joined", "everywhere")
	r.node("n2", swarm.NodeReady)
	r.want("a node returned", "everywhere", "on-n2")

	busy := swarm.NodeDescription{BusyPorts: []swarm.Port{{Published: 53, Protocol: swarm.UDP}}}
	r.propose(store.Command{PutNode: &swarm.Node{ID: "n2", State: swarm.NodeReady, Availability: swarm.NodeActive, Description: busy}})
	r.want("another program took a port", "everywhere")
}

func TestTheLastNodeThatTakesTasksConcernsEveryStack(t *testing.T) {
	r := newTurnsOfLeader(t, "n1", "n2")
	r.node("n1", swarm.NodeDown)
	r.want("one of two went down", "on-n1")
	r.node("n2", swarm.NodeDown)
	r.want("none is left", "on-n1", "on-n2")
	r.node("n2", swarm.NodeReady)
	r.want("one is back", "on-n1", "on-n2")
}

func TestStacksThatWaitForRoomAreLookedAtWhenThereMayBeSome(t *testing.T) {
	r := newTurnsOfLeader(t, "n1", "n2")
	r.task("unplaced", "", swarm.TaskNew)
	r.want("its task was made", "unplaced")
	r.node("n3", swarm.NodeReady)
	r.want("a node joined", "unplaced")

	ends := func(stack swarm.StackName) {
		task := r.store.View().Tasks(stack)[0].ID
		r.propose(store.Command{ReportStatus: &store.ReportStatus{Tasks: []store.TaskReport{{Task: task, Status: swarm.TaskStatus{State: swarm.TaskComplete}}}}})
	}
	ends("on-n1")
	r.want("a task ended, too soon after", "on-n1")
	r.now = r.now.Add(capacityRetryInterval)
	r.want("the rest of the pause is over", "unplaced")
	r.now = r.now.Add(capacityRetryInterval)
	ends("on-n2")
	r.want("a task ended long after", "on-n2", "unplaced")
}

// TestAChangeAmongManyStacksCostsWhatItConcerns counts what is looked at,
// not how long it takes.
func TestAChangeAmongManyStacksCostsWhatItConcerns(t *testing.T) {
	nodes := make([]swarm.NodeID, 40)
	for i := range nodes {
		nodes[i] = swarm.NodeID(fmt.Sprintf("n%02d", i))
	}
	r := newTurnsOfLeader(t, nodes...)
	for _, id := range nodes {
		r.node(id, swarm.NodeDown)
		r.want("a node went down", r.expected(id, nodes)...)
	}
}

// expected is every stack once the last node is down.
func (r *turnsOfLeader) expected(id swarm.NodeID, nodes []swarm.NodeID) (names []swarm.StackName) {
	for _, node := range nodes {
		if node == id || id == nodes[len(nodes)-1] {
			names = append(names, swarm.StackName("on-"+node))
		}
	}
	return names
}

func TestOnlyStacksWithoutOtherNewsMayBePassedOverWhenNoTurnIsLeft(t *testing.T) {
	r := newTurnsOfLeader(t, "n1")
	r.turns.waiting["on-n1"] = "main@sha1:1"
	r.turns.waiting["quiet"] = "main@sha1:1"
	r.task("on-n1", "n1", swarm.TaskHealthy)
	r.turns.stacks(r.store.View(), store.Touched{Nodes: []swarm.NodeID{"n1"}}, r.now)
	if !r.turns.onlyWaiting["quiet"] {
		t.Error("a stack that waits for its turn alone is not told apart")
	}
	r.turns.waiting["on-n1"] = "main@sha1:1"
	r.turns.stacks(r.store.View(), store.Touched{Everything: true}, r.now)
	if r.turns.onlyWaiting["on-n1"] {
		t.Error("a stack that was touched may be passed over")
	}
}

// wait gives a stack a rollout that waits to begin.
func (r *turnsOfLeader) wait(stack swarm.StackName, revision swarm.Revision) {
	r.Helper()
	r.propose(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{{Name: stack}}}})
	record, _ := r.store.View().Stack(stack)
	rollout := swarm.Rollout{ID: 1, Phase: swarm.PhaseWaiting, To: swarm.Rendered{Revision: revision}}
	r.propose(store.Command{Decide: &store.Decide{Decision: swarm.Decision{Stack: stack, Version: record.Version, Rollout: &rollout}}})
}

func TestASmallCommitGoesAheadOfTheStacksOfALargeOne(t *testing.T) {
	r := newTurnsOfLeader(t, "n1")
	saturated := true
	r.turns.Saturated = func() bool { return saturated }
	r.wait("a", "large")
	r.wait("b", "large")
	r.wait("small", "small")
	r.take()
	r.want("the nodes are saturated")

	saturated = false
	r.task("on-n1", "n1", swarm.TaskHealthy)
	r.want("the nodes have capacity", "on-n1", "small", "a", "b")
}

// TestAChangeWaitsForFewOfTheStacksThatLeave: all of them may go with one commit,
// and one that comes back takes its turn alone.
func TestAChangeWaitsForFewOfTheStacksThatLeave(t *testing.T) {
	r := newTurnsOfLeader(t)
	removal := &store.AcceptStacks{}
	for i := range 2*removalBatchSize + 1 {
		r.task(swarm.StackName(fmt.Sprintf("old%03d", i)), "n1", swarm.TaskHealthy)
		removal.Stacks = append(removal.Stacks, store.AcceptStack{Name: swarm.StackName(fmt.Sprintf("old%03d", i)), Removed: true})
	}
	r.propose(store.Command{AcceptStacks: removal})
	turns := func() (alone []swarm.StackName, leaving int) {
		news, _ := r.touched.Take()
		for _, turn := range r.turns.Next(r.store.View(), news, r.now) {
			if len(turn) == 1 && !leaves(r.store.View(), turn[0]) {
				alone = append(alone, turn[0])
			} else {
				leaving += len(turn)
			}
		}
		return alone, leaving
	}

	if alone, leaving := turns(); len(alone) != 0 || leaving != removalBatchSize {
		t.Errorf("first %v take a turn alone and %d together, want none and %d", alone, leaving, removalBatchSize)
	}
	r.task("shop", "n1", swarm.TaskHealthy)
	r.propose(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{{Name: "old064"}}}})
	if alone, leaving := turns(); !slices.Equal(alone, []swarm.StackName{"old064", "shop"}) || leaving != removalBatchSize {
		t.Errorf("then %v take a turn alone and %d together, want old064, shop and %d", alone, leaving, removalBatchSize)
	}
	if alone, leaving := turns(); len(alone)+leaving != 0 {
		t.Errorf("at last %v and %d take a turn, and nothing is left to do", alone, leaving)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
