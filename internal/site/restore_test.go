package site

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/backup"
	"github.com/gitswarm/gitswarm/manager/blobs"
	"github.com/gitswarm/gitswarm/manager/cluster"
	"github.com/gitswarm/gitswarm/manager/restore"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// manager is a store and its blobs, with one backup target.
type manager struct {
	*term
	blobs  *blobs.Blobs
	config offsite.Config
	images imageSet
}

func (m *manager) open(ctx context.Context, _ string) (*offsite.Target, error) {
	target, err := offsite.Open(m.config)
	if err == nil {
		err = target.Claim(ctx, "c1", "")
	}
	return target, err
}

func openManager(t *testing.T, dir string, keyring *seal.Keyring, node swarm.NodeID) *manager {
	state, err := store.Open(store.Config{Dir: filepath.Join(dir, restore.StoreDir), Node: node, Keyring: keyring})
	must(t, err)
	t.Cleanup(func() { state.Close() })
	m := &manager{}
	m.blobs, err = blobs.Open(filepath.Join(dir, restore.BlobsDir), keyring)
	must(t, err)
	m.term = &term{Controller: New(Config{Store: state, Open: m.open, Images: &m.images, Log: slog.New(slog.DiscardHandler)})}
	m.Export = func(ctx context.Context, to io.Writer, text string, now time.Time) (int, error) {
		key, _ := backup.ParseKey(text)
		shared, _ := state.View().Cluster()
		_, err := backup.Write(ctx, to, key, backup.Content{Cluster: shared, State: state, Blobs: m.blobs, Naming: shared.SecretName}, now)
		return 0, err
	}
	return m
}

func newManager(t *testing.T, access swarm.BucketAccess) *manager {
	dir := t.TempDir()
	keyring, err := seal.Create(filepath.Join(dir, restore.KeyringFile))
	must(t, err)
	m := openManager(t, dir, keyring, "m1")
	m.config.Access = access
	m.config.Identity, err = offsite.NewIdentity()
	must(t, err)
	target, err := offsite.Open(m.config)
	must(t, err)
	shared, err := cluster.Bootstrap("c1", swarm.ClusterSettings{Certificates: swarm.CertificateSettings{Email: "a@example.org"}}, keyring.ClusterKey(), time.Now())
	must(t, err)
	for _, command := range []store.Command{
		{PutCluster: &shared},
		{PutNode: &swarm.Node{ID: "w1", State: swarm.NodeReady, Description: swarm.NodeDescription{DataPath: "192.0.2.1"}}},
		{PutVolume: &swarm.KeptVolume{ID: "shop/data", Node: "w1"}},
		{PutBackupTarget: &swarm.BackupTarget{Name: "s3", Location: swarm.Bucket{Name: "old"}, Recipient: target.Recipient()}},
	} {
		_, err := m.Store.Propose(t.Context(), command)
		must(t, err)
	}
	return m
}

// save backs up the state and returns the key of the object.
func (m *manager) save(t *testing.T) string {
	must(t, m.backUp(t.Context(), "s3"))
	return m.Store.View().StateBackup("s3").Object
}

// restoreFrom restores into a new directory and opens the result.
func restoreFrom(t *testing.T, config offsite.Config, r Request) (Result, *manager, error) {
	target, err := offsite.Open(config)
	must(t, err)
	defer target.Close()
	r.Target, r.Place = target, restore.Place{Dir: t.TempDir(), Node: "new", Now: time.Now()}
	result, err := Restore(t.Context(), r)
	if err != nil {
		if left, _ := os.ReadDir(r.Place.Dir); len(left) > 0 {
			t.Errorf("a failed restore left %v", left)
		}
		return result, nil, err
	}
	keyring, err := seal.Open(filepath.Join(r.Place.Dir, restore.KeyringFile), nil)
	must(t, err)
	return result, openManager(t, r.Place.Dir, keyring, "new"), nil
}

func TestWithS3(t *testing.T) {
	if testing.Short() {
		t.Skip("starts an S3 server")
	}
	privileges.Require(t, privileges.Programs("weed"))
	server, err := seaweed.Start(t.Context(), seaweed.Config{Dir: t.TempDir()})
	must(t, err)
	defer server.Stop()
	t.Run("damaged and replayed backups are skipped", func(t *testing.T) { testFallback(t, server) })
	t.Run("a rehearsal is isolated", func(t *testing.T) { testRehearsal(t, server) })
	t.Run("images stay while a state needs them", func(t *testing.T) { testImageLists(t, server) })
	t.Run("a restore fences its predecessor", func(t *testing.T) { testFence(t, server) })
	t.Run("locks and outages are tolerated", func(t *testing.T) { testLockAndOutage(t, server) })
}

func testFallback(t *testing.T, server *seaweed.Server) {
	m := newManager(t, server.Access("fallback"))
	oldest, good := m.save(t), m.save(t)
	data, err := server.Get(t.Context(), seaweed.Bucket, "fallback/"+oldest)
	must(t, err)
	newest := m.save(t)
	intact, err := server.Get(t.Context(), seaweed.Bucket, "fallback/"+newest)
	must(t, err)
	for key, content := range map[string][]byte{
		newest:                         intact[:len(intact)-20],
		"state/20990101-000000-c1.gsb": data,
		"state/20990102-000000-c1.gsb": []byte("junk"),
	} {
		must(t, server.Put(t.Context(), seaweed.Bucket, "fallback/"+key, string(content)))
	}

	config := m.config
	config.Access.AccessKey = seaweed.ReaderAccessKey
	result, restored, err := restoreFrom(t, config, Request{})
	must(t, err)
	if result.From.key() != good || len(result.Notes) != 3 {
		t.Errorf("restored %s with notes %q, want %s and three notes", result.From.key(), result.Notes, good)
	}
	view := restored.Store.View()
	target, _ := view.BackupTarget("s3")
	var credential swarm.Credential
	blob, err := restored.blobs.Get(t.Context(), target.Credential)
	must(t, errors.Join(err, codec.Decode(blob, &credential)))
	if target.Location.Endpoint != server.Endpoint || credential.Username != seaweed.ReaderAccessKey || target.ReadOnly {
		t.Errorf("target is %+v with access key %s", target, credential.Username)
	}
	node, _ := view.Node("w1")
	if record, _ := recoveryOf(view); view.ClusterID() != "c1" || node.State != swarm.NodeDown || !slices.Equal(record.Recovering, []swarm.VolumeID{"shop/data"}) {
		t.Errorf("cluster %s has node %+v and record %+v", view.ClusterID(), node, record)
	}

	if result, _, err := restoreFrom(t, config, Request{State: oldest[len(stateDir):][:len(idLayout)]}); err != nil || result.From.key() != oldest {
		t.Errorf("choosing %s restored %s: %v", oldest, result.From.key(), err)
	}
	if _, _, err := restoreFrom(t, config, Request{State: "20990101-000000"}); err == nil {
		t.Error("a chosen backup that is damaged was replaced by another")
	}
	config.Identity, _ = offsite.NewIdentity()
	if _, _, err := restoreFrom(t, config, Request{}); !errors.Is(err, offsite.ErrWrongKey) {
		t.Errorf("with a wrong key: %v", err)
	}
}

func testRehearsal(t *testing.T, server *seaweed.Server) {
	m := newManager(t, server.Access("rehearsal"))
	production, _ := m.Store.View().Cluster()
	production.Settings.FloatingIP.Address, production.FloatingIP.Address = "192.0.2.10", "192.0.2.10"
	_, err := m.Store.Propose(t.Context(), store.Command{PutCluster: &production})
	must(t, err)
	m.save(t)
	_, restored, err := restoreFrom(t, m.config, Request{Rehearsal: true, Bootstrap: cluster.Bootstrap})
	must(t, err)
	view := restored.Store.View()
	original, _ := m.Store.View().Cluster()
	trial, _ := view.Cluster()
	if trial.ID == original.ID || view.ClusterID() != trial.ID || strings.Contains(string(trial.Authority.Trust), string(original.Authority.Trust)) {
		t.Error("the rehearsal shares the cluster's identity")
	}
	if trial.Settings.FloatingIP.Address != "" || trial.FloatingIP.Address != "" {
		t.Error("the rehearsal competes for the cluster's floating IP")
	}
	target, _ := view.BackupTarget("s3")
	node, _ := view.Node("w1")
	if !trial.Rehearsal || !target.ReadOnly || trial.Settings.Certificates.Directory != "off" || node.Description.DataPath != "" {
		t.Errorf("the rehearsal has settings %+v, target %+v and node %+v", trial.Settings, target, node)
	}
}

func testLockAndOutage(t *testing.T, server *seaweed.Server) {
	must(t, server.CreateLockedBucket(t.Context(), "locked"))
	for bucket, want := range map[string]int{"locked": keepLast + 3, seaweed.Bucket: keepLast} {
		access := server.Access("prune")
		access.Bucket.Name = bucket
		target, err := offsite.Open(newManager(t, access).config)
		must(t, err)
		var newest State
		for i := range keepLast + 3 {
			newest = State{Taken: noon.Add(time.Duration(i) * time.Second), Cluster: "c1"}
			must(t, server.Put(t.Context(), bucket, "prune/"+newest.key(), "x"))
		}
		must(t, prune(t.Context(), target, newest))
		if states, err := List(t.Context(), target); err != nil || len(states) != want {
			t.Errorf("bucket %s has %d backups, want %d: %v", bucket, len(states), want, err)
		}
	}

	m := newManager(t, server.Access("outage"))

	before := m.save(t)
	server.Stop()
	m.config.Timeout = time.Second
	err := m.backUp(t.Context(), "s3")
	if record := m.Store.View().StateBackup("s3"); err == nil || record.Problem == "" || record.Object != before {
		t.Errorf("during an outage, the result is %v and the record %+v", err, record)
	}
}
