package api

import (
	"context"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/control/backend"
	"github.com/gitswarm/gitswarm/swarm"
)

// extend adapts a released interface to its extension in package backend. The compiler checks that
// the product's own types implement the extension, so fallback serves only other programs and fakes.
func extend[T any](released any, fallback T) T {
	if full, ok := released.(T); ok {
		return full
	}
	return fallback
}

var minimal backend.Unsupported

func records(view View) backend.View { return extend[backend.View](view, backend.EmptyView{}) }

func (s *Server) applier() Applier             { return extend[Applier](s.Planner, minimalPlanner{}) }
func (s *Server) fullSources() backend.Sources { return extend[backend.Sources](s.Sources, minimal) }
func (s *Server) rollouts() backend.Rollouts   { return extend[backend.Rollouts](s.Rollouts, minimal) }
func (s *Server) stacks() backend.Stacks       { return extend[backend.Stacks](s.Stacks, minimal) }
func (s *Server) planner() backend.Planner     { return extend[backend.Planner](s.Planner, minimal) }
func (s *Server) upkeep() backend.Upkeep       { return extend[backend.Upkeep](s.Upkeep, minimal) }
func (s *Server) users() backend.Users         { return extend[backend.Users](s.Users, minimal) }
func (s *Server) streams() backend.Streams     { return extend[backend.Streams](s.Streams, minimal) }
func (s *Server) previews() backend.Previews   { return extend[backend.Previews](s.Previews, minimal) }
func (s *Server) fullMachine() backend.Machine { return extend[backend.Machine](s.Machine, minimal) }
func (s *Server) volumes() backend.Volumes {
	return extend[backend.Volumes](s.Volumes, minimalVolumes{base: s.Volumes})
}
func (s *Server) nodes() backend.Nodes {
	return extend[backend.Nodes](s.Nodes, minimalNodes{base: s.Nodes})
}
func (s *Server) backups() backend.Backups {
	return extend[backend.Backups](s.Backups, minimalBackups{base: s.Backups})
}

type minimalPlanner struct{}

func (minimalPlanner) Apply(context.Context, ApplyRequest, string) (Applied, error) {
	return Applied{}, backend.ErrUnsupported
}

type minimalVolumes struct {
	backend.Unsupported
	base Volumes
}

func (m minimalVolumes) PurgeVolume(ctx context.Context, volume swarm.VolumeID, node swarm.NodeID, by string) error {
	return m.base.RemoveVolume(ctx, volume, node, by)
}

type minimalNodes struct {
	backend.Unsupported
	base Nodes
}

func (m minimalNodes) DrainKeepingVolumes(ctx context.Context, node swarm.NodeID, by string) error {
	return m.base.SetAvailability(ctx, node, swarm.NodeDrained, by)
}

type minimalBackups struct {
	backend.Unsupported
	base Backups // may be nil
}

func (m minimalBackups) BeginRestore(ctx context.Context, r control.RestoreRequest, by string) (swarm.Restore, error) {
	if m.base == nil || r.From != "" || r.Copy != "" || r.File != nil || !r.Point.Time.IsZero() {
		return swarm.Restore{}, backend.ErrUnsupported
	}
	return m.base.Restore(ctx, r.Volume, r.Backup, r.Node, by)
}
