package volumebackup

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	manifestTimeout = 5 * time.Second
	importBatch     = 100 // backups in one log entry
)

// manifestReader is implemented by Nodes that store manifests.
type manifestReader interface {
	// BackupManifests writes the manifests of the backups that a node stores, one per line.
	BackupManifests(ctx context.Context, node swarm.NodeID, to io.Writer) error
}

// hasManifests reports whether a node can store and return manifests now.
func (m *Controller) hasManifests(node swarm.Node) bool {
	_, can := m.Nodes.(manifestReader)
	return can && node.State == swarm.NodeReady && node.Description.Level >= swarm.RecoveryLevel && m.Store.Speaks(swarm.RecoveryLevel)
}

// storeManifest stores a successful backup's record with its file. The backup is usable without it,
// so a failure is only logged.
func (m *Controller) storeManifest(ctx context.Context, backup swarm.Backup) {
	view := m.Store.View()
	if node, _ := view.Node(backup.Node); !backup.Good() || !m.hasManifests(node) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, manifestTimeout)
	defer cancel()
	request := swarm.BackupRequest{Volume: backup.Volume, ID: backup.ID, Task: swarm.StoreManifest}
	key, err := newManifestKey(view)
	if err == nil {
		request.Manifest, err = key.encode(backup)
	}
	if err == nil {
		err = m.Nodes.ServeBackup(ctx, backup.Node, request)
	}
	if err != nil {
		m.Log.Warn("failed to store backup manifest", "volume", backup.Volume, "backup", backup.ID, "node", backup.Node, "err", err)
	}
}

// unimportedNodes returns the ready nodes whose backups this manager has not imported yet.
func (m *Controller) unimportedNodes() []swarm.Node {
	return slices.DeleteFunc(m.Store.View().Nodes(), func(node swarm.Node) bool {
		_, done := m.imported.Load(node.ID)
		return done || !m.hasManifests(node)
	})
}

// startImports imports the backups of new nodes in the background.
func (t *term) startImports(ctx context.Context) {
	for _, node := range t.unimportedNodes() {
		t.upkeep(ctx, "import backups from node "+string(node.ID), 0, func(ctx context.Context) error { return t.importFrom(ctx, node.ID) })
	}
}

// awaitImports imports the backups of new nodes, so that a restore can choose among all backups. A
// node that does not respond does not prevent the restore.
func (m *Controller) awaitImports(ctx context.Context) {
	ctx, stop := m.Store.WhileLeader(ctx)
	defer stop()
	var importing sync.WaitGroup
	for _, node := range m.unimportedNodes() {
		importing.Go(func() {
			if err := m.importFrom(ctx, node.ID); err != nil && ctx.Err() == nil {
				m.Log.Warn("failed to import backups", "node", node.ID, "err", err)
			}
		})
	}
	importing.Wait()
}

// importFrom records the backups on a node that the cluster does not know about: those that are
// newer than the state from which the cluster was restored, and those of a node that has rejoined.
func (m *Controller) importFrom(ctx context.Context, node swarm.NodeID) error {
	view := m.Store.View() // read first, so that a backup that is deleted meanwhile is not taken for new
	stored, err := m.readManifests(ctx, view, node)
	if err != nil {
		return fmt.Errorf("read backup manifests: %w", err)
	}
	var unknown []swarm.Backup
	for _, backup := range stored {
		record, err := findBackup(view, backup.Volume, backup.ID)
		switch {
		case err != nil || record.Problem != "": // it may have been running when the state was saved
			if _, ok := view.BackupTarget(backup.Offsite.Target); !ok {
				backup.Offsite = swarm.OffsiteCopy{}
			}
			backup.Node = node
			unknown = append(unknown, backup)
		case record.Digest == backup.Digest && record.Node != node && (!nodeReady(view, record.Node) || besideVolume(view, record)):
			moved := store.AmendBackup{Volume: backup.Volume, ID: backup.ID, Node: &node}
			if _, err := m.propose(ctx, store.Command{AmendBackup: &moved}); err != nil && !errors.Is(err, store.ErrNotFound) {
				return err
			}
		}
	}
	for batch := range slices.Chunk(unknown, importBatch) {
		if _, err := m.propose(ctx, store.Command{ImportBackups: &store.ImportBackups{Node: node, Backups: batch}}); err != nil {
			return err
		}
	}
	m.imported.Store(node, true)
	return nil
}

// readManifests returns the backups on a node that this cluster made.
func (m *Controller) readManifests(ctx context.Context, view *store.View, node swarm.NodeID) ([]swarm.Backup, error) {
	key, err := newManifestKey(view)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, manifestTimeout)
	defer cancel()
	manifests, output := io.Pipe()
	var reading sync.WaitGroup
	defer reading.Wait()
	defer manifests.Close()
	reading.Go(func() { output.CloseWithError(m.Nodes.(manifestReader).BackupManifests(ctx, node, output)) })

	var backups []swarm.Backup
	seen := make(map[string]bool) // a node cannot forge manifests, but it can repeat them
	lines := bufio.NewScanner(manifests)
	for lines.Scan() {
		if backup, ok := key.decode(lines.Bytes()); ok && !seen[lines.Text()] {
			seen[lines.Text()], backups = true, append(backups, backup)
		}
	}
	return backups, lines.Err()
}
