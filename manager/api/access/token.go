package access

import (
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Reasons for rejecting a token. The messages are constant so that rejections can be counted by
// cause.
var (
	errNoToken      = errors.New("no token provided")
	ErrUnknownToken = errors.New("unknown token: it was revoked or belongs to another cluster")
	errExpired      = errors.New("the token has expired")
)

// ByToken authenticates a user token and returns its caller. The secret is compared in constant
// time, even if the token ID is unknown.
func ByToken(tokens []swarm.UserToken, presented string, now time.Time) (Caller, error) {
	if presented == "" {
		return Caller{}, errNoToken
	}
	id, hash, err := ParseToken(presented)
	if err != nil {
		return Caller{}, err
	}
	token := TokenOf(tokens, id)
	stored := make([]byte, sha256.Size)
	copy(stored, token.Hash)
	same := subtle.ConstantTimeCompare(stored, hash[:]) == 1
	switch {
	case !same || len(token.Hash) != sha256.Size:
		return Caller{}, ErrUnknownToken
	case token.Expired(now):
		return Caller{}, errExpired
	}
	return OfToken(token), nil
}

var errProxyUserToken = errors.New("cannot determine the proxy user's role: exactly one token must be named after the user")

// ByName returns the caller for a user whom a trusted proxy has authenticated. Exactly one
// unexpired token must have the user's name, and the user gets that token's permissions.
func ByName(tokens []swarm.UserToken, name string, now time.Time) (Caller, error) {
	found := slices.DeleteFunc(slices.Clone(tokens), func(t swarm.UserToken) bool { return t.Name != name || t.Secretless() || t.Expired(now) })
	if len(found) != 1 {
		return Caller{}, errProxyUserToken
	}
	return OfToken(found[0]), nil
}

// TokenOf returns the token with the given ID, or the zero token if there is none.
func TokenOf(tokens []swarm.UserToken, id string) swarm.UserToken {
	for _, token := range tokens {
		if token.ID == id {
			return token
		}
	}
	return swarm.UserToken{}
}

// OfToken returns the caller that token represents.
func OfToken(token swarm.UserToken) Caller {
	return Caller{Name: token.Name, Role: token.Role, Source: token.Source, Token: token.ID}
}

// Recheck revalidates a caller that was authenticated earlier, possibly by another manager. Its
// token may have been revoked or have expired since, or its user may have logged out.
func (c Caller) Recheck(tokens []swarm.UserToken, now time.Time) (Caller, error) {
	if c.Token == "" {
		return c, nil
	}
	token := TokenOf(tokens, c.Token)
	switch {
	case token.ID == "":
		return Caller{}, ErrUnknownToken
	case token.Expired(now):
		return Caller{}, errExpired
	}
	caller := OfToken(token)
	if token.People != nil || c.Session != 0 {
		caller.Name, caller.Until, caller.Session = c.Name, c.Until, c.Session
		if now.After(c.Until) || token.Ended(c.Session) {
			return Caller{}, errExpired
		}
	}
	return caller, nil
}
