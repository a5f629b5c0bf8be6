package store

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestRebuiltImageChangesOnlyDigests(t *testing.T) {
	check := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	keyring, err := seal.Create(filepath.Join(t.TempDir(), "keyring"))
	check(err)
	s, err := Open(Config{Dir: t.TempDir(), Node: "up", Keyring: keyring})
	check(err)
	defer s.Close()
	propose := func(c Command) error { _, err := s.Propose(t.Context(), c); return err }
	for id, state := range map[swarm.NodeID]swarm.NodeState{"up": swarm.NodeReady, "down": swarm.NodeDown} {
		check(propose(Command{PutNode: &swarm.Node{ID: id, State: state, Description: swarm.NodeDescription{Level: swarm.Level}}}))
	}
	head := swarm.Rendered{Revision: "main@sha1:1", Content: "lost"}
	check(propose(Command{AcceptStacks: &AcceptStacks{Stacks: []AcceptStack{{Name: "shop", Head: head}}}}))
	before, _ := s.View().Stack("shop")
	task := func(id swarm.TaskID, node swarm.NodeID, state swarm.TaskState) swarm.Task {
		return swarm.Task{ID: id, Service: "shop/web", Node: node, Spec: "old", Desired: swarm.DesiredRun, Status: swarm.TaskStatus{State: state}}
	}
	check(propose(Command{Decide: &Decide{Decision: swarm.Decision{
		Stack: "shop", Version: before.Version, Healthy: &head,
		Rollout: &swarm.Rollout{ID: 1, To: head, Phase: swarm.PhaseHealthy, Completed: []swarm.CompletedStep{{Step: "migrate", For: "old"}}},
		Create:  []swarm.Task{task("job", "down", swarm.TaskComplete), task("lost", "down", swarm.TaskHealthy), task("runs", "up", swarm.TaskHealthy)},
	}}}))

	earlier := s.View()
	replace := Command{UpdateBuilds: &UpdateBuilds{Replace: &ReplaceImages{
		Stack: "shop", Version: before.Version,
		Contents: map[swarm.Digest]swarm.Digest{"lost": "rebuilt"}, Specs: map[swarm.Digest]swarm.Digest{"old": "new"},
	}}}
	check(propose(replace))
	head.Content = "rebuilt"
	r, _ := s.View().Stack("shop")
	if r.Head != head || r.Accepted != head || r.Healthy != head || r.Rollout.To != head || r.Rollout.ID != 1 || r.Rollout.Completed[0].For != "new" {
		t.Errorf("record: %+v", r)
	}
	if r, _ := earlier.Stack("shop"); r.Rollout.Completed[0].For != "old" {
		t.Error("an earlier view has changed")
	}
	for _, task := range s.View().Tasks("shop") {
		if (task.Spec == "old") != (task.ID == "runs") || (task.Excused != "" && task.Desired == swarm.DesiredStop) != (task.ID == "lost") {
			t.Errorf("task: %+v", task)
		}
	}
	if err := propose(replace); !errors.Is(err, ErrStale) {
		t.Errorf("with an outdated version: %v", err)
	}
}
