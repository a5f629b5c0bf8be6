package imageedit

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"

	"github.com/gitswarm/gitswarm/gitsync"
)

// sideEffects returns the services that the edits change although they are not targets. It fails if
// the edits break a stack.
func (e *Editor) sideEffects(ctx context.Context, edits map[string][]byte, targets []Target) ([]Change, error) {
	environments := gitsync.Environments(e.Files, e.Search.Path)
	if len(environments) < 2 {
		environments = []string{e.Search.Environment}
	}
	var all []Change
	for _, environment := range environments {
		stacks, err := e.discover(newOverlay(e.Tree, nil), environment)
		if err != nil {
			return nil, err
		}
		for _, found := range stacks {
			changes, err := e.compare(ctx, edits, stackKey{environment, found.Name})
			if err != nil {
				return nil, err
			}
			all = append(all, changes...)
		}
	}
	return slices.DeleteFunc(all, func(c Change) bool {
		return c.Environment == e.Search.Environment && slices.Contains(targets, Target{c.Stack, c.Service, c.New})
	}), nil
}

// compare returns the services of one stack that the edits change.
func (e *Editor) compare(ctx context.Context, edits map[string][]byte, key stackKey) ([]Change, error) {
	before, err := e.load(ctx, nil, key)
	if err != nil || before.problem != nil || !before.tree.readAny(edits) {
		return nil, err
	}
	after, err := e.load(ctx, edits, key)
	if err != nil {
		return nil, err
	}
	if after.problem != nil {
		return nil, fmt.Errorf("%w: the change would break stack %s in %s: %w",
			ErrNotEditable, key.name, cmp.Or(key.environment, "this repository"), after.problem)
	}
	var changes []Change
	for _, old := range before.loaded.Stack.Services {
		if step := old.PreStart; step != nil && before.image(step.Service) != after.image(step.Service) {
			continue // part of the change to its service
		}
		if now, _ := after.loaded.Stack.Service(old.Name); !reflect.DeepEqual(old, now) {
			changes = append(changes, Change{
				Environment: key.environment, Stack: key.name, Service: old.Name,
				Old: before.loaded.Hide(old.Task.Image), New: after.loaded.Hide(now.Task.Image),
			})
		}
	}
	return changes, nil
}
