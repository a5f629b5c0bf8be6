package volumebackup

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
	"github.com/gitswarm/gitswarm/manager/blobs"
	"github.com/gitswarm/gitswarm/manager/internal/backuptarget"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// uploader stands in for the agents. Every backup contains its own ID.
type uploader struct{ Nodes }

func (uploader) ReadBackup(_ context.Context, b swarm.Backup, to io.Writer) error {
	_, err := io.WriteString(to, b.ID)
	return err
}

func (uploader) Offsite(ctx context.Context, _ swarm.NodeID, r swarm.OffsiteRequest, _ io.Writer) (swarm.OffsiteResponse, error) {
	client, err := offsite.Open(offsite.Config{Access: r.Access, Recipient: r.Recipient})
	if err != nil || r.Task == swarm.CheckTarget {
		return swarm.OffsiteResponse{}, err
	}
	defer client.Close()
	stored, err := client.Put(ctx, offsite.DataKey(r.Backup), offsite.PutOptions{Compress: true}, func(to io.Writer) error {
		_, err := io.WriteString(to, r.Backup.ID)
		return err
	})
	return swarm.OffsiteResponse{Size: 1, Stored: stored, Digest: swarm.Digest(fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(r.Backup.ID))))}, err
}

// bucketCluster is a leader with a real store and a real S3 server, in real time. Tests call the
// steps of the term themselves.
type bucketCluster struct {
	*testing.T
	*term
	s3  *seaweed.Server
	url string
	key string
}

func newBucketCluster(t *testing.T, s3 *seaweed.Server, url string) *bucketCluster {
	c := &bucketCluster{T: t, s3: s3, url: url}
	keyring, err := seal.Create(filepath.Join(t.TempDir(), "keys"))
	c.must(err)
	state, err := store.Open(store.Config{Dir: t.TempDir(), Node: "m", Keyring: keyring})
	c.must(err)
	t.Cleanup(func() { state.Close() })
	content, err := blobs.Open(t.TempDir(), keyring)
	c.must(err)
	t.Cleanup(func() { content.Close() })
	c.term = &term{Controller: New(Config{Store: state, Nodes: uploader{}, Blobs: content, Log: slog.New(slog.DiscardHandler)})}
	c.do(store.Command{PutCluster: &swarm.Cluster{ID: rand.Text()}})
	c.do(store.Command{PutNode: &swarm.Node{ID: "n1", State: swarm.NodeReady, Description: swarm.NodeDescription{Level: swarm.Level}}})
	return c
}

func (c *bucketCluster) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *bucketCluster) wantError(err error, text string) {
	c.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		c.Errorf("got error %v, want one that contains %q", err, text)
	}
}

func (c *bucketCluster) do(command store.Command) {
	c.Helper()
	_, err := c.Store.Propose(c.Context(), command)
	c.must(err)
}

// add adds the target "s3", and remembers a generated key.
func (c *bucketCluster) add(change control.BackupTargetChange) error {
	change.Name, change.URL, change.Endpoint, change.AccessKey, change.SecretKey = "s3", c.url, &c.s3.Endpoint, seaweed.AccessKey, seaweed.SecretKey
	result, err := c.BackupTargets().Set(c.Context(), change, "ana")
	c.key = result.GeneratedKey
	return err
}

func (c *bucketCluster) remove(name string, force bool) error {
	_, err := c.BackupTargets().Remove(c.Context(), name, force, "ana")
	return err
}

// upload writes a backup to the target without recording it.
func (c *bucketCluster) upload(id string) swarm.Backup {
	c.Helper()
	backup := swarm.Backup{Volume: "shop/data", ID: id, Service: "shop/db", From: "n1", Began: c.Store.Now(), Offsite: swarm.OffsiteCopy{Target: "s3"}}
	c.must(c.checkOffsite(c.Context(), backup, dumps()))
	c.must(c.writeOffsite(c.Context(), &backup, &swarm.ExecRequest{}, dumps()))
	backup.Ended = c.Store.Now()
	return backup
}

func (c *bucketCluster) backUp(id string) swarm.Backup {
	c.Helper()
	backup := c.upload(id)
	c.do(store.Command{PutBackup: &backup})
	return backup
}

// wantReadable imports the catalog and checks which backups can be read from the target.
func (c *bucketCluster) wantReadable(want string) {
	c.Helper()
	if _, err := c.backupTargets().Import(c.Context(), "s3"); !errors.Is(err, backuptarget.ErrUnreadable) {
		c.must(err)
	}
	var got strings.Builder
	for _, backup := range c.Backups() {
		if backup.Good() && backup.Offsite.Stored() {
			c.must(c.readOffsite(c.Context(), backup, &got))
		}
	}
	if got.String() != want {
		c.Errorf("readable backups: %q, want %q", got.String(), want)
	}
}

func TestBackupTargets(t *testing.T) {
	t.Parallel()
	s3 := seaweed.StartForTest(t)
	if err := s3.CreateLockedBucket(t.Context(), "locked"); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		name, url string
		run       func(*bucketCluster)
	}{
		{"the catalog follows the bucket", "s3://backups/catalog", testCatalog},
		{"retention spares a backup that was missing for a while", "s3://backups/missing", testMissingBackupReturns},
		{"a read finds out that a backup is lost", "s3://backups/loss", testLossOnTarget},
		{"a corrupt copy is uploaded again", "s3://backups/again", testCorruptCopyIsUploadedAgain},
		{"an error page is no loss", "s3://backups/proxy", testErrorPageIsNoLoss},
		{"a second cluster may read but not delete", "s3://backups/shared", testSecondCluster},
		{"the old site does not count a restored copy's data as its own", "s3://backups/rival", testRivalCopy},
		{"a locked backup stays restorable", "s3://locked", testObjectLock},
		{"backups from an outage are uploaded", "s3://backups/outage", testLateUpload},
		{"an upload follows a backup that moves", "s3://backups/moved", testUploadFollowsMove},
		{"an encrypted file is uploaded as its contents", "s3://backups/encrypted", testUploadOfEncryptedFile},
		{"a new target gets the newest backup of each volume", "s3://backups/first", testFirstUpload},
		{"a new default target gets the newest backup from the old one", "s3://backups/provider", testNewDefaultTarget},
		{"so it does of a volume without a policy", "s3://backups/once", testVolumeWithoutPolicy},
		{"a target that returns is recognized as a second copy", "s3://backups/returns", testTargetReturns},
		{"a second copy stands in for a corrupt or unreachable one", "s3://backups/mirror", testSecondCopyStandsIn},
		{"a command sees what another cluster has just backed up", "s3://backups/cutover", testBucketIsReadAgain},
		{"an unreadable bucket is not passed over", "s3://backups/unreadable", testUnreadableBucket},
		{"a backup whose ID another cluster has used is listed too", "s3://backups/twins", testSameIDInTwoClusters},
		{"policies select their target", "s3://backups/policies", testTargetSelection},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newBucketCluster(t, s3, test.url)
			c.must(c.add(control.BackupTargetChange{}))
			test.run(c)
		})
	}
}

func testCatalog(c *bucketCluster) {
	const dir = "catalog/volumes/shop/data/"
	ctx := c.Context()
	c.backUp("a")
	c.upload("b") // the record was lost with the cluster
	interrupted := c.upload("c")
	interrupted.Problem, interrupted.Offsite = "interrupted", swarm.OffsiteCopy{Target: "s3"}
	c.do(store.Command{PutBackup: &interrupted})
	c.upload("d")
	c.must(c.s3.Remove(ctx, seaweed.Bucket, dir+"d.json.age"))
	c.must(c.s3.Put(ctx, seaweed.Bucket, dir+"0.json.age", "corrupt"))
	c.wantReadable("abc")

	object, err := c.s3.Get(ctx, seaweed.Bucket, dir+"a.dump.zst.age")
	c.must(err)
	c.must(c.s3.Remove(ctx, seaweed.Bucket, dir+"a.dump.zst.age"))
	c.wantReadable("bc")
	c.must(c.s3.Put(ctx, seaweed.Bucket, dir+"a.dump.zst.age", string(object)))
	c.wantReadable("abc")

	c.must(c.s3.Put(ctx, seaweed.Bucket, dir+"b.dump.zst.age", string(object)))
	swapped := c.Backups()[1]
	c.wantError(c.readOffsite(ctx, swapped, io.Discard), "is corrupt")
	c.must(c.deleteOffsite(ctx, swapped))
	c.do(store.Command{DropBackup: &swapped})
	c.wantReadable("ac")
	if keys, err := c.s3.Keys(ctx, seaweed.Bucket, dir+"b"); err != nil || len(keys) > 0 {
		c.Errorf("a deleted backup left %v (error %v)", keys, err)
	}
}

func testMissingBackupReturns(c *bucketCluster) {
	ctx, key := c.Context(), "missing/"+offsite.DataKey(c.backUp("a"))
	c.backUp("b")
	object, err := c.s3.Get(ctx, seaweed.Bucket, key)
	c.must(err)
	c.must(c.s3.Remove(ctx, seaweed.Bucket, key))
	c.wantReadable("b")
	c.must(c.s3.Put(ctx, seaweed.Bucket, key, string(object)))
	c.must(c.applyRetention(ctx, target{volume: "shop/data", policy: swarm.BackupPolicy{Keep: 7}}, nil))
	c.wantReadable("ab")
}

func testSecondCluster(c *bucketCluster) {
	ctx, first := c.Context(), c.backUp("a")
	other := newBucketCluster(c.T, c.s3, c.url)
	other.wantError(other.add(control.BackupTargetChange{}), "different key")
	other.wantError(other.add(control.BackupTargetChange{Key: c.key}), "another cluster")
	other.must(other.add(control.BackupTargetChange{Key: c.key, ReadOnly: new(true)}))
	other.wantReadable("a")
	other.wantError(other.deleteOffsite(ctx, other.Backups()[0]), "read-only")

	second := c.backUp("b")
	c.must(c.deleteOffsite(ctx, first))
	other.wantReadable("b")
	if backups := other.Backups(); len(backups) != 1 || !isForeign(other.Store.View(), backups[0]) {
		c.Errorf("the second cluster has the records %+v", backups)
	}

	_, err := other.BackupTargets().Set(ctx, control.BackupTargetChange{Name: "s3", ReadOnly: new(false), TakeOver: true}, "ana")
	c.must(err)
	c.wantError(c.deleteOffsite(ctx, second), "another cluster")
	if err := c.checkOffsite(ctx, second, dumps()); !errors.Is(err, errTargetUnavailable) {
		c.Errorf("a backup after the takeover: %v, want it to be stored on a node", err)
	}
	other.backUp("c")
	other.wantReadable("bc")
}

func testRivalCopy(c *bucketCluster) {
	ctx := c.Context()
	own := swarm.VolumeStamp{UID: "u", Generation: 1, Since: c.Store.Now().Add(-time.Hour)}
	c.do(store.Command{PutVolume: &swarm.KeptVolume{ID: "shop/data", Node: "n1", Stamp: own}})
	c.backUp("a")

	// The copy restores the volume, claims the bucket and backs up.
	forked := own.Next(c.Store.Now())
	forked.Epoch = own.Epoch.Next(own.Since, "copy", false)
	client, err := c.backupTargets().Open(ctx, "s3")
	c.must(err)
	defer client.Close()
	for id, stamp := range map[string]swarm.VolumeStamp{"b": own, "c": forked} {
		backup := c.upload(id)
		backup.Epoch, backup.Stamp = stamp.Epoch, stamp
		c.must(client.PutManifest(ctx, backup))
	}
	c.must(client.Claim(ctx, c.Store.View().ClusterID(), forked.Epoch))
	c.wantReadable("ab")

	staging := newBucketCluster(c.T, c.s3, c.url)
	staging.must(staging.add(control.BackupTargetChange{Key: c.key, ReadOnly: new(true)}))
	staging.wantReadable("abc")

	_, err = c.BackupTargets().Set(ctx, control.BackupTargetChange{Name: "s3", TakeOver: true}, "ana")
	c.must(err)
	c.wantReadable("ab")
	if cluster, _ := c.Store.View().Cluster(); cluster.Continues(forked) {
		c.Error("after the takeover, the volume would switch to the copy's files if their node joined")
	}
}

func testObjectLock(c *bucketCluster) {
	c.wantError(c.deleteOffsite(c.Context(), c.backUp("a")), "object lock")
	if until := c.Backups()[0].Offsite.Locked; time.Until(until) < 23*time.Hour {
		c.Errorf("the recorded lock ends at %s", until)
	}
	c.wantReadable("a")

	keys, err := c.s3.Keys(c.Context(), "locked", "")
	c.must(err)
	for _, key := range keys {
		c.must(errors.Join(c.s3.Put(c.Context(), "locked", key, "junk"), c.s3.Remove(c.Context(), "locked", key)))
	}
	c.wantReadable("a")
	other := newBucketCluster(c.T, c.s3, c.url)
	other.must(other.add(control.BackupTargetChange{Key: c.key, ReadOnly: new(true)}))
	other.wantReadable("a")
}

func testLateUpload(c *bucketCluster) {
	ctx, now := c.Context(), c.Store.Now()
	c.do(store.Command{PutBackup: &swarm.Backup{Volume: "shop/data", ID: "a", Node: "n1", Began: now, Ended: now, Offsite: swarm.OffsiteCopy{Target: "s3", Problem: "refused"}}})
	c.do(store.Command{PutBackup: &swarm.Backup{Volume: "shop/data", ID: "running", Began: now, Offsite: swarm.OffsiteCopy{Target: "s3"}}})
	for _, id := range []string{"running", "killed"} {
		c.must(c.s3.BeginUpload(ctx, seaweed.Bucket, "outage/volumes/shop/data/"+id+".dump.zst.age"))
	}
	c.must(c.uploadPending(ctx, "s3"))
	if backup := c.Backups()[0]; !backup.Offsite.Stored() || backup.Offsite.Problem != "" || backup.Node != "n1" {
		c.Errorf("after the upload: %+v", backup)
	}
	c.wantReadable("a")

	c.must(c.cleanUpTarget(ctx, "s3"))
	if page, err := c.s3.Client.ListMultipartUploads(ctx, seaweed.Bucket, "outage/", "", "", "", 10); err != nil || len(page.Uploads) != 1 || !strings.Contains(page.Uploads[0].Key, "running") {
		c.Errorf("unfinished uploads: %+v (error %v)", page.Uploads, err)
	}
	c.wantError(c.remove("s3", true), "is being backed up")
}

func testFirstUpload(c *bucketCluster) {
	stack := &swarm.Stack{Services: []swarm.Service{
		{Name: "db", Backup: &swarm.BackupPolicy{Volume: "db"}},
		{Name: "cache", Backup: &swarm.BackupPolicy{Volume: "cache", Target: swarm.NoBackupTarget}},
	}}
	c.contents = func(context.Context, swarm.Digest) (*swarm.Stack, error) { return stack, nil }
	c.do(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{{Name: "shop"}}}})
	for _, backup := range []swarm.Backup{
		{Volume: "shop/db", Service: "shop/db", ID: "a"},
		{Volume: "shop/db", Service: "shop/db", ID: "b"},
		{Volume: "shop/db", Service: "shop/db", ID: "c", Problem: "failed"},
		{Volume: "shop/cache", Service: "shop/cache", ID: "d"},
	} {
		backup.Node, backup.Began, backup.Ended = "n1", c.Store.Now(), c.Store.Now()
		c.do(store.Command{PutBackup: &backup})
	}
	for range 2 {
		c.must(c.uploadPending(c.Context(), "s3"))
		c.wantReadable("b")
	}
}

func testTargetSelection(c *bucketCluster) {
	c.do(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{{Name: "shop-pr-1", Head: swarm.Rendered{Content: "x"}, Preview: &swarm.Preview{}}}}})
	for _, test := range []struct {
		service     swarm.ServiceID
		named, want string
	}{{"shop/db", "", "s3"}, {"shop/db", "none", ""}, {"shop/db", "typo", "typo"}, {"shop-pr-1/db", "", ""}, {"shop-pr-1/db", "s3", ""}} {
		if got := offsiteTarget(c.Store.View(), test.service, swarm.BackupPolicy{Target: test.named}); got != test.want {
			c.Errorf("%s with target %q uses %q, want %q", test.service, test.named, got, test.want)
		}
	}
	err := c.checkOffsite(c.Context(), swarm.Backup{Offsite: swarm.OffsiteCopy{Target: "typo"}}, dumps())
	if c.wantError(err, "backup target add typo"); errors.Is(err, errTargetUnavailable) {
		c.Error("an unknown target is treated as an outage")
	}

	c.backUp("a")
	c.wantError(c.remove("s3", false), "backup target key s3")
	c.must(c.remove("s3", true))
	if backups := c.Backups(); len(backups) > 0 {
		c.Errorf("records of a removed target remain: %+v", backups)
	}
}

func TestPruningYieldsToBackupsAndIsRepeated(t *testing.T) {
	var state offsiteState
	id := repositoryID{"s3", "shop/data"}
	state.update(id, func(r *repositoryState) { r.garbage = true })
	var release func()
	err := state.exclusively(t.Context(), id, func(ctx context.Context) error {
		release = state.use(id)
		return ctx.Err()
	})
	if err == nil || len(state.prunable()) != 0 {
		t.Fatalf("during a backup: prune = %v, prunable = %v", err, state.prunable())
	}
	if release(); len(state.prunable()) != 1 {
		t.Fatal("the interrupted prune is not repeated")
	}
	if err := state.exclusively(t.Context(), id, func(context.Context) error { return nil }); err != nil || len(state.prunable()) != 0 {
		t.Errorf("afterwards: prune = %v, prunable = %v", err, state.prunable())
	}
}
