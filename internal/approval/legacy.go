package approval

import (
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// legacyRisks decodes an approval that was stored below swarm.ChangeLevel, whose message is the only record
// of what was shown. It returns those of the risks that the message names. Any other gets a new plan.
func legacyRisks(problem *swarm.Problem, risks []swarm.Risk) (shown []swarm.Risk) {
	for _, r := range risks {
		ofRemoval := r.Code == swarm.RiskRemovedStack || r.Code == swarm.RiskAbandonedData || r.Code == swarm.RiskDeletedKeys
		namesVolume := r.Code == swarm.RiskHiddenData && strings.Contains(problem.Text, " "+r.Data+" on ")
		if ofRemoval || namesVolume || strings.Contains(problem.Text, r.Text) { // a removal was shown as a whole
			shown = append(shown, r)
		}
	}
	return shown
}
