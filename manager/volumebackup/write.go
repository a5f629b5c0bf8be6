package volumebackup

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	maxCandidates  = 5 // nodes whose free space is measured, besides the volume's own
	maxAttempts    = 3 // nodes on which one backup is tried
	measureTimeout = 5 * time.Second
	checkTimeout   = time.Minute // for finding out what a dump leaves out
)

// write takes a backup and stores it. It fills in the record's location, size and digests.
func (t *term) write(ctx context.Context, backup *swarm.Backup, s target, task swarm.TaskID) error {
	if backup.Files {
		if task == "" {
			if err := t.checkFirstStart(ctx, *backup); err != nil {
				return err
			}
		}
		return t.writeFrom(ctx, backup, nil, s.policy)
	}
	if task == "" {
		id, err := t.startIdleTask(ctx, backup.Service)
		if err != nil {
			return err
		}
		defer t.Runs.EndRun(id)
		started, err := t.awaitRunning(ctx, id)
		if err != nil {
			return err
		}
		task, backup.From = id, started.Node
	}
	env, err := t.databaseEnv(ctx, s.policy.Type, s.spec.Task)
	if err != nil {
		return err
	}
	dump := &swarm.ExecRequest{Task: task, Args: s.policy.Command, Env: env, Whole: true}
	backup.Warning = t.dumpWarning(ctx, s.policy.Type, *dump)
	return t.writeFrom(ctx, backup, dump, s.policy)
}

// checkFirstStart asks the node about a volume that no healthy replica vouches for, before anything is
// stopped. A node refuses to measure for a volume whose first start is unfinished. Earlier releases
// ignore the volume, whereas a request of its own would fail on them.
func (t *term) checkFirstStart(ctx context.Context, backup swarm.Backup) error {
	if node, _ := t.Store.View().Node(backup.From); node.Description.Level < swarm.RecoveryLevel {
		return nil
	}
	return t.Nodes.ServeBackup(ctx, backup.From, swarm.BackupRequest{Volume: backup.Volume, Task: swarm.MeasureBackups})
}

// writeFrom stores a backup on its target. Without a target, or during an outage, it stores the
// backup on a node. The dump is nil for a file backup.
func (t *term) writeFrom(ctx context.Context, backup *swarm.Backup, dump *swarm.ExecRequest, policy swarm.BackupPolicy) error {
	if backup.Offsite.Target == "" {
		return t.writeToCluster(ctx, backup, dump)
	}
	err := t.checkOffsite(ctx, *backup, policy)
	if err == nil && backup.Files {
		err = t.awaitStopped(ctx, *backup)
	}
	if err == nil {
		err = t.writeOffsite(ctx, backup, dump, policy)
	}
	if !errors.Is(err, errTargetUnavailable) || ctx.Err() != nil {
		return err
	}
	backup.Offsite.Problem = err.Error()
	return t.writeToCluster(ctx, backup, dump)
}

var errNoStorage = errors.New("no node is available to store the backup; see `gitswarm node ls`")

// writeToCluster stores a backup on a node. If the node fails to store it, the backup is taken
// again for the next best node.
func (t *term) writeToCluster(ctx context.Context, backup *swarm.Backup, dump *swarm.ExecRequest) error {
	view := t.Store.View()
	nodes, err := t.withRoomFor(ctx, view, *backup, t.storageNodes(ctx, view, backup.From, expectedSize(siblings(view, *backup))))
	if err != nil {
		return err
	}
	err = errNoStorage
	for _, c := range nodes[:min(len(nodes), maxAttempts)] {
		if backup.Node != c.node { // the record names the node, so that an interrupted write is cleaned up
			backup.Node = c.node
			if err := t.put(ctx, *backup); err != nil {
				return err
			}
		}
		var retry bool
		if retry, err = t.writeToNode(ctx, backup, dump); !retry {
			break
		}
		t.Log.Warn("failed to store backup", "volume", backup.Volume, "node", c.node, "err", err)
	}
	return err
}

// writeToNode streams a backup to backup.Node. It reports whether a failure was that node's.
func (t *term) writeToNode(ctx context.Context, backup *swarm.Backup, dump *swarm.ExecRequest) (nodeFailed bool, err error) {
	var files swarm.Digest
	var sent countingWriter
	nodeFailed, err = t.store(ctx, backup, func(ctx context.Context, to io.Writer) (err error) {
		sent.to = to
		files, err = t.produce(ctx, *backup, dump, &sent)
		return err
	})
	if err == nil {
		backup.Tree = files
	}
	if !nodeFailed {
		return false, err
	}
	if node, _ := t.Store.View().Node(backup.Node); ctx.Err() == nil {
		if free := t.freeSpace(ctx, node); free != unknownSpace && free < sent.bytes {
			err = backupError{swarm.BackupNoSpace, err}
		}
	}
	return true, err
}

// expectedSize returns the size of the newest successful backup, or 0.
func expectedSize(backups []swarm.Backup) int64 {
	for _, b := range slices.Backward(backups) {
		if b.Good() {
			return b.Size
		}
	}
	return 0
}

// storageNodes returns the best nodes for a backup of a volume on the given node, best first.
func (t *term) storageNodes(ctx context.Context, view *store.View, from swarm.NodeID, size int64) []candidate {
	nodes := rankNodes(view.Nodes(), from, view.Backups())
	if last := len(nodes) - 1; last > maxCandidates {
		nodes = append(nodes[:maxCandidates], nodes[last]) // the volume's own node ranks last
	}
	candidates := make([]candidate, len(nodes))
	var measuring sync.WaitGroup
	for i, node := range nodes {
		measuring.Go(func() { candidates[i] = candidate{node.ID, t.freeSpace(ctx, node)} })
	}
	measuring.Wait()
	orderBySpace(candidates, from, size)
	return candidates
}

// freeSpace returns how many bytes of backups a node can still store, or unknownSpace.
func (t *term) freeSpace(ctx context.Context, node swarm.Node) int64 {
	meter := t.extensions().space
	if meter == nil || node.Description.Level < swarm.RecoveryLevel {
		return unknownSpace
	}
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	free, err := meter.BackupSpace(ctx, node.ID)
	if err != nil {
		t.Log.Warn("failed to measure the space for backups", "node", node.ID, "err", err)
		return unknownSpace
	}
	return free
}
