package fakecluster

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/swarm"
)

// Variables lists the variables that were set, in that order.
func (c manager) Variables(_ context.Context, include func(swarm.StackName, swarm.SourceID) bool) ([]api.Variable, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(append([]api.Variable{}, c.variables...), func(v api.Variable) bool {
		return !include(swarm.StackName(v.Stack), source)
	}), nil
}

// ExposedVariables returns nothing, because the fake cluster keeps no values.
func (manager) ExposedVariables(context.Context, swarm.StackName) (values map[string]string, err error) {
	return values, nil
}

// ChangeVariables sets and removes variables. It starts no rollout.
func (c manager) ChangeVariables(_ context.Context, stack swarm.StackName, request api.VariablesRequest, by string) (api.VariablesResult, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.variables = slices.DeleteFunc(c.variables, func(v api.Variable) bool {
		_, set := request.Set[v.Name]
		return v.Stack == string(stack) && v.Preview == request.Preview && (set || slices.Contains(request.Remove, v.Name))
	})
	for _, name := range slices.Sorted(maps.Keys(request.Set)) {
		c.variables = append(c.variables, api.Variable{
			Stack: string(stack), Name: name, Preview: request.Preview, Deployed: !request.Preview, Changed: time.Now(), By: by,
		})
	}
	return api.VariablesResult{Summary: "variables changed"}, nil
}
