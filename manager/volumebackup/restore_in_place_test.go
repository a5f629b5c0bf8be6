package volumebackup

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// restore records the first phase of an in-place restore, as an older build would have.
func (c *cluster) restore(backup string, to swarm.NodeID) swarm.Restore {
	c.Helper()
	r := swarm.Restore{
		Volume: "shop/data", ID: swarm.NewBackupID(c.Store.Now()), Backup: cmp.Or(backup, c.lastBackup().ID), Service: "shop/db", Node: "n1", To: cmp.Or(to, "n1"),
		Phase: swarm.RestoreStopping,
	}
	c.do(store.Command{PutRestore: &r})
	return r
}

// restartService plays the reconciler during a restore: it stops the tasks, starts one on node, and
// waits until the controller has acted on it.
func (c *cluster) restartService(node swarm.NodeID) {
	c.Helper()
	c.stopTasks()
	c.advance(2 * restorePollInterval)
	c.startTask(node)
	c.advance(minHealthyTime + restorePollInterval)
}

// wantPhase checks the phase and problem of the latest restore.
func (c *cluster) wantPhase(phase swarm.RestorePhase, problem string) {
	c.Helper()
	restores := c.Restores()
	if len(restores) == 0 {
		c.Fatal("there are no restores")
	}
	if r := restores[len(restores)-1]; r.Phase != phase || !strings.Contains(r.Problem, problem) || problem == "" && r.Problem != "" {
		c.Fatalf("restore is in phase %s with problem %q, want %s with %q", r.Phase, r.Problem, phase, problem)
	}
}

func TestInPlaceRestoreOfDumpIsFinished(t *testing.T) {
	inCluster(t, dumps(), func(c *cluster) {
		c.reportVolume(swarm.VolumeStamp{UID: "current", Generation: 4})
		c.seed("1", func(b *swarm.Backup) { b.Stamp = swarm.VolumeStamp{UID: "earlier", Generation: 1} })
		c.seed("2")
		r := c.restore("1", "")
		c.advance(5 * time.Second)
		c.wantPhase(swarm.RestoreStopping, "")
		c.want("draining tasks", c.draining(), "t1@n1: volume is being restored")
		c.want("volume while its task runs", c.get("n1"), "rows")
		_, err := c.Begin(c.Context(), "shop/data", "ben")
		c.wantError(err, "volume restore shop/data --cancel")

		c.stopTasks()
		c.advance(time.Second)
		c.startTask("n1")
		c.advance(9 * time.Second)
		c.wantPhase(swarm.RestoreStarting, "")
		c.want("volume before the command", c.get("n1"), "")
		release := c.block("load")
		c.advance(5 * time.Second)
		c.wantPhase(swarm.RestoreFilling, "")
		release()
		c.advance(2 * time.Second)
		c.wantPhase(swarm.RestoreDone, "")
		c.want("restore commands", c.targetsOf("load"), "t2@n1")
		c.want("volume", c.get("n1"), "backup 1")
		c.want("set-aside data", c.get("n1/"+r.ID), "rows")
		c.want("backup after the restore is good", c.backUp().Good(), true)
	})
}

func TestInPlaceRestoreOfFilesIsFinished(t *testing.T) {
	for _, to := range []swarm.NodeID{"n1", "n2"} {
		t.Run(string(to), func(t *testing.T) {
			inCluster(t, archives(), func(c *cluster) {
				c.seed("1", asArchive)
				c.seed("2", asArchive)
				c.seed("3", asArchive, func(b *swarm.Backup) { b.Problem = "disk full" })
				release := c.block("unpack")
				r := c.restore("2", to)
				c.stopTasks()
				c.advance(5 * time.Second)
				c.wantPhase(swarm.RestoreCopying, "")
				c.want("held", c.record(to).Held, true)
				release()
				c.advance(2 * time.Second)
				c.wantPhase(swarm.RestoreStarting, "")
				c.restartService(to)
				c.wantPhase(swarm.RestoreDone, "")
				c.want("copies", c.targetsOf("unpack"), string(to))
				c.want("volume", c.get(string(to)), "backup 2")
				c.want("set-aside data", c.get("n1/"+r.ID), "rows")
			})
		})
	}
}

func TestFailedInPlaceRestorePutsPreviousDataBack(t *testing.T) {
	failing := func(op string) func(*cluster) {
		return func(c *cluster) { c.fail(op, errInjected); c.restartService("n1") }
	}
	for name, tt := range map[string]struct {
		files   bool
		run     func(*cluster)
		problem string
	}{
		"command fails":          {false, failing("load"), "injected"},
		"dump is unreadable":     {false, failing("read"), "injected"},
		"stack is unreadable":    {false, failing("contents"), "injected"},
		"archive is unreadable":  {true, func(c *cluster) { c.fail("read", errInjected) }, "injected"},
		"unpacking fails":        {true, func(c *cluster) { c.fail("unpack", errInjected) }, "injected"},
		"backup is lost at once": {false, func(c *cluster) { c.setNode("n2", swarm.NodeDown) }, "n2, which is unreachable"},
		"backup is lost before the copy": {true, func(c *cluster) {
			c.stopTasks()
			c.advance(time.Second)
			c.setNode("n2", swarm.NodeDown)
		}, "n2, which is unreachable"},
		"backup is lost before the command": {false, func(c *cluster) {
			c.stopTasks()
			c.advance(time.Second)
			c.setNode("n2", swarm.NodeDown)
			c.restartService("n1")
		}, "n2, which is unreachable"},
		"volume's node is down for a while": {false, func(c *cluster) {
			c.setNode("n1", swarm.NodeDown)
			c.stopTasks()
			c.advance(5 * time.Second)
			c.wantPhase(swarm.RestoreReturning, "n1 is unreachable")
			c.setNode("n1", swarm.NodeReady)
		}, "n1 is unreachable"},
		"node does not confirm": {false, func(c *cluster) { c.fail("set aside", errInjected) }, "injected"},
		"service does not start": {false, func(c *cluster) {
			c.stopTasks()
			c.advance(time.Second)
			c.skip(14 * time.Minute)
			c.wantPhase(swarm.RestoreStarting, "")
			c.skip(time.Minute)
		}, "did not become healthy"},
		"leader changes during the command": {false, func(c *cluster) {
			c.block("load")
			c.restartService("n1")
			c.stepDown()
			c.lead()
			c.advance(time.Second)
		}, "leader change"},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, dumps(), func(c *cluster) {
				c.seed("1", func(b *swarm.Backup) { b.Files = tt.files })
				c.restore("", "")
				tt.run(c)
				c.stopTasks()
				c.advance(5 * time.Second)
				c.wantPhase(swarm.RestoreFailed, tt.problem)
				c.want("volume", c.get("n1"), "rows")
				c.want("held", c.record("n1").Held, false)
			})
		})
	}
}

func TestRollbackWaitsForTasksAndRetries(t *testing.T) {
	for _, to := range []swarm.NodeID{"n1", "n2"} {
		t.Run(string(to), func(t *testing.T) {
			inCluster(t, dumps(), func(c *cluster) {
				c.seed("1")
				c.fail("load", errInjected)
				c.restore("", to)
				c.restartService(to)
				c.advance(3 * time.Second)
				c.want("draining tasks", c.draining(), "t2@"+string(to)+": volume is being restored")
				if to == "n2" {
					c.stopTasks()
					c.advance(3 * time.Second)
				}
				c.want("put back while the volume is in use or due for deletion", c.targetsOf("put back"), "")

				c.fail("put back", errInjected)
				c.stopTasks()
				if dropped := c.Store.View().DroppedVolumes(); len(dropped) > 0 {
					c.do(store.Command{DropVolumes: dropped}) // n1 confirms the deletion
				}
				c.advance(3 * time.Second)
				c.wantPhase(swarm.RestoreReturning, "injected")
				c.want("logged", c.hasLogged("injected"), true)
				c.fail("put back", nil)
				c.advance(time.Second)
				c.wantPhase(swarm.RestoreFailed, "previous data was put back")
				c.want("volume", c.get("n1"), "rows")
			})
		})
	}
}

func TestRollbackDoesNotWaitForUnreachableTarget(t *testing.T) {
	inCluster(t, dumps(), func(c *cluster) {
		c.seed("1")
		c.fail("load", errInjected)
		c.restore("", "n2")
		c.restartService("n2")
		c.do(store.Command{DropVolumes: c.Store.View().DroppedVolumes()})
		c.setNode("n2", swarm.NodeDown)
		c.advance(2 * time.Second)
		c.wantPhase(swarm.RestoreFailed, "previous data was put back")
	})
}

func TestRestoreCommandStartsOnlyAfterItsPhaseIsRecorded(t *testing.T) {
	inCluster(t, dumps(), func(c *cluster) {
		c.seed("1")
		c.fail("decide", errInjected)
		c.restore("", "")
		c.advance(time.Second)
		c.want("logged the failure to drain", c.hasLogged("injected"), true)
		c.stopTasks()
		c.advance(time.Second)
		c.fail("put restore", errInjected)
		c.restartService("n1")
		c.want("restore commands", c.targetsOf("load"), "")
		c.fail("put restore", nil)
		c.advance(time.Second)
		c.wantPhase(swarm.RestoreDone, "")
	})
}

func TestSetAsideDataIsDeletedOneDayAfterRestoreEnds(t *testing.T) {
	inCluster(t, dumps(), func(c *cluster) {
		c.seed("1")
		release := c.block("load")
		aside := "n1/" + c.restore("", "").ID
		c.restartService("n1")
		c.skip(25 * time.Hour)
		c.want("set-aside data of an unfinished restore", c.get(aside), "rows")
		release()
		c.skip(23 * time.Hour)
		c.want("set-aside data", c.get(aside), "rows")

		c.fail("forget", errInjected)
		c.skip(time.Hour)
		c.wantPhase(swarm.RestoreDone, "")
		c.fail("forget", nil)
		c.fail("drop restore", errInjected)
		c.advance(scheduleInterval)
		c.want("logged", c.hasLogged("delete restore"), true)
		c.fail("drop restore", nil)
		c.advance(scheduleInterval)
		c.want("restores", len(c.Restores()), 0)
		c.want("set-aside data", c.get(aside), "")
		c.want("volume", c.get("n1"), "backup 1")
	})
}

func TestRollbackDoesNotWaitForRemovedNode(t *testing.T) {
	inCluster(t, dumps(), func(c *cluster) {
		c.seed("1")
		c.fail("load", errInjected)
		c.restore("", "n2")
		c.restartService("n2")
		c.setNode("n1", swarm.NodeDown)
		c.stopTasks()
		c.advance(3 * time.Second)
		c.wantPhase(swarm.RestoreReturning, "injected")
		c.wantError(checkIdle(c.Store.View(), "shop/data"), "gitswarm node rm n1")
		c.do(store.Command{RemoveNode: new(swarm.NodeID("n1"))})
		c.advance(time.Second)
		c.wantPhase(swarm.RestoreFailed, "has left the cluster")
		c.want("held", c.record("n2").Held, false)
	})
}
