// Package costs counts what a container start, a replaced replica and an idle minute cost on a real
// daemon, and fails when a count exceeds its budget in budgets_test.go. It compares no durations:
// those are the subject of test/bench.
package costs
