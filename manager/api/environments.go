package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func documentEnvironmentFilter(document *huma.OpenAPI) {
	for path, item := range document.Paths {
		if FiltersByEnvironment(http.MethodGet, path) {
			item.Get.Parameters = append(item.Get.Parameters, &huma.Param{
				Name: EnvironmentFilter, In: "query", Description: "include only this environment", Schema: &huma.Schema{Type: huma.TypeString},
			})
		}
	}
}

// scopeFunc implements access.Scope.
type scopeFunc func(swarm.SourceID) bool

func (f scopeFunc) Contains(id swarm.SourceID) bool { return f(id) }

// serveScoped serves an authorized request on this node, limited to the environment of the caller's
// token and to the one that the request asks for.
func (s *Server) serveScoped(w http.ResponseWriter, r *http.Request) {
	caller := access.CallerOf(r.Context())
	if name := caller.Source.ScopedEnvironment(); name != "" && s.View != nil {
		caller.Scope = scopeFunc(func(id swarm.SourceID) bool { return s.environmentOf(id) == name })
		r = r.WithContext(access.WithCaller(r.Context(), caller))
	}
	query := r.URL.Query()
	if name := query.Get(EnvironmentFilter); name != "" && s.View != nil && FiltersByEnvironment(r.Method, r.URL.Path) {
		sources, err := status.SourcesIn(s.sources(r.Context()), name)
		if err != nil {
			failure.Refuse(w, NotFound(err.Error(), ""))
			return
		}
		narrowed := caller
		narrowed.Source, narrowed.Scope = swarm.EnvironmentScope(name), scopeFunc(func(id swarm.SourceID) bool {
			return caller.Sees(id) && slices.ContainsFunc(sources, func(source Source) bool { return source.ID == string(id) })
		})
		query.Del(EnvironmentFilter)
		r = r.Clone(access.WithCaller(r.Context(), narrowed))
		r.URL.RawQuery = query.Encode()
	}
	s.registerRoutes()
	s.mux.ServeHTTP(w, r)
}

func (s *Server) environmentOf(id swarm.SourceID) string {
	return Snapshot{Sources: s.View().Sources()}.EnvironmentOf(id)
}

// withEnvironment adds the current environment of an event's stack or source.
func (s *Server) withEnvironment(event Event, about swarm.SourceID) Event {
	view := s.View()
	record, _ := view.Stack(swarm.StackName(event.Stack))
	for _, source := range view.Sources() {
		named := source.ID == about || about == "" && legacyEventNames(event, source.ID)
		if source.ID == record.Of() || event.Stack == "" && named {
			event.Environment = source.EnvironmentName()
		}
	}
	return event
}

// legacyEventNames reads the source of an event from before swarm.ChangeLevel, which has it only in its text.
func legacyEventNames(event Event, source swarm.SourceID) bool {
	return (event.Kind == "source" || event.Kind == "audit") && strings.Contains(event.Text, string(source))
}

// tokenScope returns the UserToken.Source for the fields of a request.
func tokenScope(source, environment string) (swarm.SourceID, error) {
	switch {
	case environment == "":
		return swarm.SourceID(source), nil
	case source != "":
		return "", Invalid("a role cannot be limited to both a source and an environment", "pass either --source or --env")
	}
	return swarm.EnvironmentScope(strings.ToLower(environment)), nil
}

// checkTokenScope checks that what a new token is limited to exists, and suits its role.
func (s *Server) checkTokenScope(ctx context.Context, token swarm.UserToken) error {
	name := token.Source.ScopedEnvironment()
	switch {
	case token.Source == "":
		return nil
	case name == "" && token.Role != swarm.UserCI && token.Role != swarm.UserViewer:
		return Invalid("a token restricted to one source must have role viewer or ci", "omit --source, or pass --role ci")
	case name == "":
		_, err := s.source(ctx, string(token.Source))
		return err
	case token.Role == swarm.UserAdmin:
		return Invalid("role admin manages the whole cluster and cannot be limited to an environment", "pass --role operator")
	}
	sources, err := status.SourcesIn(s.sources(ctx), name)
	if err != nil {
		return NotFound(err.Error(), "")
	}
	if sources[0].Environment == "" { // the token would otherwise cover every unnamed source that is added later
		return NotFound("no source has an environment named "+name, "list its stacks under `environments:` in gitswarm.yaml")
	}
	return nil
}

// selectSource returns the named source, or else the only one that a limited caller can access.
func (s *Server) selectSource(ctx context.Context, named string) (swarm.SourceID, error) {
	caller, source := access.CallerOf(ctx), swarm.SourceID(named)
	if source == "" {
		source = caller.Source
	}
	if named == "" && source.ScopedEnvironment() != "" {
		sources := s.sources(ctx)
		if len(sources) != 1 {
			return "", Conflict(fmt.Sprintf("%s has %d sources", caller.Restriction(), len(sources)), "select one with --source")
		}
		source = swarm.SourceID(sources[0].ID)
	}
	if !caller.Sees(source) {
		return "", Fail(http.StatusForbidden, fmt.Sprintf("token %s is restricted to %s", caller.Name, caller.Restriction()), "omit --source")
	}
	return source, nil
}

// checkStackScope fails if the caller is limited and the stack is not one of its own.
func (s *Server) checkStackScope(ctx context.Context, stack swarm.StackName) (err error) {
	if access.CallerOf(ctx).Source != "" {
		_, err = s.stack(ctx, string(stack))
	}
	return err
}

// checkPlanScope fails unless a limited caller can access every stack that a plan approves. Such a
// caller cannot approve by commit, because environments share commits.
func (s *Server) checkPlanScope(ctx context.Context, plan string) error {
	caller := access.CallerOf(ctx)
	if caller.Source == "" {
		return nil
	}
	own, foreign := false, false
	for _, r := range s.View().Stacks() {
		if _, switches := control.FindSwitch(r, plan); switches || r.Problem != nil && r.Problem.Plan == plan || r.Reread != nil && r.Reread.Plan == plan {
			own, foreign = own || caller.Sees(r.Of()), foreign || !caller.Sees(r.Of())
		}
	}
	switch {
	case !own && !foreign && s.showedPlan(caller.Source, plan): // the manager explains what superseded it
	case !own:
		return NotFound(fmt.Sprintf("plan %q not found in %s", plan, caller.Restriction()), "run `gitswarm status` to see pending plans")
	case foreign:
		return Fail(http.StatusForbidden, "plan "+plan+" also changes stacks outside "+caller.Restriction(), "ask a cluster-wide operator to approve it")
	}
	return nil
}

// showedPlan reports whether one of a source's latest changes has waited for a plan.
func (s *Server) showedPlan(source swarm.SourceID, plan string) bool {
	showed := func(part *changelog.Part) bool { _, found := part.Unapproved(plan); return found }
	for change := range records(s.View()).RecentChanges() {
		if change.Source == source && slices.ContainsFunc(change.Parts, showed) {
			return true
		}
	}
	return false
}

// imageScope returns the source that the stack of a pushed image must belong to, or "" for any.
func (s *Server) imageScope(ctx context.Context, image string) swarm.SourceID {
	caller := access.CallerOf(ctx)
	stack, _, _ := strings.Cut(strings.TrimPrefix(image, swarm.ClusterRegistry+"/"), "/")
	if record, _ := s.View().Stack(swarm.StackName(stack)); caller.Source != "" && caller.Sees(record.Source) {
		return record.Source
	}
	return caller.Source
}
