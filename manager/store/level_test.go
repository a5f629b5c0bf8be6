package store

import (
	"errors"
	"reflect"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestACommandThatAnOlderBuildDoesNotKnowIsNamed(t *testing.T) {
	removed := swarm.NodeID("n1")
	for want, c := range map[string]Command{
		"store.Command.RemoveNode":    {RemoveNode: &removed},
		"store.Command.PutCluster":    {PutCluster: &swarm.Cluster{ID: "c"}},
		"store.Operate.Rebalance":     {Operate: &Operate{Stack: "shop", Rebalance: true}},
		"swarm.Desire.Claims":         {Decide: &Decide{Decision: swarm.Decision{Desire: []swarm.Desire{{Task: "a"}, {Task: "b", Claims: &swarm.Claims{}}}}}},
		"":                            {Operate: &Operate{Stack: "shop", Retry: true}},
		"swarm.NodeDescription.Level": {PutNode: &swarm.Node{ID: "n1", Description: swarm.NodeDescription{Level: 2}}},
	} {
		if got := tooNew(reflect.ValueOf(&c).Elem(), 1, nil); got != want {
			t.Errorf("named %q, want %q", got, want)
		}
		if got := tooNew(reflect.ValueOf(&c).Elem(), Level, nil); got != "" {
			t.Errorf("this build does not know %s", got)
		}
	}

	moved := Command{PutCluster: &swarm.Cluster{ID: "c", Settings: swarm.ClusterSettings{ConduitPort: 40000}}}
	if got := tooNew(reflect.ValueOf(&moved).Elem(), 2, nil); got != "swarm.ClusterSettings.ConduitPort" {
		t.Errorf("a build of level 2 is told of other ports: %q", got)
	}

	node := Command{PutNode: &swarm.Node{ID: "n1", Issuer: "i", Description: swarm.NodeDescription{Hostname: "one", Level: 2, DataPath: "10.0.0.1"}}}
	tooNew(reflect.ValueOf(&node).Elem(), 1, node.spares)
	if want := (swarm.NodeDescription{Hostname: "one"}); !reflect.DeepEqual(node.PutNode.Description, want) || node.PutNode.Issuer != "" {
		t.Errorf("an older build is told %+v", node.PutNode)
	}

	rollout := Command{Decide: &Decide{Decision: swarm.Decision{Rollout: &swarm.Rollout{ID: 2, Restarts: map[string]uint64{"web": 1}}}}}
	if got := tooNew(reflect.ValueOf(&rollout).Elem(), 6, rollout.spares); got != "" || rollout.Decide.Decision.Rollout.Restarts != nil {
		t.Errorf("an older build is not told of a rollout: %q, %+v", got, rollout.Decide.Decision.Rollout)
	}
}

// TestAnOlderBuildIsToldOfACommitWithoutItsInputs: it goes without them, while a
// command of its own would stop it.
func TestAnOlderBuildIsToldOfACommitWithoutItsInputs(t *testing.T) {
	inputs := swarm.Inputs{Paths: []string{"shop/compose.yaml"}, Digest: "sha256:1"}
	commit := Command{AcceptStacks: &AcceptStacks{Source: "a", Stacks: []AcceptStack{{Name: "shop", Inputs: inputs}}}}
	if got := tooNew(reflect.ValueOf(&commit).Elem(), InputsLevel-1, commit.spares); got != "" || commit.AcceptStacks.Stacks[0].Inputs.Digest != "" {
		t.Errorf("an older build is told of a commit: %q, %+v", got, commit.AcceptStacks.Stacks)
	}
	note := Command{NoteInputs: &NoteInputs{Stacks: []StackInputs{{Name: "shop", Inputs: inputs}}}}
	if got := tooNew(reflect.ValueOf(&note).Elem(), InputsLevel-1, note.spares); got != "store.Command.NoteInputs" {
		t.Errorf("an older build is told to note inputs: %q", got)
	}
}

func TestNewerFieldsAreFoundInEveryKindOfValue(t *testing.T) {
	type item struct{ Old, New, Spared int }
	levels := map[string]int{fieldOf[item]("New"): 2, fieldOf[item]("Spared"): 2}
	spares := func(field string) bool { return field == fieldOf[item]("Spared") }
	for name, wrap := range map[string]func(item) any{
		"pointer":   func(i item) any { return &i },
		"slice":     func(i item) any { return []item{{}, i} },
		"array":     func(i item) any { return [2]item{{}, i} },
		"map":       func(i item) any { return map[string]item{"a": {}, "b": i} },
		"nested":    func(i item) any { return map[int]map[int][]*item{1: {2: {&i}}} },
		"interface": func(i item) any { return []any{nil, i} },
	} {
		for _, c := range []struct {
			have, left item
			level      int
			drop       func(string) bool
			found      string
		}{
			{item{Old: 1}, item{Old: 1}, 1, nil, ""},
			{item{New: 1}, item{New: 1}, 2, nil, ""},
			{item{Spared: 1}, item{Spared: 1}, 1, nil, "store.item.Spared"},
			{item{New: 1}, item{New: 1}, 1, spares, "store.item.New"},
			{item{Old: 1, Spared: 1}, item{Old: 1}, 1, spares, ""},
		} {
			value := wrap(c.have)
			found := newerThan(reflect.ValueOf(&value).Elem(), levels, c.level, c.drop)
			if found != c.found || !reflect.DeepEqual(value, wrap(c.left)) {
				t.Errorf("%s with %+v at level %d: found %q and left %+v, want %q and %+v", name, c.have, c.level, found, value, c.found, c.left)
			}
		}
	}
}

// Outboxes are in a map. Alerts must not stop an older manager, nor wait for its upgrade needlessly.
func TestOutboxesAreCheckedAgainstTheOldestManager(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, m *managers) {
		for i := range 3 {
			m.propose(m.leader(), Command{At: noon, PutNode: &swarm.Node{ID: nodeName(i), Description: swarm.NodeDescription{Level: NewsLevel}}})
		}
		m.propose(m.leader(), Command{At: noon, PutReceiver: &swarm.Receiver{Name: "ops"}})
		leader := m.stores[m.leader()]
		tell := func(n swarm.Notification) error {
			box := swarm.Outbox{News: []swarm.Notification{n}, Leaving: 1}
			told := swarm.Told{Boxes: map[string]swarm.Outbox{"ops": box}, Version: leader.View().Told().Version}
			_, err := leader.Propose(t.Context(), Command{At: noon, Tell: &told})
			return err
		}
		if err := tell(swarm.Notification{Stack: "shop", Environment: "staging"}); !errors.Is(err, ErrLevel) {
			t.Errorf("a notification with an environment: got %v, want ErrLevel", err)
		}
		err := tell(swarm.Notification{Stack: "shop"})
		if box := leader.View().Told().Boxes["ops"]; err != nil || len(box.News) != 1 || box.Leaving != 0 {
			t.Errorf("got %+v and %v, want the notification without Leaving", box, err)
		}
	})
}

// TestTheOldestManagerSaysWhatMayBeProposed: its own level counts from this
// build, those of others from what their nodes say.
func TestTheOldestManagerSaysWhatMayBeProposed(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, m *managers) {
		for i := range 3 {
			m.propose(m.leader(), Command{At: noon, PutNode: &swarm.Node{ID: nodeName(i), Description: swarm.NodeDescription{Level: Level + i}}})
		}
		m.agree()
		for _, s := range m.stores {
			if level, _ := s.spoken(); level != Level {
				t.Errorf("they speak level %d", level)
			}
		}
		m.propose(m.follower(), Command{At: noon, PutCluster: &swarm.Cluster{ID: "c"}})
	})
}
