package api

import (
	"context"
	"time"

	"github.com/gitswarm/gitswarm/manager/api/access"
)

// WebSession is the value of the web UI's cookie.
type WebSession struct {
	Session string `json:"session" maxLength:"4096"`
}

func (s *Server) logIn(ctx context.Context, _ *none) (*body[WebSession], error) {
	caller := access.CallerOf(ctx)
	if caller.Session != 0 || len(access.TokenOf(s.tokens(), caller.Token).Hash) == 0 { // a session must not outlive its logout in another
		return nil, Invalid("only a user token can start a session", "create one with `gitswarm user add`")
	}
	session, err := s.logins.Start(caller.Token, caller.Name, time.Now())
	if err != nil {
		return nil, err
	}
	return answer(WebSession{session})
}

func (s *Server) logOut(ctx context.Context, in *struct{ Body WebSession }) (*body[Done], error) {
	visitor, err := s.logins.Visitor(in.Body.Session, time.Now())
	if err != nil {
		return nil, Invalid(err.Error(), "")
	}
	if err := s.Users.LogOut(ctx, visitor.Rules, visitor.Session); err != nil {
		return nil, err
	}
	return answer(Done{Text: "logged out"})
}
