package status

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/dbupgrade"
	"github.com/gitswarm/gitswarm/swarm"
)

// revertedUpgradeOutcome ends the wait for a rollout that returns a database to the version from before a major
// upgrade. That rollout waits until an operator undoes the upgrade, and its reason names the command.
func (w wait) revertedUpgradeOutcome(r swarm.StackRecord) (Outcome, bool) {
	if r.Rollout.Phase != swarm.PhaseWaiting || r.Rollout.Why == "" {
		return Outcome{}, false
	}
	content, _ := w.ContentOf(r.Rollout.To)
	for _, restore := range w.Restores {
		if restore.Staging.UpgradeTo == "" || restore.Service.Stack() != r.Name {
			continue
		}
		own := slices.DeleteFunc(slices.Clone(w.Restores), func(other swarm.Restore) bool { return other.Volume != restore.Volume })
		underWay := slices.ContainsFunc(own, func(other swarm.Restore) bool { return !other.Phase.Ended() && !other.Staging.Drill })
		upgrade, stands := dbupgrade.Undoable(own)
		service, _ := content.Service(restore.Service.Name())
		reverts := service.Image.Major == upgrade.Staging.UpgradeFrom || dbupgrade.ImageID(service) == upgrade.Staging.Image
		if stands && reverts && !underWay {
			return Outcome{CodeHeld, "held", fmt.Sprintf("%s: %s is waiting: %s", r.Name, r.Rollout.To.Revision.Short(), r.Rollout.Why)}, true
		}
	}
	return Outcome{}, false
}
