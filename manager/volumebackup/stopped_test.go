package volumebackup

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
)

func TestStoppedStackIsBackedUpAfterItsStart(t *testing.T) {
	inCluster(t, withSchedule(dumps(), "0 3 * * *", 0), func(c *cluster) {
		c.do(store.Command{Operate: &store.Operate{Stack: "shop", Stop: true}})
		c.stopTasks()
		c.skip(3 * time.Hour)
		c.skip(maxPostponement)
		c.wantBackups()
		c.do(store.Command{Operate: &store.Operate{Stack: "shop", Start: true}})
		c.startTask("n1")
		c.advance(minHealthyTime + scheduleInterval)
		c.want("made up", c.lastBackup().Good(), true)
	})
}

func TestStoppedStackGetsOneFileBackupAndKeepsTheOthers(t *testing.T) {
	policy := withSchedule(archives(), "@hourly", 0)
	policy.KeepFor = 3 * time.Hour
	inCluster(t, policy, func(c *cluster) {
		c.stopTasks()
		c.skip(time.Hour)
		before := c.lastBackup()
		c.do(store.Command{Operate: &store.Operate{Stack: "shop", Stop: true}})
		c.skip(time.Hour)
		final := c.lastBackup()
		for range 5 {
			c.skip(time.Hour)
		}
		c.wantBackups(before.ID, final.ID)
	})
}
