package runs

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestCronJobWaitsUntilRestoredDataIsMigrated(t *testing.T) {
	hourly := swarm.Schedule{Line: "@hourly"}
	for _, tc := range []struct {
		phase  swarm.RestorePhase
		client swarm.ServiceID
		waits  bool
	}{
		{swarm.RestorePreparing, "shop/invoices", false},
		{swarm.RestoreLoading, "shop/invoices", true},
		{swarm.RestoreResuming, "shop/invoices", true},
		{swarm.RestoreResuming, "shop/web", false},
		{swarm.RestoreDone, "shop/invoices", false},
	} {
		decision, starts := Advance(View{
			Record:   swarm.StackRecord{Name: "shop", Due: map[string]swarm.Due{"invoices": {Schedule: hourly, At: now}}},
			Services: []swarm.Service{{Name: "invoices", Schedule: hourly}},
			Restores: []swarm.Restore{{Phase: tc.phase, Staging: swarm.Staging{Clients: swarm.NewServiceSet(tc.client)}}},
			Next: func(_, _ string, after time.Time) (time.Time, error) {
				return after.Add(time.Hour).Truncate(time.Hour), nil
			},
		}, now.Add(time.Minute))
		due := decision.Due["invoices"]
		if waits := len(starts) == 0 && due.At.Equal(now) && due.Why != ""; waits != tc.waits || !waits && len(starts) != 1 {
			t.Errorf("phase %d with client %s: starts %v, due %v; want waiting = %v", tc.phase, tc.client, starts, due, tc.waits)
		}
	}
}
