package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

// Limits on tokens.
const (
	maxTokens    = 10_000
	longestToken = 2 * 365 * 24 * time.Hour
)

type tokenBody struct {
	Name   string `json:"name" minLength:"1" maxLength:"64" pattern:"^[^\\x00-\\x1f\\x7f]+$" doc:"name of the token's owner, shown in events"`
	Role   string `json:"role" enum:"viewer,ci,operator,admin"`
	Source string `json:"source,omitempty" maxLength:"255" doc:"restrict access to this source; only for the viewer and ci roles"`

	Environment string `json:"environment,omitempty" maxLength:"63" doc:"restrict access to this environment; not for the admin role"`

	Seconds int    `json:"seconds" minimum:"1" doc:"lifetime in seconds; at most two years"`
	Host    string `json:"host,omitempty" maxLength:"255" doc:"API address to use in the returned command"`
}

func (s *Server) tokenRoutes(to router) {
	add(to, reading("authority", "/v1/authority", "Get the cluster's root certificates; no token required"), s.authority)
	add(to, acting("log-in", "/v1/sessions", "Exchange a user token for a session of the web UI"), s.logIn)
	add(to, acting("log-out", "/v1/sessions/end", "End a session, with its streams, terminals and preview logins"), s.logOut)
	add(to, reading("list-tokens", "/v1/tokens", "List user tokens, without their secrets"), s.listTokens)
	add(to, acting("add-token", "/v1/tokens", "Create a user token; the secret is returned only in this response"), s.addToken)
	add(to, acting("trust-jobs", "/v1/tokens/jobs", "Allow a repository's CI jobs to authenticate with OIDC ID tokens"), s.trustJobs)
	add(to, acting("trust-people", "/v1/tokens/people", "Allow users to log in through the OpenID provider"), s.trustPeople)
	add(to, huma.Operation{
		OperationID: "remove-token", Method: http.MethodDelete, Path: "/v1/tokens/{token}",
		Summary: "Revoke a token", DefaultStatus: http.StatusOK,
	}, s.removeToken)
}

func tokenView(token swarm.UserToken, now time.Time) Token {
	return Token{
		ID: token.ID, Name: token.Name, Role: string(token.Role), Source: string(token.Source), Environment: token.Source.ScopedEnvironment(),
		Created: token.Created, Expires: token.Expires, Expired: token.Expired(now), Jobs: jobsView(token.Jobs), People: (*TrustedPeople)(token.People),
	}
}

func (s *Server) listTokens(context.Context, *none) (*body[[]Token], error) {
	views := []Token{}
	for _, token := range s.tokens() {
		views = append(views, tokenView(token, time.Now()))
	}
	slices.SortFunc(views, func(a, b Token) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID)) })
	return answer(views)
}

func (s *Server) addToken(ctx context.Context, in *struct{ Body tokenBody }) (*body[MadeToken], error) {
	r := in.Body
	life := time.Duration(r.Seconds) * time.Second
	if r.Seconds > int(longestToken/time.Second) {
		return nil, Invalid("a token's lifetime cannot exceed two years", "pass --expires 90d and create a new token when it expires")
	}
	scope, err := tokenScope(r.Source, r.Environment)
	if err != nil {
		return nil, err
	}
	text, id, hash := access.NewToken()
	now := time.Now().UTC().Truncate(time.Second)
	token := swarm.UserToken{
		ID: id, Name: r.Name, Role: swarm.UserRole(r.Role), Source: scope, Hash: hash, Created: now, Expires: now.Add(life),
	}
	if err := s.putToken(ctx, token); err != nil {
		return nil, err
	}
	made := MadeToken{Token: tokenView(token, now), Secret: text, Pin: s.newestPin()}
	made.Command = contextCommand(r.Host, made.Pin)
	if r.Host != "" && r.Host == s.cluster().Settings.API.Domain {
		made.Command = contextCommand(r.Host, "")
	}
	return answer(made)
}

// putToken keeps a new token if its role and source fit together.
func (s *Server) putToken(ctx context.Context, token swarm.UserToken) error {
	if len(s.tokens()) >= maxTokens {
		return Conflict(fmt.Sprintf("the limit of %d tokens has been reached", maxTokens), "run `gitswarm user ls` to find expired tokens and `gitswarm user rm` to remove them")
	}
	if err := s.checkTokenScope(ctx, token); err != nil {
		return err
	}
	return s.Users.PutToken(ctx, token, access.By(ctx))
}

// newestPin names the certificate authority by which users know the cluster.
func (s *Server) newestPin() string {
	if trusted := Pins(s.cluster().Authority.Trust); len(trusted) > 0 {
		return trusted[len(trusted)-1]
	}
	return ""
}

// contextCommand is what to type where a token is used.
func contextCommand(host, pin string) string {
	command := fmt.Sprintf("gitswarm context add NAME --host https://%s --token-file FILE", host)
	if pin != "" {
		command += " --ca-pin " + pin
	}
	return command
}

func (s *Server) removeToken(ctx context.Context, in *struct {
	Token string `path:"token" maxLength:"600" doc:"token ID, or token name if it is unique"`
}) (*body[Done], error) {
	var found []swarm.UserToken
	for _, token := range s.tokens() {
		if token.ID == in.Token {
			found = []swarm.UserToken{token}
			break
		}
		if token.Name == in.Token {
			found = append(found, token)
		}
	}
	switch len(found) {
	case 0:
		return nil, NotFound(fmt.Sprintf("token %q not found", in.Token), "run `gitswarm user ls` to list tokens")
	case 1:
	default:
		return nil, Conflict(fmt.Sprintf("%d tokens are named %s", len(found), in.Token), "use a token ID from `gitswarm user ls`")
	}
	if err := s.Users.DropToken(ctx, found[0].ID, access.By(ctx)); err != nil {
		return nil, err
	}
	return answer(Done{Text: fmt.Sprintf("revoked token %s of %s", found[0].ID, found[0].Name)})
}
