package backoff

import (
	"math"
	"slices"
	"testing"
	"time"
)

func TestDelayDoublesUpToTheLimit(t *testing.T) {
	for attempt, want := range map[int]time.Duration{-1: 3, 0: 3, 1: 6, 3: 24, 4: 25, 62: 25, 64: 25, math.MaxInt: 25} {
		if got := Delay(3, 25, attempt); got != want {
			t.Errorf("attempt %d: got %v, want %v", attempt, got, want)
		}
	}
}

func TestJitterSpansItsRange(t *testing.T) {
	for random, want := range map[float64]time.Duration{0: 4 * time.Second, 0.25: 6 * time.Second, 0.75: 10 * time.Second} {
		if got := Jitter(8*time.Second, 0.5, 1.5, random); got != want {
			t.Errorf("random %v: got %v, want %v", random, got, want)
		}
	}
}

func TestBackoffAdvancesOnNextAndResets(t *testing.T) {
	b := Backoff{Base: 1, Limit: 3}
	got := []time.Duration{b.Next(), b.Current(), b.Next(), b.Next(), b.Next()}
	b.Reset()
	got = append(got, b.Next())
	if want := []time.Duration{1, 2, 2, 3, 3, 1}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
