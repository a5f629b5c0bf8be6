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
