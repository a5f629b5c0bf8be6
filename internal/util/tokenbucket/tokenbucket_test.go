package tokenbucket

import (
	"testing"
	"time"
)

func TestBucketRefillsUntilItIsFull(t *testing.T) {
	var b Bucket
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for i, step := range []struct{ idle, cost, used time.Duration }{{0, 0, 0}, {0, 3, 3}, {1, 5, 7}, {100, 2, 2}, {2, 0, 0}} {
		now = now.Add(step.idle)
		if b = b.Take(now, step.cost); b.Used(now) != step.used {
			t.Errorf("step %d: %s is used, want %s", i, b.Used(now), step.used)
		}
	}
}
