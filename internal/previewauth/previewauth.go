// Package previewauth signs and verifies the tokens that admit visitors to a preview: share links,
// tickets and sessions.
//
// Managers and reverse proxies derive the same key from the preview's password, so no token is stored.
// The package does not decide who gets a token. See nodeagent/router/DESIGN.md for the login flow.
package previewauth

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"net/url"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// LoginPath is where the reverse proxy exchanges a link or ticket for a session, on every host of a
	// preview. Links that were handed out contain it, as well as TokenParameter.
	LoginPath = "/.gitswarm/login"

	// TokenParameter holds a link or ticket.
	TokenParameter = "token"
	// ReturnParameter holds the path and query to open after the login.
	ReturnParameter = "to"

	// RealmPrefix and the preview's name are the realm by which the proxy tells the login from other basic auth.
	RealmPrefix = "preview "

	// SessionTTL is the lifetime of a session that began with single sign-on or the password. One that
	// began with a link ends with the link.
	SessionTTL = 12 * time.Hour

	ticketTTL = 2 * time.Minute // covers a redirect, and the difference between two nodes' clocks
)

// Key signs the tokens of one preview. An empty Key accepts no token.
type Key []byte

// NewKey derives the key of a preview. A later preview of the same name has another password, and a
// revocation changes the salt.
func NewKey(password []byte, salt string) Key {
	return Key(password).mac([]byte("preview login\n" + salt))
}

// Each token is signed for an audience, so that it is useless as another kind or on another host.
const (
	linkAudience    = "link"
	ticketAudience  = "ticket "  // followed by the host name
	sessionAudience = "session " // likewise
)

// A Login is what a token grants.
type Login struct {
	Until time.Time // when its session ends; zero if there is none

	// These are set if a user of the web UI has opened the preview, and end the session with that user's.
	Token   string // ID of the user token
	Session swarm.Session
}

// Admitted reports whether the login's user, if it has one, is still among users and has not logged out.
func (l Login) Admitted(users []swarm.PreviewUser) bool {
	return l.Token == "" || slices.ContainsFunc(users, func(u swarm.PreviewUser) bool {
		return u.Token == l.Token && (l.Session == 0 || l.Session > u.LoggedOut && !slices.Contains(u.Logouts, l.Session))
	})
}

// Link returns the token of a share link, which works on all hosts. Equal arguments give equal tokens.
func (k Key) Link(expires time.Time) string {
	return k.sign(linkAudience, expires, Login{Until: expires})
}

// Ticket returns a short-lived token that starts a session on host.
func (k Key) Ticket(host string, now time.Time, login Login) string {
	return k.sign(ticketAudience+host, now.Add(ticketTTL), login)
}

// Redeem verifies a link or ticket.
func (k Key) Redeem(token, host string, now time.Time) (login Login, ok bool) {
	if login, ok = k.verify(token, linkAudience, now); ok {
		return login, true
	}
	return k.verify(token, ticketAudience+host, now)
}

// Session returns the value of the session cookie for host.
func (k Key) Session(host string, login Login) string {
	return k.sign(sessionAudience+host, login.Until, login)
}

// VerifySession verifies the value of a session cookie.
func (k Key) VerifySession(value, host string, now time.Time) (login Login, ok bool) {
	return k.verify(value, sessionAudience+host, now)
}

// A token consists of its expiry and the end of its session, both in Unix seconds, then its user's session and
// token ID if it has a user, and their MAC.
const (
	timesSize   = 16
	sessionSize = 8
	macSize     = 20
)

func (k Key) sign(audience string, expires time.Time, login Login) string {
	data := binary.BigEndian.AppendUint64(nil, uint64(expires.Unix()))
	data = binary.BigEndian.AppendUint64(data, uint64(login.Until.Unix()))
	if login.Token != "" {
		data = append(binary.BigEndian.AppendUint64(data, uint64(login.Session)), login.Token...)
	}
	return base64.RawURLEncoding.EncodeToString(append(data, k.signature(data, audience)...))
}

// signature covers the user after the audience, and the two are separated by a byte that no host name has.
func (k Key) signature(data []byte, audience string) []byte {
	if len(data) > timesSize {
		audience += "\n"
	}
	return k.mac(data[:timesSize], []byte(audience), data[timesSize:])[:macSize]
}

func (k Key) verify(token, audience string, now time.Time) (login Login, ok bool) {
	data, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || len(k) == 0 || len(data) < timesSize+macSize {
		return Login{}, false
	}
	data, signature := data[:len(data)-macSize], data[len(data)-macSize:]
	expires := time.Unix(int64(binary.BigEndian.Uint64(data)), 0)
	login.Until = time.Unix(int64(binary.BigEndian.Uint64(data[timesSize/2:])), 0)
	if user := data[timesSize:]; len(user) > sessionSize {
		login.Session, login.Token = swarm.Session(binary.BigEndian.Uint64(user)), string(user[sessionSize:])
	}
	return login, hmac.Equal(signature, k.signature(data, audience)) && now.Before(expires) && now.Before(login.Until)
}

func (k Key) mac(parts ...[]byte) []byte {
	mac := hmac.New(sha256.New, k)
	for _, part := range parts {
		mac.Write(part)
	}
	return mac.Sum(nil)
}

// LoginURL returns the URL that redeems a token at origin, such as "https://pr-42.example.org", and
// then opens the given path. An empty path is the root.
func LoginURL(origin, token, path string) string {
	query := url.Values{TokenParameter: {token}}
	if path != "" && path != "/" {
		query.Set(ReturnParameter, path)
	}
	return origin + LoginPath + "?" + query.Encode()
}

// SignOnURL returns the page of the web UI that issues tickets, or "" if the cluster has no single
// sign-on. Only the API's domain is known to lead to the UI.
func SignOnURL(settings swarm.ClusterSettings) string {
	if settings.Login.Issuer == "" || settings.API.Domain == "" {
		return ""
	}
	return "https://" + settings.API.Domain + "/#/previews/open"
}
