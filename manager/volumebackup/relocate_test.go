package volumebackup

import (
	"context"
	"io"
	"io/fs"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// movingNodes completes a move of the backup just before the first read opens its file.
type movingNodes struct {
	*stagingNodes
	moved atomic.Bool
}

func (n *movingNodes) ReadBackup(ctx context.Context, b swarm.Backup, to io.Writer) error {
	if !n.moved.Swap(true) {
		n.space.Store(b.Node, 0)
		n.c.want("error of the move", (&term{Controller: n.c.Controller}).moveBackup(ctx, n.c.Store.View(), b), nil)
	}
	if n.get(fileKey(b.Node, b.ID)) == "" {
		return fs.ErrNotExist
	}
	return n.stagingNodes.ReadBackup(ctx, b, to)
}

func TestReadersFollowABackupThatMoves(t *testing.T) {
	for name, read := range map[string]func(restorable){
		"drill": func(c restorable) {
			_, err := c.Verify(c.Context(), "shop/data", "", "ana")
			c.want("error", err, nil)
			c.advance(time.Minute)
			c.want("results", c.drillResults(), "P")
		},
		"restore": func(c restorable) {
			c.beginRestore(control.RestoreRequest{})
			c.advance(time.Minute)
			c.want("volume", c.get("n1"), "backup 1")
		},
		"download": func(c restorable) {
			_, content, err := c.OpenBackup(c.Context(), "shop/data", "")
			if err != nil {
				c.Fatal(err)
			}
			defer content.Close()
			data, err := io.ReadAll(content)
			c.want("error", err, nil)
			c.want("content", string(data), "backup 1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, policy := range []swarm.BackupPolicy{dumps(), archives()} {
				inRestorable(t, policy, func(c restorable) {
					c.setNode("n3", swarm.NodeReady)
					c.useNodes(&movingNodes{stagingNodes: c.nodes})
					read(c)
					c.want("node", c.lastBackup().Node, swarm.NodeID("n3"))
				})
			}
		})
	}
}

// movingUploader records that a backup has moved to n2 just before n1 opens its file.
type movingUploader struct {
	uploader
	c *bucketCluster
}

func (u movingUploader) ReadBackup(ctx context.Context, b swarm.Backup, to io.Writer) error {
	if b.Node == "n2" {
		return u.uploader.ReadBackup(ctx, b, to)
	}
	u.c.do(store.Command{AmendBackup: &store.AmendBackup{Volume: b.Volume, ID: b.ID, Node: new(swarm.NodeID("n2"))}})
	return fs.ErrNotExist
}

func testUploadFollowsMove(c *bucketCluster) {
	c.Nodes = movingUploader{uploader{&agents{}}, c}
	now := c.Store.Now()
	c.do(store.Command{PutBackup: &swarm.Backup{Volume: "shop/data", ID: "a", Node: "n1", Began: now, Ended: now, Offsite: swarm.OffsiteCopy{Target: "s3"}}})
	c.must(c.uploadPending(c.Context(), "s3"))
	c.wantReadable("a")
}
