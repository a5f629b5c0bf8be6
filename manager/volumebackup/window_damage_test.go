package volumebackup

import (
	"context"
	"io"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/continuous/archive"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// replayingNodes accept any base backup and log. Package dbdump tests the replay.
type replayingNodes struct{ *stagingNodes }

func (replayingNodes) Command(_ context.Context, _ swarm.ExecRequest, input io.Reader, _ io.Writer) (err error) {
	if input != nil {
		_, err = io.Copy(io.Discard, input)
	}
	return err
}

// The window has two base backups, each with a segment of log. The damage is in the first segment.
func testWindowRepair(c *windowCluster) {
	c.deploy("shop", swarm.BackupPolicy{Volume: "data", Type: swarm.Postgres})
	c.addTarget(control.BackupTargetChange{})
	client, err := c.openForWriting(c.Context(), "s3")
	c.check(err)
	defer client.Close()
	put := func(key string, data []byte) {
		_, err := client.Put(c.Context(), key, offsite.PutOptions{Compress: true}, func(to io.Writer) error {
			_, err := to.Write(data)
			return err
		})
		c.check(err)
	}
	const size = 1 << 20
	w := continuous.Window{Volume: "shop/data", ID: testWindow, Target: "s3", Ending: continuous.Gap, Server: continuous.Server{SegmentSize: size}}
	log, began := make([]byte, size), c.Store.Now().Truncate(time.Second).Add(-time.Hour)
	var keys []string
	for i, id := range []string{"a", "b"} {
		start, at := continuous.LSN((i+1)*size), began.Add(time.Duration(i)*time.Minute)
		w.Bases = append(w.Bases, continuous.Base{ID: id, Start: start, End: continuous.Mark{LSN: start + 1, Time: at}})
		w.Uploaded = continuous.Mark{LSN: start + size, Time: at.Add(30 * time.Second)}
		keys = append(keys, archive.Chunk{Start: start, End: start + size, Mark: w.Uploaded, Sum: archive.Sum(log)}.Key(w))
		put(archive.BaseKey(w, id), []byte(id))
	}
	put(keys[0], []byte("corrupt"))
	put(keys[1], log)
	c.do(store.Command{PutWindow: &w})

	nodes := &stagingNodes{agents: c.agents, c: c.cluster}
	c.Nodes, c.Runs = replayingNodes{nodes}, nodes
	ctx, cancel := context.WithCancel(c.Context())
	var agent sync.WaitGroup
	agent.Go(func() { nodes.reconcile(ctx) })
	defer agent.Wait()
	defer cancel()

	c.wantError(c.recoverTo(began), "is corrupt")
	c.check(c.recoverTo(w.Uploaded.Time))
	c.want("damage after a recovery that does not need the chunk", c.current(w).Damage, keys[0]+" is corrupt")
	put(keys[0], log)
	c.check(c.recoverTo(w.Uploaded.Time))
	c.want("damage after the repair", c.current(w).Damage, "")
}

// recoverTo recovers the volume's window, and waits for the check that may follow.
func (c *windowCluster) recoverTo(at time.Time) error {
	err := c.leader.recoverWindow(c.Context(), &restoreJob{
		Restore: swarm.Restore{Volume: "shop/data", ID: "r", Service: "shop/db", To: "n1", Staging: swarm.Staging{Window: testWindow, At: at}},
		from:    copiesOf(c.Store.View(), "shop/data").OfKind(copies.Window)[0],
	})
	c.leader.reconcileWindows(c.leading)
	c.leader.jobs.Wait()
	return err
}
