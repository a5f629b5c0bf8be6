package backup

import (
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/dbserver"
	"github.com/gitswarm/gitswarm/internal/util/boolean"
	"github.com/gitswarm/gitswarm/internal/util/duration"
	"github.com/gitswarm/gitswarm/swarm"
)

const defaultContinuous = 7 * 24 * time.Hour

// continuous parses the continuous key, which is true or how far back a restore can go.
func (r parser) continuous() time.Duration {
	if !r.enabled("continuous") {
		return 0
	}
	text := r.text("continuous")
	if text == "" { // a list or a mapping, which text has refused, or an empty variable
		return 0
	}
	if boolean.IsTrue(text) {
		return defaultContinuous
	}
	// Minutes are not accepted: "6m" is more likely to mean months.
	if age, err := duration.Parse(text, time.Hour); err == nil && age <= maxKeepFor && strings.ContainsAny(text[len(text)-1:], "hdw") {
		return age
	}
	r.refuse("continuous", "invalid value %q; use true, which is 7d, or how far back to keep the log in hours or days, such as 14d", text)
	return 0
}

// CheckContinuous rejects continuous backups of anything but a single PostgreSQL server with a backup target.
func CheckContinuous(services []swarm.Service, refuse func(service, key, format string, args ...any)) {
	const key = "x-gitswarm.backup.continuous"
	for _, s := range services {
		replicated := s.Replicas > 1 || s.Mode.PerNode() || s.Quorum != "" || s.LeaderLock != ""
		switch {
		case s.Backup == nil || s.Backup.Continuous == 0:
		case replicated:
			refuse(s.Name, key, "follows a single server, so it does not support several replicas, quorum: or leader_lock:, as in a Patroni cluster; "+
				"remove it, and archive that cluster's log with pgBackRest or WAL-G")
		case s.Mode.Job() || s.Schedule.Line != "":
			refuse(s.Name, key, "needs a server that keeps running, not a job; remove it")
		case !dumpsPostgres(&s):
			refuse(s.Name, key, "requires type: postgres; for other data, remove it and use a frequent schedule:, such as @hourly")
		case s.Backup.Target == swarm.NoBackupTarget:
			refuse(s.Name, key, "requires a backup target, which stores the log; remove it, or remove target: none")
		}
	}
}

// dumpsPostgres reports whether a policy has the type postgres, or gets it by default.
func dumpsPostgres(s *swarm.Service) bool {
	server, _ := dbserver.Of(s)
	byDefault := !s.Backup.Dumps() && s.Backup.Schedule == "" && !s.Backup.Incremental
	return s.Backup.Type == swarm.Postgres || byDefault && server.Type == swarm.Postgres
}
