package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"

	"github.com/gitswarm/gitswarm/internal/testutil/kvhistory"
	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// testLinearizability records and checks one history per round. GITSWARM_SOAK_KV sets the number of
// rounds.
func (c kvCluster) testLinearizability() {
	rounds, err := strconv.Atoi(cmp.Or(os.Getenv("GITSWARM_SOAK_KV"), "1"))
	must(c.t, err)
	for round := range rounds {
		history := c.recordHistory(fmt.Sprintf("history/%d/", round))
		c.t.Logf("round %d: %d operations: %v", round+1, len(history), history.Counts())
		must(c.t, history.Verify())
	}
}

// recordHistory runs clients on every node while the leader is partitioned, killed and paused.
func (c kvCluster) recordHistory(prefix string) (history kvhistory.History) {
	var recorders []*kvProcess
	for _, h := range c.Hosts {
		recorders = append(recorders, c.spawn(h, "/record", h.Name, prefix))
	}
	c.waitForWrites(c.Hosts[0], prefix)
	c.replaceLeader(prefix, func(leader *lab.Host) func() {
		minority := []*lab.Host{leader, c.Hosts[managers]}
		heal, err := c.Partition(minority, c.others(minority...))
		must(c.t, err)
		return func() { must(c.t, heal()) }
	})
	c.replaceLeader(prefix, func(leader *lab.Host) func() {
		leader.Kill()
		return func() { must(c.t, leader.StartDaemon(c.t.Context())) }
	})
	c.replaceLeader(prefix, func(leader *lab.Host) func() {
		must(c.t, leader.Pause(c.t.Context()))
		return leader.Resume
	})
	for _, recorder := range recorders {
		recorder.stop()
		var part kvhistory.History
		if err := json.Unmarshal([]byte(recorder.String()), &part); err != nil || len(part) == 0 {
			c.t.Fatalf("%s recorded nothing (%v):\n%s", recorder.name, err, recorder)
		}
		history = append(history, part...)
	}
	return history
}

// replaceLeader keeps a fault in place until another leader has served writes.
func (c kvCluster) replaceLeader(prefix string, inject func(leader *lab.Host) (repair func())) {
	old := c.leader()
	repair, witness := inject(old), c.others(old)[0]
	c.until("another manager leads", func() bool {
		nodes, _ := witness.Nodes(c.t.Context())
		return slices.ContainsFunc(c.others(old), func(h *lab.Host) bool { return nodes[h.Name].Leader })
	})
	c.waitForWrites(witness, prefix)
	repair()
	must(c.t, c.settle())
	c.waitForWrites(old, prefix)
}

// waitForWrites waits until a host has seen the clients change their keys many times, so that a slow
// machine records as long a history as a fast one.
func (c kvCluster) waitForWrites(h *lab.Host, prefix string) {
	watcher := c.spawn(h, "/consulclient", "changes", prefix, "50")
	defer watcher.stop()
	c.waitFor(watcher, "done")
}
