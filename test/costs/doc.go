// Package costs counts what operations such as a container start, a health check probe or a branch plan
// cost on a real daemon, and fails when a count exceeds its budget in budgets_test.go. It compares no
// durations: those are the subject of test/bench.
package costs
