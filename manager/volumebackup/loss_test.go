package volumebackup

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// rottingNodes reports the backups with the content "rotten" as corrupt once they are read to the end.
type rottingNodes struct{ *stagingNodes }

func (n rottingNodes) ReadBackup(ctx context.Context, b swarm.Backup, to io.Writer) error {
	if err := n.stagingNodes.ReadBackup(ctx, b, to); err != nil || n.get(fileKey(b.Node, b.ID)) != "rotten" {
		return err
	}
	return control.ErrCorruptBackup
}

// withRottenBackup adds the corrupt backup 2 to the intact backup 1.
func withRottenBackup(t *testing.T, policy swarm.BackupPolicy, test func(restorable)) {
	inRestorable(t, policy, func(c restorable) {
		c.stepDown()
		c.Nodes = rottingNodes{c.nodes}
		c.seed("2", func(b *swarm.Backup) { b.Files, b.Stamp = !policy.Dumps(), liveStamp })
		c.set("n2/2", "rotten")
		c.lead()
		test(c)
	})
}

func TestRestoreOfACorruptBackupOffersTheNextOne(t *testing.T) {
	for _, policy := range []swarm.BackupPolicy{dumps(), archives()} {
		withRottenBackup(t, policy, func(c restorable) {
			c.fail("unpack", errInjected) // before the end of the archive
			c.beginRestore(control.RestoreRequest{})
			c.advance(5 * time.Second)
			c.wantUnchanged("`gitswarm volume restore shop/data --backup 1`")
			c.want("failure of the restore", c.Restores()[0].Staging.Failure, swarm.RestoreBackupLost)
			c.want("failure of the backup", c.lastBackup().Failure, swarm.BackupCorrupt)
			plan, err := c.PlanRestore(c.Context(), control.RestoreRequest{Volume: "shop/data"})
			c.want("error", err, nil)
			c.want("default backup", plan.Backup.ID, "1")

			c.fail("unpack", nil)
			c.set("n2/2", "backup 2")
			c.beginRestore(control.RestoreRequest{Backup: "2"})
			c.advance(time.Minute)
			c.want("volume", c.get("n1"), "backup 2")
			c.want("the repaired backup counts", c.lastBackup().Good(), true)
		})
	}
}

func TestDrillsAndDownloadsFindCorruptionButNoOutage(t *testing.T) {
	download := func(c restorable) {
		_, content, err := c.OpenBackup(c.Context(), "shop/data", "")
		c.want("error", err, nil)
		defer content.Close()
		_, err = io.ReadAll(content)
		c.want("the download fails", err != nil, true)
	}
	for _, read := range []func(restorable){restorable.drill, download} {
		withRottenBackup(t, dumps(), func(c restorable) {
			c.fail("read", errInjected)
			read(c)
			c.want("the backup counts after an outage", c.lastBackup().Good(), true)
			c.fail("read", nil)
			read(c)
			c.want("failure", c.lastBackup().Failure, swarm.BackupCorrupt)
		})
	}
}

func testLossOnTarget(c *bucketCluster) {
	ctx, a, b := c.Context(), c.backUp("a"), c.backUp("b")
	c.backUp("c")
	c.must(c.s3.Remove(ctx, seaweed.Bucket, "loss/"+offsite.DataKey(a)))
	c.must(c.s3.Put(ctx, seaweed.Bucket, "loss/"+offsite.DataKey(b), "junk"))
	c.wantError(c.readBackup(ctx, a, io.Discard), "NoSuchKey")
	c.wantError(c.readBackup(ctx, b, io.Discard), "corrupt")
	c.must(c.s3.Remove(ctx, seaweed.Bucket, "loss/"+offsite.DataKey(c.upload("d")))) // only the bucket knew it
	c.wantReadable("c")
	var got string
	for _, backup := range c.Backups() {
		got += string(backup.Failure) + ","
	}
	if want := "missing,corrupt,,missing,"; got != want {
		c.Errorf("failures: %s, want %s", got, want)
	}
}

func testCorruptCopyIsUploadedAgain(c *bucketCluster) {
	ctx, backup := c.Context(), c.upload("a")
	backup.Node = "n1"
	c.do(store.Command{PutBackup: &backup})
	c.must(c.s3.Put(ctx, seaweed.Bucket, "again/"+offsite.DataKey(backup), "junk"))
	c.wantError(c.readOffsite(ctx, backup, io.Discard), "corrupt")
	c.wantReadable("")
	c.must(c.uploadPending(ctx, "s3"))
	c.wantReadable("a")
}

func testErrorPageIsNoLoss(c *bucketCluster) {
	server, err := url.Parse(c.s3.Endpoint)
	c.must(err)
	var status atomic.Int32
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if status.Load() == 0 {
			httputil.NewSingleHostReverseProxy(server).ServeHTTP(w, r)
			return
		}
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		http.Error(w, "<html><body>Maintenance</body></html>", int(status.Load()))
	}))
	defer proxy.Close()
	_, err = c.BackupTargets().Set(c.Context(), control.BackupTargetChange{Name: "s3", Endpoint: &proxy.URL, Region: new("us-east-1")}, "ana")
	c.must(err)
	backup := c.backUp("a")
	for _, code := range []int32{http.StatusNotFound, http.StatusForbidden, http.StatusOK} {
		status.Store(code)
		if err := c.readBackup(c.Context(), backup, io.Discard); err == nil || !c.Backups()[0].Good() {
			c.Fatalf("status %d: error %v, record %+v", code, err, c.Backups()[0])
		}
	}
}
