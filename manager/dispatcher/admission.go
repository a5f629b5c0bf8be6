package dispatcher

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// admission decides whether a host may open a session as a given node, and records the node's
// registration in the cluster state.
type admission struct {
	local     swarm.NodeID // this manager's node
	store     Store
	role      string // role for new nodes
	log       *slog.Logger
	heartbeat func() time.Duration

	mu          sync.Mutex
	firstClaims map[swarm.NodeID]firstAsked // the most recent claimant of each node
}

// admit checks an agent's hello against the cluster state and, if the node is admitted, registers
// it.
func (a *admission) admit(ctx context.Context, s *session, hello wire.Hello) error {
	caller, err := wire.Caller(ctx)
	hasCert := err == nil
	view := a.store.View()
	node, known := view.Node(hello.Node)
	if hello.Index > view.Index() || hasCert && !known || node.Description.Instance != hello.Description.Instance {
		if view, err = a.latestView(ctx); err != nil {
			return err
		}
		node, known = view.Node(hello.Node)
	}
	switch {
	case hello.Index > view.Index():
		return fmt.Errorf("the node has seen index %d, but this manager is at %d: connect it to an up-to-date manager or, if the cluster was restored from a backup, move the agent's directory aside", hello.Index, view.Index())
	case view.Removed(hello.Node):
		return wire.ErrRemoved
	case hasCert && !known:
		return wire.ErrStranger
	case hello.Description.Level < store.IPv6Level && slices.ContainsFunc(view.Networks(), func(n swarm.AllocatedNetwork) bool { return n.IPv6.Enabled }):
		return errors.New("the cluster has IPv6 networks, which the node's build does not support: upgrade the node")
	case hello.Papers != nil:
		s.certificate = hello.Papers
	case hasCert:
		s.certificate = &wire.Papers{Role: caller.Role, Issuer: caller.Issuer}
	}
	update, err := a.awaitVerdict(ctx, hello.Node, hello.Description)
	if err != nil {
		return err
	}
	if hasCert && caller.Key != node.Key && caller.Supersedes(node) {
		a.recordKey(ctx, caller)
	}
	if err := a.recordInterrupted(ctx, hello); err != nil {
		return err
	}
	return a.register(ctx, hello, update)
}

// recordInterrupted marks the tasks that stopped serving while their node was down, before it is ready again.
// Until the session's first report, they would otherwise get traffic and count toward their quorum.
func (a *admission) recordInterrupted(ctx context.Context, hello wire.Hello) error {
	view := a.store.View()
	var batch store.ReportStatus
	for _, r := range hello.Interrupted[:min(len(hello.Interrupted), wire.MaxReports)] {
		if task, _ := view.Task(r.Task); task.Node == hello.Node && task.Status.State == swarm.TaskHealthy && isNews(task.Status, r.Status) {
			batch.Tasks = append(batch.Tasks, store.TaskReport{Task: r.Task, Status: reportedStatus(task, r.Status)})
		}
	}
	if len(batch.Tasks) == 0 {
		return nil
	}
	if _, err := a.store.Propose(ctx, store.Command{ReportStatus: &batch}); err != nil {
		return fmt.Errorf("record the tasks of node %s: %w", hello.Node, err)
	}
	_, err := a.latestView(ctx) // the session's reports are compared with this manager's view
	return err
}

// recordKey stores the node's key, so that the node can still obtain a new certificate after its
// current one has expired. If this fails, it is retried in the node's next session.
func (a *admission) recordKey(ctx context.Context, caller identity.Peer) {
	update := swarm.Node{ID: caller.Node, Issuer: caller.Issuer, Key: caller.Key, Renewals: caller.Renewals}
	if err := a.putNode(ctx, update); err != nil {
		a.log.Warn("failed to record node key", "node", caller.Node, "err", err)
	}
}

// latestView returns a view that is at least as recent as the leader's current state.
func (a *admission) latestView(ctx context.Context) (*store.View, error) {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	if err := a.store.Confirm(ctx); err != nil {
		return nil, fmt.Errorf("catch up with the leader: %w", err)
	}
	return a.store.View(), nil
}

// register marks the node as ready and stores its description, plus any non-zero fields of the
// update argument. It does nothing if the node's state and description are unchanged.
func (a *admission) register(ctx context.Context, hello wire.Hello, update swarm.Node) error {
	node, known := a.store.View().Node(hello.Node)
	if known && node.State == swarm.NodeReady && reflect.DeepEqual(node.Description, hello.Description) {
		return nil
	}
	update.ID, update.State, update.Description = hello.Node, swarm.NodeReady, hello.Description
	update.Returned = hello.Restarted && node.AwaitsVolumeReport() // a command omits it while a manager is older
	if !known {
		update.Availability, update.Role = swarm.NodeActive, a.role
	}
	return a.putNode(ctx, update)
}

func (a *admission) putNode(ctx context.Context, node swarm.Node) error {
	if _, err := a.store.Propose(ctx, store.Command{PutNode: &node}); err != nil {
		return fmt.Errorf("register node %s: %w", node.ID, err)
	}
	return nil
}
