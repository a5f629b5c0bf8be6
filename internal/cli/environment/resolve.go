// Package environment implements --env. It translates an environment's name into the source IDs and
// stack names that commands and the API work with. It does not enforce access; the API does.
package environment

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/separation"
	"github.com/gitswarm/gitswarm/manager/status"
)

// Environment is an environment as a cluster runs it.
type Environment struct {
	Name    string
	Sources []status.Source
	Stacks  []status.Stack
	Cluster status.Status // everything that the caller may see
}

// Load looks up an environment in the cluster.
func Load(ctx context.Context, a *cli.App, name string) (e Environment, err error) {
	e.Name = strings.ToLower(name)
	if err := a.Get(ctx, "/v1/status", nil, &e.Cluster); err != nil {
		return e, err
	}
	if e.Cluster.Machine != nil {
		return e, fmt.Errorf("look up environment %s: %s", name, e.Cluster.Machine.Text)
	}
	e.Sources, err = status.SourcesIn(e.Cluster.Sources, name)
	for _, stack := range slices.Concat(e.Cluster.Stacks, e.Cluster.Previews) {
		if e.has(stack.Source) || stack.Preview != nil && e.has(stack.Preview.Source) {
			e.Stacks = append(e.Stacks, stack)
		}
	}
	return e, err
}

func (e Environment) has(source string) bool {
	return slices.ContainsFunc(e.Sources, func(s status.Source) bool { return s.ID == source })
}

// Source returns the environment's source with the given ID, or its only one if id is empty.
func (e Environment) Source(id string) (status.Source, error) {
	var choices []string
	for _, source := range e.Sources {
		if source.ID == id || id == "" && len(e.Sources) == 1 {
			return source, nil
		}
		choices = append(choices, source.ID+" ("+source.URL+")")
	}
	if id != "" {
		return status.Source{}, fmt.Errorf("source %s is not in environment %s; pass only one of them", id, e.Name)
	}
	return status.Source{}, fmt.Errorf("environment %s has %d sources; select one by its ID: %s", e.Name, len(choices), strings.Join(choices, ", "))
}

// Stack returns the stack that a name means in the environment. Stack names are unique in a cluster,
// so shop usually runs as shop-staging. The first rule that matches anything must match one stack.
func (e Environment) Stack(name string) (status.Stack, error) {
	qualified := separation.StackNames(name, e.Name)
	for _, matches := range []func(status.Stack) bool{
		func(s status.Stack) bool { return s.Name == name },
		func(s status.Stack) bool { return slices.Contains(qualified, s.Name) },
		func(s status.Stack) bool { return s.Preview == nil && path.Base(s.Path) == name },
		e.counterpartOf(name),
	} {
		switch found := filter(e.Stacks, matches); {
		case len(found) == 1:
			return found[0], nil
		case len(found) > 1:
			return status.Stack{}, fmt.Errorf("stack %q is ambiguous in environment %s; use one of: %s", name, e.Name, names(found))
		}
	}
	return status.Stack{}, fmt.Errorf("stack %q not found in environment %s; its stacks: %s", name, e.Name, names(e.Stacks))
}

// counterpartOf matches the stacks from the same repository and directory as the named stack of
// another environment. It matches none if that environment runs several stacks from the directory.
func (e Environment) counterpartOf(name string) func(status.Stack) bool {
	urls := map[string]string{}
	for _, source := range e.Cluster.Sources {
		urls[source.ID] = source.URL
	}
	for _, other := range filter(e.Cluster.Stacks, func(s status.Stack) bool { return s.Name == name }) {
		if len(filter(e.Cluster.Stacks, func(s status.Stack) bool { return s.Source == other.Source && s.Path == other.Path })) == 1 {
			return func(s status.Stack) bool {
				return s.Preview == nil && s.Path == other.Path && urls[s.Source] == urls[other.Source]
			}
		}
	}
	return func(status.Stack) bool { return false }
}

// target replaces the stack at the start of an argument such as shop/web=3.
func (e Environment) target(arg string) (string, error) {
	end := strings.IndexAny(arg+"/", "/:")
	stack, err := e.Stack(arg[:end])
	return stack.Name + arg[end:], err
}

func filter(stacks []status.Stack, keep func(status.Stack) bool) []status.Stack {
	return slices.DeleteFunc(slices.Clone(stacks), func(s status.Stack) bool { return !keep(s) })
}

func names(stacks []status.Stack) string {
	var all []string
	for _, stack := range stacks {
		all = append(all, stack.Name)
	}
	return cli.OrDash(cli.FirstLine([]byte(strings.Join(all, ", "))))
}
