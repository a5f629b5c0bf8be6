package cutover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// A request is an instruction from the coordinator to the other nodes that hold volumes of the
// stack.
type request string

const (
	reqCopy   request = "copy"   // make the initial copy while the stack runs in Docker; containers then wait for the rest
	reqRest   request = "rest"   // copy the changes; sent before and after the stack stops in Docker
	reqStart  request = "start"  // unblock the waiting containers
	reqStay   request = "stay"   // the stack is running in gitswarm and the migration is complete
	reqFetch  request = "fetch"  // copy the volumes back to Docker while the stack runs in gitswarm
	reqReturn request = "return" // the stack has stopped in gitswarm: swap the copies into Docker's volumes
)

// A coordinator runs on the node that is migrating a stack. It sends requests to the participants,
// which are the other nodes that hold volumes of the stack. The operator must run the same command
// on each participant.
type coordinator struct {
	engine       *swarmEngine
	stack        string
	participants []string // Swarm node IDs; may be empty
	timeout      time.Duration
}

// A busy participant sends a heartbeat every heartbeatInterval. The coordinator gives up after
// heartbeatTimeout without one, because the stack may be down while it waits.
const (
	heartbeatInterval = 5 * time.Second
	heartbeatTimeout  = 30 * time.Second
)

// coordinator returns the coordinator for this migration.
func (m *migration) coordinator() coordinator {
	c := coordinator{stack: m.stack, timeout: heartbeatTimeout}
	if e, ok := m.origin.(*swarmEngine); ok {
		c.engine, c.participants = e, slices.Compact(slices.Sorted(maps.Values(m.record.Away)))
	}
	return c
}

// send publishes a request to the participants without waiting for them. It returns the request's
// sequence number (its turn), or 0 if there are no participants.
func (c coordinator) send(ctx context.Context, req request) (turn int, err error) {
	if len(c.participants) == 0 {
		return 0, nil
	}
	state, err := c.engine.updateClaim(ctx, c.stack, func(n *claimState) {
		if req == reqStay && n.By == "" || n.By != "" && n.By != c.engine.node { // the claim was removed by `docker stack rm` or taken by another node
			return
		}
		prev := n.Parts
		n.By, n.Turn, n.Ask, n.Parts = c.engine.node, n.Turn+1, req, map[string]ack{}
		for _, node := range c.participants {
			n.Parts[node] = ack{}
			if !req.isInitial() {
				n.Parts[node] = ack{Problem: prev[node].Problem}
			}
		}
	})
	if err == nil {
		err = c.engine.checkOwner(ctx, c.stack, state)
	}
	return state.Turn, err
}

// isInitial reports whether r starts a migration. The stack is still running at that point, so the
// coordinator can wait indefinitely for the operator to start the participants.
func (r request) isInitial() bool { return r == reqCopy || r == reqFetch }

// call sends req and blocks until every participant has completed it.
func (c coordinator) call(ctx context.Context, req request) error {
	turn, err := c.send(ctx, req)
	if err != nil || turn == 0 {
		return err
	}
	names, err := c.engine.hostnames(ctx)
	if err != nil {
		return err
	}
	if req.isInitial() {
		c.printInstructions(req, names)
	}
	var last claimState
	for lastHeartbeat := time.Now(); ; {
		state, err := c.engine.readClaim(ctx, c.stack)
		if err != nil {
			return err
		}
		if state.Turn != turn {
			return errors.New("another command is also migrating the stack")
		}
		pending, problem := state.pending()
		if pending == "" {
			return nil
		}
		if problem != "" {
			return fmt.Errorf("node %s: %s", names(pending), problem)
		}
		if !maps.Equal(state.Parts, last.Parts) {
			lastHeartbeat, last = time.Now(), state
		}
		if !req.isInitial() && time.Since(lastHeartbeat) > c.timeout {
			return fmt.Errorf("node %s has volumes of the stack but is not responding; run the same command on that node", names(pending))
		}
		if err := sleep.For(ctx, pollInterval); err != nil {
			return fmt.Errorf("wait for the volumes on node %s: %w", names(pending), err)
		}
	}
}

// pending returns a participant that has not completed the current request, along with its error
// message if it failed.
func (n claimState) pending() (node, problem string) {
	for _, id := range slices.Sorted(maps.Keys(n.Parts)) {
		if n.Parts[id].Problem != "" {
			return id, n.Parts[id].Problem
		}
		if n.Parts[id].Turn != n.Turn {
			node = id
		}
	}
	return node, ""
}

// printInstructions prints the nodes on which the operator must run the command.
func (c coordinator) printInstructions(req request, names func(string) string) {
	var hosts []string
	for _, node := range c.participants {
		hosts = append(hosts, names(node))
	}
	back := map[request]string{reqFetch: " --back"}[req]
	c.engine.printf("Other nodes also have volumes of the stack. On each of them, run as root: gitswarm import move %s%s\nWaiting for %s", c.stack, back, strings.Join(hosts, ", "))
}
