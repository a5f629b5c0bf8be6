package daemon

import (
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gitswarm/gitswarm/manager/status"
)

var (
	copyAge        = figure("volume_copy_age_seconds", "Age of a volume's newest usable copy by kind: any, backup, offsite, standby or continuous. +Inf if there is none.", "volume", "kind")
	volumeProblems = figure("volume_problems", "1 for each reason that a volume's backups, restore or standby copy need attention.", "volume", "reason")
	stateAge       = figure("state_backup_age_seconds", "Age of the newest backup of the cluster's state on a backup target. +Inf if there is none.", "target")
)

// collectVolumes exports the protection of volumes and of the cluster's state, as status shows it.
func collectVolumes(to chan<- prometheus.Metric, page status.Status) {
	gauge := func(desc *prometheus.Desc, value float64, labels ...string) {
		to <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, labels...)
	}
	age := func(taken *time.Time) float64 {
		if taken == nil {
			return math.Inf(1)
		}
		return max(page.Now.Sub(*taken).Seconds(), 0)
	}
	for _, v := range page.Protected() {
		report := func(kind string, c *status.Copy, wanted bool) {
			switch {
			case c != nil:
				gauge(copyAge, age(&c.Taken), v.Volume, kind)
			case wanted:
				gauge(copyAge, age(nil), v.Volume, kind)
			}
		}
		report("any", v.Newest, v.WantsBackup || v.WantsStandby)
		report("backup", v.Backup, v.WantsBackup)
		report("offsite", v.Offsite, false)
		report("standby", v.Standby, v.WantsStandby)
		if v.Window != nil {
			gauge(copyAge, age(v.Window.Until), v.Volume, "continuous")
		} else if v.WantsContinuous {
			gauge(copyAge, age(nil), v.Volume, "continuous")
		}
		for _, reason := range v.Problems {
			gauge(volumeProblems, 1, v.Volume, reason)
		}
	}
	for _, state := range page.StateBackups {
		gauge(stateAge, age(state.Taken), state.Target)
	}
}
