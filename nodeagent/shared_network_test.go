package nodeagent

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/agenttest"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestTaskSharesNetworkNamespace(t *testing.T) {
	const vpn, torrent = swarm.TaskID("shop/vpn.1.a"), swarm.TaskID("shop/torrent.1.b")
	bubble(t, func(n *node) {
		specs := []swarm.Digest{n.manager.spec(swarm.TaskSpec{Image: "vpn:1"}), n.manager.spec(swarm.TaskSpec{Image: "torrent:1", NetworkOf: "vpn"})}
		both := func(waits bool) swarm.Assignment {
			return swarm.Assignment{Tasks: []swarm.AssignedTask{
				{ID: torrent, Service: "shop/torrent", Slot: 1, Spec: specs[1], Desired: swarm.DesiredRun, Offline: waits},
				{ID: vpn, Service: "shop/vpn", Slot: 1, Spec: specs[0], Desired: swarm.DesiredRun},
			}}
		}
		n.manager.assign(both(true))
		n.is(vpn, "healthy")
		n.is(torrent, "prepared")

		n.runtime.Told()
		n.manager.assign(both(false))
		n.told(`create shop/torrent.1.b in "/netns/shop/vpn.1.a"`, "start shop/torrent.1.b")
		n.is(torrent, "healthy")

		n.runtime.End(vpn, runtime.Exit{Code: 1})
		time.Sleep(time.Minute)
		synctest.Wait()
		n.is(torrent, "failed, the container whose network it shares has exited")
	})
}

// A one-off command has slot 0, like the replica of a global service. It must not be mistaken for
// that replica.
func TestRunIsNeverANamespaceOwner(t *testing.T) {
	const vpn, torrent = swarm.TaskID("shop/vpn.0.a"), swarm.TaskID("shop/torrent.0.b")
	bubble(t, func(n *node) {
		plain, shares := n.manager.spec(swarm.TaskSpec{Image: "vpn:1"}), n.manager.spec(swarm.TaskSpec{Image: "torrent:1", NetworkOf: "vpn"})
		tasks := []swarm.AssignedTask{{ID: vpn, Service: "shop/vpn", Spec: plain, Desired: swarm.DesiredRun}}
		n.manager.assign(swarm.Assignment{Tasks: tasks})
		n.is(vpn, "healthy")
		tasks = append(tasks, swarm.AssignedTask{ID: torrent, Service: "shop/torrent", Spec: shares, Desired: swarm.DesiredRun})
		n.manager.assign(swarm.Assignment{Tasks: slices.Clone(tasks)})
		n.is(torrent, "healthy")

		for i := range 8 { // the agent iterates over its tasks in random order
			id := swarm.TaskID(fmt.Sprint("shop/vpn.run.", i))
			tasks = append(slices.Clone(tasks), swarm.AssignedTask{ID: id, Service: "shop/vpn", Spec: plain, Desired: swarm.DesiredRun, Job: true, Run: true})
			n.manager.assign(swarm.Assignment{Tasks: tasks})
			n.is(id, "healthy")
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		n.is(torrent, "healthy")
	})
}

func TestTaskInASharedNetworkHasTheOwnersHostnameByDefault(t *testing.T) {
	const vpn, torrent = swarm.TaskID("shop/vpn.1.a"), swarm.TaskID("shop/torrent.1.b")
	for _, test := range []struct{ owner, own, want string }{{"", "", vpn.Hostname()}, {"main", "", "main"}, {"main", "side", "side"}} {
		bubble(t, func(n *node) {
			n.runtime.Behave = func(c runtime.Container) agenttest.Behaviour {
				if c.ID == torrent && c.Hostname() != test.want {
					t.Errorf("%+v: the hostname is %s", test, c.Hostname())
				}
				return agenttest.Behaviour{}
			}
			owns := n.manager.spec(swarm.TaskSpec{Image: "vpn:1", Hostname: test.owner})
			shares := n.manager.spec(swarm.TaskSpec{Image: "torrent:1", Hostname: test.own, NetworkOf: "vpn"})
			tasks := []swarm.AssignedTask{
				{ID: torrent, Service: "shop/torrent", Slot: 1, Spec: shares, Desired: swarm.DesiredRun},
				{ID: vpn, Service: "shop/vpn", Slot: 1, Spec: owns, Desired: swarm.DesiredRun},
			}
			n.manager.assign(swarm.Assignment{Tasks: tasks[1:]})
			n.is(vpn, "healthy")
			n.manager.assign(swarm.Assignment{Tasks: tasks})
			n.is(torrent, "healthy")
		})
	}
}
