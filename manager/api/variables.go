package api

import (
	"cmp"
	"context"
	"slices"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/internal/control"
	"github.com/gitswarm/gitswarm/swarm"
)

type (
	// Variable describes a stored variable without its value.
	Variable = control.Variable
	// VariablesRequest changes the stored variables of a stack.
	VariablesRequest = control.VariablesRequest
	// VariablesResult is the result of a VariablesRequest.
	VariablesResult = control.VariablesResult
)

// variableStore is an optional extension of Stacks.
type variableStore interface {
	Variables(ctx context.Context, include func(swarm.StackName, swarm.SourceID) bool) ([]Variable, error)
	ChangeVariables(ctx context.Context, stack swarm.StackName, request VariablesRequest, by string) (VariablesResult, error)
}

func (s *Server) variableRoutes(to router) {
	add(to, reading("list-variables", "/v1/variables", "List stored variables, without their values"), s.listVariables)
	change := acting("change-variables", "/v1/stacks/{stack}/variables", "Set or remove stored variables")
	change.MaxBodyBytes = maxSecretBody
	add(to, change, s.changeVariables)
}

func (s *Server) listVariables(ctx context.Context, in *struct {
	Stack string `query:"stack" maxLength:"255" doc:"defaults to all stacks"`
}) (*body[[]Variable], error) {
	store, ok := s.Stacks.(variableStore)
	if !ok {
		return answer([]Variable{})
	}
	list, err := store.Variables(ctx, func(stack swarm.StackName, source swarm.SourceID) bool {
		return (in.Stack == "" || in.Stack == string(stack)) && access.CallerOf(ctx).Sees(source)
	})
	if err != nil {
		return nil, err
	}
	return answer(list)
}

// changeVariables lists the stack in its response only if there is a rollout to wait for.
func (s *Server) changeVariables(ctx context.Context, in *struct {
	Stack string `path:"stack" maxLength:"255" pattern:"^[a-z0-9][a-z0-9_-]*$" patternDescription:"a stack name"`
	Body  VariablesRequest
}) (*body[Done], error) {
	if access.CallerOf(ctx).Source != "" { // a stack that does not exist yet could belong to any environment
		if _, err := s.stack(ctx, in.Stack); err != nil {
			return nil, err
		}
	}
	store, ok := s.Stacks.(variableStore)
	if !ok {
		return nil, Conflict("this manager does not store variables", "")
	}
	result, err := store.ChangeVariables(ctx, swarm.StackName(in.Stack), in.Body, access.By(ctx))
	if err != nil {
		return nil, err
	}
	done := Done{Text: in.Stack + ": " + cmp.Or(result.Summary, "no variables changed")}
	record, exists := s.View().Stack(swarm.StackName(in.Stack))
	sources := s.View().Sources()
	source := slices.IndexFunc(sources, func(source swarm.Source) bool { return source.ID == record.Source })
	switch {
	case in.Body.Preview:
		done.Text += "\nrunning previews keep their values until their next update"
	case !exists:
		done.Text += "\nthere is no stack " + in.Stack + " yet; it gets the variables when it is first deployed"
	case record.Applied.Local():
		done.Text += "\nrun `gitswarm up` to deploy them"
	case record.Applied != nil || source < 0:
		done.Text += "\nthe stack does not follow git; it gets the variables with its next deployment"
	case record.Suspended != "" || sources[source].Suspended != "":
		done.Text += "\nthe stack is suspended; it gets the variables when it is resumed"
		fallthrough
	default:
		done.Stacks = []string{in.Stack}
	}
	return answer(done)
}
