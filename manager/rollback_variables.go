package manager

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/envfile"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/internal/variables"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// A value may have been replaced because it had leaked. A rollback to another commit therefore renders that commit
// with the current hidden values. One that would still bring back a replaced credential needs approval.

// renderTimeout is how long a rollback waits for its commit to be fetched and rendered.
const renderTimeout = 30 * time.Second

// replacedValues describes the variables of a rollback's target whose values have been out of service since.
type replacedValues struct {
	names           []string
	target, current variables.Set
	generated       map[string]string
}

func (r *renderer) replacedValues(ctx context.Context, view *store.View, record swarm.StackRecord, target swarm.Rendered) (v replacedValues, _ error) {
	if record.Preview != nil || target.Variables == record.Healthy.Variables {
		return v, nil
	}
	stored, storedErr := r.variableSet(ctx, view.Variables(record.Source, record.Name, false))
	generated, generatedErr := r.generatedSet(ctx, generatedOf(view, record.Name).Content)
	var targetErr, currentErr error
	v.target, targetErr = r.variableSet(ctx, target.Variables)
	v.current, currentErr = r.variableSet(ctx, record.Healthy.Variables)
	v.generated = generated.Texts()
	notStored := v.target.Differences(stored)
	v.names = slices.DeleteFunc(v.target.Differences(v.current), func(name string) bool {
		return !target.Uses.MayInclude(name) || !slices.Contains(notStored, name)
	})
	return v, errors.Join(storedErr, generatedErr, targetErr, currentErr)
}

func (v replacedValues) isCredential(name string) bool {
	old, current := v.target.Values[name], v.current.Values[name]
	sensitive := envfile.Sensitive(name, old.Text) || envfile.Sensitive(name, current.Text)
	return v.generated[name] != "" || sensitive && !current.Exposed
}

// askForRevivedValues requires approval for each replaced credential that a rollback would bring back.
func (r *renderer) askForRevivedValues(ctx context.Context, view *store.View, c *candidate) error {
	replaced, err := r.replacedValues(ctx, view, c.record, c.head)
	var risks []swarm.Risk
	for _, name := range replaced.names {
		hadValue := replaced.target.Values[name].Text != "" || replaced.generated[name] != ""
		if hadValue && replaced.isCredential(name) {
			text := fmt.Sprintf("variable %s would get back a value that has been replaced", name)
			risks = append(risks, swarm.Risk{Code: swarm.RiskRevivedValue, Data: name, Text: text})
		}
	}
	c.ask("", risks...)
	return err
}

// withCurrentValues returns the target of a rollback with the current credentials, or with all current hidden values.
// It returns the target as it is if the rollback is one of variables alone, or if the commit cannot be rendered.
func (r *renderer) withCurrentValues(ctx context.Context, record swarm.StackRecord, target swarm.Rendered, allHidden bool) (swarm.Rendered, error) {
	if target.Revision == revisions.Base(record).Revision || !r.store.Speaks(swarm.DefaultsLevel) {
		return target, nil
	}
	view := r.store.View()
	replaced, err := r.replacedValues(ctx, view, record, target)
	if err != nil || len(replaced.names) == 0 {
		return target, err
	}
	earlier, earlierErr := r.content(ctx, target.Content)
	healthy, healthyErr := r.content(ctx, record.Healthy.Content)
	if err := errors.Join(earlierErr, healthyErr); err != nil {
		return target, err
	}
	values := map[string]variables.Value{}
	maps.Copy(values, replaced.target.Values)
	for _, name := range replaced.names {
		current, exists := replaced.current.Values[name]
		hidden := !current.Exposed && !exposes(earlier, name) && !exposes(healthy, name)
		if exists && hidden && (allHidden || replaced.isCredential(name)) {
			values[name] = current
		}
	}
	set := replaced.target.With(values, "", r.now())
	if set.Summary == "" {
		return target, nil
	}
	next, err := r.renderWith(ctx, view, record, target, earlier, set)
	if err != nil {
		r.log.Warn("a rollback cannot keep the current variables", "stack", record.Name, "err", err)
		return target, ctx.Err()
	}
	return next, nil
}

// renderWith renders a retained revision again with other variables, and with the images that it had.
func (r *renderer) renderWith(
	ctx context.Context, view *store.View, record swarm.StackRecord, revision swarm.Rendered, was *swarm.Stack, set variables.Set,
) (_ swarm.Rendered, err error) {
	ctx, cancel := context.WithTimeout(ctx, renderTimeout)
	defer cancel()
	source, watched := view.Source(record.Source)
	if !watched {
		return revision, errors.New("the stack has no source")
	}
	if revision.Variables, err = r.putVariableSet(ctx, set); err != nil {
		return revision, err
	}
	c, _, err := r.renderEarlier(ctx, view, source, record, revision.Revision, func(c *candidate) {
		c.head.Variables, c.pins = revision.Variables, slices.Insert(c.pins, 0, was)
	})
	sameImage := func(a, b swarm.Service) bool { return a.Name == b.Name && a.Image.Manifest == b.Image.Manifest }
	switch {
	case err != nil:
		return revision, err
	case c.stack == nil:
		return revision, errors.New(c.problem.Text)
	case c.head.Unbuilt || len(c.generation.added) > 0 || !slices.EqualFunc(c.stack.Services, was.Services, sameImage):
		return revision, errors.New("they need other images or generated values")
	case c.head.Content == record.Accepted.Content:
		return revision, errors.New("nothing else would be rolled back")
	}
	revision.Content, revision.Uses = c.head.Content, c.head.Uses
	return revision, nil
}

// ChangedVariables returns the variables that a revision uses, and for which another one has other values.
func (m *Manager) ChangedVariables(ctx context.Context, from, to swarm.Rendered) ([]string, error) {
	before, beforeErr := m.variableSet(ctx, from.Variables)
	after, afterErr := m.variableSet(ctx, to.Variables)
	unused := func(name string) bool { return !to.Uses.MayInclude(name) }
	return slices.DeleteFunc(before.Differences(after), unused), errors.Join(beforeErr, afterErr)
}
