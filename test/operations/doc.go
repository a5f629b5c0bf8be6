// Package operations is a model-based test of what users do. It runs random sequences of commits and
// commands, checks the results from outside, and shrinks a failure to a short script. One generator
// and one set of checks drive both a simulated cluster and real daemons.
//
// It injects no faults; test/sim and test/chaos do. See README.md.
package operations
