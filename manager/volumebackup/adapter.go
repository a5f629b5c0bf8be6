package volumebackup

import (
	"context"
	"io"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/manager/dispatcher"
	"github.com/gitswarm/gitswarm/manager/internal/backuptarget"
	"github.com/gitswarm/gitswarm/manager/internal/staging"
	"github.com/gitswarm/gitswarm/swarm"
)

// Nodes, Runs and Blobs are released and cannot gain methods. This file finds those that were added
// later. A dependency that lacks them yields nil, and the controller does without the feature.

// nodeExtensions is what the controller needs from nodes beyond Nodes.
type nodeExtensions struct {
	volumes   volumeMeter
	space     spaceMeter
	memory    memoryMeter
	aside     asideLister
	manifests manifestReader
	offsite   offsiteNodes
	transfers copyTransferrer
	live      livePacker
}

type (
	volumeMeter interface {
		MeasureVolume(ctx context.Context, node swarm.NodeID, volume swarm.VolumeID) (size, free int64, err error)
	}
	spaceMeter interface {
		// BackupSpace returns how many bytes of backups a node can still store.
		BackupSpace(ctx context.Context, node swarm.NodeID) (int64, error)
	}
	memoryMeter interface {
		UsageHistories(ctx context.Context, nodes []swarm.Node, query usage.Query) []usage.History
	}
	asideLister interface {
		AsideCopies(ctx context.Context, node swarm.NodeID, volume swarm.VolumeID) ([]swarm.AsideCopy, error)
	}
	copyTransferrer interface {
		TransferCopy(ctx context.Context, from copies.Copy, node swarm.NodeID, into swarm.VolumeID) error
	}
	manifestReader interface {
		// BackupManifests writes the names and manifests of the backups that a node stores, one per line.
		BackupManifests(ctx context.Context, node swarm.NodeID, to io.Writer) error
	}
	livePacker interface {
		PackVolumeInUse(ctx context.Context, node swarm.NodeID, volume swarm.VolumeID, to io.Writer) (swarm.Digest, error)
	}
	offsiteNodes interface {
		// Offsite sends a request to a node and waits for the result. The output receives the archive
		// of swarm.PackSnapshot, and may otherwise be nil.
		Offsite(ctx context.Context, node swarm.NodeID, request swarm.OffsiteRequest, output io.Writer) (swarm.OffsiteResponse, error)
	}
)

func (m *Controller) extensions() (e nodeExtensions) {
	if d, ok := m.Nodes.(*dispatcher.Dispatcher); ok {
		return nodeExtensions{d, d, d, d, d, d, d, d} // without keys, so that the compiler checks every field
	}
	e.volumes, _ = m.Nodes.(volumeMeter)
	e.space, _ = m.Nodes.(spaceMeter)
	e.memory, _ = m.Nodes.(memoryMeter)
	e.aside, _ = m.Nodes.(asideLister)
	e.manifests, _ = m.Nodes.(manifestReader)
	e.offsite, _ = m.Nodes.(offsiteNodes)
	e.transfers, _ = m.Nodes.(copyTransferrer)
	e.live, _ = m.Nodes.(livePacker)
	return e
}

// tasks is not nil once newJob has succeeded. Package manager checks its own type at compile time.
func (m *Controller) tasks() staging.Tasks {
	tasks, _ := m.Runs.(staging.Tasks)
	return tasks
}

func (m *Controller) backupTargets() backuptarget.Targets {
	secrets, _ := m.Blobs.(backuptarget.Secrets)
	return backuptarget.Targets{Store: m.Store, Blobs: m.Blobs, Secrets: secrets}
}
