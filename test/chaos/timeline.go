package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// A check names a property that the cluster must have.
type check string

const (
	checkRows       check = "lost-rows"
	checkWriters    check = "two-writers"
	checkSplitBrain check = "split-brain"
	checkCorrupt    check = "corrupt-copy"
	checkPoint      check = "wrong-point"
	checkBackups    check = "last-backup-deleted"
	checkStatus     check = "healthy-but-not-serving"
	checkCause      check = "unexplained-outage"
	checkAlarm      check = "false-alarm"
	checkRecovery   check = "no-recovery"
	checkUpgrade    check = "upgrade-fails"
	checkPanic      check = "daemon-panic"
	checkHarness    check = "test-error" // a failure of the test harness, not of the cluster
)

// A violation is the first failure of a check.
type violation struct {
	check check
	text  string
}

// A tally counts what happened in runs, so that a run in which nothing happened is recognized.
type tally map[string]int

func (t tally) String() string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(t)) {
		parts = append(parts, fmt.Sprintf("%s: %d", name, t[name]))
	}
	return strings.Join(parts, ", ")
}

// clock is the format of times in the timeline.
const clock = "15:04:05.000"

// A timeline records what happened in a run. It is safe for concurrent use.
type timeline struct {
	live    io.Writer // receives each line immediately
	summary string    // figures that cannot be added up; set at the end of a run

	mu         sync.Mutex
	start      time.Time
	lines      []string
	states     map[string]string
	violations []violation
	counts     tally
}

func newTimeline(live io.Writer) *timeline {
	return &timeline{live: live, start: time.Now(), states: map[string]string{}, counts: tally{}}
}

// logf adds a line with the UTC time, as in the daemons' logs, and the seconds since the start.
func (t *timeline) logf(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.add(fmt.Sprintf(format, args...))
}

func (t *timeline) add(text string) {
	now := time.Now()
	text = strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n"+strings.Repeat(" ", 22))
	line := fmt.Sprintf("%s %6.1fs  %s\n", now.UTC().Format(clock), now.Sub(t.start).Seconds(), text)
	t.lines = append(t.lines, line)
	fmt.Fprint(t.live, line)
}

// state logs the state of a subject if it has changed. The details are not compared.
func (t *timeline) state(subject, state, details string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.states[subject] != state {
		t.states[subject] = state
		t.add(subject + ": " + state + details)
	}
}

// failf records a violation. Only the first one of each check is kept.
func (t *timeline) failf(c check, format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !slices.ContainsFunc(t.violations, func(v violation) bool { return v.check == c }) {
		v := violation{c, fmt.Sprintf(format, args...)}
		t.violations = append(t.violations, v)
		t.add(fmt.Sprintf("VIOLATION %s: %s", v.check, v.text))
	}
}

func (t *timeline) count(name string, n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.counts[name] += n
}

func (t *timeline) failures() []violation {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.violations)
}

func (t *timeline) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return strings.Join(t.lines, "")
}

// lastLine shortens the output of a command to its last line.
func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return fmt.Sprintf("%.300s", text[strings.LastIndexByte(text, '\n')+1:])
}
