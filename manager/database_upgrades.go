package manager

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/dbupgrade"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// This file connects major upgrades of PostgreSQL to admission, plans and rollouts. See internal/dbupgrade.

func (r *renderer) versionJudge(ctx context.Context, view *store.View, record swarm.StackRecord, healthy *swarm.Stack) dbupgrade.Judge {
	return dbupgrade.Judge{
		State: view, Stack: record.Name, Healthy: healthy, Preview: record.Preview != nil,
		Env: func(spec swarm.TaskSpec) map[string]string {
			_, _ = r.unseal(ctx, &spec) // PGDATA then stays unknown
			return spec.Env
		},
	}
}

// askForUpgrades requires approval for each conversion that a candidate needs. It returns the findings of
// another version, whose volumes may get another mount path without a question about hidden data.
func (r *renderer) askForUpgrades(ctx context.Context, view *store.View, c *candidate) (differing []dbupgrade.Finding) {
	judge := r.versionJudge(ctx, view, c.record, c.healthy)
	judge.Stack = c.found.Name
	var approved []dbupgrade.Finding
	if placement.RolloutPending(c.record) && c.before == c.accepted {
		approved = judge.Findings(c.accepted)
	}
	for _, f := range judge.Findings(c.stack) {
		if f.From != f.To {
			differing = append(differing, f)
		}
		same := func(a dbupgrade.Finding) bool { return a.Verdict == f.Verdict && a.Volume == f.Volume && a.To == f.To }
		if f.Verdict != dbupgrade.Converts || slices.ContainsFunc(approved, same) {
			continue
		}
		c.ask("keep the image at version "+f.From, swarm.Risk{
			Code: swarm.RiskDatabaseUpgrade, Service: f.Service.Name, Data: string(f.Volume) + " " + f.To,
			Text: fmt.Sprintf("%s and its clients would stop while volume %s is upgraded from PostgreSQL %s to %s",
				f.Service.Name, view.VolumeName(f.Volume).Shown(), f.From, f.To),
		})
	}
	return differing
}

// concernsUpgrade reports whether a risk is only that of the mount path which another major version needs.
func concernsUpgrade(risk swarm.Risk, findings []dbupgrade.Finding) bool {
	return risk.Code == swarm.RiskHiddenData && slices.ContainsFunc(findings, func(f dbupgrade.Finding) bool {
		return f.Service.Name == risk.Service && string(f.Volume) == risk.Data
	})
}

// planUpgrades adds the changes of major versions to a plan.
func (p *planner) planUpgrades(ctx context.Context, c *candidate, plan *control.StackPlan) {
	for _, change := range dbupgrade.Unconverted(c.healthy, c.stack) {
		name := change.Service.Name
		f := swarm.Finding{Rule: "services." + name + ".image", Class: swarm.Warned, Service: name, Text: change.Warning()}
		f.File, f.Line = c.place(name, "image")
		plan.Findings = append(slices.Clip(plan.Findings), f)
	}
	for _, f := range p.versionJudge(ctx, p.view, c.record, c.healthy).Findings(c.stack) {
		switch {
		case f.Verdict == dbupgrade.Converts:
			step := swarm.Step{Verb: swarm.Adjust, Stack: plan.Name, Why: p.describeUpgrade(ctx, f)}
			plan.Plan.Steps = slices.Insert(plan.Plan.Steps, 0, step)
		case f.Verdict != dbupgrade.Fits && plan.Problem == nil:
			plan.Problem = &swarm.Problem{Kind: swarm.ProblemWaiting, Text: f.Why}
		}
	}
}

func (p *planner) describeUpgrade(ctx context.Context, f dbupgrade.Finding) string {
	text := fmt.Sprintf("volume %s is upgraded from PostgreSQL %s to %s", p.view.VolumeName(f.Volume).Shown(), f.From, f.To)
	if p.agents.volumes == nil {
		return text
	}
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	size, free, err := p.agents.volumes.MeasureVolume(ctx, f.Node, f.Volume)
	if err != nil {
		return text + "; its node did not report its size"
	}
	basis := "its size"
	var backups []swarm.Backup
	for _, c := range slices.Backward(copies.Of(f.Volume, p.view.DataState(f.Volume)).OfKind(copies.Backup)) {
		backups = append(backups, c.Backup)
	}
	downtime, drilled := dbupgrade.Downtime(size, backups)
	if drilled {
		basis = "the last drill"
	}
	return fmt.Sprintf("%s: needs %s of the %s free on %s, and about %s of downtime, judging by %s",
		text, bytesize.Text(dbupgrade.Space(size)), bytesize.Text(free), hostname(p.view, f.Node), downtime, basis)
}

// holdForVersions keeps services away from data of another major version, and holds the rollout of such a
// service. It returns the conversions that the rollout needs, which requestUpgrades starts.
func (a *advancer) holdForVersions(ctx context.Context, view *store.View, stack *reconciler.View) (due []dbupgrade.Finding) {
	record, data := stack.Record, &stack.Versions
	judge := a.versionJudge(ctx, view, record, stack.Healthy)
	accepted := judge.Findings(stack.Accepted)
	for _, f := range slices.Concat(judge.Findings(stack.Healthy), accepted) {
		if f.Verdict == dbupgrade.Fits {
			data.Fitting = append(data.Fitting, f.Service.Spec)
		} else {
			data.Refuse(f.Service.Spec, f.Why)
		}
	}
	for _, f := range accepted {
		restores := view.RestoresOf(f.Volume)
		data.Failure = cmp.Or(data.Failure, dbupgrade.Failure(f, restores, record.Rollout.Began))
		switch r, running := dbupgrade.Running(restores); {
		case running:
			data.Upgrading = true
			// The pre-flight checks would only add that the volume is held.
			stack.Obstacles = []string{fmt.Sprintf("%s: %s: %s", f.Service.Name, dbupgrade.Name(r), dbupgrade.Step(r))}
			stack.Halted, stack.Barred = append(stack.Halted, haltedBy(r)...), true
		case f.Verdict == dbupgrade.Fits:
		case f.Verdict != dbupgrade.Converts:
			stack.Obstacles, stack.Barred = append(stack.Obstacles, f.Why), true
		default:
			due = append(due, f)
		}
	}
	return due
}

// haltedBy returns the services of its own stack that an upgrade keeps stopped now. Unlike a restore, it stops
// the clients together with the database, because they would fail for as long as the rows are copied.
func haltedBy(r swarm.Restore) (names []string) {
	if r.Phase < swarm.RestoreHolding || r.Phase > swarm.RestoreSwitching {
		return nil
	}
	for _, id := range append(r.Staging.Clients.List(), r.Service) {
		if id.Stack() == r.Service.Stack() {
			names = append(names, id.Name())
		}
	}
	return names
}

// requestUpgrades holds a rollout for its conversions, and starts the first once nothing else holds it.
func (a *advancer) requestUpgrades(ctx context.Context, stack *reconciler.View, due []dbupgrade.Finding) {
	if len(due) == 0 || stack.Versions.Upgrading {
		return
	}
	record, f := stack.Record, due[0]
	current := record.Rollout.To.Content == record.Accepted.Content
	// A preview that is reset gets older data without a rollout.
	waits := record.Rollout.Phase == swarm.PhaseWaiting || record.Preview != nil && record.Rollout.Phase == swarm.PhaseHealthy
	resting := record.Frozen() || record.IsStopped() || record.Removing
	free := len(stack.Obstacles) == 0 && !stack.Handovers.Postpones && stack.Versions.Failure == ""
	reason := fmt.Sprintf("%s waits for its upgrade from PostgreSQL %s to %s", f.Service.Name, f.From, f.To)
	if backups := adaptUpgrader(a.config.Backups); backups != nil && current && waits && free && !resting {
		stack.Versions.Upgrading = true
		if err := a.upgrades.begin(ctx, backups, record, f); err != nil {
			reason += ": " + err.Error()
		}
	}
	stack.Obstacles, stack.Barred = append(stack.Obstacles, reason), true
}

// upgradePoll is how often a stack is evaluated while a service cannot run on its data.
const upgradePoll = time.Second

// upgradeStarts begins upgrades in the background, because they need the scheduler, which a step has locked.
type upgradeStarts struct {
	running sync.WaitGroup
	busy    sync.Map // has the volumes whose upgrade is being begun
	refused sync.Map // the error of the last attempt, by volume
}

// begin returns why the previous attempt could not begin.
func (u *upgradeStarts) begin(ctx context.Context, backups upgrader, record swarm.StackRecord, f dbupgrade.Finding) error {
	if _, busy := u.busy.LoadOrStore(f.Volume, true); !busy {
		u.running.Go(func() {
			defer u.busy.Delete(f.Volume)
			u.refused.Store(f.Volume, backups.BeginUpgrade(ctx, record, f))
		})
	}
	last, _ := u.refused.Load(f.Volume)
	err, _ := last.(error)
	return err
}

// pollVersions returns when to reconcile a stack that is otherwise due at askAt. A node's report does not wake it.
func pollVersions(stack reconciler.View, askAt, now time.Time) time.Time {
	blocked := func(t swarm.Task) bool { return t.Status.State.Live() && stack.Versions.Refused[t.Spec] != "" }
	waits := len(stack.Versions.Refused) > 0 && !stack.Record.Rollout.Phase.Ended() || slices.ContainsFunc(stack.Tasks, blocked)
	if poll := now.Add(upgradePoll); waits && (askAt.IsZero() || poll.Before(askAt)) {
		return poll
	}
	return askAt
}
