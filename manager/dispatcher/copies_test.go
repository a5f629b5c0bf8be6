package dispatcher

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// machine asks a manager for the node n1.
func machine(m *manager, instance string) (*puppet, error) {
	return m.greet(wire.Held{}, wire.Hello{Node: "n1", Keyed: true, Description: swarm.NodeDescription{
		Instance: instance, Address: instance + ":2377", Level: store.Level,
	}})
}

// isCopy asks as a machine does that has to be refused.
func isCopy(t *testing.T, m *manager, instance string) {
	t.Helper()
	if _, err := machine(m, instance); err == nil || !strings.Contains(err.Error(), wire.ErrCopy.Error()) {
		t.Errorf("the copy is told %v by %s", err, m.name())
	}
}

func TestACopyOfANodeIsRefusedAndNamedWhileTheFirstIsThere(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		first, err := machine(m, "first")
		if err != nil {
			t.Fatal(err)
		}
		for range 3 {
			isCopy(t, m, "second")
		}
		if err := first.ended(); err != nil {
			t.Errorf("the first one's session ended: %v", err)
		}
		node, _ := m.store.View().Node("n1")
		if node.Copy.Instance != "second" || node.Copy.Address != "second:2377" || node.Description.Instance != "first" {
			t.Errorf("the state has node %+v", node)
		}

		first.mute() // its power fails, and it starts again: no session was closed
		if _, err := machine(m, "first, started again"); err != nil {
			t.Errorf("the first one comes back and is told %v", err)
		}
	})
}

// TestOneOfTwoMachinesThatStartAtOnceStaysTheNode: the power failed, and a copy of the disk
// starts together with the machine.
func TestOneOfTwoMachinesThatStartAtOnceStaysTheNode(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		before, err := machine(m, "before")
		if err != nil {
			t.Fatal(err)
		}
		before.mute()
		type answer struct {
			node *puppet
			err  error
		}
		answers := make(chan answer, 2)
		for _, instance := range []string{"one", "other"} {
			go func() {
				node, err := machine(m, instance)
				answers <- answer{node, err}
			}()
		}
		first, second := <-answers, <-answers
		if first.err != nil || second.err == nil || !strings.Contains(second.err.Error(), wire.ErrCopy.Error()) {
			t.Fatalf("they are told %v and %v, want one to be the node and then the other to be a copy", first.err, second.err)
		}
		if err := first.node.ended(); err != nil {
			t.Errorf("the node's session ended: %v", err)
		}
	})
}

func TestAMachineThatTookOverIsTheNodeAtEachReconnect(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		restored := swarm.NodeDescription{Instance: "restored", Address: "restored:2377", Level: store.Level}
		m.propose(store.Command{PutNode: &swarm.Node{ // it was refused at first
			ID: "n1", State: swarm.NodeReady, Description: restored, Copy: swarm.NodeCopy{Instance: "restored", Seen: time.Now()},
		}})
		for range 2 {
			if _, err := machine(m, "restored"); err != nil {
				t.Fatalf("it is told %v", err)
			}
		}
	})
}

// ofThisBuild has the state say that all managers are of this build.
func (c *trio) ofThisBuild() {
	c.t.Helper()
	for _, id := range []swarm.NodeID{"m1", "m2", "m3"} {
		c.leader().propose(store.Command{PutNode: &swarm.Node{ID: id, Role: swarm.RoleManager, Description: swarm.NodeDescription{Level: store.Level}}})
	}
}

func TestACopyIsRefusedByAManagerThatDoesNotHaveTheNodesSession(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newTrio(t)
		c.ofThisBuild()
		first, err := machine(c.managers[1], "first")
		if err != nil {
			t.Fatal(err)
		}
		isCopy(t, c.managers[2], "second")
		isCopy(t, c.managers[0], "second")
		if err := first.ended(); err != nil {
			t.Errorf("the first one's session ended: %v", err)
		}
	})
}

// TestACopyThatAsksFirstAfterAManagersEndDoesNotGetTheNode: the copy starts just when the
// manager ends that has the node's session, and finds another manager before the node does.
func TestACopyThatAsksFirstAfterAManagersEndDoesNotGetTheNode(t *testing.T) {
	for name, ends := range map[string]func(*trio) *manager{
		"a leader":   func(c *trio) *manager { return c.leader() },
		"a follower": func(c *trio) *manager { return c.followers()[0] },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newTrio(t)
				c.ofThisBuild()
				m := ends(c)
				if _, err := machine(m, "first"); err != nil {
					t.Fatal(err)
				}
				c.kill(m)

				told := make(chan error, 1)
				go func() {
					for ; ; time.Sleep(time.Millisecond) {
						_, err := machine(c.leader(), "second")
						if err == nil || strings.Contains(err.Error(), wire.ErrCopy.Error()) {
							told <- err
							return
						}
					}
				}()
				time.Sleep(beat) // that much earlier the copy asks
				var first *puppet
				within(t, "the node has a session again", func() (open bool) {
					var err error
					first, err = machine(c.followers()[0], "first")
					return err == nil
				})
				if err := <-told; err == nil {
					t.Error("the copy became the node")
				}
				if err := first.ended(); err != nil {
					t.Errorf("the node's session ended: %v", err)
				}
				if node, _ := c.leader().store.View().Node("n1"); node.Description.Instance != "first" || node.Copy.Instance != "second" {
					t.Errorf("the state has node %+v", node)
				}
			})
		})
	}
}
