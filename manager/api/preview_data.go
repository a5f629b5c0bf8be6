package api

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

func (s *Server) resetPreview(ctx context.Context, in *previewParams) (*body[Done], error) {
	found, err := s.inspectPreview(ctx, in)
	if err != nil {
		return nil, err
	}
	preview := found.Body
	if preview.Rehearses != "" {
		return nil, Conflict("preview "+in.Name+" runs a rehearsal", "run `gitswarm preview reset "+preview.Rehearses+"`")
	}
	if err := s.backups().ResetPreview(ctx, swarm.SourceID(preview.Source), preview.Name, access.By(ctx)); err != nil {
		return nil, err
	}
	for _, stack := range s.snapshot(ctx).Stacks { // a commit may have failed on the old rows; its rollout waits for the new ones
		if slices.Contains(preview.Stacks, string(stack.Name)) && previewenv.HasFailed(stack, stack.Head.Content) {
			if err := s.Rollouts.Retry(ctx, stack.Name, access.By(ctx)); err != nil {
				return nil, err
			}
		}
	}
	return answer(Done{Text: "resetting the data of preview " + in.Name, Stacks: preview.Stacks})
}

// addPreviewData describes the data that a preview starts with, and its rehearsal.
func addPreviewData(p *Preview, snap Snapshot, preview previewenv.Preview) {
	p.DataFrom, p.Untrusted, p.Rehearses = string(preview.Request.DataFrom), preview.Request.Untrusted, preview.Rehearses
	for _, v := range preview.Data.Volumes {
		p.Data = append(p.Data, control.PreviewVolume{
			Volume: ownership.Names(snap.VolumeNames).Of(v.ID).Shown(), State: v.State, Reason: v.Reason,
			From: v.From.Shown(), Taken: v.Taken, Size: v.Size, Masked: v.Masked, Problem: v.Problem,
		})
	}
	if r := preview.CurrentRehearsal(); r.Phase() != previewenv.NoRehearsal {
		p.Rehearsal = rehearsalOf(r)
	}
}

func rehearsalOf(r previewenv.Rehearsal) *control.PreviewRehearsal {
	view := &control.PreviewRehearsal{State: r.Phase(), Summary: rehearsalSummary(r), Why: r.Why, Logs: string(r.Logs), Unobserved: r.Unobserved}
	if r.RollbackFails() {
		view.Rollback = "fails"
	} else if r.Rollback == previewenv.Worked {
		view.Rollback = "works"
	}
	for _, step := range r.Steps {
		view.Steps = append(view.Steps, control.RehearsalStep{Service: string(step.Service), Seconds: step.Took.Seconds(), Failed: step.Failed})
	}
	for _, t := range r.Tables {
		table := control.RehearsalTable{Name: t.Name, Size: t.Size, WriteSeconds: max(t.Locked, t.WritesBlocked).Seconds()}
		if t.Blocks == "reads and writes" {
			table.ReadSeconds = t.Locked.Seconds()
		}
		if t.Dropped {
			table.Change = "dropped"
		} else if t.Rewritten {
			table.Change = "rewritten"
		}
		view.Tables = append(view.Tables, table)
	}
	for _, c := range r.Checks {
		checked := []string{"its process"}
		if c.HealthCheck {
			checked = []string{"its health check"}
		}
		view.Checks = append(view.Checks, control.RehearsalCheck{Service: string(c.Service), Checked: append(checked, c.Requests...), Failed: c.Failed})
	}
	return view
}

func rehearsalSummary(r previewenv.Rehearsal) string {
	switch {
	case r.Phase() == previewenv.Rehearsing && r.Waiting != "":
		return "the rehearsal is waiting for " + strings.TrimSuffix(r.Waiting, ".")
	case r.Phase() == previewenv.Rehearsing:
		return "the migration is being rehearsed"
	case r.Migration == previewenv.MigrationFailed:
		return "the migration failed in its rehearsal"
	case r.Migration == previewenv.Unhealthy:
		return "the commit did not become healthy in its rehearsal"
	case r.Migration == previewenv.SeedWithheld:
		return "the commit was not rehearsed, because a volume no longer gets its data"
	case r.Migration != previewenv.Worked:
		return "the commit could not be rehearsed"
	case r.Rollback == previewenv.Upgraded:
		return "the rehearsal passed, but a rollback would not work: the old PostgreSQL cannot read the upgraded data"
	case r.RollbackFails():
		return "the rehearsal passed, but a rollback would not work"
	case r.Rollback == previewenv.Worked:
		return "the rehearsal passed, and a rollback would work"
	}
	return "the rehearsal passed; a rollback was not checked, because " + cmp.Or(map[previewenv.Verdict]string{
		previewenv.NoRelease: "no release of these stacks runs",
		previewenv.Unchanged: "the commit replaces no service",
	}[cmp.Or(r.Rollback, r.Baseline)], "the running release did not start as a preview")
}
