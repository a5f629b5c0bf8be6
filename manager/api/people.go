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

	Force bool `json:"force,omitempty" doc:"trust addresses even if the provider may not have verified them"`
}

// trustPeople lets people in by what their provider says of them.
func (s *Server) trustPeople(ctx context.Context, in *struct{ Body peopleBody }) (*body[Token], error) {
	people, name, err := s.logins.Rule(in.Body.Kind, in.Body.Value)
	if err != nil {
		return nil, Invalid(err.Error(), "")
	}
	if people.Group == "" && !in.Body.Force && s.logins.MayNotVerifyEmail(ctx) {
		return nil, Conflict("Gitea and Forgejo report every address as verified, so any of their users could claim this one",
			"use `gitswarm user trust group ORGANIZATION --role ROLE`, or enable REGISTER_EMAIL_CONFIRM there and pass --force")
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
	who.Name, who.Until, who.Session = visitor.Name, visitor.Until, visitor.Session
	return who, nil
}
