package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// fleet is a cluster whose nodes' daemons can be replaced: each is away for
// three seconds, and the leader's place is empty if it had an heir.
type fleet struct {
	t       *testing.T
	builds  map[swarm.NodeID]*fleetNode
	cluster Cluster
	said    []string
	mostOff int
	budget  func(context.Context, swarm.NodeID) error
}

type fleetNode struct {
	running, there swarm.UpgradeAnswer
	refuses        string
	hangs          bool
	late           time.Time // when it is reached first
	broken         bool      // what is there does not come up
	back           time.Time
}

func build(version string, level int) swarm.UpgradeAnswer {
	return swarm.UpgradeAnswer{Digest: swarm.Digest("sha256:" + version), Version: version, Level: level, Own: "/bin/gitswarm"}
}

func managerNode(id swarm.NodeID) swarm.Node {
	return swarm.Node{ID: id, Role: swarm.RoleManager, State: swarm.NodeReady, Description: swarm.NodeDescription{Address: string(id) + ":2377"}}
}

func workerNode(id swarm.NodeID) swarm.Node {
	node := managerNode(id)
	node.Role = swarm.RoleWorker
	return node
}

func voter(id swarm.NodeID) store.Member {
	return store.Member{Node: id, Address: string(id) + ":2377", Voter: true, Reachable: true}
}

// newFleet has a leader a, managers b and c, and workers, all of v1 with v2 on
// their disks.
func newFleet(t *testing.T, workers ...swarm.NodeID) *fleet {
	f := &fleet{t: t, builds: make(map[swarm.NodeID]*fleetNode), cluster: Cluster{Leader: "a"}}
	add := func(node swarm.Node) {
		node.Description.Level = 2
		f.cluster.Nodes = append(f.cluster.Nodes, node)
		f.builds[node.ID] = &fleetNode{running: build("v1", 2), there: build("v2", 3)}
	}
	for _, id := range workers {
		add(workerNode(id))
	}
	for _, id := range []swarm.NodeID{"c", "a", "b"} {
		add(managerNode(id))
		f.cluster.Members = append(f.cluster.Members, voter(id))
	}
	return f
}

func (f *fleet) node(id swarm.NodeID) *swarm.Node {
	return &f.cluster.Nodes[slices.IndexFunc(f.cluster.Nodes, func(n swarm.Node) bool { return n.ID == id })]
}

func (f *fleet) Upgrade(ctx context.Context, id swarm.NodeID, request swarm.UpgradeRequest) (swarm.UpgradeAnswer, error) {
	n := f.builds[id]
	switch {
	case time.Now().Before(n.back), time.Now().Before(n.late):
		return swarm.UpgradeAnswer{}, errors.New("it is not connected to any manager")
	case n.hangs:
		<-ctx.Done()
		return swarm.UpgradeAnswer{}, errors.New("rpc error: code = Canceled")
	case n.refuses != "":
		return swarm.UpgradeAnswer{Refused: n.refuses}, nil
	}
	answer := n.there
	answer.Running = n.running.Digest
	if request.Install {
		n.running, n.back = n.there, time.Now().Add(3*time.Second)
		if n.broken {
			n.back = n.back.Add(time.Hour)
		}
	}
	return answer, nil
}

// look is the cluster as it is now.
func (f *fleet) look() Cluster {
	off := 0
	for id, n := range f.builds {
		if time.Now().Before(n.back) {
			off++
		}
		for i := range f.cluster.Members {
			if f.cluster.Members[i].Node == id {
				f.cluster.Members[i].Reachable = !time.Now().Before(n.back)
			}
		}
	}
	f.mostOff = max(f.mostOff, off)
	cluster := f.cluster
	cluster.Nodes, cluster.Members = slices.Clone(cluster.Nodes), slices.Clone(cluster.Members)
	return cluster
}

// upgrade asks until the upgrade is done or fails, as the command does.
func (f *fleet) upgrade(request control.Upgrading) error {
	for {
		err := Run(f.t.Context(), Config{
			Upgrading: request, Self: f.cluster.Leader, Agents: f, Cluster: f.look, Now: time.Now, Budget: f.budget,
			Emit: func(line string) error {
				f.said = append(f.said, line)
				return nil
			},
			HandOver: func(context.Context) error {
				f.cluster.Leader = "b"
				return nil
			},
		})
		if !errors.Is(err, control.ErrGoOn) {
			return err
		}
	}
}

// begun are the nodes that were given the build, in order.
func (f *fleet) begun() (names string) {
	for _, line := range f.said {
		if name, _, gets := strings.Cut(line, " gets "); gets {
			names += name
		}
	}
	return names
}

// refused expects an error that says so, and that nothing was begun.
func (f *fleet) refused(request control.Upgrading, want string) {
	f.t.Helper()
	err := f.upgrade(request)
	if err == nil || !strings.Contains(err.Error(), want) || f.begun() != "" {
		f.t.Errorf("upgrade: %v after %q was begun, want an error with %q before anything", err, f.begun(), want)
	}
}

func TestAnUpgradeTakesWorkersThenManagersAndTheLeaderLastOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "y", "x")
		if err := f.upgrade(control.Upgrading{}); err != nil {
			t.Fatal(err)
		}
		if got := f.begun(); got != "xybca" {
			t.Errorf("begun in the order %s, want xybca", got)
		}
		if f.mostOff != 1 {
			t.Errorf("%d nodes were away at once, want 1", f.mostOff)
		}
		if f.cluster.Leader != "b" || !slices.Contains(f.said, "a transfers leadership to another manager, which continues the upgrade") {
			t.Errorf("%s leads in the end, want b, that a handed over to:\n%s", f.cluster.Leader, strings.Join(f.said, "\n"))
		}
	})
}

func TestATimeoutIsReportedAsOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "x")
		f.builds["x"].hangs = true
		f.refused(control.Upgrading{}, "x: no response within 30s")
	})
}

func TestAnUpgradeThatWasCutOffGoesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "x", "y")
		f.builds["x"].running = f.builds["x"].there
		f.builds["b"].running = f.builds["b"].there
		if err := f.upgrade(control.Upgrading{}); err != nil || f.begun() != "yca" {
			t.Errorf("begun %s (%v), want yca: x and b have it", f.begun(), err)
		}
		f.said = nil
		if err := f.upgrade(control.Upgrading{}); err != nil || f.begun() != "" {
			t.Errorf("begun %q once more (%v), want nothing", f.begun(), err)
		}
	})
}

func TestACheckTouchesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "x")
		if err := f.upgrade(control.Upgrading{Check: true}); err != nil || f.begun() != "" || f.cluster.Leader != "a" {
			t.Errorf("%v, begun %q, %s leads: want no error and no change", err, f.begun(), f.cluster.Leader)
		}
		if want := "x would get v2,b would get v2,c would get v2,a would get v2"; strings.Join(f.said, ",") != want {
			t.Errorf("it says %q, want %s", f.said, want)
		}
	})
}

func TestAnUpgradeIsRefusedAsAWholeBeforeItBegins(t *testing.T) {
	for _, c := range []struct {
		claim, want string
		spoil       func(*fleet)
	}{
		{"a node refuses", "x: not root's alone", func(f *fleet) { f.builds["x"].refuses = "not root's alone" }},
		{"a node is not reached", "x: it is not connected", func(f *fleet) { f.builds["x"].late = time.Now().Add(time.Hour) }},
		{"nodes have different files", "install the same one on both", func(f *fleet) { f.builds["x"].there = build("v3", 3) }},
		{"a node was just lost", "x went down 0s ago", func(f *fleet) { f.node("x").State, f.node("x").Since = swarm.NodeDown, time.Now() }},
	} {
		t.Run(c.claim, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, "x", "y")
				c.spoil(f)
				f.refused(control.Upgrading{}, c.want)
			})
		})
	}
}

func TestNodesOfOtherPlatformsHaveOtherFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "x")
		f.node("x").Description.Arch = "arm64"
		f.builds["x"].there.Digest = "sha256:arm"
		if err := f.upgrade(control.Upgrading{}); err != nil {
			t.Error(err)
		}
	})
}

func TestANodeThatIsLongDownIsLeftOutAndSaid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "x", "y")
		f.node("x").State, f.node("x").Since = swarm.NodeDown, time.Now().Add(-time.Hour)
		if err := f.upgrade(control.Upgrading{}); err != nil || f.begun() != "ybca" || f.said[0] != "x is down: skipped" {
			t.Errorf("%v, begun %s, said %q: want y, b, c and a, and that x is left out", err, f.begun(), f.said)
		}
	})
}

func TestADaemonThatDoesNotComeBackEndsTheUpgradeWithTheWayBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "x", "y")
		f.builds["x"].broken = true
		began := time.Now()
		err := f.upgrade(control.Upgrading{})
		if err == nil || !strings.Contains(err.Error(), "x did not come back with v2 within 2m0s: it is not connected") ||
			!strings.Contains(err.Error(), "mv /bin/gitswarm.previous /bin/gitswarm && systemctl restart gitswarm") {
			t.Errorf("upgrade: %v", err)
		}
		if took := time.Since(began); f.begun() != "x" || took < restartTimeout {
			t.Errorf("begun %s, given up after %s: want x alone, and two minutes of patience", f.begun(), took)
		}
	})
}

func TestAnUpgradeSaysThatAManagerMayWaitForItsKey(t *testing.T) {
	for _, autolock := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t)
			f.builds["b"].broken, f.cluster.Autolock = true, autolock
			err := f.upgrade(control.Upgrading{})
			if said := strings.Contains(strings.Join(f.said, "\n"), "gitswarm cluster unlock"); said != autolock {
				t.Errorf("with autolock %v it says %q", autolock, f.said)
			}
			if err == nil || strings.Contains(err.Error(), "gitswarm cluster unlock") != autolock {
				t.Errorf("with autolock %v it ends with %v", autolock, err)
			}
		})
	}
}

func TestAnUpgradeWaitsForANodeThatIsOnItsWayToAnotherManager(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "x")
		f.builds["x"].late = time.Now().Add(5 * time.Second)
		if err := f.upgrade(control.Upgrading{}); err != nil || f.begun() != "xbca" {
			t.Errorf("%v, begun %s", err, f.begun())
		}
	})
}

func TestAnUpgradeWaitsForTheManagerOfANodeToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		u := upgrade{Config: Config{Self: "a", Agents: f, Cluster: f.look, Now: time.Now}}
		f.builds["b"].running = f.builds["b"].there
		c := target{node: *f.node("b"), resp: f.builds["b"].there}
		if err := u.checkReady(t.Context(), c); err != nil {
			t.Error(err)
		}
		deaf := func() Cluster {
			cluster := f.look()
			cluster.Members[slices.IndexFunc(cluster.Members, func(m store.Member) bool { return m.Node == "b" })].Reachable = false
			return cluster
		}
		u.Cluster = deaf
		if err := u.checkReady(t.Context(), c); fmt.Sprint(err) != "its manager is unreachable" {
			t.Errorf("missing: %v", err)
		}
	})
}

func TestSaysWhenAManagerIsNeededForTheQuorum(t *testing.T) {
	three, two := newFleet(t), newFleet(t)
	two.cluster.Members = two.cluster.Members[:2] // c and a
	for _, c := range []struct {
		claim string
		fleet *fleet
		node  swarm.NodeID
		says  bool
	}{
		{"two of three are enough", three, "c", false},
		{"one of two is not", two, "c", true},
	} {
		if text := quorumWarning(c.fleet.look(), *c.fleet.node(c.node)); (text != "") != c.says {
			t.Errorf("%s: %q", c.claim, text)
		}
	}
}

func TestUpgradeWaitsUntilTheQuorumGroupsOfANodeAreWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, whole := newFleet(t, "x", "y"), time.Now().Add(time.Hour)
		f.budget = func(_ context.Context, node swarm.NodeID) error {
			if node != "b" && time.Now().Before(whole) {
				return errors.New("a member is down")
			}
			return nil
		}
		f.refused(control.Upgrading{}, "gitswarm cluster upgrade --node x")
		if err := f.upgrade(control.Upgrading{Nodes: []swarm.NodeID{"x"}}); err != nil || f.begun() != "x" {
			t.Errorf("with --node x: %v after %q was begun", err, f.begun())
		}
		whole = time.Now().Add(time.Minute)
		if err := f.upgrade(control.Upgrading{}); err != nil || time.Now().Before(whole) || len(f.begun()) != 5 {
			t.Errorf("with a member that returns: %v after %q was begun", err, f.begun())
		}
	})
}
