// Package timers tracks a deadline for each of many keys using a single timer.
package timers

import (
	"cmp"
	"container/heap"
	"time"
)

// Timers holds one deadline per key and fires at the earliest. It is not safe for concurrent use.
type Timers[K cmp.Ordered] struct {
	at    map[K]time.Time
	queue timerQueue[K]
	timer *time.Timer
}

// New returns a Timers with no deadlines.
func New[K cmp.Ordered]() *Timers[K] {
	a := &Timers[K]{at: make(map[K]time.Time), timer: time.NewTimer(time.Hour)}
	a.timer.Stop()
	return a
}

// Set replaces the deadline for key. The zero time removes it.
func (a *Timers[K]) Set(key K, at time.Time) {
	delete(a.at, key)
	a.dropStale() // a deadline that is renewed often must not grow the heap
	if !at.IsZero() {
		a.at[key] = at
		heap.Push(&a.queue, timer[K]{key, at})
	}
}

// SetIfEarlier sets the deadline for a key, unless the key already has an earlier deadline.
func (a *Timers[K]) SetIfEarlier(key K, at time.Time) {
	if before, set := a.at[key]; !set || at.Before(before) {
		a.Set(key, at)
	}
}

// Due removes and returns the key with the earliest deadline at or before now. It returns the zero
// key if none is due.
func (a *Timers[K]) Due(now time.Time) (key K) {
	a.dropStale()
	if len(a.queue) == 0 || a.queue[0].at.After(now) {
		return key
	}
	key = heap.Pop(&a.queue).(timer[K]).key
	delete(a.at, key)
	return key
}

// Next returns the earliest deadline, or false if there is none.
func (a *Timers[K]) Next() (time.Time, bool) {
	a.dropStale()
	if len(a.queue) == 0 {
		return time.Time{}, false
	}
	return a.queue[0].at, true
}

// Fires returns a channel that receives a value when the earliest deadline is reached. The delay is
// computed from the given time. Fires returns nil if there are no deadlines. Each call resets the
// timer of the previous call.
func (a *Timers[K]) Fires(now time.Time) <-chan time.Time {
	a.dropStale()
	if len(a.queue) == 0 {
		return nil
	}
	a.timer.Reset(a.queue[0].at.Sub(now))
	return a.timer.C
}

// dropStale pops heap entries whose deadline has since been replaced or removed.
func (a *Timers[K]) dropStale() {
	for len(a.queue) > 0 {
		first := a.queue[0]
		if at, set := a.at[first.key]; set && at.Equal(first.at) {
			return
		}
		heap.Pop(&a.queue)
	}
}

type timer[K cmp.Ordered] struct {
	key K
	at  time.Time
}

type timerQueue[K cmp.Ordered] []timer[K]

func (q timerQueue[K]) Len() int           { return len(q) }
func (q timerQueue[K]) Less(i, j int) bool { return q[i].at.Before(q[j].at) }
func (q timerQueue[K]) Swap(i, j int)      { q[i], q[j] = q[j], q[i] }
func (q *timerQueue[K]) Push(x any)        { *q = append(*q, x.(timer[K])) }
func (q *timerQueue[K]) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}
