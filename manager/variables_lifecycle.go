package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/internal/backuptarget"
	"github.com/gitswarm/gitswarm/manager/internal/variables"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// generatedOf returns the record of the generated variables of a stack, which need not exist.
func generatedOf(view *store.View, name swarm.StackName) store.Generated {
	record, _ := view.Stack(name)
	return view.Generated(record.Of(), name, cmp.Or(record.Preview, &swarm.Preview{}).Name)
}

// removeGenerated deletes generated values. The summary is for the event.
func (s *clusterState) removeGenerated(ctx context.Context, view *store.View, record store.Generated, rest variables.Generated, summary, by string) (err error) {
	if record.Content, err = s.putGenerated(ctx, rest); err != nil {
		return err
	}
	return s.propose(ctx, store.Command{By: by, PutGenerated: &store.PutGenerated{Next: record, Seen: view.Index(), Summary: summary}})
}

// changeGenerated carries out what a request means for generated values, and returns the rest of it. A
// name in Remove refers to the stored variable if there is one, and otherwise to the generated value.
func (m *Manager) changeGenerated(
	ctx context.Context, view *store.View, stack swarm.StackName, set variables.Set, request control.VariablesRequest, by string,
) (rest control.VariablesRequest, summary string, _ error) {
	stored := generatedOf(view, stack)
	generated, err := m.generatedSet(ctx, stored.Content)
	if err != nil || request.Preview || request.Revert {
		return request, "", err
	}
	record, exists := view.Stack(stack)
	rest, removed, err := generated.Split(request, set, exists && !record.Removing)
	if err == nil && len(removed) > 0 { // the request must not fail halfway
		_, err = set.Apply(rest, by, m.now())
	}
	if err != nil {
		return rest, "", failure.Invalid(err.Error(), "")
	}
	if len(removed) == 0 {
		return rest, "", nil
	}
	summary = "removed generated " + variables.List(removed)
	maps.DeleteFunc(generated, func(name string, _ variables.GeneratedValue) bool { return slices.Contains(removed, name) })
	return rest, summary, m.removeGenerated(ctx, view, stored, generated, summary, by)
}

// purgeGenerated deletes the generated values of a stack that was removed for good, unless it has data left.
func (m *Manager) purgeGenerated(ctx context.Context, stack swarm.StackName, by string) error {
	view := m.store.View()
	if stored := generatedOf(view, stack); stored.Content != "" && !protectsData(view, stored) {
		return m.removeGenerated(ctx, view, stored, nil, "deleted the generated variables", by)
	}
	return nil
}

// describeGenerated lists the generated values of a stack that no stored variable overrides.
func (m *Manager) describeGenerated(ctx context.Context, view *store.View, stored store.Generated) (list []control.Variable, _ error) {
	record, _ := view.Stack(stored.Stack)
	generated, generatedErr := m.generatedSet(ctx, stored.Content)
	set, setErr := m.variableSet(ctx, overridesOf(view, record.Of(), stored))
	running, err := m.variableSet(ctx, status.Target(record).Variables)
	for _, name := range slices.Sorted(maps.Keys(generated.Texts())) {
		if _, overridden := set.Values[name]; overridden {
			continue
		}
		value := generated[name]
		_, outdated := running.Values[name]
		used := record.Healthy.Content != "" && record.Healthy.Uses.MayInclude(name)
		list = append(list, control.Variable{
			Stack: string(stored.Stack), Name: name, Changed: value.At, Generated: true,
			Unused: value.Undeclared, Deployed: used && !outdated && !value.Undeclared, Outdated: used && outdated,
		})
	}
	return list, errors.Join(generatedErr, setErr, err)
}

// Variable returns the stored or generated value that a stack gets, or with preview, the stored one of
// its previews.
func (m *Manager) Variable(ctx context.Context, stack swarm.StackName, name string, preview bool) (string, error) {
	view := m.store.View()
	record, _ := view.Stack(stack)
	stored := generatedOf(view, stack)
	digest := overridesOf(view, record.Of(), stored)
	if preview {
		stored.Content, digest = "", view.Variables(record.Of(), stack, true)
	}
	generated, generatedErr := m.generatedSet(ctx, stored.Content)
	set, err := m.variableSet(ctx, digest)
	if err := errors.Join(generatedErr, err); err != nil {
		return "", err
	}
	value, found := generated.Lookup(set, name)
	if !found { // the name is not quoted, because it may be a misplaced value
		return "", failure.NotFound(fmt.Sprintf("stack %s has no such variable", stack), "run `gitswarm var ls` to list the variables")
	}
	return value, nil
}

// protectsData reports whether a stack has data or backups that its generated values may be needed for.
func protectsData(view *store.View, stored store.Generated) bool {
	volumes := slices.Concat(view.VolumesOwnedBy(stored.Stack), volumesOnDisk(view, stored.Stack))
	return stored.HostData || view.Keyspace(stored.Stack).KeyCount() > 0 ||
		slices.ContainsFunc(volumes, func(v swarm.KeptVolume) bool { return v.Dropped.IsZero() }) ||
		slices.ContainsFunc(backuptarget.BackedUp(view), func(id swarm.VolumeID) bool { return view.VolumeOwner(id) == stored.Stack })
}

// countNeededValues returns the number of generated values that existing data may depend on.
func (s *clusterState) countNeededValues(ctx context.Context, view *store.View) (n int, _ error) {
	for _, stored := range view.AllGenerated() {
		generated, err := s.generatedSet(ctx, stored.Content)
		if err != nil {
			return 0, err
		}
		if protectsData(view, stored) {
			n += len(generated.Texts())
		}
	}
	return n, nil
}

// expireGenerated deletes the generated values of stacks that have been gone for swarm.VolumeKept, along
// with their data and backups. The delay covers deleted volumes, which can be brought back for a while.
func (s *clusterState) expireGenerated(ctx context.Context) error {
	view, now := s.store.View(), s.store.Now()
	for _, stored := range view.AllGenerated() {
		_, exists := view.Stack(stored.Stack)
		update := &store.PutGenerated{Next: stored, Seen: view.Index()}
		switch needed := exists || protectsData(view, stored); {
		case needed && !stored.Orphan.IsZero():
			update.Next.Orphan = time.Time{}
		case !needed && stored.Orphan.IsZero():
			update.Next.Orphan = now
		case !needed && now.Sub(stored.Orphan) >= swarm.VolumeKept:
			update.Next.Content, update.Summary = "", "deleted the generated variables, because the stack and its data are gone"
		default:
			continue
		}
		if err := s.propose(ctx, store.Command{PutGenerated: update}); err != nil && !errors.Is(err, store.ErrStale) {
			return fmt.Errorf("expire the generated variables of %s: %w", stored.Stack, err)
		}
	}
	return nil
}
