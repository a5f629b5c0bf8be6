package main

import (
	"cmp"
	"slices"
	"testing"
	"time"
)

func TestScheduleIsDeterministic(t *testing.T) {
	first := newSchedule(7, 5, time.Minute, false).main
	if !slices.Equal(first, newSchedule(7, 5, time.Minute, false).main) {
		t.Error("the same seed produced different schedules")
	}
	if slices.Equal(first, newSchedule(8, 5, time.Minute, false).main) {
		t.Error("different seeds produced the same schedule")
	}
}

func TestSchedulesAreBoundedAndCoverEveryKind(t *testing.T) {
	const length = 40 * time.Second
	for _, nodes := range []int{1, 5} {
		seen := map[kind]bool{}
		for seed := range uint64(100) {
			events := newSchedule(seed, nodes, length, false).main
			if !slices.IsSortedFunc(events, func(a, b event) int { return cmp.Compare(a.at, b.at) }) {
				t.Fatalf("seed %d is not in order: %v", seed, events)
			}
			for _, e := range events {
				seen[e.kind] = true
				if e.at > length+overlapWindow || e.duration < minFault || e.duration > maxFault || e.node >= nodes {
					t.Fatalf("seed %d on %d nodes has the event %+v", seed, nodes, e)
				}
			}
		}
		for _, k := range slices.Concat(operations, faults) {
			if want := nodes > 1 || !slices.Contains(multiNodeOnly, k); seen[k] != want {
				t.Errorf("%s on %d nodes: drawn %t, want %t", k, nodes, seen[k], want)
			}
		}
	}
}

func TestEveryFaultOverlapsEveryOperation(t *testing.T) {
	seen := map[[2]kind]bool{}
	for seed := range uint64(300) {
		events := newSchedule(seed, 5, 40*time.Second, false).main
		for i, first := range events {
			for _, next := range events[i+1:] {
				if next.at-first.at < overlapWindow {
					seen[[2]kind{first.kind, next.kind}] = true
				}
			}
		}
	}
	for _, first := range slices.Concat(operations, faults) {
		for _, fault := range faults {
			if !seen[[2]kind{first, fault}] {
				t.Errorf("%s never begins during %s", fault, first)
			}
		}
	}
}

func TestOlderBinaryIsAlwaysUpgraded(t *testing.T) {
	for seed := range uint64(50) {
		if !slices.ContainsFunc(newSchedule(seed, 1, time.Second, true).main, func(e event) bool { return e.kind == opUpgrade }) {
			t.Errorf("seed %d has no upgrade", seed)
		}
	}
}

func TestBuildSchedulesRepeatAndCoverEveryKind(t *testing.T) {
	trials := newBuildSchedule(1, 100, []kind{faultKill})
	if !slices.Equal(trials, newBuildSchedule(1, 100, []kind{faultKill})) {
		t.Error("the same seed gave two schedules")
	}
	for _, k := range slices.Concat(buildOperations, buildFaults) {
		drawn := slices.ContainsFunc(trials, func(trial buildTrial) bool { return trial.operation == k || trial.fault.kind == k })
		if drawn == (k == faultKill) {
			t.Errorf("without %s, %s is drawn: %t", faultKill, k, drawn)
		}
	}
}
