package recoverypoint

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestOnlyABackupThatCanBeRestoredOpensTheGate(t *testing.T) {
	now := time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC)
	for name, tt := range map[string]struct {
		backup swarm.Backup
		counts bool
	}{
		"on a node that is up":   {swarm.Backup{Node: "up"}, true},
		"on a node that is down": {swarm.Backup{Node: "down"}, false},
		"about to be deleted":    {swarm.Backup{Node: "up", Temporary: true}, false},
	} {
		b := tt.backup
		b.Volume, b.ID, b.Began, b.Ended = "shop/data", "1", now, now
		nodes := []swarm.Node{{ID: "down", State: swarm.NodeDown}, {ID: "up", State: swarm.NodeReady}}
		got := completeRounds(copies.State{Now: now, Nodes: nodes, Backups: []swarm.Backup{b}}, reconciler.View{}, b.Volume, "shop")
		if counts := len(got) == 1; counts != tt.counts {
			t.Errorf("%s: counts = %t, want %t", name, counts, tt.counts)
		}
	}
}
