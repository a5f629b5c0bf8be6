package api

import (
	"context"
	"time"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

type peopleBody struct {
	Kind   string `json:"kind" enum:"email,domain,group"`
	Value  string `json:"value" minLength:"1" maxLength:"255" doc:"an email address (ana@example.org), a domain (example.org) or a group name as reported by the provider"`
	Role   string `json:"role" enum:"viewer,ci,operator,admin"`
	Source string `json:"source,omitempty" maxLength:"255" doc:"restrict access to this source; only for the viewer and ci roles"`

	Environment string `json:"environment,omitempty" maxLength:"63" doc:"restrict access to this environment; not for the admin role"`
}

// trustPeople lets people in by what their provider says of them.
func (s *Server) trustPeople(ctx context.Context, in *struct{ Body peopleBody }) (*body[Token], error) {
	people, name, err := s.logins.Rule(in.Body.Kind, in.Body.Value)
	if err != nil {
		return nil, Invalid(err.Error(), "")
	}
	scope, err := tokenScope(in.Body.Source, in.Body.Environment)
	if err != nil {
		return nil, err
	}
	for _, other := range s.tokens() {
		if other.People != nil && *other.People == *people && other.Source == scope {
			return nil, Conflict(other.Name+" is already trusted with role "+string(other.Role), "run `gitswarm user rm "+other.ID+"` to revoke it")
		}
	}
	_, id, _ := access.NewToken()
	token := swarm.UserToken{
		ID: id, Name: name, Role: swarm.UserRole(in.Body.Role), Source: scope, Created: time.Now().UTC().Truncate(time.Second), People: people,
	}
	if err := s.putToken(ctx, token); err != nil {
		return nil, err
	}
	return answer(tokenView(token, time.Now()))
}

// callerOfSession finds who has logged in to the web page.
func (s *Server) callerOfSession(text string) (access.Caller, error) {
	visitor, err := s.logins.Visitor(text, time.Now())
	if err != nil {
		return access.Caller{}, err
	}
	who := access.OfToken(visitor.Token)
	who.Name, who.Until = visitor.Name, visitor.Until
	return who, nil
}
