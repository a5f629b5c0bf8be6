package volumebackup

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/seeding"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// inStaging makes shop a stack of staging, which is refreshed at 04:00 from the stack live of production. It is
// shortly after midnight, and live/data has a backup.
func inStaging(t *testing.T, mask *swarm.MaskPolicy, test func(shop)) {
	inShop(t, dumps(), func(c shop) {
		policy := dumps()
		policy.Mask = mask
		c.deploy("live", policy)
		c.seed("1", func(b *swarm.Backup) { b.Volume, b.Service = "live/data", "live/db" })
		c.assign("live", "production", swarm.Refresh{})
		c.assign("shop", "staging", swarm.Refresh{From: "production", Schedule: "0 4 * * *"})
		test(c)
	})
}

func (c shop) assign(stack swarm.StackName, environment string, refresh swarm.Refresh) {
	id := swarm.SourceID(environment)
	record, _ := c.Store.View().Stack(stack)
	c.do(store.Command{PutSource: &swarm.Source{ID: id, Environment: environment, Approved: true}})
	c.do(store.Command{AcceptStacks: &store.AcceptStacks{
		Source: id, Status: swarm.SourceStatus{Refresh: refresh}, Stacks: []store.AcceptStack{{Name: stack, Head: record.Accepted}},
	}})
}

func (c shop) grantData(rule, receiver string) {
	c.do(store.Command{PutGrants: &store.PutGrants{Grants: []swarm.Grant{{Stack: "live", Rule: rule, Value: receiver}}}})
	c.advance(time.Minute)
}

// jump is like skip, but keeps the grants, and leaves time for a restore.
func (c shop) jump(d time.Duration) {
	c.skipped.Add(int64(d))
	c.do(store.Command{At: c.Store.Now().Add(d), PutGrants: &store.PutGrants{Grants: c.Store.View().Grants()}})
	c.advance(2 * time.Minute)
}

func (c shop) wantRefreshed(data, problem string) {
	c.Helper()
	source, _ := c.Store.View().Source("staging")
	var got string
	for _, r := range source.Refreshes {
		got += strings.TrimSpace(r.Problem.Text + " " + r.Problem.Command)
	}
	if c.get("n1") != data || !strings.Contains(got, problem) || problem == "" && got != "" {
		c.Errorf("got data %q and problem %q, want %q and %q", c.get("n1"), got, data, problem)
	}
}

func TestRefreshRunsOnceAtEachScheduledTime(t *testing.T) {
	inStaging(t, nil, func(c shop) {
		c.grantData(seeding.UnmaskedData, "staging")
		c.jump(3 * time.Hour)
		c.wantRefreshed("rows", "")
		dumped := c.targetsOf("dump") // staging's own first backup
		c.jump(time.Hour)
		c.want("state", c.state(), "backup 1, photos; [done]; 2 running")
		c.want("dumps", c.targetsOf("dump"), dumped)

		c.stepDown()
		c.lead()
		c.want("set aside for an undo", c.get(fileKey("n1", c.Restores()[0].ID)), "rows")
		c.set("n1", "edited")
		c.jump(23 * time.Hour)
		c.wantRefreshed("edited", "")
		c.jump(time.Hour)
		c.wantRefreshed("backup 1", "")
	})
}

func TestRefreshNeedsAGrantForItsEnvironment(t *testing.T) {
	inStaging(t, nil, func(c shop) {
		c.grantData(seeding.MaskedData, "staging")
		c.wantRefreshed("rows", "live/data has no mask")
		c.grantData(seeding.UnmaskedData, seeding.Previews)
		c.jump(4 * time.Hour)
		c.wantRefreshed("rows", "gitswarm policy grant live/db unmasked-data staging")
		c.grantData(seeding.UnmaskedData, "staging") // the run that it has missed stays missed
		c.wantRefreshed("rows", "")
	})
	inStaging(t, &swarm.MaskPolicy{Command: []string{"mask"}}, func(c shop) {
		c.jump(4 * time.Hour)
		c.wantRefreshed("rows", "gitswarm policy grant live masked-data staging")
	})
}

func TestEnvironmentIsNeverRefreshedFromItself(t *testing.T) {
	inStaging(t, nil, func(c shop) {
		c.assign("shop", "staging", swarm.Refresh{From: "staging", Schedule: "* * * * *"})
		c.advance(2 * time.Minute)
		c.wantRefreshed("rows", "names no other environment")
	})
}

func TestChangedScheduleDoesNotMakeARefreshDue(t *testing.T) {
	inStaging(t, nil, func(c shop) {
		c.grantData(seeding.UnmaskedData, "staging")
		c.jump(2 * time.Hour)
		c.assign("shop", "staging", swarm.Refresh{From: "production", Schedule: "0 2 * * *"})
		c.advance(2 * time.Minute)
		c.jump(2 * time.Hour) // the former time
		c.wantRefreshed("rows", "")
		c.jump(22 * time.Hour)
		c.wantRefreshed("backup 1", "")
	})
}

func TestNewLeaderRepeatsOnlyAnInterruptedRefresh(t *testing.T) {
	inStaging(t, nil, func(c shop) {
		c.grantData(seeding.UnmaskedData, "staging")
		release := c.block("load")
		c.jump(4 * time.Hour)
		c.stepDown()
		release()
		c.lead()
		c.advance(5 * time.Minute)
		c.want("state", c.state(), "backup 1, photos; [failed done]; 2 running")
		c.wantRefreshed("backup 1", "")
	})
}

func TestFailedOrMissedRefreshIsReportedUntilAUserRepeatsIt(t *testing.T) {
	const remedy = "gitswarm volume restore shop --from live"
	for problem, late := range map[string]time.Duration{"injected failure": 0, "within an hour of 2000-01-01 04:00 UTC": 2 * time.Hour} {
		inStaging(t, nil, func(c shop) {
			c.grantData(seeding.UnmaskedData, "staging")
			c.fail("load", errInjected)
			c.jump(4*time.Hour + late)
			c.fail("load", nil)
			c.advance(2 * time.Minute)
			c.wantRefreshed("rows", problem)
			c.wantRefreshed("rows", remedy)
			if _, err := c.RestoreStack(c.Context(), control.StackRestoreRequest{Stack: "shop", From: "live", Mask: true}, "ana"); err != nil {
				c.Fatal(err)
			}
			c.advance(2 * time.Minute)
			c.wantRefreshed("backup 1", "")
		})
	}
}

func TestMaskedStackRestoreCopiesNothingUnmaskedWithoutAGrant(t *testing.T) {
	plan := func(c shop, from swarm.StackName) string {
		p, err := c.RestoreStack(c.Context(), control.StackRestoreRequest{Stack: "shop", From: from, Mask: true, DryRun: true}, "ana")
		if err != nil {
			return err.Error()
		}
		return fmt.Sprintf("%s masked=%v", p.Volumes[0].Source, p.Volumes[0].Masked)
	}
	inStaging(t, nil, func(c shop) {
		c.want("without a grant", strings.Contains(plan(c, "live"), "skipped shop/data: live/data has no mask"), true)
		c.grantData(seeding.UnmaskedData, "staging")
		c.want("with a grant", plan(c, "live"), "live/data masked=false")
		c.want("from itself", strings.Contains(plan(c, "shop"), "would destroy the stack's own data"), true)
	})
	inStaging(t, &swarm.MaskPolicy{Command: []string{"mask"}}, func(c shop) {
		c.want("without a grant", plan(c, "live"), "live/data masked=true")
		c.grantData(seeding.UnmaskedData, "staging")
		c.want("with a grant", plan(c, "live"), "live/data masked=true")
	})
}
