package sleep

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleepsUntilTheContextEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		if err := For(t.Context(), time.Minute); err != nil || time.Since(start) != time.Minute {
			t.Errorf("slept %s of a minute: %v", time.Since(start), err)
		}

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start = time.Now()
		if err := For(ctx, time.Minute); !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != time.Second {
			t.Errorf("slept %s with a context of a second: %v", time.Since(start), err)
		}
	})
}

func TestAlignedLoopsWakeTogetherAndKeepTheirInterval(t *testing.T) {
	for _, interval := range []time.Duration{250 * time.Millisecond, time.Second, 3 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(730 * time.Millisecond)
			delay := Aligned(interval)
			if delay <= 0 || delay > interval {
				t.Errorf("a loop of %s waits %s", interval, delay)
			}
			time.Sleep(delay)
			first := time.Now()
			if offset := time.Duration(first.Nanosecond()); offset%interval != 0 {
				t.Errorf("a loop of %s woke %s after a full second", interval, offset)
			}
			time.Sleep(interval / 10) // the loop's work
			time.Sleep(Aligned(interval))
			if took := time.Since(first); took != interval {
				t.Errorf("a round of %s took %s", interval, took)
			}
		})
	}
}
