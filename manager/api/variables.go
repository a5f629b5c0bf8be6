package api

import (
	"cmp"
	"context"
	"fmt"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/control/backend"
	"github.com/gitswarm/gitswarm/internal/util/envfile"
	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxNamedVariables bounds the names in one warning.
const maxNamedVariables = 10

func (s *Server) variableRoutes(to router) {
	add(to, reading("list-variables", "/v1/variables", "List stored variables, without their values"), s.listVariables)
	add(to, reading("get-variable", "/v1/stacks/{stack}/variables/{name}", "Get the value of a stored or generated variable"), s.getVariable)
	change := acting("change-variables", "/v1/stacks/{stack}/variables", "Set or remove stored variables")
	change.MaxBodyBytes = maxSecretBody
	add(to, change, withChange(s, s.changeVariables))
}

func (s *Server) listVariables(ctx context.Context, in *struct {
	Stack  string `query:"stack" maxLength:"255" doc:"defaults to all stacks"`
	Public bool   `query:"public" doc:"include the values that a stack uses in public keys, such as image"`
}) (*body[[]Variable], error) {
	list, err := s.stacks().Variables(ctx, func(stack swarm.StackName, source swarm.SourceID) bool {
		return (in.Stack == "" || in.Stack == string(stack)) && access.CallerOf(ctx).Sees(source)
	})
	if err == nil && in.Public {
		err = addPublicValues(ctx, s.stacks(), list)
	}
	if err != nil {
		return nil, err
	}
	return answer(list)
}

// addPublicValues completes a list that is sorted by stack.
func addPublicValues(ctx context.Context, store backend.Stacks, list []Variable) (err error) {
	var values map[string]string
	for i, v := range list {
		if i == 0 || v.Stack != list[i-1].Stack {
			if values, err = store.ExposedVariables(ctx, swarm.StackName(v.Stack)); err != nil {
				return err
			}
		}
		if value, stored := values[v.Name]; stored && !v.Preview && value != envfile.StandIn(v.Name) {
			list[i].Public = &value
		}
	}
	return nil
}

// getVariable returns no value unless the read has been audited.
func (s *Server) getVariable(ctx context.Context, in *struct {
	Stack   string `path:"stack" maxLength:"255" pattern:"^[a-z0-9][a-z0-9_-]*$" patternDescription:"a stack name"`
	Name    string `path:"name" maxLength:"1020"`
	Preview bool   `query:"preview" doc:"get the value that is stored for the stack's previews instead"`
}) (*body[control.VariableValue], error) {
	stack := swarm.StackName(in.Stack)
	value, err := s.stacks().Variable(ctx, stack, in.Name, in.Preview)
	if err != nil {
		return nil, err
	}
	details := []string{"name=" + in.Name}
	if in.Preview {
		details = append(details, "preview=true")
	}
	if err := s.recordAudit(ctx, "get-variable", swarm.NewServiceID(stack, ""), details...); err != nil {
		return nil, fmt.Errorf("record the read in the audit log: %w", err)
	}
	return answer(control.VariableValue{Value: value})
}

// changeVariables lists the stack in its response only if there is a stack to wait for.
func (s *Server) changeVariables(ctx context.Context, in *struct {
	Stack string `path:"stack" maxLength:"255" pattern:"^[a-z0-9][a-z0-9_-]*$" patternDescription:"a stack name"`
	Body  VariablesRequest
}) (*body[Done], error) {
	if access.CallerOf(ctx).Source != "" { // a stack that does not exist yet could belong to any environment
		if _, err := s.stack(ctx, in.Stack); err != nil {
			return nil, err
		}
	}
	result, err := s.stacks().ChangeVariables(ctx, swarm.StackName(in.Stack), in.Body, access.By(ctx))
	if err != nil {
		return nil, err
	}
	done := Done{Text: in.Stack + ": " + cmp.Or(result.Summary, "no variables changed")}
	record, exists := s.View().Stack(swarm.StackName(in.Stack))
	// If the values run already, a wait could only report on a newer commit that does not.
	runsAlready := result.Summary == "" && !record.Frozen() && status.Target(record).Revision != record.Head.Revision
	if !in.Body.Preview && exists && !runsAlready {
		done.Stacks = []string{in.Stack}
	}
	var source swarm.Source
	for _, other := range s.View().Sources() {
		if other.ID == record.Source {
			source = other
		}
	}
	switch why, command := status.UndeployedVariables(record, source); {
	case in.Body.Preview:
		done.Text += "\nrunning previews keep their values until their next update"
	case !exists:
		done.Text += "\nthere is no stack " + in.Stack + " yet; it gets the variables when it is first deployed"
	case why != "":
		done.Text += "\n" + why + " → " + command
	case record.Suspended != "" || source.Suspended != "":
		done.Text += "\nthe stack is suspended; it gets the variables when it is resumed"
	}
	if len(in.Body.Generate) > 0 {
		done.Text += "\nonly variables that the Compose file declares under x-gitswarm.generate get a value"
	}
	done.Warnings = s.unusedWarnings(ctx, swarm.StackName(in.Stack), in.Body)
	for _, warning := range done.Warnings {
		done.Text += "\nwarning: " + warning
	}
	return answer(done)
}

// unusedWarnings names the variables of a request that reach no container.
func (s *Server) unusedWarnings(ctx context.Context, stack swarm.StackName, request VariablesRequest) []string {
	list, err := s.stacks().Variables(ctx, func(name swarm.StackName, _ swarm.SourceID) bool { return name == stack })
	var unused []string
	for _, v := range list {
		if _, set := request.Set[v.Name]; set && v.Unused && !request.Preview {
			unused = append(unused, v.Name)
		}
	}
	if err != nil || len(unused) == 0 { // the change is stored, so the request has not failed
		return nil
	}
	return []string{fmt.Sprintf("no service uses %s; pass a variable on in the Compose file, as in `environment: [%s]`",
		prose.List(unused, maxNamedVariables), unused[0])}
}

// variableWarnings names the variables that go back together with a commit.
func (s *Server) variableWarnings(ctx context.Context, served, accepted swarm.Rendered) []string {
	if served.Revision == accepted.Revision {
		return nil
	}
	return s.restoredValues(ctx, served, accepted)
}

// restoredValues names the variables for which the target of a rollback has other values.
func (s *Server) restoredValues(ctx context.Context, served, target swarm.Rendered) []string {
	names, err := s.stacks().ChangedVariables(ctx, served, target)
	if err != nil || len(names) == 0 { // a warning must not fail a rollback
		return nil
	}
	return []string{fmt.Sprintf("the rollback also restores the earlier values of %s; to change one again, run `gitswarm var set`",
		prose.List(names, maxNamedVariables))}
}
