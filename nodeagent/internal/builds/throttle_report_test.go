package builds

import (
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestLastingThrottleIsReportedOnce(t *testing.T) {
	var r Runner
	var got []swarm.BuildThrottle
	for second := range int64(900) {
		now := time.Unix(second, 0)
		r.throttles.observe(swarm.ThrottledCPU, second%300 < 30, now)
		r.throttles.observe(swarm.ThrottledDisk, second < 600 && second%10 < 5, now)
		got = append(got, r.Throttle())
	}
	if got, want := slices.Compact(got), []swarm.BuildThrottle{"", swarm.ThrottledDisk, ""}; !slices.Equal(got, want) {
		t.Errorf("reported %q, want %q", got, want)
	}
}
