package volumebackup

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestDumpIsStoredOnAnotherNodeWhileServiceRuns(t *testing.T) {
	inCluster(t, dumps(), func(c *cluster) {
		stamp := swarm.VolumeStamp{UID: "first", Generation: 1}
		c.reportVolume(stamp)
		release := c.block("dump")
		began := c.backUp().Began
		c.advance(3 * time.Second)
		c.want("ended before the command exited", !c.lastBackup().Ended.IsZero(), false)
		release()
		got := c.lastBackup()
		c.want("duration", got.Ended.Sub(began).Round(time.Second), 3*time.Second)
		c.want("backup", got, swarm.Backup{
			Volume: "shop/data", ID: "20000101-000000", Service: "shop/db", From: "n1", Node: "n2", By: "ana",
			Began: began, Ended: got.Ended, Size: 4, Digest: "file:rows", Stamp: stamp, Kind: swarm.ManualBackup,
		})
		c.want("stored file", c.get("n2/"+got.ID), "rows")
		c.want("draining tasks", c.draining(), "")
		c.want("ID of a backup in the next second", c.backUp().ID, "20000101-000003")
		c.want("ID of a backup in the same second", c.backUp().ID, "20000101-000004")
		c.advance(scheduleInterval)
		c.want("logged a failure", c.hasLogged("failed"), false)
	})
}

func TestIncompleteDumpIsRecordedAsFailed(t *testing.T) {
	for name, tt := range map[string]struct {
		prepare func(*cluster)
		problem string
	}{
		"command fails after some output": {func(c *cluster) { c.fail("dump", errInjected) }, "injected"},
		"command fails without output":    {func(c *cluster) { c.set("n1", ""); c.fail("dump", errInjected) }, "injected"},
		"command prints nothing":          {func(c *cluster) { c.set("n1", "") }, "produced no output"},
		"node cannot store the file":      {func(c *cluster) { c.fail("keep", errInjected) }, "injected"},
		"no node can store backups": {func(c *cluster) {
			for _, id := range []swarm.NodeID{"n1", "n2"} {
				c.do(store.Command{By: "ana", PutNode: &swarm.Node{ID: id, Availability: swarm.NodeDrained}})
			}
		}, "no node is available"},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, dumps(), func(c *cluster) {
				tt.prepare(c)
				c.wantFailed(c.backUp(), tt.problem)
			})
		})
	}
}

func TestBackupRequestIsRejectedWithoutSideEffects(t *testing.T) {
	onlyTask := func(change func(*swarm.Task)) func(*cluster) {
		return func(c *cluster) { c.stopTasks(); c.startTask("n1", change); c.advance(minHealthyTime) }
	}
	const unhealthy, stopped = "must be healthy", "is not running"
	for name, tt := range map[string]struct {
		prepare func(*cluster)
		want    string
	}{
		"no service": {func(c *cluster) { c.deploy("shop", swarm.BackupPolicy{Volume: "other"}) }, "no service mounts it"},
		"stack is being removed": {func(c *cluster) {
			c.do(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{{Name: "shop", Removed: true}}}})
		}, "no service mounts it"},
		"stack is unreadable":    {func(c *cluster) { c.fail("contents", errInjected) }, "injected"},
		"log rejects the record": {func(c *cluster) { c.fail("put backup", errInjected) }, "injected"},
		"volume is missing on its node": {func(c *cluster) {
			c.reportVolume(swarm.VolumeStamp{UID: "first", Generation: 1})
			c.reportVolume(swarm.VolumeStamp{})
		}, "the volume on alpha"},
		"node is down":            {func(c *cluster) { c.setNode("n1", swarm.NodeDown) }, "is unreachable"},
		"task never gets healthy": {onlyTask(func(t *swarm.Task) { t.Status.State = swarm.TaskStarting }), unhealthy},
		"task is draining":        {onlyTask(func(t *swarm.Task) { t.Desired = swarm.DesiredDrain }), stopped},
		"task is being replaced":  {onlyTask(func(t *swarm.Task) { t.Excused = "node drain" }), stopped},
		"task is a one-off run":   {onlyTask(func(t *swarm.Task) { t.Run = &swarm.Run{By: "ana"} }), stopped},
		"task of another service": {onlyTask(func(t *swarm.Task) { t.Service = "shop/web" }), stopped},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, dumps(), func(c *cluster) {
				tt.prepare(c)
				_, err := c.Begin(c.Context(), "shop/data", "ana")
				c.wantError(err, tt.want)
				c.fail("put backup", nil)
				c.advance(2 * time.Second)
				c.wantBackups()
				c.want("dumps", c.targetsOf("dump"), "")
			})
		})
	}
}

func TestDumpRunsInLowestHealthyReplica(t *testing.T) {
	inCluster(t, dumps(), func(c *cluster) {
		c.stopTasks()
		for _, slot := range []int{3, 2, 4} {
			c.startTask("n1", func(t *swarm.Task) { t.Slot = slot })
		}
		time.Sleep(minHealthyTime)
		c.backUp()
		c.want("dumps", c.targetsOf("dump"), "t3@n1")
	})
}

func TestRequestDuringDumpGetsLaterData(t *testing.T) {
	inCluster(t, dumps(), func(c *cluster) {
		release := c.block("dump")
		c.backUp()
		c.set("n1", "more rows")
		result := make(chan swarm.Backup, 1)
		go func() { b, _ := c.Begin(c.Context(), "shop/data", "ben"); result <- b }()
		c.advance(time.Second)
		release()
		c.advance(time.Second)
		c.want("second backup", c.get("n2/"+(<-result).ID), "more rows")
	})
}

func TestFileBackupWaitsForTasksToStop(t *testing.T) {
	inCluster(t, archives(), func(c *cluster) {
		c.startTask("n1")
		c.startTask("n1", func(t *swarm.Task) { t.Job, t.Excused = true, "cancelled" })
		c.startTask("n1", func(t *swarm.Task) { t.Job, t.Desired = true, swarm.DesiredStop })
		c.startTask("n1", func(t *swarm.Task) { t.Excused = "node drain" })
		c.startTask("n1", func(t *swarm.Task) { t.Desired = swarm.DesiredDrain })
		c.startTask("n2")
		c.backUp()
		c.advance(time.Minute)
		c.want("draining tasks", c.draining(), "t1@n1: volume is being backed up, t2@n1: volume is being backed up, t6@n1: ")
		c.want("archived while in use", c.targetsOf("pack"), "")
		c.want("held", c.record("n1").Held, true)

		c.set("n1", "flushed rows")
		c.stopTasks()
		c.advance(time.Second)
		b := c.lastBackup()
		c.want("good file backup", b.Good() && b.Files, true)
		c.want("tree digest", b.Tree, swarm.Digest("tree:flushed rows"))
		c.want("stored file", c.get("n2/"+b.ID), "flushed rows")
		c.want("held", c.record("n1").Held, false)
	})
}

func TestFailedFileBackupReleasesVolume(t *testing.T) {
	for _, op := range []string{"pack", "keep", "decide"} {
		t.Run(op, func(t *testing.T) {
			inCluster(t, archives(), func(c *cluster) {
				c.fail(op, errInjected)
				c.backUp()
				if op == "decide" { // the tasks never stop
					c.advance(9 * time.Minute)
					c.want("gave up early", !c.lastBackup().Ended.IsZero(), false)
					c.advance(time.Minute)
				} else {
					c.stopTasks()
				}
				c.advance(2 * time.Second)
				c.wantFailed(c.lastBackup(), "injected")
				c.want("held", c.record("n1").Held, false)
			})
		})
	}
}

func TestFileBackupDoesNotStopServiceForJob(t *testing.T) {
	inCluster(t, archives(), func(c *cluster) {
		c.startTask("n1", func(t *swarm.Task) { t.ID, t.Job = "import", true })
		_, err := c.Begin(c.Context(), "shop/data", "ana")
		c.wantError(err, "job import")
		c.advance(2 * time.Second)
		c.wantBackups()
		c.want("draining tasks", c.draining(), "")
	})
}

func TestResultIsRecordedOnceLogRecovers(t *testing.T) {
	inCluster(t, dumps(), func(c *cluster) {
		c.fail("end backup", errInjected)
		c.want("good while the log fails", c.backUp().Good(), false)
		c.want("logged", c.hasLogged("failed to record"), true)
		c.fail("end backup", nil)
		c.advance(time.Second)
		c.want("good", c.lastBackup().Good(), true)
	})
}

func TestUncertainStartIsNotRecordedAsGood(t *testing.T) {
	inCluster(t, dumps(), func(c *cluster) {
		c.fail("put backup", store.ErrUncertain)
		_, err := c.Begin(c.Context(), "shop/data", "ana")
		c.want("uncertain", errors.Is(err, store.ErrUncertain), true)
		c.fail("put backup", nil)
		c.advance(time.Second)
		c.wantFailed(c.lastBackup(), store.ErrUncertain.Error())
	})
}

func TestNewLeaderFailsInterruptedBackup(t *testing.T) {
	for name, policy := range map[string]swarm.BackupPolicy{"dump": dumps(), "files": archives()} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, policy, func(c *cluster) {
				c.seed("1")
				c.block("dump")
				c.backUp()
				c.stepDown()
				c.want("archived while in use", c.targetsOf("pack"), "")
				c.want("ended by the former leader", !c.lastBackup().Ended.IsZero(), false)

				c.fail("end backup", errInjected)
				ctx, cancel := context.WithTimeout(c.Context(), time.Second)
				defer cancel()
				c.wantError(c.Lead(ctx, c.loadStack, liveTasks), "injected")
				c.fail("end backup", nil)
				c.lead()
				c.wantFailed(c.lastBackup(), "leader change")
				c.want("earlier backup is good", c.Backups()[0].Good(), true)
				c.want("held", c.record("n1").Held, false)
			})
		})
	}
}

func TestScheduledDumpsRotate(t *testing.T) {
	inCluster(t, withSchedule(dumps(), "* * * * *", 2), func(c *cluster) {
		c.advance(55 * time.Second)
		c.wantBackups("20000101-000010")
		c.want("requested by", c.lastBackup().By, "")
		c.advance(2 * time.Minute)
		c.wantBackups("20000101-000100", "20000101-000200")
	})
}

func TestFailedDumpIsRetriedAndEvictsNothing(t *testing.T) {
	inCluster(t, withSchedule(dumps(), "0 3 * * *", 1), func(c *cluster) {
		c.seed("1")
		c.fail("dump", errInjected)
		c.skip(3 * time.Hour)
		c.skip(14 * time.Minute)
		c.want("dumps before the retry", c.targetsOf("dump"), "t1@n1")
		c.want("last good backup", c.get("n2/1"), "backup 1")
		c.fail("dump", nil)
		c.skip(time.Minute)
		c.advance(scheduleInterval)
		c.want("retry is good", c.lastBackup().Good(), true)
		c.wantBackups(c.lastBackup().ID)
	})
}

func TestScheduledBackupIsNotStarted(t *testing.T) {
	for name, prepare := range map[string]func(*cluster){
		"with backup: false": func(c *cluster) {
			c.deploy("shop", dumps(), func(s *swarm.Service) { s.Backup, s.BackupOptOut.All, s.Task.Image = nil, true, "redis" })
		},
		"without a healthy task": (*cluster).stopTasks,
		"during a rollout": func(c *cluster) {
			c.decide("shop", swarm.Decision{Rollout: &swarm.Rollout{Phase: swarm.PhaseProgressing}})
		},
		"during another backup": func(c *cluster) { c.seed("1", func(b *swarm.Backup) { b.Ended = time.Time{} }) },
		"during a restore": func(c *cluster) {
			c.seed("1")
			c.block("load")
			c.restore("", "")
			c.restartService("n1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, withSchedule(dumps(), "* * * * *", 0), func(c *cluster) {
				prepare(c)
				before := len(c.Backups())
				c.skip(2 * time.Minute)
				c.want("backups", len(c.Backups()), before)
			})
		})
	}
}

// A file backup stops the service, so it does not run at deployment.
func TestFirstFileBackupWaitsForNextScheduledTime(t *testing.T) {
	inCluster(t, archives(), func(c *cluster) {
		c.skip(time.Hour)
		c.deploy("shop", withSchedule(archives(), "0 * * * *", 0))
		c.skip(30 * time.Minute)
		c.wantBackups()
		c.skip(30 * time.Minute)
		c.want("backups", len(c.Backups()), 1)
	})
}

func TestRetentionSparesOtherStacks(t *testing.T) {
	inCluster(t, dumps(), func(c *cluster) {
		c.deploy("shop", swarm.BackupPolicy{Volume: "/media", Keep: 1})
		c.deploy("wiki", swarm.BackupPolicy{Volume: "/media", Keep: 2})
		c.deploy("blog", swarm.BackupPolicy{Volume: "data"})
		shared := swarm.NewVolumeID("shop", "/media")
		c.want("volume of wiki", swarm.NewVolumeID("wiki", "/media"), shared)
		for id, service := range map[string]swarm.ServiceID{"1": "wiki/db", "2": "wiki/db", "3": "shop/db", "4": "wiki/db", "5": "shop/db"} {
			c.seed(id, func(b *swarm.Backup) { b.Volume, b.Service = shared, service })
		}
		for _, id := range []string{"6", "7"} {
			c.seed(id, func(b *swarm.Backup) { b.Volume, b.Service = "blog/data", "blog/db" })
		}
		c.advance(scheduleInterval)
		c.wantBackups("2", "4", "5", "6", "7")
	})
}

func TestRetentionSparesBackupsOfReplacedData(t *testing.T) {
	inCluster(t, withSchedule(dumps(), "", 1), func(c *cluster) {
		c.seed("1", func(b *swarm.Backup) { b.Began = b.Began.Add(-time.Hour) }) // before the volume was created
		c.seed("2")
		c.seed("3")
		c.advance(scheduleInterval)
		c.wantBackups("1", "3")
	})
}

func TestExpiredBackupStaysRecordedUntilItsFileIsDeleted(t *testing.T) {
	inCluster(t, withSchedule(dumps(), "", 1), func(c *cluster) {
		c.seed("1")
		c.seed("2")
		c.setNode("n2", swarm.NodeDown)
		c.advance(scheduleInterval)
		c.wantBackups("1", "2")
		c.setNode("n2", swarm.NodeReady)
		c.fail("remove", errInjected)
		c.advance(scheduleInterval)
		c.wantBackups("1", "2")
		c.want("logged", c.hasLogged("failed to delete"), true)
		c.fail("remove", nil)
		c.seed("0", func(b *swarm.Backup) { b.Node = "removed" })
		c.advance(scheduleInterval)
		c.wantBackups("2")
	})
}

func TestSchedulerLogsFailuresAndContinues(t *testing.T) {
	for _, op := range []string{"contents", "drop backup", "put backup"} {
		t.Run(op, func(t *testing.T) {
			inCluster(t, withSchedule(dumps(), "0 * * * *", 1), func(c *cluster) {
				c.seed("1")
				c.seed("2")
				c.fail(op, errInjected)
				c.skip(time.Hour)
				c.want("logged", c.hasLogged("injected"), true)
				c.fail(op, nil)
				c.advance(2 * scheduleInterval)
				c.wantBackups(c.lastBackup().ID)
				c.want("dumps", c.targetsOf("dump"), "t1@n1")
			})
		})
	}
}

func TestRemoveBackupDeletesOnlyAnIdleReachableBackup(t *testing.T) {
	inCluster(t, dumps(), func(c *cluster) {
		remove := func(id string) error { return c.RemoveBackup(c.Context(), "shop/data", id, "ana") }
		c.seed("1")
		c.seed("2")
		c.seed("3", func(b *swarm.Backup) { b.Ended = time.Time{} })
		c.wantError(remove("4"), "not found")
		c.wantError(remove("3"), "--cancel")
		c.seed("3")
		c.setNode("n2", swarm.NodeDown)
		c.wantError(remove("1"), "unreachable")
		c.setNode("n2", swarm.NodeReady)
		c.wantBackups("1", "2", "3")

		c.fail("drop backup", errInjected)
		c.wantError(remove("1"), "injected")
		c.fail("drop backup", nil)
		c.want("error", remove("1"), nil)
		c.wantBackups("2", "3")

		c.restore("", "")
		c.wantError(remove("3"), "in use")
		c.wantBackups("2", "3")
	})
}
