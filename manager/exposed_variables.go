package manager

import (
	"context"
	"errors"

	"github.com/gitswarm/gitswarm/internal/util/envfile"
	"github.com/gitswarm/gitswarm/swarm"
)

// ExposedVariables returns the stored variables of a stack as its viewers may know them: with the
// values that it uses in public keys, such as image, and with envfile.StandIn for all others.
func (m *Manager) ExposedVariables(ctx context.Context, name swarm.StackName) (map[string]string, error) {
	view := m.store.View()
	record, _ := view.Stack(name)
	set, setErr := m.variableSet(ctx, view.Variables(record.Source, name, false))
	accepted, acceptedErr := m.content(ctx, record.Accepted.Content)
	newest, newestErr := m.content(ctx, record.Head.Content)
	values := map[string]string{}
	for name, value := range set.Values {
		values[name] = envfile.StandIn(name)
		if (exposes(accepted, name) || exposes(newest, name)) && set.Public(name, true) {
			values[name] = value.Text
		}
	}
	return values, errors.Join(setErr, acceptedErr, newestErr)
}
