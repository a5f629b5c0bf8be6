package operations

import (
	"path/filepath"
	"strings"
	"testing"
)

const (
	riskJoinsReviewedPlan exemption = "known fault: a plan keeps its ID when a later commit adds a risk to another stack"
	outdatedPlanIsOffered exemption = "known fault: an outdated plan is withdrawn only when someone approves it"
)

// knownFaults lists the faults of the product that a check tolerates, each with a script in
// testdata/known that reproduces it.
var knownFaults = []struct {
	exemption
	check, script string
}{
	{riskJoinsReviewedPlan, "consent", "risk-joins-reviewed-plan.txt"},
	{outdatedPlanIsOffered, "suggestion", "outdated-plan-is-offered.txt"},
}

// TestKnownFaultsStillOccur keeps an exemption from outliving its fault.
func TestKnownFaultsStillOccur(t *testing.T) {
	for _, fault := range knownFaults {
		t.Run(fault.script, func(t *testing.T) {
			strict := func(t *testing.T, header string, play func(*world)) {
				simulate(t, header, func(w *world) { w.revoked = fault.exemption; play(w) })
			}
			w := replay(t, strict, readScript(filepath.Join("testdata/known", fault.script)))
			if len(w.findings) == 0 || !strings.HasPrefix(w.findings[0].kind, fault.check+" after ") {
				t.Errorf("the check %q does not fail; if the fault is fixed, delete its exemption and move the script to testdata\n%s", fault.check, &w.log)
			}
		})
	}
}
