package runs

import (
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/cron"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestSchedulesFollowWallClockWhenClusterTimeIsAhead(t *testing.T) {
	midnight := time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)
	const year = 365 * 24 * time.Hour
	for _, c := range []struct {
		name, line    string
		before, after time.Duration // how far cluster time is ahead of the wall clock
		changeAt      time.Duration // when the offset changes, from midnight in cluster time
		want          []string      // start times on the wall clock
	}{
		{"set back by hours", "15 3 * * *", 0, 2 * time.Hour, time.Minute, []string{"03:15", "03:15"}},
		{"set back by a year", "15 3 * * *", 0, year + 2*time.Hour, time.Minute, []string{"03:15", "03:15"}},
		{"no longer ahead", "15 3 * * *", 2 * time.Hour, 0, time.Hour, []string{"03:15", "03:15"}},
		{"set back just after a start", "0 1,2 * * *", 0, time.Minute, time.Hour + time.Second, []string{"01:00", "02:00", "01:00", "02:00"}},
		{"an interval", "@every 20h", 0, 2 * time.Hour, time.Minute, []string{"18:00", "14:00"}},
	} {
		view := View{
			Record:   swarm.StackRecord{Name: "shop", Due: map[string]swarm.Due{}},
			Services: []swarm.Service{{Name: "tidy", Schedule: swarm.Schedule{Line: c.line}}},
		}
		var got []string
		for now, change := midnight, midnight.Add(c.changeAt); now.Before(midnight.Add(48 * time.Hour)); {
			ahead := c.after
			if now.Before(change) {
				ahead = c.before
			}
			view.Next = cron.NextBehind(-ahead)
			decision, starts := Advance(view, now)
			for _, start := range starts {
				start.Began(&decision)
				got = append(got, now.Add(-ahead).Format("15:04"))
			}
			if due, ok := decision.Due["tidy"]; ok {
				view.Record.Due["tidy"] = due
			}
			if now.Before(change) && change.Before(decision.AskAt) && c.after < c.before { // the offset shrinks only with a new Raft term
				decision.AskAt = change
			}
			now = decision.AskAt
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: started at %v, want %v", c.name, got, c.want)
		}
	}
}
