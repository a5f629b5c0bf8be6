package store

import (
	"errors"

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
	return "stopped", nil
}

// startStack ends a stop. The time in between does not count against a rollout's deadlines.
func (ch *change) startStack(record *swarm.StackRecord) (string, error) {
	if record.IsStopped() {
		record.Stop.Started, record.Rollout.Opened = ch.now, ch.now
	}
	return "started", nil
}
