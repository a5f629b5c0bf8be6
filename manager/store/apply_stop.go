package store

import (
	"errors"
	"fmt"

	"github.com/gitswarm/gitswarm/swarm"
)

// stopStack marks a stack as stopped. Repeating it changes nothing.
func (ch *change) stopStack(record *swarm.StackRecord) (string, error) {
	if record.Leaves() {
		return "", errors.New("it is being removed")
	}
	if !record.IsStopped() {
		record.Stop = swarm.StackStop{By: ch.by, At: ch.now}
	}
	record.Stop.Restore = "" // it stays stopped after a restore
	return "stopped", nil
}

// startStack ends a stop. The time in between does not count against a rollout's deadlines.
func (ch *change) startStack(record *swarm.StackRecord) (string, error) {
	if ch.restoringAsSet(record.Name) {
		return "", fmt.Errorf("it is being restored; wait for that, or run `gitswarm volume restore %s --cancel`", record.Name)
	}
	if record.IsStopped() {
		record.Stop.Started, record.Rollout.Opened = ch.now, ch.now
	}
	return "started", nil
}
