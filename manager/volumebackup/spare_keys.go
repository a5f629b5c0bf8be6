package volumebackup

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/backupkey"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Until the cluster's backup key exists outside the cluster, losing the managers would make every backup
// unreadable. Each backup is therefore also encrypted to spare keys that other nodes keep. See DESIGN.md.

const (
	maxSpareKeys    = 2 // of one backup
	spareKeyTimeout = 5 * time.Second
)

// spareKeyFile returns the name of a node's spare key. It has one for the backups on other nodes, and one
// for those that it stores itself.
func spareKeyFile(view *store.View, keeper swarm.NodeID, own bool) string {
	name := view.ClusterID() + "-" + string(keeper)
	if own {
		name += "-own"
	}
	return name
}

// leaveSpareKeys stores the spare keys for a backup that is about to be written, and returns their public keys.
func (t *term) leaveSpareKeys(ctx context.Context, view *store.View, key backupkey.Key, b swarm.Backup) (recipients []string) {
	if b.Temporary || b.From == "" || swarm.BackupKeySaved(view.StateBackups()) {
		return nil
	}
	leave := func(keeper swarm.NodeID) {
		file := swarm.Backup{Volume: backupkey.SpareKeys, ID: spareKeyFile(view, keeper, keeper == b.Node), Node: keeper}
		spare := key.Spare(file.ID)
		t.offsite.spareKeys.Lock()
		defer t.offsite.spareKeys.Unlock()
		ctx, cancel := context.WithTimeout(ctx, spareKeyTimeout)
		defer cancel()
		if _, _, err := t.Nodes.KeepBackup(ctx, file, io.NopCloser(strings.NewReader(spare.Secret()+"\n"))); err != nil {
			t.Log.Warn("failed to store a spare backup key", "node", keeper, "err", err)
			return
		}
		recipients = append(recipients, spare.Recipient())
	}
	for _, keeper := range spareKeyKeepers(view.Nodes(), b) {
		leave(keeper)
	}
	if len(recipients) == 0 && t.mayHoldData(ctx, view, b) {
		leave(b.Node)
	}
	return recipients
}

// spareKeyKeepers returns workers that do not store a backup, first the one that it was taken from.
func spareKeyKeepers(nodes []swarm.Node, b swarm.Backup) (keepers []swarm.NodeID) {
	for _, node := range nodes {
		switch {
		case node.ID == b.Node || node.Role == swarm.RoleManager || node.State != swarm.NodeReady:
		case node.ID == b.From:
			keepers = slices.Insert(keepers, 0, node.ID)
		default:
			keepers = append(keepers, node.ID)
		}
	}
	return keepers[:min(len(keepers), maxSpareKeys)]
}

// mayHoldData reports whether the node that stores a backup is trusted with its contents anyway: it is a
// manager or the backup's source, or the service's constraints allow it.
func (t *term) mayHoldData(ctx context.Context, view *store.View, b swarm.Backup) bool {
	node, _ := view.Node(b.Node)
	if node.Role == swarm.RoleManager || b.Node == b.From {
		return true
	}
	record, _ := view.Stack(b.Service.Stack())
	stack, err := t.contents(ctx, record.Accepted.Content)
	if err != nil || stack == nil {
		return false
	}
	excludes := func(text string) bool {
		constraint, err := swarm.ParseConstraint(text)
		return err != nil || !constraint.Holds(node)
	}
	return slices.ContainsFunc(stack.Services, func(s swarm.Service) bool {
		return s.Name == b.Service.Name() && !slices.ContainsFunc(s.Constraints, excludes)
	})
}

// startSpareKeyRemoval deletes the spare keys from all nodes once the cluster's key is saved. It repeats that
// daily, for a backup that began just before.
func (t *term) startSpareKeyRemoval(ctx context.Context) {
	if !swarm.BackupKeySaved(t.Store.View().StateBackups()) {
		return
	}
	t.upkeep(ctx, "delete spare keys", 0, func(ctx context.Context) error {
		view := t.Store.View()
		for _, node := range view.Nodes() {
			job := "delete spare keys on " + string(node.ID)
			if node.State == swarm.NodeReady && t.offsite.due(job, time.Now()) {
				t.offsite.finished(job, time.Now(), 24*time.Hour, t.removeSpareKeys(ctx, view, node.ID))
			}
		}
		return nil
	})
}

func (t *term) removeSpareKeys(ctx context.Context, view *store.View, node swarm.NodeID) error {
	for _, own := range []bool{false, true} {
		if !t.deleteFile(ctx, view, swarm.Backup{Volume: backupkey.SpareKeys, ID: spareKeyFile(view, node, own), Node: node}) {
			return fmt.Errorf("delete the spare keys on node %s", node)
		}
	}
	return nil
}
