package volumebackup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/seeding"
	"github.com/gitswarm/gitswarm/internal/util/cron"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// A scheduled refresh is what `volume restore STACK --from OTHER` does, but it needs grants and takes no
// backup. Its restores are the only record of a run in progress, so a new leader cannot begin a second one.

const (
	// refreshWindow is how long after its time a refresh may still begin. Later, someone may be using the data.
	refreshWindow = time.Hour
	refreshedBy   = "scheduled refresh" // swarm.Restore.By
)

// refreshEnvironments advances the scheduled refreshes of all sources.
func (t *term) refreshEnvironments(ctx context.Context, targets []target) {
	for _, source := range t.Store.View().Sources() {
		if source.Status.Refresh.From != "" || len(source.Refreshes) > 0 {
			t.jobs.Start(ctx, "refresh of "+string(source.ID), func(ctx context.Context) error { return t.refreshSource(ctx, source.ID, targets) })
		}
	}
}

func (t *term) refreshSource(ctx context.Context, id swarm.SourceID, targets []target) error {
	view := t.Store.View()
	source, _ := view.Source(id)
	var all []swarm.StackRefresh
	for _, record := range view.Stacks() {
		if source.Status.Refresh.From == "" || record.Source != id || record.Preview != nil || record.Leaves() {
			continue
		}
		state := swarm.StackRefresh{Stack: record.Name, Setting: source.Status.Refresh, Since: t.Store.Now()}
		continues := func(old swarm.StackRefresh) bool { return old.Stack == state.Stack && old.Setting == state.Setting }
		if at := slices.IndexFunc(source.Refreshes, continues); at >= 0 {
			state = source.Refreshes[at]
		}
		switch from, obstacle := refreshOrigin(view, source, record, targets); {
		case obstacle.Text != "":
			if !t.nextRefresh(state).After(t.Store.Now()) { // a grant must not set off a run that it has missed
				state.Since = t.Store.Now()
			}
			state.Problem, state.Blocked = obstacle, true
		case from == "":
			continue
		case state.Blocked:
			state.Problem, state.Blocked = swarm.RefreshProblem{}, false
		default:
			state = t.refreshStack(ctx, state, from)
		}
		all = append(all, state)
	}
	if slices.Equal(all, source.Refreshes) {
		return nil
	}
	_, err := t.propose(ctx, store.Command{PutRefreshes: &store.PutRefreshes{Source: id, Stacks: all}})
	return err
}

// refreshOrigin returns the stack that provides a stack's data, or why there is none. Both are empty for a stack
// that has nothing to get.
func refreshOrigin(view *store.View, source swarm.Source, record swarm.StackRecord, targets []target) (swarm.StackName, swarm.RefreshProblem) {
	environment, receiver := source.Status.Refresh.From, source.EnvironmentName()
	origin, deployed := seeding.FindSource(view.Sources(), source, environment)
	switch {
	case !deployed || origin.ID == source.ID:
		return "", swarm.RefreshProblem{Text: "data.from in gitswarm.yaml names no other environment of this cluster", Command: "gitswarm source ls"}
	case source.Suspended != "" || !source.Approved:
		return "", swarm.RefreshProblem{Text: "its source is suspended or not approved", Command: "gitswarm source inspect " + string(source.ID)}
	}
	name := strings.TrimSuffix(strings.TrimPrefix(string(record.Name), receiver+"-"), "-"+receiver)
	names := []swarm.StackName{swarm.StackName(name), swarm.StackName(name + "-" + environment)}
	from, found := seeding.Counterpart(view.Stacks(), origin.ID, names[0], names[1], record.Path)
	rival := func(r swarm.StackRecord) bool {
		return r.Source == origin.ID && r.Preview == nil && r.Path == from.Path && r.Name != from.Name
	}
	switch {
	case !found:
		return "", swarm.RefreshProblem{}
	case !slices.Contains(names, from.Name) && slices.ContainsFunc(view.Stacks(), rival):
		return "", swarm.RefreshProblem{Text: fmt.Sprintf("several stacks of %s come from its directory; give it a name such as %s-%s", environment, from.Name, receiver)}
	}
	permitted := func(s target) bool {
		owner, _ := view.Stack(s.service.Stack())
		return owner.Source == origin.ID && seeding.Permits(view.Grants(), s.service, receiver, s.policy.Mask != nil)
	}
	own := slices.DeleteFunc(slices.Clone(targets), func(s target) bool { return s.service.Stack() != from.Name })
	for _, s := range own {
		// A volume without a mask is left out on purpose, unless the setting would have no effect at all.
		if masked := s.policy.Mask != nil; !permitted(s) && (masked || !slices.ContainsFunc(targets, permitted)) {
			return "", missingGrant(view, own, s, receiver)
		}
	}
	if !slices.ContainsFunc(own, permitted) {
		return "", swarm.RefreshProblem{}
	}
	return from.Name, swarm.RefreshProblem{}
}

// missingGrant suggests only a grant for masked data. Releasing the rest is not a safe remedy.
func missingGrant(view *store.View, own []target, refused target, receiver string) swarm.RefreshProblem {
	stack := refused.service.Stack()
	if !slices.ContainsFunc(own, func(s target) bool { return s.policy.Mask != nil }) {
		return swarm.RefreshProblem{Text: seeding.Refusal(view.VolumeName(refused.volume), refused.service, receiver, false)}
	}
	return swarm.RefreshProblem{
		Text:    "the data of " + string(stack) + " needs an administrator's grant",
		Command: swarm.Grant{Stack: stack, Rule: seeding.MaskedData, Value: receiver}.Command(),
	}
}

// nextRefresh returns the first scheduled time that has not been dealt with.
func (t *term) nextRefresh(state swarm.StackRefresh) time.Time {
	next, err := cron.NextBehind(t.Store.Behind())(state.Setting.Schedule, state.Setting.TimeZone, state.Since)
	if err != nil { // the schedule was accepted by a newer build
		return t.Store.Now().Add(refreshWindow)
	}
	return next
}

// refreshStack begins a stack's refresh if it is due, or notes the result of one, and returns the new state.
func (t *term) refreshStack(ctx context.Context, state swarm.StackRefresh, from swarm.StackName) swarm.StackRefresh {
	now, due := t.Store.Now(), t.nextRefresh(state)
	failure := func(text string) swarm.RefreshProblem {
		return swarm.RefreshProblem{Text: text, Command: fmt.Sprintf("gitswarm volume restore %s --from %s", state.Stack, from)}
	}
	last, exists := lastCopyInto(t.Store.View(), state.Stack, state.Since)
	switch interrupted := last.Staging.Failure == swarm.RestoreInterrupted; {
	case !exists:
	case !last.Phase.Ended():
		return state
	case last.By != refreshedBy && last.Problem == "" && due.After(now): // a user has made up for a failure
		state.Problem = swarm.RefreshProblem{}
	case last.By != refreshedBy, interrupted:
	case last.Problem != "":
		state.Since, state.Problem = now, failure("volume "+t.Store.View().VolumeName(last.Volume).Shown()+": "+last.Problem)
		return state
	default:
		state.Since, state.Problem = now, swarm.RefreshProblem{}
		return state
	}
	switch {
	case due.After(now):
	case now.Sub(due) > refreshWindow:
		missed := failure("it could not be completed within an hour of " + due.UTC().Format("2006-01-02 15:04 UTC"))
		state.Since, state.Problem = now.Add(-refreshWindow), cmp.Or(state.Problem, missed)
	default:
		request := control.StackRestoreRequest{Stack: state.Stack, From: from, Mask: true}
		if _, err := t.RestoreStack(ctx, request, refreshedBy); err != nil && ctx.Err() == nil {
			text, _, _ := strings.Cut(err.Error(), "\n")
			state.Problem = failure(text)
		}
	}
	return state
}

// lastCopyInto returns the restore that decides the outcome of the newest set which has copied another stack's data
// into a stack since a time: one that is in progress, or else the cause of its failure.
func lastCopyInto(view *store.View, stack swarm.StackName, since time.Time) (swarm.Restore, bool) {
	restores := slices.DeleteFunc(view.Restores(), func(r swarm.Restore) bool {
		return r.Service.Stack() != stack || r.Staging.Set == "" || r.Staging.Source == "" || !r.Staging.Began.After(since)
	})
	if len(restores) == 0 {
		return swarm.Restore{}, false
	}
	isCause := func(r swarm.Restore) bool { return r.Problem != "" && r.Staging.Failure != swarm.RestoreWithSet }
	return slices.MaxFunc(restores, func(a, b swarm.Restore) int {
		return cmp.Or(compareBool(a.By == refreshedBy, b.By == refreshedBy), cmp.Compare(a.Staging.Set, b.Staging.Set),
			compareBool(!a.Phase.Ended(), !b.Phase.Ended()), compareBool(isCause(a), isCause(b)))
	}), true
}
