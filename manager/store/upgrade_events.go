package store

import (
	"strings"

	"github.com/gitswarm/gitswarm/internal/dbupgrade"
	"github.com/gitswarm/gitswarm/swarm"
)

// upgradeEvent is restoreEvent for a major upgrade of PostgreSQL.
func (ch *change) upgradeEvent(r swarm.Restore) {
	var text string
	switch r.Phase {
	case swarm.RestorePreparing:
		text = "began"
	case swarm.RestoreHolding:
		text = strings.TrimSuffix("stops the database; "+r.Staging.Warning, "; ")
	case swarm.RestoreDone:
		text = "is done; " + dbupgrade.WayBack(r, ch.shown(r.Volume))
	case swarm.RestoreFailed:
		text = "failed: " + r.Problem
	default:
		return
	}
	text = "volume " + ch.shown(r.Volume) + ": the " + dbupgrade.Name(r) + " " + text
	ch.event(swarm.Event{Kind: "backup", Stack: r.Service.Stack(), Node: r.To, Text: text})
}
