package volumebackup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// replicated is a cluster in which replica N of shop/db has its copy, with "rows N", on node nN. Node n4 is empty.
type replicated struct {
	restorable
	maxDown *atomic.Int64 // replicas that did not serve at the same time
	broken  *atomic.Int64 // a slot whose tasks do not start
}

// placingNodes places a restore on the first ready node that the service's constraints allow.
type placingNodes struct{ *stagingNodes }

func (n placingNodes) PlaceRestore(_ context.Context, r swarm.Restore, service swarm.Service) (swarm.NodeID, error) {
	for _, node := range n.c.Store.View().Nodes() {
		if node.State == swarm.NodeReady && cmp.Or(r.To, node.ID) == node.ID && !slices.Contains(service.Constraints, "node.id!="+string(node.ID)) {
			return node.ID, nil
		}
	}
	return "", errInjected
}

func asQuorum(s *swarm.Service) { s.Quorum = "db" }

func bySlot(s *swarm.Service) { s.Task.Mounts[0].Subpath = "data-{{.Task.Slot}}" }

func inReplicated(t *testing.T, policy swarm.BackupPolicy, change func(*swarm.Service), test func(replicated)) {
	inCluster(t, policy, func(c *cluster) {
		c.stepDown()
		c.stopTasks()
		nodes := &stagingNodes{agents: c.agents, c: c}
		nodes.free.Store(1 << 30)
		c.Nodes, c.Runs = nodes, placingNodes{nodes}
		c.deploy("shop", policy, func(s *swarm.Service) { s.Replicas = 3 }, change)
		c.setNode("n4", swarm.NodeReady)
		for slot := 1; slot <= 3; slot++ {
			node := swarm.NodeID(fmt.Sprint("n", slot))
			c.setNode(node, swarm.NodeReady)
			c.set(string(node), fmt.Sprint("rows ", slot))
			c.putCopy(node, swarm.NewSlotSet(slot))
			c.startTask(node, func(task *swarm.Task) { task.Slot, task.Status.Healthy = slot, c.Store.Now().Add(-time.Hour) })
		}
		r := replicated{restorable{c, nodes}, new(atomic.Int64), new(atomic.Int64)}
		c.lead()
		ctx, cancel := context.WithCancel(c.Context())
		var loop sync.WaitGroup
		loop.Go(func() { r.reconcile(ctx) })
		defer loop.Wait()
		defer cancel()
		test(r)
	})
}

func (c *cluster) putCopy(node swarm.NodeID, slots swarm.SlotSet) {
	record, _ := c.Store.View().Stack("shop")
	c.do(store.Command{Decide: &store.Decide{
		Decision: swarm.Decision{Stack: "shop", Version: record.Version}, Volumes: []swarm.KeptVolume{{ID: "shop/data", Node: node, Slots: slots}},
	}})
}

// reconcile plays the agents and the reconciler. A replica takes 25 seconds to start again.
func (c replicated) reconcile(ctx context.Context) {
	for ; ctx.Err() == nil; time.Sleep(430 * time.Millisecond) {
		view, down := c.Store.View(), int64(0)
		for _, task := range view.Tasks("shop") {
			if task.Status.State.Live() && task.Desired > swarm.DesiredRun {
				c.endTask(task.ID, swarm.TaskStopped)
			}
		}
		for slot := 1; slot <= 3; slot++ {
			last, _ := newestReplica(view, swarm.Restore{Service: "shop/db", Slots: swarm.NewSlotSet(slot)})
			if last.Status.State.Live() && last.Desired == swarm.DesiredRun && nodeReady(view, last.Node) {
				continue
			}
			down++
			for _, v := range view.VolumesOf("shop") {
				ready := v.Current() && v.Slots.Has(slot) && !v.Held && nodeReady(view, v.Node)
				if ready && c.broken.Load() != int64(slot) && c.Store.Now().Sub(last.DesiredAt) > 25*time.Second {
					c.startTask(v.Node, func(task *swarm.Task) { task.Slot = slot })
				}
			}
		}
		c.maxDown.Store(max(c.maxDown.Load(), down))
	}
}

// backups describes the successful backups, oldest first.
func (c replicated) backups() string {
	var all []string
	for _, b := range c.Backups() {
		if b.Good() {
			all = append(all, fmt.Sprintf("%s=%s", b.Slots, c.get(fileKey(b.Node, b.ID))))
		}
	}
	return strings.Join(all, ", ")
}

// copies describes the current copies.
func (c replicated) copies() string {
	var all []string
	for _, v := range c.Store.View().VolumesOf("shop") {
		if v.Current() {
			all = append(all, fmt.Sprintf("%s:%s=%s", v.Node, v.Slots, c.get(string(v.Node))))
		}
	}
	return strings.Join(all, ", ")
}

func (c replicated) backUpAll() {
	c.backUp()
	c.advance(time.Minute)
	c.want("backups", c.backups(), "1=rows 1, 2=rows 2, 3=rows 3")
}

func (c replicated) crash(slot int) {
	c.broken.Store(int64(slot))
	task, _ := newestReplica(c.Store.View(), swarm.Restore{Service: "shop/db", Slots: swarm.NewSlotSet(slot)})
	c.endTask(task.ID, swarm.TaskFailed)
}

func TestScheduledBackupsStopOneMemberAtATimeAndAreRetainedPerReplica(t *testing.T) {
	inReplicated(t, withSchedule(archives(), "*/5 * * * *", 2), asQuorum, func(c replicated) {
		c.advance(19 * time.Minute)
		c.want("backups", c.backups(), "1=rows 1, 2=rows 2, 3=rows 3, 1=rows 1, 2=rows 2, 3=rows 3")
		c.want("members down at once", c.maxDown.Load(), int64(1))
	})
}

func TestQueuedBackupDoesNotFail(t *testing.T) {
	inReplicated(t, withSchedule(archives(), "30 * * * *", 0), asQuorum, func(c replicated) {
		release := c.block("pack")
		c.advance(45 * time.Minute)
		release()
		c.advance(5 * time.Minute)
		c.want("backups", c.backups(), "1=rows 1, 2=rows 2, 3=rows 3")
		c.want("records", len(c.Backups()), 3)
	})
}

func TestBackupThatWouldCostTheQuorumFailsAndIsMadeLater(t *testing.T) {
	inReplicated(t, withSchedule(archives(), "5 * * * *", 0), asQuorum, func(c replicated) {
		c.crash(2)
		c.advance(20 * time.Minute)
		c.want("backups", c.backups(), "2=rows 2")
		c.wantFailed(c.lastBackup(), "db.2, another member of quorum group db, is unavailable")
		c.broken.Store(0)
		c.advance(5 * time.Minute)
		c.want("backups", c.backups(), "2=rows 2, 1=rows 1, 3=rows 3")
		c.want("members down at once", c.maxDown.Load(), int64(1))
	})
}

func TestRequestedBackupDoesNotWaitLongForAMemberWithoutANode(t *testing.T) {
	inReplicated(t, archives(), asQuorum, func(c replicated) {
		c.crash(1)
		c.startTask("", func(task *swarm.Task) {
			task.Status = swarm.TaskStatus{State: swarm.TaskNew, Message: "no node has room"}
		})
		began := time.Now()
		_, err := c.Begin(c.Context(), "shop/data", "ana")
		c.wantError(err, "db.1, another member of quorum group db, is unavailable: no node has room")
		c.want("it gives up early", time.Since(began) < maxPostponement, true)
	})
}

func TestUpgradeMakesNoFileBackupDue(t *testing.T) {
	inReplicated(t, withSchedule(archives(), "30 * * * *", 0), asQuorum, func(c replicated) {
		c.stepDown()
		c.advance(31 * time.Minute)
		c.seed("1", asArchive)
		c.lead()
		c.advance(20 * time.Minute)
		c.want("backups", c.backups(), "=backup 1")
	})
}

func TestRequestedBackupGoesOnAfterALostReplica(t *testing.T) {
	inReplicated(t, dumps(), bySlot, func(c replicated) {
		c.setNode("n1", swarm.NodeDown)
		_, err := c.Begin(c.Context(), "shop/data", "ana")
		c.wantError(err, "replica 1: node n1, which holds the volume, is unreachable")
		c.want("backups", c.backups(), "2=rows 2, 3=rows 3")
	})
}

func TestBackupGoesBackToItsOwnReplica(t *testing.T) {
	inReplicated(t, archives(), asQuorum, func(c replicated) {
		c.backUpAll()
		for _, node := range []string{"n1", "n2", "n3"} {
			c.set(node, "newer")
		}
		second := c.Backups()[1].ID
		_, err := c.BeginRestore(c.Context(), control.RestoreRequest{Volume: "shop/data", Backup: second, Node: "n3"}, "ana")
		c.wantError(err, "another replica's copy")
		_, err = c.PlanRestore(c.Context(), control.RestoreRequest{Volume: "shop/data"})
		c.wantError(err, "gitswarm stop shop")

		c.crash(1)
		c.beginRestore(control.RestoreRequest{Backup: second})
		c.advance(time.Minute)
		c.wantPhase(swarm.RestorePreparing, "")
		c.broken.Store(0)
		c.advance(2 * time.Minute)
		c.wantPhase(swarm.RestoreDone, "")
		c.want("copies", c.copies(), "n1:1=newer, n2:2=rows 2, n3:3=newer")
		c.want("members down at once", c.maxDown.Load(), int64(1))
	})
}

func TestRestoreDefaultsToTheLostReplicasOrElseToAll(t *testing.T) {
	inReplicated(t, dumps(), func(*swarm.Service) {}, func(c replicated) {
		c.backUpAll()
		plan, err := c.PlanRestore(c.Context(), control.RestoreRequest{Volume: "shop/data"})
		if err != nil || plan.Restore.Slots != "1" || len(plan.Next) != 2 || plan.Next[1].Slots != "3" || plan.Next[1].Backup.Slots != "3" {
			t.Fatalf("plan = %+v, %v; want each replica with its own backup", plan, err)
		}
		c.setNode("n3", swarm.NodeDown)
		c.seed("29990101-000000", func(b *swarm.Backup) { b.Slots = "3" })
		c.beginRestore(control.RestoreRequest{})
		c.advance(2 * time.Minute)
		c.want("copies", c.copies(), "n1:1=rows 1, n2:2=rows 2, n4:3=backup 29990101-000000")
	})
}

func TestBackupOfAnOlderBuildBelongsToTheCopyItWasTakenFrom(t *testing.T) {
	inReplicated(t, archives(), asQuorum, func(c replicated) {
		c.seed("1", asArchive, func(b *swarm.Backup) { b.From = "n3" })
		c.beginRestore(control.RestoreRequest{})
		c.advance(time.Minute)
		c.want("copies", c.copies(), "n1:1=rows 1, n2:2=rows 2, n3:3=backup 1")
	})
}

func TestReplicasShareANodeOnlyIfEachHasADirectory(t *testing.T) {
	loseThird := func(c replicated) {
		c.seed("1", func(b *swarm.Backup) { b.Slots = "3" })
		c.setNode("n3", swarm.NodeDown)
		c.setNode("n4", swarm.NodeDown)
	}
	inReplicated(t, dumps(), func(*swarm.Service) {}, func(c replicated) {
		loseThird(c)
		_, err := c.BeginRestore(c.Context(), control.RestoreRequest{Volume: "shop/data"}, "ana")
		c.wantError(err, "replica 3 needs a node without another replica's copy")
	})
	inReplicated(t, dumps(), bySlot, func(c replicated) {
		loseThird(c)
		c.beginRestore(control.RestoreRequest{})
		c.advance(2 * time.Minute)
		c.wantPhase(swarm.RestoreDone, "")
		c.want("the other replica's data was added on", c.targetsOf(string(swarm.CompleteStaged)), "n1")
		c.want("slots on n1", c.record("n1").Slots, swarm.SlotSet("1,3"))
		c.want("n3 sets its copy aside", c.record("n3").Aside, true)
	})
}

func TestDownloadTakesTheNewestBackupAfterTheFirstReplicaIsLost(t *testing.T) {
	inReplicated(t, dumps(), asQuorum, func(c replicated) {
		c.backUpAll()
		c.setNode("n1", swarm.NodeDown)
		c.set("n3", "newer rows")
		_, err := c.Begin(c.Context(), "shop/data", "ana")
		c.wantError(err, "replica 1")
		c.advance(time.Minute)
		_, content, err := c.OpenBackup(c.Context(), "shop/data", "")
		c.want("error", err, nil)
		defer content.Close()
		data, err := io.ReadAll(content)
		c.want("error", err, nil)
		c.want("download", string(data), "newer rows")
	})
}

func TestFileNeedsAReplicaEvenIfTheOthersAreScaledAway(t *testing.T) {
	inReplicated(t, archives(), bySlot, func(c replicated) {
		c.deploy("shop", archives(), bySlot, func(s *swarm.Service) { s.Replicas = 0 })
		c.crash(2)
		c.crash(3)
		file := strings.NewReader(archiveOf("./", "_data/", "_data/data-3/"))
		_, err := c.BeginRestore(c.Context(), control.RestoreRequest{Volume: "shop/data", File: file}, "ana")
		c.wantError(err, "pass --replica")
	})
}

func TestArchiveOfAnotherReplicaIsRefused(t *testing.T) {
	archive := archiveOf("./", "_data/", "_data/data-3/", "_data/data-3/data-1/")
	inReplicated(t, archives(), bySlot, func(c replicated) {
		c.beginRestore(control.RestoreRequest{File: strings.NewReader(archive), Slots: "1"})
		c.advance(2 * time.Minute)
		c.wantPhase(swarm.RestoreFailed, "the archive has no data of replica 1")
		c.want("copies", c.copies(), "n1:1=rows 1, n2:2=rows 2, n3:3=rows 3")

		c.beginRestore(control.RestoreRequest{File: strings.NewReader(archive), Slots: "3"})
		c.advance(2 * time.Minute)
		c.wantPhase(swarm.RestoreDone, "")
		c.want("the volume has the archive", c.get("n3") == archive, true)
	})
}
