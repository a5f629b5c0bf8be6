package api

import (
	"context"
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/internal/control/backend"
	"github.com/gitswarm/gitswarm/internal/util/cron"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/internal/holds"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// snapshot collects the cluster state needed to build a response, limited to what the caller may
// see. It includes the tasks of the given stacks, or of all stacks if none are given.
func (s *Server) snapshot(ctx context.Context, stacks ...swarm.StackName) lookup {
	view := s.View()
	load := func(digest swarm.Digest) (*swarm.Stack, error) { return s.contents.load(ctx, digest) }
	return s.complete(ctx, view, status.Read(s.replicated(view), later(view.Now(), time.Now()), load, stacks...))
}

func (s *Server) replicated(view View) replicatedState {
	return replicatedState{view, records(view), s.Backups}
}

// complete adds what status.Read leaves to the control API, and removes what the caller may not see.
func (s *Server) complete(ctx context.Context, view View, snap Snapshot) lookup {
	snap.Changes = records(view)

	// The rest is not replicated, or depends on the clock.
	snap.Nodes, snap.Hosts, snap.Keyspaces = s.observedNodes(view), hostValidator(view), s.keyspaces(ctx)
	snap.Tag, snap.NextRun = s.rollouts().Tag, cron.Next
	snap.NextWindow = func(rules *swarm.DeployRules) time.Time { return holds.NextWindow(rules, time.Now()) }
	snap.TLSHosts = s.TLSHosts
	if s.Controllers != nil {
		snap.Controllers = s.Controllers()
	}
	if s.FailingReceivers != nil {
		snap.Receivers = s.FailingReceivers()
	}
	if s.Behind != nil {
		snap.NextRun = cron.NextBehind(s.Behind())
	}
	if s.Managers != nil && s.leader() == s.Node {
		snap.Members = s.Managers.Members()
	}
	return restrictTo(access.CallerOf(ctx), lookup{snap})
}

// replicatedState joins the interfaces over which Config spreads the replicated state.
type replicatedState struct {
	View
	laterRecords
	backups Backups // may be nil
}

type laterRecords = backend.View

func (r replicatedState) Backups() []swarm.Backup {
	if r.backups == nil {
		return nil
	}
	return r.backups.Backups()
}

func (r replicatedState) Restores() []swarm.Restore {
	if r.backups == nil {
		return nil
	}
	return r.backups.Restores()
}

// later returns the cluster time or the local time, whichever is later. Ages cannot be computed
// from cluster time alone, because it does not advance while the cluster is idle.
func later(cluster, local time.Time) time.Time {
	if cluster.After(local) {
		return cluster
	}
	return local.UTC()
}

// snapshotOf returns a snapshot that covers target.
func (s *Server) snapshotOf(ctx context.Context, target string) (lookup, error) {
	sel, err := s.resolveTarget(target)
	if err != nil {
		return lookup{}, err
	}
	if sel.stack == "" {
		return s.snapshot(ctx), nil
	}
	return s.snapshot(ctx, sel.stack), nil
}

// stack checks that the named stack exists and has the given services.
func (s *Server) stack(ctx context.Context, name string, services ...string) (swarm.StackName, error) {
	stack := swarm.StackName(name)
	snap := s.snapshot(ctx, stack)
	record, ok := snap.Record(stack)
	if !ok {
		return "", snap.noStack(stack)
	}
	content, _ := snap.ContentOf(status.Target(record))
	for _, service := range services {
		if _, ok := content.Service(service); !ok {
			return "", NotFound(fmt.Sprintf("stack %s has no service %q", name, service), "run `gitswarm status "+name+"` to list its services")
		}
	}
	return stack, nil
}

func (s *Server) hostname(node swarm.NodeID) string {
	return Snapshot{Nodes: s.View().Nodes()}.Hostname(node)
}

// hostnameError wraps an error and replaces the node IDs in its message with hostnames.
type hostnameError struct {
	error
	text string
}

func (e hostnameError) Error() string { return e.text }
func (e hostnameError) Unwrap() error { return e.error }

// withHostnames replaces node IDs with hostnames in an error from a node stream.
func (s *Server) withHostnames(err error) error {
	if err == nil {
		return nil
	}
	return hostnameError{err, status.HostNames(s.View().Nodes()).Replace(err.Error())}
}

// leader returns the current leader as seen by this manager.
func (s *Server) leader() swarm.NodeID {
	if s.Managers == nil {
		return s.Node
	}
	leader, _ := s.Managers.Leader()
	return leader.Node
}

// node looks up a node by ID, hostname or unique ID prefix.
func (s *Server) node(name string) (swarm.Node, error) {
	return nodeNamed(s.View().Nodes(), name)
}

func (s *Server) cluster() swarm.Cluster {
	if s.View == nil {
		return swarm.Cluster{}
	}
	cluster, _ := s.View().Cluster()
	return cluster
}

func (s *Server) tokens() []swarm.UserToken {
	if s.View == nil {
		return nil
	}
	return s.View().Tokens()
}

// standing returns this node's cluster membership. If s.Machine is nil, the node is assumed to be a
// manager.
func (s *Server) standing() Standing {
	if s.Machine == nil {
		return Standing{Membership: IsManager, Node: s.Node}
	}
	return s.Machine.Standing()
}

// sources lists the watched repositories that the caller may see.
func (s *Server) sources(ctx context.Context) []Source {
	view := s.View()
	sources := []Source{}
	for _, source := range view.Sources() {
		if access.CallerOf(ctx).Sees(source.ID) {
			sources = append(sources, status.SourceOf(source, view.Stacks()))
		}
	}
	return sources
}

func (s *Server) source(ctx context.Context, id string) (Source, error) {
	for _, source := range s.sources(ctx) {
		if source.ID == id {
			return source, nil
		}
	}
	return Source{}, NotFound(fmt.Sprintf("source %q not found", id), "run `gitswarm source ls` to list sources")
}
