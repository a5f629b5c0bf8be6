package reviews

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/swarm"
)

func rehearsed() Running {
	taken := time.Date(2027, 1, 8, 3, 0, 0, 0, time.UTC)
	data := previewenv.Data{Volumes: []previewenv.Volume{
		{ID: "pr-7-shop/data", State: previewenv.Seeded, From: "shop/data", Taken: taken, Size: 512 << 20, Masked: true},
		{ID: "pr-7-shop/cache", State: previewenv.Empty},
	}}
	return Running{
		Name: "pr-7", Commit: "new", Data: data,
		State: previewenv.State{Phase: previewenv.Healthy, Serving: swarm.NewRevision("feature", "new")},
		Rehearsal: previewenv.Rehearsal{
			Subject: "s", Ended: taken, Data: data, Why: "a secret row", Took: 20 * time.Second, Observed: true,
			Releases: []previewenv.Release{{Stack: "shop", Revision: swarm.NewRevision("main", "b81e004aa")}},
			Baseline: previewenv.Worked, Migration: previewenv.Worked, Rollback: previewenv.Worked,
			Steps:  []previewenv.Step{{Service: "shop/web.pre_start[0]", Took: 12 * time.Second}},
			Tables: []previewenv.Table{{Name: "orders", Size: 400 << 20, Blocks: "reads and writes", Locked: 9500 * time.Millisecond, Rewritten: true}},
			Checks: []previewenv.Check{{Service: "shop/web", HealthCheck: true, Requests: []string{"GET /"}}, {Service: "shop/worker"}},
		},
	}
}

func present(preview Running, review swarm.Review, now time.Time) (Status, string) {
	pull := PullRequest{Number: 7, Commit: "new"}
	s := State{Now: now, Comment: true, Preview: true, Open: []PullRequest{pull}, Running: []Running{preview}}
	return s.status(pull, review), s.previewText(pull, review, &preview)
}

func TestCommentReportsTheRehearsal(t *testing.T) {
	want := strings.ReplaceAll(`**The preview is running.**

It serves 'new'.

**Data:** 'shop/data' (512.0MiB, masked) from the backup of 2027-01-08 03:00 UTC.

**The migration succeeded:** 'shop/web.pre_start[0]' took 12 s.

| Table | Size | Blocked | Change |
|---|---|---|---|
| 'orders' | 400.0MiB | reads and writes for 9.5 s | **rewritten** |

**A rollback would work**, as far as a rollout can tell. The running release ('shop' at 'b81e004') was started on the migrated data:

- 'shop/web' passed its health check, and responded to 'GET /' without a server error.
- 'shop/worker' kept running; nothing else was checked, because it has no health check and no request was sent to it.
`, "'", "`")
	if status, comment := present(rehearsed(), swarm.Review{}, time.Time{}); comment != want || status.Text != "pr-7: deployed" {
		t.Errorf("got %+v and:\n%s", status, comment)
	}
}

func TestCommentWithoutTablesDoesNotRuleOutRowLocks(t *testing.T) {
	preview := rehearsed()
	preview.Rehearsal.Tables = nil
	if _, comment := present(preview, swarm.Review{}, time.Time{}); !strings.Contains(comment, "Locks on rows") {
		t.Errorf("got:\n%s", comment)
	}
}

func TestStatusAndCommentAgreeOnEveryRehearsal(t *testing.T) {
	type R = previewenv.Rehearsal
	for _, tc := range []struct {
		change                  func(*Running, *R)
		state, summary, comment string
	}{
		{func(p *Running, r *R) { *r, p.State.Phase = R{Subject: "s"}, previewenv.Failed }, Pending, "rehearsing", "is being rehearsed"},
		{func(_ *Running, r *R) { *r = R{Subject: "s", Waiting: "a node", Why: r.Why} }, Pending, "rehearsing", "is waiting** for a node."},
		{func(p *Running, r *R) {
			*r, p.State = R{Subject: "s"}, previewenv.State{Phase: previewenv.Starting, Cause: previewenv.LoadingData}
		}, Pending, "loading data", "is being loaded"},
		{func(p *Running, r *R) {
			*r, p.State = R{}, previewenv.State{Phase: previewenv.Failed, Cause: previewenv.NoData, Why: "needs a grant"}
		}, Failure, "has no data", "    needs a grant"},
		{func(p *Running, r *R) {
			*r, p.State = R{}, previewenv.State{Phase: previewenv.Failed, Cause: previewenv.NoData, Why: "was not masked"}
			p.Data.Volumes[0].State, p.Data.Volumes[0].KeepsData = previewenv.LoadFailed, true
		}, Failure, "its reset failed", "The earlier data remains in `pr-7-shop/data`:\n\n    was not masked"},
		{func(_ *Running, r *R) {
			r.Migration, r.Rollback, r.Steps[0].Failed, r.Logs = previewenv.MigrationFailed, "", true, "pr-7-rehearsal-shop"
		}, Failure, "the migration failed", "failed after 12 s. Run `gitswarm logs pr-7-rehearsal-shop`"},
		{func(_ *Running, r *R) { r.Migration = previewenv.Unhealthy }, Failure, "did not become healthy", "although its migration ran"},
		{func(p *Running, _ *R) { p.State.Phase = previewenv.Failed }, Failure, "failed or was rolled back", "The migration succeeded"},
		{func(_ *Running, r *R) {
			r.Rollback, r.Checks[0].Failed, r.Checks[0].RequestsFailed = previewenv.Unhealthy, true, true
		}, Failure, "a rollback would not work; to accept that, add the label no-rollback", "`shop/web` returned server errors for `GET /`."},
		{func(_ *Running, r *R) { r.Baseline, r.Rollback = previewenv.Unhealthy, "" }, Success, "deployed", "even before the migration"},
		{func(_ *Running, r *R) { r.Baseline, r.Rollback = previewenv.NotRendered, "" }, Success, "deployed", "A rollback was not checked"},
		{func(_ *Running, r *R) { r.Migration = previewenv.NoSeed }, Success, "but not rehearsed", "**The migration was not rehearsed**"},
		{func(_ *Running, r *R) {
			refused := previewenv.Volume{State: previewenv.Empty, From: "shop/data", Reason: "it needs a grant"}
			r.Migration, r.Data.Volumes = previewenv.SeedWithheld, []previewenv.Volume{refused}
		}, Failure, "its rehearsal got no data", "no longer gets its data:\n\n- it needs a grant.\n\nFix that"},
		{func(_ *Running, r *R) { r.Steps = nil }, Success, "deployed", "**The rollout succeeded** in 20 s"},
		{func(_ *Running, r *R) { r.Tables, r.Observed, r.Unobserved = nil, false, true }, Success, "deployed", "may have gone unnoticed"},
		{func(_ *Running, r *R) { r.Tables[0].Name = "a`|\n<!-- state -->" }, Success, "deployed", "| `a????!-- state -->` |"},
		{func(p *Running, r *R) { *r, p.Untrusted = R{}, true }, Success, "deployed", "may come from a fork"},
		{func(p *Running, _ *R) { p.Data.Volumes[1].Reason = "it has no mask" }, Success, "deployed", "`pr-7-shop/cache` starts empty: it has no mask."},
	} {
		preview := rehearsed()
		tc.change(&preview, &preview.Rehearsal)
		status, comment := present(preview, swarm.Review{}, time.Time{})
		if status.State != tc.state || !strings.Contains(status.Text, tc.summary) || !strings.Contains(comment, tc.comment) {
			t.Errorf("want %s, %q and %q, got %+v and:\n%s", tc.state, tc.summary, tc.comment, status, comment)
		}
		if strings.Contains(status.Text+comment, "secret") {
			t.Errorf("a container's output is published:\n%s", comment)
		}
	}
}

func TestALabelAcceptsThatARollbackWouldNotWork(t *testing.T) {
	preview, pull := rehearsed(), PullRequest{Number: 7, Commit: "new", NoRollback: true}
	preview.Rehearsal.Rollback = previewenv.Unhealthy
	s := State{Preview: true, Open: []PullRequest{pull}, Running: []Running{preview}}
	if status := s.status(pull, swarm.Review{}); status.State != Success || status.Text != "pr-7: deployed, but a rollback would not work" {
		t.Errorf("got %+v", status)
	}
}

func TestStatusOfALongRehearsalEnds(t *testing.T) {
	preview, began := rehearsed(), time.Unix(1e9, 0)
	preview.State.Phase, preview.Rehearsal = previewenv.Starting, previewenv.Rehearsal{Subject: "s"}
	review := State{Now: began}.observe(PullRequest{Number: 7, Commit: "new"}, swarm.Review{}, &preview)
	for after, want := range map[time.Duration]string{2 * time.Hour: Pending, 4 * time.Hour: Failure} {
		if status, _ := present(preview, review, began.Add(after)); status.State != want {
			t.Errorf("after %s: got %+v, want %s", after, status, want)
		}
	}
}
