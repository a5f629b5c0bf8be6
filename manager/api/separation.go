package api

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/separation"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

// scopeNamed returns the environment of a name, which need not have a source yet.
func (s *Server) scopeNamed(environment string) swarm.Scope {
	return s.cluster().Settings.HomeAmong(s.View().Sources()).ScopeOf(swarm.Source{ID: "-", Environment: environment})
}

// ownName returns the cluster's name for NAME or NAME@ENVIRONMENT.
func (s *Server) ownName(given string) string {
	name, environment := swarm.SplitEnvironment(given)
	return s.scopeNamed(environment).Own(name)
}

// nameToChange is ownName for a request that creates or changes a network, volume, secret or config. It refuses
// a name that would affect another environment than the caller may expect.
func (s *Server) nameToChange(ctx context.Context, rule, given string) (string, error) {
	name, environment := swarm.SplitEnvironment(given)
	scope, noun := s.scopeNamed(environment), separation.Noun(rule)
	if environment == "" {
		isProduction := func(source swarm.Source) bool { return source.EnvironmentName() == swarm.Production }
		if scope.Name != swarm.Production && slices.ContainsFunc(s.View().Sources(), isProduction) {
			return "", Invalid(fmt.Sprintf("the %s needs an environment, because the cluster's first one is %s", noun, scope.Name), "pass --env")
		}
		return name, nil
	}
	if strings.Trim(scope.Name, "abcdefghijklmnopqrstuvwxyz0123456789_-") != "" {
		return "", Invalid(fmt.Sprintf("invalid environment %.80q", environment), "use its name from gitswarm.yaml")
	}
	if resource, shared := scope.Shared(s.View().Grants(), rule, name); shared && !scope.Home {
		grant := swarm.Grant{Stack: swarm.StackName(scope.Name), Rule: rule, Value: resource}
		return "", Conflict(fmt.Sprintf("%s uses the shared %s %s", scope.Name, noun, resource),
			"omit --env to change that one, or first run `"+grant.RevokeCommand()+"`")
	}
	if s.cluster().Settings.Home.Name == "" {
		if _, err := s.Upkeep.Configure(ctx, Change{PinHome: true}, access.By(ctx)); err != nil {
			return "", err
		}
	}
	return scope.Own(name), nil
}

// stacksIn returns the names of an environment's stacks, without previews.
func (s *Server) stacksIn(environment string) (names []string) {
	view := s.View()
	home := s.cluster().Settings.HomeAmong(view.Sources())
	for _, source := range view.Sources() {
		for _, record := range view.Stacks() {
			if record.Source == source.ID && record.Preview == nil && home.ScopeOf(source).Name == environment {
				names = append(names, string(record.Name))
			}
		}
	}
	return names
}

// keepUntilApplied names what a revocation does not reach, because the cluster does not render it again by itself.
func (s *Server) keepUntilApplied(grant swarm.Grant) (warnings []string) {
	view := s.View()
	home := s.cluster().Settings.HomeAmong(view.Sources())
	for _, source := range view.Sources() {
		for _, record := range view.Stacks() {
			switch {
			case record.Of() != source.ID || home.ScopeOf(source).Name != string(grant.Stack):
			case record.Preview != nil && (grant.Rule == swarm.ShareSecret || grant.Rule == swarm.ShareConfig):
				name := record.Preview.Name
				warnings = append(warnings, "preview "+name+" keeps it, if it has it, until its next commit; to remove the preview, run `gitswarm preview rm "+name+"`")
			case record.Preview == nil && (record.Applied != nil || record.Frozen() || record.Rollout.Phase == swarm.PhasePaused):
				warnings = append(warnings, "stack "+string(record.Name)+" keeps it, if it has it, until it follows git again")
			}
		}
	}
	return slices.Compact(warnings)
}
