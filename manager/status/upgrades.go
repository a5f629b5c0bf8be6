package status

import (
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/dbupgrade"
	"github.com/gitswarm/gitswarm/swarm"
)

// upgradeNote describes the major upgrade that made a volume's data, for as long as it can be undone.
func (s Snapshot) upgradeNote(id swarm.VolumeID) string {
	var own []swarm.Restore
	for i := range s.Restores {
		if s.Restores[i].Volume == id {
			own = append(own, s.Restores[i])
		}
	}
	r, upgraded := dbupgrade.Undoable(own)
	if !upgraded {
		return ""
	}
	note := "upgraded from PostgreSQL " + r.Staging.UpgradeFrom + " to " + r.Staging.UpgradeTo + "; "
	return strings.TrimSuffix(note+dbupgrade.WayBack(r, s.shown(id))+"; "+r.Staging.Warning, "; ")
}

// upgradesOf returns a line for each volume of a stack that has such an upgrade.
func (s Snapshot) upgradesOf(stack swarm.StackName) (lines []string) {
	for _, r := range s.Restores {
		if r.Staging.UpgradeTo == "" || r.Service.Stack() != stack {
			continue
		}
		if note := s.upgradeNote(r.Volume); note != "" {
			lines = append(lines, "volume "+s.shown(r.Volume)+" was "+note)
		}
	}
	return slices.Compact(lines)
}
