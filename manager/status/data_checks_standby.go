package status

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	standbyGrace   = 30 * time.Second // added to a multiple of the interval
	firstSyncGrace = time.Hour        // the first sync sends the whole volume
)

// checkStandby fails if the standby copy is missing, unusable or behind its interval. A failed sync
// shows at once, but raises an alert only if the next one does not succeed either.
func (p *protected) checkStandby() DataCheck {
	v := p.volume
	if v.Node == "" || !p.there(v.Node) { // lostVolumeProblems covers a volume whose node is down
		return DataCheck{}
	}
	standby, service := v.Standby, p.standbyOf[0]
	policy := cmp.Or(standby.Policy, *service.Standby)
	c := DataCheck{Event: swarm.NewsStandbyStale, Cause: standby.Problem, action: action(viewVolume, "volume sync", p.shown(p.id))}
	if p.hasPeers(v) {
		c.action = c.action.with("--node", p.Hostname(v.Node))
	}
	if !standby.Usable() {
		since := latest(v.Created, v.Failover.At, p.configuredSince(service.Name, func(s swarm.Service) bool { return s.Standby != nil }))
		if standby.Problem == "" && p.Now.Sub(since) < firstSyncGrace {
			return DataCheck{}
		}
		c.Text, c.NotBefore = "has no standby copy", since.Add(standbyGrace)
		if standby.Node == "" {
			c.action = listNodes
		}
		return c
	}

	age := p.Now.Sub(standby.Taken)
	c.Text = fmt.Sprintf("the standby copy on %s is %s old", p.Hostname(standby.Node), Ago(age))
	c.NotBefore = standby.Taken.Add(2*policy.Interval + standbyGrace)
	switch {
	case !p.there(standby.Node):
		c.Text, c.action = "the standby copy is on "+p.describeLost(standby.Node), listNodes
	case v.StandbyComplete() && standby.Problem == "":
		return passed
	case p.holdOn(v).Operation == ownership.Move && age > policy.Interval+standbyGrace:
		c.Text, c.action = c.Text+"; syncs wait for the move to "+p.Hostname(v.Move.To), listVolumes
		if slices.ContainsFunc(p.backups, func(b swarm.Backup) bool { return b.Ended.IsZero() }) {
			c.Text, c.action = c.Text+", which waits for a running backup", action(viewVolume, "volume backup", p.shown(p.id), "--cancel")
		}
	case !v.StandbyComplete() && policy.MaxDataLoss > 0 && age > max(policy.MaxDataLoss, policy.Interval+standbyGrace):
		c.Text, c.NotBefore = c.Text+", too old for automatic failover", time.Time{}
	case standby.Problem != "":
		c.Text += ", and its last sync reported a problem"
	case age > 3*policy.Interval+2*standbyGrace:
		c.Text += fmt.Sprintf(", although its interval is %s", Ago(policy.Interval))
	default:
		return passed
	}
	return c
}

// checkFailover reports a failover for as long as the former node would keep the lost writes.
func (p *protected) checkFailover() DataCheck {
	f := p.volume.Failover
	if f.At.IsZero() || p.Now.Sub(f.At) > swarm.SetAsideFor {
		return DataCheck{Event: swarm.NewsHealthy, Silent: true}
	}
	how := "automatically"
	if f.By != "" {
		how = "at the request of " + f.By
	}
	lost := "no writes were lost"
	if data := p.strayData(f.From); data.Path != "" {
		lost = "ALL data in " + data.Path + " was lost, because it was outside the volume"
	} else if f.Loss > 0 {
		lost = "up to " + atMost(f.Loss) + " of writes were lost"
	}
	return DataCheck{
		Event: swarm.NewsFailover, Instance: f.At.UTC().Format(time.RFC3339), action: inspectVolume(p.shown(p.id)),
		Text: fmt.Sprintf("failed over from %s to %s %s ago %s; %s",
			p.Hostname(f.From), p.Hostname(f.To), p.age(f.At), how, lost),
	}
}

// atMost formats an upper bound, so unlike Ago it rounds up.
func atMost(d time.Duration) string {
	return (max(d, 0) + time.Second - 1).Truncate(time.Second).String()
}
