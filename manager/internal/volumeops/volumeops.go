// Package volumeops carries out the operations on volumes: create, move, drain, adopt, fail over, remove
// and expire. It runs their checks and records them in the Raft log.
//
// It copies no data itself: packages volumes and standby drive the copies, and package volumebackup has
// backups and restores. It never changes what a stack should run, which is a matter of admission.
package volumeops

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"

	"github.com/gitswarm/gitswarm/manager/internal/standby"
	"github.com/gitswarm/gitswarm/manager/internal/state"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/manager/volumes"
	"github.com/gitswarm/gitswarm/swarm"
)

// Agents sends requests to nodes. A nil field disables the operations that need it.
type Agents struct {
	Volumes VolumeAgents
	Sync    volumes.Syncer
	Standby standby.Agents
}

// RegistryAccess returns the settings and credentials for a registry.
type RegistryAccess func(ctx context.Context, host string) (swarm.RegistryAccess, error)

// Controller carries out the volume operations of one manager, across its leader terms.
type Controller struct {
	state          *state.Cluster
	store          *store.Store
	agents         Agents
	registryAccess RegistryAccess
	log            *slog.Logger

	moveClock moveClock
	standby   atomic.Pointer[standby.Controller] // nil unless this manager leads
}

// New returns a Controller. Moves and standby copies make progress only while RunMoves and RunStandby run.
func New(cluster *state.Cluster, agents Agents, access RegistryAccess, log *slog.Logger) *Controller {
	return &Controller{state: cluster, store: cluster.Store, agents: agents, registryAccess: access, log: log}
}

// operator names who made a request, even if the caller is unknown.
func operator(by string) string { return cmp.Or(by, "an operator") }
