package volumebackup

import (
	"io"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func testSameIDInTwoClusters(c *bucketCluster) {
	c.backUp("a")
	other := newBucketCluster(c.T, c.s3, c.url)
	own := swarm.Backup{Volume: "shop/data", ID: "a", Node: "n1", Digest: "sha256:own", Began: c.Store.Now(), Ended: c.Store.Now()}
	other.do(store.Command{PutBackup: &own})
	other.must(other.add(control.BackupTargetChange{Key: c.key, ReadOnly: new(true)}))
	other.wantReadable("a")
	other.wantOn("s3", "a.s3")

	other.do(store.Command{DropBackup: &own}) // the ID is free again, which must not add a second record
	other.wantReadable("a")

	other.addNext("")
	client, err := other.openForWriting(c.Context(), "next")
	other.must(err)
	defer client.Close()
	other.must(other.copyBackup(c.Context(), client, "next", other.Backups()[0]))
	other.must(other.RefreshTargets(c.Context(), ""))
	other.wantOn("next", "a.s3")
	other.must(other.readTarget(c.Context(), other.Backups()[0], io.Discard))

	c.must(c.RemoveBackup(c.Context(), "shop/data", "a", "ana"))
	other.must(other.RefreshTargets(c.Context(), ""))
	other.wantOn("s3")
}
