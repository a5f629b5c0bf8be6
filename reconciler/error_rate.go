package reconciler

import (
	"math"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// significance bounds the probability that an equally good version is ever found worse during
	// one analysis, however often the counts are examined.
	significance = 0.001

	// With enough requests, any difference is significant. It must also be large enough to matter.
	minOddsRatio  = 1.5
	minDifference = 0.01

	// suspiciousDifference is the difference in error rates that is worth waiting for more requests.
	suspiciousDifference = 0.03
)

// significantlyWorse reports whether the new version fails more requests than chance can explain.
func significantlyWorse(t swarm.Traffic) bool {
	return worseBy(t, minDifference) && eValue(t) >= 1/significance
}

// eValue measures the evidence against the hypothesis that failures do not depend on the version.
//
// Under that hypothesis, a failed request went to the new version with the probability p that the
// proxy used. If the new version fails r times as often, the probability is rp/(1-p+rp). The
// likelihood ratio of the two, averaged over several r, is a martingale with mean 1. By Ville's
// inequality, it ever reaches 1/α with probability at most α. Where p varied, using its mean can
// only lower the result (Jensen's inequality).
func eValue(t swarm.Traffic) (e float64) {
	failed := float64(t.New.Failed + t.Old.Failed)
	if failed == 0 {
		return 1
	}
	p := float64(t.Expected) / swarm.ShareScale / failed
	ratios := [...]float64{1.5, 4, 16, 64}
	for _, r := range ratios {
		e += math.Exp(float64(t.New.Failed)*math.Log(r) - failed*math.Log(1-p+r*p))
	}
	return e / float64(len(ratios))
}

// worseBy reports whether the new version's error rate exceeds the old one's by difference. That
// must hold even if every unanswered request fails: in a shared outage, one version may fail at
// once while the other one hangs.
func worseBy(t swarm.Traffic, difference float64) bool {
	exceeds := func(newer, older float64) bool {
		return newer-older >= difference && newer*(1-older) >= minOddsRatio*older*(1-newer)
	}
	rate := func(c swarm.RequestCounts, pending uint64) float64 {
		return float64(c.Failed+pending) / float64(max(1, c.Requests+pending))
	}
	return exceeds(rate(t.New, 0), rate(t.Old, 0)) && exceeds(rate(t.New, t.New.Unanswered), rate(t.Old, t.Old.Unanswered))
}
