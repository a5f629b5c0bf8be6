package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/internal/variables"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// ChangeVariables changes the stored variables of a stack, which need not exist yet. The stack's
// source then renders it again, as if a commit had touched it.
func (m *Manager) ChangeVariables(ctx context.Context, name swarm.StackName, request control.VariablesRequest, by string) (control.VariablesResult, error) {
	if !m.store.Speaks(swarm.VariablesLevel) {
		return control.VariablesResult{}, failure.Conflict("a manager runs an older version that does not support stored variables", "gitswarm cluster upgrade")
	}
	if len(request.Generate) > 0 && !m.store.Speaks(previewenv.Level) {
		return control.VariablesResult{}, failure.Conflict("a manager runs an older version that does not support generated variables", "gitswarm cluster upgrade")
	}
	summary, err := m.putVariables(ctx, name, request, by)
	for errors.Is(err, store.ErrStale) {
		summary, err = m.putVariables(ctx, name, request, by)
	}
	if err != nil {
		return control.VariablesResult{}, fmt.Errorf("change variables of %s: %w", name, err)
	}
	view := m.store.View()
	record, exists := view.Stack(name)
	for _, source := range view.Sources() {
		// Any source may be about to create the stack with the previous variables.
		if !exists || record.Source == source.ID && record.VariablesPending {
			err = errors.Join(err, m.watches.Retry(context.WithoutCancel(ctx), source.ID))
		}
	}
	return control.VariablesResult{Summary: summary}, err
}

func (m *Manager) putVariables(ctx context.Context, name swarm.StackName, request control.VariablesRequest, by string) (summary string, err error) {
	view := m.store.View()
	record, exists := view.Stack(name)
	if record.Preview != nil {
		return "", failure.Invalid("this stack is a preview", "name the original stack, and add --preview")
	}
	put := store.PutVariables{Stack: name, Preview: request.Preview, Previous: view.Variables(record.Source, name, request.Preview)}
	previous := put.Previous
	if len(request.Expose) > 0 && !request.Preview && refuses(record.Problem) && variablesWereTakenBack(record, previous) {
		previous = record.Head.Variables // the refusal has asked for this
	}
	current, err := m.variableSet(ctx, previous)
	if err != nil {
		return "", err
	}
	request, removed, err := m.changeGenerated(ctx, view, name, current, request, by)
	if err != nil {
		return "", err
	}
	next, err := m.nextVariables(ctx, record, current, request, by)
	if err == nil && request.Revert && next.Summary == "" && variablesWereTakenBack(record, put.Previous) {
		next.Summary = "discarded the failed change"
	}
	if err != nil || next.Summary == "" {
		return removed, err
	}
	if request.Revert && revisions.RolledBackVariables(record) { // a plain change would leave Healthy quarantined
		if err := m.rollBackTo(ctx, record, record.Healthy, consent{}, by); err != nil {
			return "", err
		}
		if m.store.View().Variables(record.Source, name, false) == record.Healthy.Variables {
			return next.Summary, nil
		}
	}
	if len(next.Values)+len(next.Generate) > 0 || exists && !request.Preview && !record.Removing { // history needs the author even of an empty set
		if put.Content, err = m.putVariableSet(ctx, next); err != nil {
			return "", err
		}
	}
	if put.Summary = next.Summary; request.Preview {
		put.Summary += " for previews"
	}
	return strings.TrimPrefix(removed+"; "+put.Summary, "; "), m.propose(ctx, m.store.Recorded(store.Command{By: by, PutVariables: &put}))
}

// variablesWereTakenBack reports whether a stack's Head is a change of variables that has failed or was refused, and
// is no longer stored.
func variablesWereTakenBack(record swarm.StackRecord, stored swarm.Digest) bool {
	head, base := record.Head, revisions.Base(record)
	return head.Revision == base.Revision && head.Content != base.Content && head.Variables != stored && !record.VariablesPending
}

func (m *Manager) nextVariables(ctx context.Context, record swarm.StackRecord, current variables.Set, request control.VariablesRequest, by string) (variables.Set, error) {
	switch {
	case !request.Revert:
		var deployed []variables.Set
		if record.Name != "" && !record.Removing && !request.Preview && !request.DotEnv {
			healthy, healthyErr := m.variableSet(ctx, record.Healthy.Variables)
			base, baseErr := m.variableSet(ctx, revisions.Base(record).Variables)
			newest, newestErr := m.variableSet(ctx, record.Head.Variables)
			if err := errors.Join(healthyErr, baseErr, newestErr); err != nil {
				return current, err
			}
			deployed = []variables.Set{healthy, base, newest}
		}
		next, err := current.Change(request, deployed, by, m.now())
		if err != nil {
			return next, failure.Invalid(err.Error(), "")
		}
		return next, nil
	case request.Preview, request.Replace, len(request.Set)+len(request.Remove)+len(request.Expose)+len(request.Generate) > 0:
		return current, failure.Invalid("revert cannot be combined with other changes or used for previews", "")
	case record.Healthy.Content == "":
		return current, failure.Conflict("the stack has never been healthy, so there is nothing to revert to", "use gitswarm var set")
	}
	healthy, err := m.variableSet(ctx, record.Healthy.Variables)
	return current.With(healthy.Values, by, m.now()), err
}

// variableSet reads stored variables. The empty digest is the empty set.
func (s *clusterState) variableSet(ctx context.Context, digest swarm.Digest) (set variables.Set, err error) {
	if digest == "" {
		return set, nil
	}
	data, err := s.blobs.Get(ctx, digest)
	if err == nil {
		err = codec.Decode(data, &set)
	}
	if err != nil {
		return set, fmt.Errorf("read stored variables: %w", err)
	}
	return set, nil
}

// Variables lists the stored and generated variables of the stacks that include selects, sorted by stack,
// previews last, and name.
func (m *Manager) Variables(ctx context.Context, include func(swarm.StackName, swarm.SourceID) bool) ([]control.Variable, error) {
	view, list := m.store.View(), []control.Variable{}
	for _, stored := range view.AllVariables() {
		if !include(stored.Stack, stored.Source) {
			continue
		}
		var record swarm.StackRecord
		if !stored.Preview {
			record, _ = view.Stack(stored.Stack)
		}
		described, err := m.describeVariables(ctx, stored, record)
		if err != nil {
			return nil, fmt.Errorf("list variables of %s: %w", stored.Stack, err)
		}
		list = append(list, described...)
	}
	for _, stored := range view.AllGenerated() {
		if !include(stored.Stack, stored.Source) {
			continue
		}
		described, err := m.describeGenerated(ctx, view, stored)
		if err != nil {
			return nil, fmt.Errorf("list variables of %s: %w", stored.Stack, err)
		}
		list = append(list, described...)
	}
	slices.SortFunc(list, func(a, b control.Variable) int {
		return cmp.Or(cmp.Compare(a.Stack, b.Stack), cmp.Compare(strconv.FormatBool(a.Preview), strconv.FormatBool(b.Preview)), cmp.Compare(a.Name, b.Name))
	})
	return list, nil
}

// describeVariables calls a value deployed if it is in both revisions that a rollout is between.
func (m *Manager) describeVariables(ctx context.Context, stored store.Variables, record swarm.StackRecord) (list []control.Variable, err error) {
	from, to := record.Healthy, status.Target(record)
	if from.Content == "" && !record.Rollout.Touched.IsZero() {
		from = record.Rollout.To
	}
	if record.Frozen() && to.Content != from.Content { // waits for `start` or `resume`
		to = from
	}
	set, setErr := m.variableSet(ctx, stored.Content)
	before, beforeErr := m.variableSet(ctx, from.Variables)
	after, afterErr := m.variableSet(ctx, to.Variables)
	stack, err := m.content(ctx, to.Content)
	undeployed := slices.Concat(set.Differences(before), set.Differences(after))
	for _, name := range slices.Sorted(maps.Keys(set.Values)) {
		value, used := set.Values[name], from.Uses.MayInclude(name)
		old, had := before.Values[name]
		list = append(list, control.Variable{
			Stack: string(stored.Stack), Name: name, Preview: stored.Preview, Changed: value.At, By: value.By,
			Exposed: value.Exposed || exposes(stack, name), Unused: isUnused(record, name),
			Deployed: used && !slices.Contains(undeployed, name), Outdated: used && had && old.Text != value.Text,
		})
	}
	return list, errors.Join(setErr, beforeErr, afterErr, err)
}

// isUnused reports whether neither the revision that runs nor the newest commit refers to a variable.
func isUnused(record swarm.StackRecord, variable string) bool {
	return !status.Target(record).Uses.MayInclude(variable) && !record.Head.Uses.MayInclude(variable)
}

// markVariables marks the current variables as live, and those that a rollback can restore.
func markVariables(live map[swarm.Digest]bool, view *store.View) {
	for _, stored := range view.AllVariables() {
		live[stored.Content] = true
	}
	for _, generated := range view.AllGenerated() {
		live[generated.Content] = true
	}
	for _, r := range view.Stacks() {
		for _, revision := range []swarm.Rendered{r.Head, r.Accepted, r.Healthy, r.Rollout.From, r.Rollout.To} {
			live[revision.Variables] = true
		}
		for _, ended := range r.History {
			live[ended.To.Variables] = true
		}
	}
}
