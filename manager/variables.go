package manager

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/internal/control"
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
	current, err := m.variableSet(ctx, put.Previous)
	if err != nil {
		return "", err
	}
	next, err := m.nextVariables(ctx, record, current, request, by)
	if err != nil || next.Summary == "" {
		return "", err
	}
	if request.Revert && revisions.RolledBackVariables(record) { // a plain change would leave Healthy quarantined
		if err := m.rollBackTo(ctx, record, record.Healthy, consent{}, by); err != nil {
			return "", err
		}
		if m.store.View().Variables(record.Source, name, false) == record.Healthy.Variables {
			return next.Summary, nil
		}
	}
	if len(next.Values) > 0 || exists && !request.Preview && !record.Removing { // history needs the author even of an empty set
		data, err := codec.Encode(next)
		if err != nil {
			return "", err
		}
		if put.Content, err = m.blobs.PutSecret(ctx, data); err != nil {
			return "", err
		}
	}
	if put.Summary = next.Summary; request.Preview {
		put.Summary += " for previews"
	}
	return put.Summary, m.propose(ctx, m.store.Recorded(store.Command{By: by, PutVariables: &put}))
}

func (m *Manager) nextVariables(ctx context.Context, record swarm.StackRecord, current variables.Set, request control.VariablesRequest, by string) (variables.Set, error) {
	switch {
	case !request.Revert:
		next, err := current.Apply(request, by, m.now())
		if err != nil {
			return next, failure.Invalid(err.Error(), "")
		}
		return next, nil
	case request.Preview, request.Replace, len(request.Set)+len(request.Remove)+len(request.Expose) > 0:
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

// Variables lists the stored variables of the stacks that include selects, sorted by stack, previews
// last, and name.
func (m *Manager) Variables(ctx context.Context, include func(swarm.StackName, swarm.SourceID) bool) ([]control.Variable, error) {
	view, list := m.store.View(), []control.Variable{}
	for _, stored := range view.AllVariables() {
		if !include(stored.Stack, stored.Source) {
			continue
		}
		var running swarm.Rendered
		if record, _ := view.Stack(stored.Stack); !stored.Preview {
			running = status.Target(record)
			if record.Frozen() && running.Content != record.Healthy.Content { // waits for `start` or `resume`
				running = record.Healthy
			}
		}
		set, setErr := m.variableSet(ctx, stored.Content)
		deployed, deployedErr := m.variableSet(ctx, running.Variables)
		stack, err := m.content(ctx, running.Content)
		if err := errors.Join(setErr, deployedErr, err); err != nil {
			return nil, fmt.Errorf("list variables of %s: %w", stored.Stack, err)
		}
		for _, name := range slices.Sorted(maps.Keys(set.Values)) {
			value := set.Values[name]
			old, had := deployed.Values[name]
			list = append(list, control.Variable{
				Stack: string(stored.Stack), Name: name, Preview: stored.Preview, Changed: value.At, By: value.By,
				Exposed: value.Exposed || exposes(stack, name), Deployed: had && old.Text == value.Text,
			})
		}
	}
	return list, nil
}

// markVariables marks the current variables as live, and those that a rollback can restore.
func markVariables(live map[swarm.Digest]bool, view *store.View) {
	for _, stored := range view.AllVariables() {
		live[stored.Content] = true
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
