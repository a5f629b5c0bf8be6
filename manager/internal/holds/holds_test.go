package holds

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestNextWindowFollowsTheWallClock(t *testing.T) {
	window := func(day time.Weekday, from, to float64, zone string) []swarm.Window {
		return []swarm.Window{{Days: 1 << day, From: int(from * 60), To: int(to * 60), Zone: zone}}
	}
	const berlin = "Europe/Berlin" // in 2027, clocks change on March 28 and October 31, at 01:00 UTC
	night := window(time.Friday, 22, 2, berlin)
	for name, c := range map[string]struct {
		windows   []swarm.Window
		now, want string // UTC; "" means open
	}{
		"no windows":             {nil, "01-01 00:00:00", ""},
		"just before":            {night, "01-01 20:59:59", "01-01 21:00:00"},
		"the start is inclusive": {night, "01-01 21:00:00", ""},
		"after midnight":         {night, "01-02 00:59:59", ""},
		"the end is exclusive":   {night, "01-02 01:00:00", "01-08 21:00:00"},
		"early on its own day":   {night, "01-01 00:00:00", "01-01 21:00:00"},
		"across a DST change":    {night, "03-27 12:00:00", "04-02 20:00:00"},
		"the start is skipped":   {window(time.Sunday, 2.5, 4, berlin), "03-27 12:00:00", "03-28 01:00:00"},
		"all of it is skipped":   {window(time.Sunday, 2, 3, berlin), "03-21 02:00:00", "04-04 00:00:00"},
		"it is repeated":         {window(time.Sunday, 2, 2.5, berlin), "10-31 00:40:00", "10-31 01:00:00"},
		"the earliest of two":    {append(window(time.Monday, 0, 24, "Asia/Kathmandu"), night...), "01-02 12:00:00", "01-03 18:15:00"},
	} {
		now, err := time.Parse(time.DateTime, "2027-"+c.now)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		if next := NextWindow(&swarm.DeployRules{Windows: c.windows}, now); !next.IsZero() {
			got = next.UTC().Format("01-02 15:04:05")
		}
		if got != c.want {
			t.Errorf("%s: opens %q, want %q", name, got, c.want)
		}
	}
}

func TestEveryProblemOfADependencyHolds(t *testing.T) {
	db := swarm.StackRecord{Rollout: swarm.Rollout{Phase: swarm.PhaseHealthy}}
	env := Environment{
		Rules: &swarm.DeployRules{After: map[swarm.StackName][]swarm.StackName{"app": {"db"}}},
		Stack: func(swarm.StackName) (swarm.StackRecord, bool) { return db, true },
	}
	if p := env.Check("app"); p != nil {
		t.Errorf("held by a deployed stack: %s", p.Text)
	}
	for kind, blocked := range map[swarm.ProblemKind]bool{
		swarm.ProblemBuilding: false, swarm.ProblemHeld: false, swarm.ProblemWaiting: false,
		swarm.ProblemBuildFailed: true, swarm.ProblemApproval: true, swarm.ProblemQuarantine: true, swarm.ProblemLoad: true,
	} {
		db.Problem = &swarm.Problem{Kind: kind}
		if p := env.Check("app"); p == nil || p.Hold != (swarm.Hold{After: "db", Blocked: blocked}) {
			t.Errorf("%s: %+v, want blocked=%t", kind, p, blocked)
		}
	}
}
