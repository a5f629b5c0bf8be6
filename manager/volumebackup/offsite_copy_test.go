package volumebackup

import (
	"context"
	"io"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
	"github.com/gitswarm/gitswarm/manager/internal/backuptarget"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// addNext adds the default target "next" beside "s3", with the given key or a new one, and returns that key.
func (c *bucketCluster) addNext(key string) string {
	c.Helper()
	result, err := c.BackupTargets().Set(c.Context(), control.BackupTargetChange{
		Name: "next", URL: c.url + "-next", Endpoint: &c.s3.Endpoint, AccessKey: seaweed.AccessKey, SecretKey: seaweed.SecretKey, Default: new(true), Key: key,
	}, "ana")
	c.must(err)
	return result.GeneratedKey
}

// changeProvider makes the backups a and b on "s3", and then lets "next" catch up. It returns the key of "next".
func (c *bucketCluster) changeProvider() string {
	c.Helper()
	stack := &swarm.Stack{Services: []swarm.Service{{Name: "db", Backup: &swarm.BackupPolicy{Volume: "data"}}}}
	c.contents = func(context.Context, swarm.Digest) (*swarm.Stack, error) { return stack, nil }
	c.do(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{{Name: "shop"}}}})
	c.backUp("a")
	c.backUp("b")
	key := c.addNext("")
	c.wantError(c.remove("s3", false), "only this target has the newest backup of shop/data")
	c.must(c.copyMissing(c.Context(), "next"))
	return key
}

// breakTarget makes the server refuse a target's requests.
func (c *bucketCluster) breakTarget(name string) {
	target, _ := c.Store.View().ConfiguredBackupTarget(name)
	target.Location.Name = "no-such-bucket"
	c.do(store.Command{PutBackupTarget: &target})
}

func (c *bucketCluster) wantOn(target string, want ...string) {
	c.Helper()
	var got []string
	for _, b := range c.Backups() {
		if copies.OnTarget(b, target) {
			got = append(got, b.ID)
		}
	}
	if !slices.Equal(got, want) {
		c.Errorf("target %s has %q, want %q", target, got, want)
	}
}

func testNewDefaultTarget(c *bucketCluster) {
	c.changeProvider()
	c.wantOn("next", "b")
	c.wantOn("s3", "a", "b")
	stranded, err := c.BackupTargets().Remove(c.Context(), "s3", true, "ana")
	if c.must(err); len(stranded) > 0 {
		c.Errorf("the removal names %q, whose newest backup was copied", stranded)
	}
	var got strings.Builder
	c.must(c.readOffsite(c.Context(), c.Backups()[0], &got))
	if len(c.Backups()) != 1 || got.String() != "b" {
		c.Errorf("read %q from the records %+v", got.String(), c.Backups())
	}
	if stranded, _ = c.BackupTargets().Remove(c.Context(), "next", true, "ana"); !slices.Equal(stranded, []string{"shop/data"}) {
		c.Errorf("the removal of the last target names %q", stranded)
	}
}

func testVolumeWithoutPolicy(c *bucketCluster) {
	c.backUp("a")
	c.addNext("")
	c.must(c.copyMissing(c.Context(), "next"))
	c.wantOn("next") // the volume was deleted
	c.do(store.Command{PutVolume: &swarm.KeptVolume{ID: "shop/data", Node: "n1"}})
	c.must(c.copyMissing(c.Context(), "next"))
	c.wantOn("next", "a")
}

func testTargetReturns(c *bucketCluster) {
	key := c.changeProvider()
	c.must(c.remove("next", true))
	c.wantOn("s3", "a", "b")
	c.addNext(key)
	c.wantOn("next", "b")

	c.must(c.RemoveBackup(c.Context(), "shop/data", "b", "ana"))
	c.must(c.RefreshTargets(c.Context(), ""))
	c.wantOn("next")
	c.wantOn("s3", "a")
}

func testSecondCopyStandsIn(c *bucketCluster) {
	c.changeProvider()
	object := strings.TrimPrefix(c.url, "s3://backups/") + "-next/" + offsite.DataKey(c.Backups()[1])
	c.must(c.s3.Put(c.Context(), seaweed.Bucket, object, "junk"))
	c.must(c.readOffsite(c.Context(), c.Backups()[1], io.Discard))
	c.must(c.RefreshTargets(c.Context(), "shop/data"))
	c.wantOn("next")
	c.must(c.copyMissing(c.Context(), "next"))
	c.wantOn("next", "b")

	c.breakTarget("next")
	c.must(c.refreshCopies(c.Context(), "shop/data"))
	c.must(c.readOffsite(c.Context(), c.Backups()[1], io.Discard))
}

func testBucketIsReadAgain(c *bucketCluster) {
	c.backUp("a")
	other := newBucketCluster(c.T, c.s3, c.url)
	other.must(other.add(control.BackupTargetChange{Key: c.key, ReadOnly: new(true)}))
	c.backUp("b")
	backup, content, err := other.OpenBackup(c.Context(), "shop/data", "")
	other.must(err)
	if content.Close(); backup.ID != "b" {
		c.Errorf("the other cluster takes backup %s, want b", backup.ID)
	}
}

// choose returns the error with which a restore gives up before it plans anything.
func (c *bucketCluster) choose(request control.RestoreRequest) error {
	_, err := c.candidates(c.Context(), request)
	return err
}

func testUnreadableBucket(c *bucketCluster) {
	onNode := func(c *bucketCluster, id string) {
		c.do(store.Command{PutBackup: &swarm.Backup{Volume: "shop/data", ID: id, Node: "n1", Began: c.Store.Now(), Ended: c.Store.Now()}})
	}
	onNode(c, "a")
	c.backUp("b")
	other := newBucketCluster(c.T, c.s3, c.url)
	other.must(other.add(control.BackupTargetChange{Key: c.key, ReadOnly: new(true)}))
	if own, foreign := backuptarget.Unknown(c.Store.View()), backuptarget.Unknown(other.Store.View()); len(own) != 0 || len(foreign) != 1 {
		c.Errorf("the owner does not know %+v, and the reader %+v", own, foreign)
	}

	c.breakTarget("s3")
	c.wantError(c.choose(control.RestoreRequest{Volume: "shop/data"}), "to the command: a (")
	c.wantError(c.choose(control.RestoreRequest{Volume: "staging/data", From: "shop/data"}), "only there")
	c.must(c.choose(control.RestoreRequest{Volume: "shop/data", Backup: "a"}))
	onNode(c, "c") // no other cluster writes to the bucket, so it has nothing newer
	c.must(c.choose(control.RestoreRequest{Volume: "shop/data"}))

	target, _ := c.Store.View().BackupTarget("s3")
	target.Unlisted = true
	c.do(store.Command{PutBackupTarget: &target})
	c.wantError(c.choose(control.RestoreRequest{Volume: "shop/data"}), "may have a newer backup")

	other.breakTarget("s3")
	onNode(other, "c")
	other.wantError(other.choose(control.RestoreRequest{Volume: "shop/data"}), "may have a newer backup")
}
