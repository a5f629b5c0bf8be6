package volumebackup

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	manifestTimeout = 5 * time.Second
	importInterval  = time.Hour
	importBatch     = 100 // backups in one log entry
)

// hasManifests reports whether a node can store and return manifests now.
func (m *Controller) hasManifests(node swarm.Node) bool {
	return m.extensions().manifests != nil && node.State == swarm.NodeReady && node.Description.Level >= swarm.RecoveryLevel && m.Store.Speaks(swarm.RecoveryLevel)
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

// unimportedNodes returns the ready nodes whose backups have not been imported in this round.
func (m *Controller) unimportedNodes() []swarm.Node {
	return slices.DeleteFunc(m.Store.View().Nodes(), func(node swarm.Node) bool {
		round, _ := m.imported.Load(node.ID)
		return round == m.importRound.Load() || !m.hasManifests(node)
	})
}

// startImports imports the backups of new nodes in the background, and periodically those of all nodes.
func (t *term) startImports(ctx context.Context) {
	t.upkeep(ctx, "start import round", importInterval, func(context.Context) error { t.importRound.Add(1); return nil })
	for _, node := range t.unimportedNodes() {
		t.upkeep(ctx, "import backups from node "+string(node.ID), 0, func(ctx context.Context) error { return t.importFrom(ctx, node.ID) })
	}
}

// awaitImports imports the backups of all nodes, so that a restore chooses among those that exist. For a
// node that does not respond, see checkImported.
func (m *Controller) awaitImports(ctx context.Context) {
	ctx, stop := m.Store.WhileLeader(ctx)
	defer stop()
	before := m.Store.View().Backups()
	m.importAll(ctx)
	after := m.Store.View()
	dropped := func(b swarm.Backup) bool { _, err := findBackup(after, b.Volume, b.ID); return err != nil }
	if slices.ContainsFunc(before, dropped) { // see forgetMissing
		m.importAll(ctx)
	}
}

func (m *Controller) importAll(ctx context.Context) {
	m.importRound.Add(1)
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
// It also forgets the backups that the node no longer has.
func (m *Controller) importFrom(ctx context.Context, node swarm.NodeID) error {
	round := m.importRound.Load() // before the view, which must not be older than the round
	view := m.Store.View()        // before the files, so that a backup that is deleted meanwhile is not taken for new
	stored, listed, err := m.readManifests(ctx, view, node)
	if err != nil {
		return fmt.Errorf("read backup manifests: %w", err)
	}
	cluster, _ := view.Cluster()
	var unknown []swarm.Backup
	for _, name := range slices.Sorted(maps.Keys(stored)) {
		backup := stored[name]
		record, err := findBackup(view, backup.Volume, backup.ID)
		switch {
		case record.Failure == swarm.BackupCorrupt && record.Node == node:
		case err != nil && copies.Diverged(cluster, view.CopiesOf(backup.Volume), backup):
		case err != nil || record.Problem != "": // it may have been running when the state was saved
			if _, ok := view.BackupTarget(backup.Offsite.Target); !ok {
				backup.Offsite = swarm.OffsiteCopy{}
			}
			backup.Node, backup.Second = node, swarm.OffsiteCopy{}
			unknown = append(unknown, backup)
		case leaving(view, node): // its file is about to be deleted
		case record.Digest == backup.Digest && record.Node != node && (!nodeReady(view, record.Node) || besideVolume(view, record)):
			moved := store.AmendBackup{Volume: backup.Volume, ID: backup.ID, Node: &node, Encrypted: backup.Encrypted}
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
	for _, backup := range view.Backups() {
		if backup.Node == node && backup.Failure == swarm.BackupMissing && listed[backupName(backup)] { // it has no manifest
			if err := m.markIntact(ctx, backup, nil); err != nil {
				return err
			}
		}
		if backup.Node != node || !backup.Good() || stored[backupName(backup)].ID != "" {
			continue
		}
		if listed[backupName(backup)] {
			m.storeManifest(ctx, backup) // so that it is imported again after its disk was unmounted
		} else if err := m.forgetMissing(ctx, backup); err != nil {
			return err
		}
	}
	m.imported.Store(node, round)
	return nil
}

func backupName(b swarm.Backup) string { return string(b.Volume) + "/" + b.ID }

// forgetMissing drops the record of a backup whose file is not on its node. A backup that may have an
// off-site copy keeps its record. So does one of an older build, which has no manifest from which it
// could be imported again.
func (m *Controller) forgetMissing(ctx context.Context, backup swarm.Backup) error {
	view := m.Store.View() // the backup may have been moved or deleted since its node was asked
	switch now, _ := findBackup(view, backup.Volume, backup.ID); {
	case now.Node != backup.Node || inUse(view, now):
		return nil
	case now.Stamp.UID == "" || now.Offsite.Target != "":
		if !m.Store.Speaks(swarm.EpochLevel) {
			return nil
		}
		return m.markFileLost(ctx, now, swarm.BackupMissing)
	}
	if _, err := m.propose(ctx, store.Command{DropBackup: &backup}); err != nil && !errors.Is(err, store.ErrNotFound) {
		return err
	}
	m.Log.Warn("backup file is missing; removed its record", "volume", backup.Volume, "backup", backup.ID, "node", backup.Node)
	m.importRound.Add(1) // the file may be on a node that was imported while the record existed
	return nil
}

// readManifests returns the backups on a node that this cluster made, and the recorded backups whose
// files it has. Both are keyed by backupName.
func (m *Controller) readManifests(ctx context.Context, view *store.View, node swarm.NodeID) (map[string]swarm.Backup, map[string]bool, error) {
	key, err := newManifestKey(view)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, manifestTimeout)
	defer cancel()
	manifests, output := io.Pipe()
	var reading sync.WaitGroup
	defer reading.Wait()
	defer manifests.Close()
	reading.Go(func() { output.CloseWithError(m.extensions().manifests.BackupManifests(ctx, node, output)) })

	backups, listed := make(map[string]swarm.Backup), make(map[string]bool)
	lines := bufio.NewScanner(manifests)
	for lines.Scan() {
		if backup, ok := key.decode(lines.Bytes()); ok {
			backups[backupName(backup)] = backup
		} else if volume, id := path.Split(lines.Text()); id != "" {
			if _, err := findBackup(view, swarm.VolumeID(path.Clean(volume)), id); err == nil { // bounds the map
				listed[path.Join(volume, id)] = true
			}
		}
	}
	return backups, listed, lines.Err()
}
