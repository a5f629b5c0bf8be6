package timers

import (
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"
)

func TestAlarmsRingInOrderAndOnceForEachKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := New[string]()
		start := time.Now()
		a.Set("late", start.Add(3*time.Second))
		a.Set("early", start.Add(time.Second))
		a.Set("moved", start.Add(time.Second))
		a.Set("moved", start.Add(2*time.Second))
		a.Set("gone", start.Add(time.Second))
		a.Set("gone", time.Time{})

		for _, want := range []string{"early", "moved", "late"} {
			<-a.Fires(time.Now())
			if got := a.Due(time.Now()); got != want {
				t.Errorf("after %s %q is due, want %q", time.Since(start), got, want)
			}
		}
		if a.Fires(time.Now()) != nil {
			t.Error("it would ring again")
		}
	})
}

func TestTheEarliestAlarmIsAlwaysTheNext(t *testing.T) {
	start := time.Unix(1e9, 0)
	rapid.Check(t, func(t *rapid.T) {
		a := New[int]()
		set := make(map[int]time.Time)
		for range rapid.IntRange(1, 50).Draw(t, "steps") {
			key := rapid.IntRange(1, 8).Draw(t, "key")
			at := start.Add(time.Duration(rapid.IntRange(1, 100).Draw(t, "at")) * time.Second)
			if rapid.Bool().Draw(t, "take away") {
				a.Set(key, time.Time{})
				delete(set, key)
			} else {
				a.Set(key, at)
				set[key] = at
			}
		}
		for last := start; len(set) > 0; {
			key := a.Due(start.Add(time.Hour))
			at, known := set[key]
			if !known || at.Before(last) {
				t.Fatalf("key %d at %v came after %v", key, at, last)
			}
			last = at
			delete(set, key)
		}
		if key := a.Due(start.Add(time.Hour)); key != 0 {
			t.Fatalf("key %d is due and was never set", key)
		}
	})
}
