package volumebackup

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const week = 7 * 24 * time.Hour

func drilledWeekly() swarm.BackupPolicy {
	policy := dumps()
	policy.Verify = swarm.DrillPolicy{Every: week, Command: []string{"query"}}
	return policy
}

// drillResults lists the result of each backup's drill.
func (c *cluster) drillResults() (results string) {
	for _, b := range c.Backups() {
		switch {
		case b.Drill.Failed():
			results += "F"
		case b.Drill.Ended.IsZero():
			results += "-"
		default:
			results += "P"
		}
	}
	return results
}

func TestDrillsFollowTheirInterval(t *testing.T) {
	inRestorable(t, drilledWeekly(), func(c restorable) {
		c.advance(time.Minute)
		c.want("results at first", c.drillResults(), "P")
		c.seed("2")
		c.seed("3")
		c.skip(week - time.Hour)
		c.advance(time.Minute)
		c.want("results before a week", c.drillResults(), "P--")
		c.skip(time.Hour)
		c.advance(time.Minute)
		c.want("results after a week", c.drillResults(), "P-P")
	})
}

func TestFailedDrillIsFollowedByOneOfTheNextBackup(t *testing.T) {
	inRestorable(t, drilledWeekly(), func(c restorable) {
		c.fail("query", errInjected)
		c.advance(time.Minute)
		c.fail("query", nil)
		c.skip(2 * failedDrillDelay)
		c.advance(time.Minute)
		c.want("results without a newer backup", c.drillResults(), "F")
		c.seed("2")
		c.advance(time.Minute)
		c.want("results", c.drillResults(), "FP")
	})
}

func TestInterruptedDrillKeepsThePreviousResult(t *testing.T) {
	inRestorable(t, verified(dumps()), func(c restorable) {
		_, err := c.Verify(c.Context(), "shop/data", "", "ana")
		c.want("error", err, nil)
		c.advance(time.Minute)
		before := c.lastBackup().Drill

		c.block("query")
		_, err = c.Verify(c.Context(), "shop/data", "1", "ana")
		c.want("error", err, nil)
		c.advance(time.Minute)
		c.stepDown()
		c.lead()
		c.advance(time.Minute)
		c.want("results", c.drillResults(), "P")
		c.want("drill", c.lastBackup().Drill, before)
		c.want("staged copy", c.get(stagedKey("n1")), "")
	})
}

func TestDrillThatIsStoppedDoesNotBlameTheBackup(t *testing.T) {
	inRestorable(t, verified(dumps()), func(c restorable) {
		release := c.block("load")
		_, err := c.Verify(c.Context(), "shop/data", "1", "ana")
		c.want("error", err, nil)
		c.advance(time.Minute)
		job := restoreJob{Restore: c.Restores()[0], backup: c.lastBackup()}
		c.endTask(tasksOf(c.Store.View(), job.Restore)[0].ID, swarm.TaskStopped)
		release()
		c.advance(time.Minute)
		c.want("drill", c.lastBackup().Drill, swarm.Drill{})
		c.want("records", len(c.Restores()), 0)

		// A command in the task can fail before the controller has noticed the stack's removal.
		leader := &term{Controller: c.Controller}
		c.want("failure before the removal", leader.failureKind(job, errInjected), swarm.RestoreFailure(""))
		c.do(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{{Name: "shop", Removed: true}}}})
		c.want("failure after the removal", leader.failureKind(job, errInjected), swarm.RestoreInterrupted)
	})
}

func TestOneDrillRunsAtATime(t *testing.T) {
	inRestorable(t, drilledWeekly(), func(c restorable) {
		release := c.block("query")
		c.advance(time.Minute)
		c.deploy("blog", drilledWeekly())
		c.seed("0", func(b *swarm.Backup) { b.Volume, b.Service = "blog/data", "blog/db" })
		c.advance(time.Minute)
		c.want("drills", len(c.Restores()), 1)
		c.want("results", c.drillResults(), "--")
		_, err := c.Verify(c.Context(), "blog/data", "", "ana")
		c.wantError(err, "a drill of volume shop/data is in progress")
		joined, err := c.Verify(c.Context(), "shop/data", "", "ana")
		c.want("error", err, nil)
		c.want("drill", joined.Key(), c.Restores()[0].Key())
		release()
	})
}

func TestVerifyRefusesBackupThatCannotBeRead(t *testing.T) {
	inRestorable(t, dumps(), func(c restorable) {
		_, err := c.Verify(c.Context(), "shop/data", "7", "ana")
		c.wantError(err, "backup 7 does not exist")
		c.setNode("n2", swarm.NodeDown)
		_, err = c.Verify(c.Context(), "shop/data", "", "ana")
		c.wantError(err, "no complete backup that can be read")
	})
}

func TestDrillFromTheFutureDoesNotPostponeTheNext(t *testing.T) {
	now := time.Now()
	backup := swarm.Backup{ID: "1", Drill: swarm.Drill{Began: now.Add(52 * week)}}
	if due := drillDue(week, swarm.DrillHistory{}, "", []swarm.Backup{backup}, backup, now); due.After(now) {
		t.Errorf("the drill is due at %s, want at once", due)
	}
}
