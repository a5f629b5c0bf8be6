package manager

import (
	"context"

	"github.com/gitswarm/gitswarm/internal/dbupgrade"
	"github.com/gitswarm/gitswarm/manager/dispatcher"
	"github.com/gitswarm/gitswarm/manager/feedback"
	"github.com/gitswarm/gitswarm/manager/forge"
	"github.com/gitswarm/gitswarm/manager/internal/builds"
	"github.com/gitswarm/gitswarm/manager/internal/clusterimages"
	"github.com/gitswarm/gitswarm/manager/internal/recoverypoint"
	"github.com/gitswarm/gitswarm/manager/internal/standby"
	"github.com/gitswarm/gitswarm/manager/internal/traffic"
	"github.com/gitswarm/gitswarm/manager/internal/usagequery"
	"github.com/gitswarm/gitswarm/manager/internal/volumeops"
	"github.com/gitswarm/gitswarm/manager/volumebackup"
	"github.com/gitswarm/gitswarm/manager/volumes"
	"github.com/gitswarm/gitswarm/swarm"
)

// Agents, Backups and Reviews are released and cannot gain methods. This file finds those that were
// added later. A dependency that lacks them yields nil, and the manager does without the feature.

// agents is what the manager needs from nodes beyond Agents.
type agents struct {
	volumes volumeops.VolumeAgents
	sync    volumes.Syncer
	standby standby.Agents
	builds  builds.Agents
	images  clusterimages.Agents
	traffic traffic.Nodes
	routes  traffic.Responder
	usage   measurer
	history usagequery.Streams
}

func adaptAgents(nodes Agents) (a agents) {
	if d, ok := nodes.(*dispatcher.Dispatcher); ok {
		return agents{d, d, d, d, d, d, d, d, d} // without keys, so that the compiler checks every field
	}
	a.volumes, _ = nodes.(volumeops.VolumeAgents)
	a.sync, _ = nodes.(volumes.Syncer)
	a.standby, _ = nodes.(standby.Agents)
	a.builds, _ = nodes.(builds.Agents)
	a.images, _ = nodes.(clusterimages.Agents)
	a.traffic, _ = nodes.(traffic.Nodes)
	a.routes, _ = nodes.(traffic.Responder)
	a.usage, _ = nodes.(measurer)
	a.history, _ = nodes.(usagequery.Streams)
	return a
}

// forges opens the API of a source's forge.
type forges interface {
	Forge(ctx context.Context, source swarm.Source, section, kind, secret string) (*forge.Repository, error)
}

var (
	_ forges                = (*feedback.Reviewer)(nil)
	_ recoverypoint.Backups = (*volumebackup.Controller)(nil)
)

func adaptForImageUpdates(c Config) (backups recoverypoint.Backups, f forges) {
	backups, _ = c.Backups.(recoverypoint.Backups)
	f, _ = c.Reviews.(forges)
	return backups, f
}

// upgrader converts data to another major version.
type upgrader interface {
	BeginUpgrade(context.Context, swarm.StackRecord, dbupgrade.Finding) error
}

var _ upgrader = (*volumebackup.Controller)(nil)

func adaptUpgrader(backups Backups) upgrader {
	u, _ := backups.(upgrader)
	return u
}
