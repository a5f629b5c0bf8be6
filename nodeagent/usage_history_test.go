package nodeagent

import (
	"testing"
	"time"
)

func TestVolumesAreMeasuredOnlyWhileTheDiskChanges(t *testing.T) {
	var renewal sizeRenewal
	now, used := time.Unix(1_800_000_000, 0), int64(10<<30)
	renewals := func(growthPerMinute int64) (count int) {
		for range 24 * 60 {
			if now, used = now.Add(time.Minute), used+growthPerMinute; renewal.isDue(now, func() int64 { return used }) {
				count++
			}
		}
		return count
	}
	if first, atRest, busy := renewals(0), renewals(0), renewals(1<<30); first != 1 || atRest != 0 || busy != 24 {
		t.Errorf("%d renewals on the first day, %d at rest and %d on a busy day; want 1, 0 and 24", first, atRest, busy)
	}
}
