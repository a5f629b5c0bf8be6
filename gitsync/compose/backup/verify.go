package backup

import (
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/boolean"
	"github.com/gitswarm/gitswarm/internal/util/duration"
	"github.com/gitswarm/gitswarm/swarm"
)

const day = 24 * time.Hour

// verify parses the verify key, which is a boolean, an interval or a mapping.
func (r parser) verify(policy *swarm.BackupPolicy) swarm.DrillPolicy {
	switch {
	case r.keys["verify"] == nil:
		return swarm.DrillPolicy{}
	case !r.enabled("verify"):
		return swarm.DrillPolicy{Automatic: new(false)}
	}
	if policy.Type == "" && len(policy.Command) > 0 && len(policy.Restore) == 0 {
		r.refuse("verify", "requires restore:, because a drill restores the output of command:")
	}
	verify, ok := r.mapping("verify")
	switch {
	case ok:
	case boolean.IsTrue(r.text("verify")):
		return swarm.DrillPolicy{Automatic: new(true)}
	default:
		return swarm.DrillPolicy{Every: r.drillInterval("verify")}
	}
	drill := swarm.DrillPolicy{Every: verify.drillInterval("every"), Query: verify.text("query"), Command: verify.command("command")}
	switch {
	case drill.Query != "" && policy.Type == "":
		verify.refuse("query", "requires type:, which selects the database client; use command: instead")
	case drill.Query != "" && len(drill.Command) > 0:
		verify.refuse("query", "conflicts with command:; remove one of the two")
	}
	return drill
}

func (r parser) drillInterval(key string) time.Duration {
	text := r.text(key)
	switch strings.ToLower(text) {
	case "daily":
		return day
	case "weekly", "":
		return 7 * day
	case "monthly":
		return 30 * day
	}
	every, err := duration.Parse(text, time.Minute)
	if err != nil {
		r.refuse(key, "%q is not a valid interval; use daily, weekly, monthly, or a duration of at least 1m", text)
	}
	return every
}
