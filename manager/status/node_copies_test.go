package status

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestACopyOfANodeIsNamedWhileItAsks(t *testing.T) {
	now := time.Date(2026, 3, 4, 5, 6, 7, 0, time.UTC)
	node := swarm.Node{ID: "n1", State: swarm.NodeReady, Copy: swarm.NodeCopy{Hostname: "w2", Address: "10.0.0.3:2377", Seen: now.Add(-time.Minute)}}
	s := Snapshot{Now: now, Nodes: []swarm.Node{node}}
	if found := (nodeProblems{s}).all(); len(found) != 1 || !strings.Contains(found[0].Text, "w2 (10.0.0.3:2377)") || found[0].Action.command != "gitswarm node inspect n1" {
		t.Errorf("status says %+v", found)
	}
	s.Now = now.Add(time.Hour)
	if found := (nodeProblems{s}).all(); len(found) != 0 {
		t.Errorf("an hour after it asked last, status says %+v", found)
	}
}
