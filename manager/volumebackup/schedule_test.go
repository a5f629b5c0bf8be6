package volumebackup

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestBackupUsesPolicyOfRevisionThatRuns(t *testing.T) {
	for _, phase := range []swarm.Phase{swarm.PhaseRolledBack, swarm.PhasePaused} {
		t.Run(string(phase), func(t *testing.T) {
			inCluster(t, dumps(), func(c *cluster) {
				first := c.deploy("shop", dumps())
				c.decide("shop", swarm.Decision{Healthy: &first})
				next := swarm.BackupPolicy{Volume: "data", Command: []string{"dump2"}}
				second := c.deploy("shop", next, func(s *swarm.Service) { s.Spec = "second" })
				c.decide("shop", swarm.Decision{Rollout: &swarm.Rollout{Phase: phase, From: first, To: second}})
				c.backUp()
				c.want("dumps with the old command", c.targetsOf("dump"), "t1@n1")
			})
		})
	}
}

func TestUnreadableStackDoesNotStopOthers(t *testing.T) {
	inCluster(t, withSchedule(dumps(), "@daily", 0), func(c *cluster) {
		c.stacks.Store(c.deploy("blog", dumps()).Content, errInjected)
		c.advance(scheduleInterval)
		c.want("scheduled backup is good", c.lastBackup().Good(), true)
		c.want("requested backup is good", c.backUp().Good(), true)
	})
}

func TestFilesOfStoppedServiceAreBackedUp(t *testing.T) {
	inCluster(t, withSchedule(archives(), "@hourly", 0), func(c *cluster) {
		c.stopTasks()
		c.skip(time.Hour)
		c.want("stored file", c.get("n2/"+c.lastBackup().ID), "rows")
	})
}

func TestMissedDumpIsReportedOnceAndMadeUp(t *testing.T) {
	inCluster(t, withSchedule(dumps(), "0 3 * * *", 0), func(c *cluster) {
		c.stopTasks()
		c.skip(3 * time.Hour)
		c.wantBackups()
		c.skip(maxPostponement)
		missed := c.lastBackup()
		c.wantFailed(missed, "shop/db, which runs the backup command, is not running")
		for range 3 {
			c.skip(time.Hour)
		}
		c.want("last record", c.lastBackup().ID, missed.ID)
		c.startTask("n1")
		c.advance(minHealthyTime + scheduleInterval)
		c.want("made up", c.lastBackup().Good(), true)
	})
}

func TestLongRolloutDoesNotPostponeBackupsSilently(t *testing.T) {
	for name, policy := range map[string]swarm.BackupPolicy{"dump": dumps(), "files": archives()} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, withSchedule(policy, "0 3 * * *", 0), func(c *cluster) {
				c.seed("1")
				c.decide("shop", swarm.Decision{Rollout: &swarm.Rollout{Phase: swarm.PhaseProgressing}})
				c.skip(3 * time.Hour)
				c.wantBackups("1")
				c.skip(maxPostponement)
				c.want("draining tasks", c.draining(), "")
				if policy.Dumps() {
					c.want("dumps", c.targetsOf("dump"), "t1@n1")
				} else {
					c.wantFailed(c.lastBackup(), "a rollout of stack shop is in progress")
				}
			})
		})
	}
}

func TestRequestWaitsForServiceThatJustStarted(t *testing.T) {
	inCluster(t, dumps(), func(c *cluster) {
		c.stopTasks()
		c.startTask("n1")
		started := c.Store.Now()
		b := c.backUp()
		c.want("good", b.Good(), true)
		c.want("waited", b.Began.Sub(started) >= minHealthyTime, true)
	})
}

// idleRuns implements Runs with tasks that are running as soon as they are created.
type idleRuns struct {
	cluster *cluster
	ended   swarm.TaskID
}

func (r *idleRuns) StartRun(_ context.Context, order control.RunOrder, by string) (swarm.TaskID, error) {
	r.cluster.want("the job's program is not started", order.Once.Waits && order.Attached, true)
	r.cluster.startTask("n1", func(t *swarm.Task) { t.ID, t.Job, t.Run = "idle@n1", true, &swarm.Run{By: by} })
	return "idle@n1", nil
}

func (r *idleRuns) EndRun(id swarm.TaskID) { r.ended = id }

func TestCronJobIsDumpedBetweenItsRuns(t *testing.T) {
	inCluster(t, dumps(), func(c *cluster) {
		runs := &idleRuns{cluster: c}
		c.Runs = runs
		c.deploy("shop", withSchedule(dumps(), "@hourly", 0), func(s *swarm.Service) { s.Schedule.Line = "@hourly" })
		c.stopTasks()
		c.startTask("n1", func(t *swarm.Task) { t.Job, t.Run = true, &swarm.Run{} })
		c.skip(time.Hour)
		c.wantBackups()
		c.stopTasks()
		c.advance(scheduleInterval)
		c.want("stored file", c.get("n2/"+c.lastBackup().ID), "rows")
		c.want("ended task", runs.ended, swarm.TaskID("idle@n1"))
	})
}

func TestHungDumpEnds(t *testing.T) {
	limited := dumps()
	limited.Timeout = time.Minute
	for name, tt := range map[string]struct {
		end     func(*cluster)
		failure swarm.BackupFailure
		problem string
	}{
		"timeout":   {func(c *cluster) { c.advance(time.Minute) }, swarm.BackupTimedOut, "timed out after 1m"},
		"lost node": {func(c *cluster) { c.setNode("n2", swarm.NodeDown); c.advance(restorePollInterval) }, "", "n2 went down"},
		"cancel": {func(c *cluster) {
			_, err := c.CancelBackup(c.Context(), "shop/data", "ben")
			c.want("error", err, nil)
		}, swarm.BackupCanceled, "canceled by ben"},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, limited, func(c *cluster) {
				release := c.block("dump")
				c.backUp()
				tt.end(c)
				c.wantFailed(c.lastBackup(), tt.problem)
				c.want("failure", c.lastBackup().Failure, tt.failure)
				_, err := c.CancelBackup(c.Context(), "shop/data", "ben")
				c.wantError(err, "no backup is running")
				release()
				c.want("next backup is good", c.backUp().Good(), true)
			})
		})
	}
}

func TestDefaultTimeoutFollowsEarlierBackups(t *testing.T) {
	took := func(d time.Duration, failure swarm.BackupFailure) swarm.Backup {
		return swarm.Backup{Began: at("2026-12-20 03:15"), Ended: at("2026-12-20 03:15").Add(d), Failure: failure, Problem: string(failure)}
	}
	for want, backups := range map[time.Duration][]swarm.Backup{
		6 * time.Hour:  nil,
		time.Hour:      {took(time.Second, ""), took(20*time.Hour, swarm.BackupCanceled)},
		5 * time.Hour:  {took(30*time.Minute, ""), took(time.Second, "")},
		2 * time.Hour:  {took(time.Second, ""), took(time.Hour, swarm.BackupTimedOut)},
		24 * time.Hour: {took(23*time.Hour, "")},
	} {
		if got := timeout(swarm.BackupPolicy{}, backups); got != want {
			t.Errorf("timeout = %s, want %s", got, want)
		}
	}
}

func TestCanceledBackupIsNotRetried(t *testing.T) {
	backups := history("2026-12-21 03:15 failed")
	backups[0].Failure = swarm.BackupCanceled
	if got := Due(withSchedule(dumps(), "15 3 * * *", 0), backups, time.Time{}); !got.Equal(at("2026-12-22 03:15")) {
		t.Errorf("due at %s, want the next scheduled time", got)
	}
}

func TestScheduleFollowsWallClockThatWasSetBack(t *testing.T) {
	inCluster(t, withSchedule(dumps(), "0 3 * * *", 0), func(c *cluster) {
		c.skip(5 * time.Hour)
		c.skipped.Store(0) // it is midnight again
		c.skip(3*time.Hour - time.Minute)
		c.want("backups before 03:00", len(c.Backups()), 1)
		c.skip(time.Minute)
		c.want("backups after 03:00", len(c.Backups()), 2)
	})
}

func TestBackupFromTheFutureDoesNotSilenceSchedule(t *testing.T) {
	inCluster(t, withSchedule(dumps(), "@hourly", 1), func(c *cluster) {
		c.seed("20010101-000000", func(b *swarm.Backup) { b.Began = b.Began.AddDate(1, 0, 0); b.Ended = b.Began })
		c.advance(3 * scheduleInterval)
		c.wantBackups("20010101-000001")
	})
}

func TestDumpOnRemovedNodeIsTakenAgain(t *testing.T) {
	inCluster(t, withSchedule(dumps(), "@yearly", 1), func(c *cluster) {
		c.seed("1", func(b *swarm.Backup) { b.Node = "removed" })
		c.advance(3 * scheduleInterval)
		c.wantBackups("20000101-000010")
	})
}

func TestIncompleteDataIsNotBackedUpUntilItIsAccepted(t *testing.T) {
	for name, policy := range map[string]swarm.BackupPolicy{"dump": dumps(), "files": archives()} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, withSchedule(policy, "0 3 * * *", 1), func(c *cluster) {
				c.seed("1")
				c.stopTasks()
				c.startTask("n1", func(task *swarm.Task) { task.Status.Incomplete = "/data" })
				c.skip(3 * time.Hour)
				c.skip(maxPostponement)
				c.wantFailed(c.lastBackup(), "first start of shop/db was cut short")
				c.want("the good backup", c.get("n2/1"), "backup 1")
				_, err := c.Begin(c.Context(), "shop/data", "ana")
				c.wantError(err, "first start of shop/db was cut short")

				c.stopTasks()
				c.startTask("n1")
				c.advance(minHealthyTime + scheduleInterval)
				c.want("problem of the next backup", c.lastBackup().Problem, "")
			})
		})
	}
}

func TestUnfinishedFirstStartIsNeitherStoppedNorBackedUp(t *testing.T) {
	for _, importing := range []bool{true, false} {
		inCluster(t, archives(), func(c *cluster) {
			c.stopTasks()
			if importing {
				c.startTask("n1", func(task *swarm.Task) { task.Status = swarm.TaskStatus{State: swarm.TaskStarting} })
			}
			c.fail(string(swarm.MeasureBackups), errors.New("the first start has not finished"))
			_, err := c.Begin(c.Context(), "shop/data", "ana")
			c.want("error", err, nil)
			c.advance(time.Second)
			c.wantFailed(c.lastBackup(), "the first start has not finished")
			for _, task := range c.Store.View().Tasks("shop") {
				c.want("desired state", task.Desired, swarm.DesiredRun)
			}
		})
	}
}

func TestDumpIsDueOnceAfterAnUpgradeIsUndone(t *testing.T) {
	at := time.Unix(1000, 0)
	restores := []swarm.Restore{
		{ID: "1", Phase: swarm.RestoreDone, Staging: swarm.Staging{UpgradeTo: "18"}},
		{ID: "2", Phase: swarm.RestoreDone, Since: at, Staging: swarm.Staging{Undo: "1"}},
	}
	before, after := swarm.Backup{Began: at.Add(-time.Minute)}, swarm.Backup{Began: at.Add(time.Minute)}
	if !predatesDowngrade(restores, []swarm.Backup{before}) || predatesDowngrade(restores, []swarm.Backup{before, after}) {
		t.Error("want one dump after the undo")
	}
	if restores[0].Staging.UpgradeTo = ""; predatesDowngrade(restores, []swarm.Backup{before}) {
		t.Error("the undo of an ordinary restore needs no dump")
	}
}
