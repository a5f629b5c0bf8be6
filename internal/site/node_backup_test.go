package site

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/backupkey"
	"github.com/gitswarm/gitswarm/manager/backup"
	"github.com/gitswarm/gitswarm/manager/restore"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestWithoutATargetWorkersStoreAStateThatTheBackupKeyRestores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newManager(t, swarm.BucketAccess{Bucket: swarm.Bucket{Name: "unused", Region: "us-east-1"}, AccessKey: "a", SecretKey: "b"})
		do := func(command store.Command) {
			_, err := m.Store.Propose(t.Context(), command)
			must(t, err)
		}
		for _, id := range []swarm.NodeID{"w2", "w3", "w4"} {
			do(store.Command{PutNode: &swarm.Node{ID: id, State: swarm.NodeReady}})
		}
		do(store.Command{PutNode: &swarm.Node{ID: "m1", State: swarm.NodeReady, Role: swarm.RoleManager}})
		files, writes := map[swarm.NodeID][]byte{}, 0
		m.KeepBackup = func(_ context.Context, file swarm.Backup, content io.ReadCloser) (_ int64, _ swarm.Digest, err error) {
			if file.Node == "w4" || file.Node == "w1" {
				return 0, "", errors.New("the disk is full")
			}
			writes++
			files[file.Node], err = io.ReadAll(content)
			return 1, "", err
		}
		wantWrites := func(when string, want int) {
			t.Helper()
			time.Sleep(time.Minute)
			m.startNodeBackup(t.Context())
			if m.jobs.Wait(); writes != want {
				t.Fatalf("%s: %d files were written, want %d", when, writes, want)
			}
		}
		wantWrites("with a target", 0)
		do(store.Command{PutBackupTarget: &swarm.BackupTarget{Name: "s3", ReadOnly: true}})
		wantWrites("without a writable target", 2)
		wantWrites("without a change", 2)
		do(store.Command{PutVolume: &swarm.KeptVolume{ID: "shop/uploads", Node: "w1"}})
		wantWrites("after a change", 4)
		if nodes := m.Store.View().StateBackup(swarm.NoBackupTarget).Nodes; !slices.Equal(nodes, []swarm.NodeID{"w2", "w3"}) {
			t.Errorf("recorded nodes = %v, want the two that had space", nodes)
		}

		cluster, _ := m.Store.View().Cluster()
		clusterKey, _ := backupkey.Of(cluster)
		key, err := backup.ParseKey(clusterKey.Secret())
		must(t, err)
		restored, err := restore.Backup(t.Context(), bytes.NewReader(files["w3"]), key, restore.Place{Dir: t.TempDir(), Node: "m2", Now: time.Now()})
		must(t, err)
		if again, _ := backupkey.Of(restored.State); again.Secret() != clusterKey.Secret() {
			t.Error("the restored cluster has another backup key")
		}
	})
}
