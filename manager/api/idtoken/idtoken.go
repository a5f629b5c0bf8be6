// Package idtoken verifies OpenID Connect (OIDC) ID tokens against the signing keys that their
// issuer publishes. It handles the ID tokens of both CI jobs and user logins. For a CI job, it also
// finds the user token that holds the matching trust rule.
//
// The package contacts only the issuers that are named in a trust rule or in the cluster settings.
// It makes no authorization decisions.
package idtoken

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/gitswarm/gitswarm/swarm"
)

// Checker verifies ID tokens and caches each issuer's signing keys.
type Checker struct {
	Client http.RoundTripper // optional: transport for requests to issuers
	Log    *slog.Logger      // required

	mu     sync.Mutex
	forges map[string]*forge // by issuer
}

// Is reports whether text looks like an ID token (a JWT) rather than a user token.
func Is(text string) bool { return strings.Count(text, ".") == 2 }

// Find verifies a CI job's ID token and returns the user token whose trust rule matches the job.
// The returned token has the job's repository ID filled in, even if that ID has not been stored
// yet. All errors are of type *Error.
func (c *Checker) Find(ctx context.Context, tokens []swarm.UserToken, audience, text string) (swarm.UserToken, error) {
	issuer := unverifiedIssuer(text)
	tokens = slices.DeleteFunc(slices.Clone(tokens), func(t swarm.UserToken) bool { return t.Jobs == nil || t.Jobs.Issuer != issuer })
	if len(tokens) == 0 {
		return swarm.UserToken{}, reject(errIssuer, issuer, "an admin must trust the repository; see `gitswarm user trust --help`")
	}
	verified, err := c.forge(issuer).verify(ctx, text)
	if err != nil {
		return swarm.UserToken{}, err
	}
	if !slices.Contains(verified.Audience, audience) {
		return swarm.UserToken{}, reject(errAudience, strings.Join(verified.Audience, ", "), "request an ID token with the audience "+audience)
	}
	var jobClaims claims
	if err := verified.Claims(&jobClaims); err != nil {
		return swarm.UserToken{}, reject(errSignature, "", "")
	}
	return tokenFor(tokens, jobClaims)
}

func (c *Checker) forge(issuer string) *forge {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.forges == nil {
		c.forges = map[string]*forge{}
	}
	if c.forges[issuer] == nil {
		c.forges[issuer] = newForge(issuer, c.Client, c.Log)
	}
	return c.forges[issuer]
}

// unverifiedIssuer returns the token's iss claim without verifying the signature.
func unverifiedIssuer(text string) string {
	var payload struct {
		Issuer string `json:"iss"`
	}
	_ = json.Unmarshal(payloadOf(text), &payload) // a token without an issuer is rejected later
	return payload.Issuer
}

// payloadOf returns the decoded payload of a JWT, which holds its claims.
func payloadOf(text string) []byte {
	parts := strings.Split(text, ".")
	if len(parts) != 3 {
		return nil
	}
	payload, _ := base64.RawURLEncoding.DecodeString(parts[1])
	return payload
}

// Error describes why an ID token was rejected.
type Error struct {
	Cause  error  // one of a small set of sentinel errors, suitable for logging
	Detail string // optional: the offending value from the token
	Remedy string
}

// Error returns the cause followed by the detail.
func (e *Error) Error() string {
	if e.Detail == "" {
		return e.Cause.Error()
	}
	return e.Cause.Error() + ": " + e.Detail
}

func (e *Error) Unwrap() error { return e.Cause }

func reject(cause error, detail, remedy string) error { return &Error{cause, detail, remedy} }

// Reasons for rejecting an ID token.
var (
	errIssuer       = errors.New("no repository is trusted for the issuer of the job's ID token")
	errSignature    = errors.New("the job's ID token is not signed by a key that its forge publishes")
	errKeys         = errors.New("cannot fetch the signing keys for the job's ID token from its forge")
	errExpired      = errors.New("the job's ID token has expired")
	errAudience     = errors.New("the job's ID token has the wrong audience for this cluster")
	errRepository   = errors.New("the job's repository is not trusted")
	errRef          = errors.New("jobs on this ref are not trusted")
	errRepositoryID = errors.New("the job's repository has a trusted name but a different repository ID")
)
