package daemon

import (
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func init() {
	type windows = []continuous.Window
	for code, change := range map[status.Code]func(windows){
		"continuous-failed":  func(w windows) { w[1].Problem = "access denied" },
		"continuous-behind":  func(w windows) { w[1].Uploaded.Time = w[1].Uploaded.Time.Add(-30 * time.Minute) },
		"continuous-gap":     func(w windows) { w[0].Ending = continuous.Gap },
		"continuous-damaged": func(w windows) { w[0].Damage = "a segment is missing" },
		"continuous-partial": func(w windows) { w[1].Warning = "unlogged tables come back empty" },
	} {
		problemScenarios[code] = problemScenario{func(c *problemCluster) { backUpContinuously(c); change(c.Windows) }, backUpContinuously}
	}
	problemScenarios["backup-partial"] = problemScenario{func(c *problemCluster) {
		backUpContinuously(c)
		c.Backups[0].Warning = "the dump omits database audit"
	}, backUpContinuously}
}

// backUpContinuously adds a recovery window that has ended, and an open one that is up to date.
func backUpContinuously(c *problemCluster) {
	c.backUp(time.Minute).Offsite = swarm.OffsiteCopy{Target: "s3", Uploaded: c.Now}
	c.db().Backup.Continuous = 24 * time.Hour
	c.BackupTargets = []swarm.BackupTarget{{Name: "s3", Default: true}}
	c.StateBackups = []swarm.StateBackup{{Target: "s3", Taken: c.Now}}
	window := func(id string, from, until time.Duration, ending continuous.Ending) continuous.Window {
		return continuous.Window{
			Volume: "shop/data", ID: id, Target: "s3", Began: c.ago(from), Ending: ending,
			Bases: []continuous.Base{{End: continuous.Mark{Time: c.ago(from)}}}, Uploaded: continuous.Mark{Time: c.ago(until)},
		}
	}
	c.Windows = []continuous.Window{
		window("window-1", 3*time.Hour, 2*time.Hour, continuous.Replaced), window("window-2", time.Hour, 0, continuous.Open),
	}
}
