package notify

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/swarm"
)

const heartbeatInterval = time.Minute

// runHeartbeats blocks until ctx is done or leadership is lost.
func (n *Notifier) runHeartbeats(ctx context.Context) {
	c := controller.Poll("heartbeat", heartbeatInterval, n.sendHeartbeats)
	c.Wake = n.heartbeatAdded
	_ = controller.Run(ctx, n.Log, c) // its only error is the loss of leadership, which also ends the term
}

// sendHeartbeats requests the URL of each heartbeat receiver once. It first confirms that a quorum
// follows this leader, so that a cluster that cannot deploy or alert falls silent. So does one that has been
// restored elsewhere, which would otherwise hide the failure of its successor.
func (n *Notifier) sendHeartbeats(ctx context.Context) error {
	view := n.Store.View()
	var receivers []swarm.Receiver
	for _, r := range view.Receivers() {
		if r.Kind == swarm.ReceiverHeartbeat {
			receivers = append(receivers, r)
		}
	}
	if cluster, _ := view.Cluster(); len(receivers) == 0 || cluster.SupersededBy != "" {
		return nil
	}
	confirmCtx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	if _, err := n.Store.ConfirmTerm(confirmCtx); err != nil {
		return err
	}
	var sending sync.WaitGroup
	defer sending.Wait()
	for _, r := range receivers {
		sending.Go(func() {
			if _, err := n.send(ctx, r, message{}); err == nil {
				n.forgetFailures(r.Name)
			} else if ctx.Err() == nil {
				n.Log.Warn("failed to send a heartbeat", "receiver", r.Name, "err", err)
				n.mu.Lock()
				defer n.mu.Unlock()
				n.stateOf(r.Name).recordFailure(n.Store.Now(), err)
			}
		})
	}
	return nil
}

// asHeartbeat turns a webhook's request into a GET without a body, which all such services accept.
func asHeartbeat(req *http.Request) *http.Request {
	req.Method, req.Body = http.MethodGet, http.NoBody
	req.Header.Del("Content-Type")
	req.Header.Del("Webhook-Id")
	return req
}

func (n *Notifier) validateHeartbeat(r swarm.Receiver) error {
	switch {
	case r.Kind != swarm.ReceiverHeartbeat:
	case len(r.On) > 0 || len(r.Stacks) > 0 || r.Reasons || r.Body != "":
		return errors.New("a heartbeat carries no alerts: remove --on, --stack, --reasons and --body-file")
	case !n.Store.Speaks(swarm.ConditionsLevel): // an older leader would post alerts to the URL
		return errors.New("a manager runs an older version that does not support heartbeats: run `gitswarm cluster upgrade` first")
	}
	return nil
}
