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

// Link returns the token of a share link, which works on all hosts. Equal arguments give equal tokens.
func (k Key) Link(expires time.Time) string { return k.sign(linkAudience, expires, expires) }

// Ticket returns a short-lived token that starts a session on host. The session ends at until.
func (k Key) Ticket(host string, now, until time.Time) string {
	return k.sign(ticketAudience+host, now.Add(ticketTTL), until)
}

// Redeem verifies a link or ticket, and returns the end of the session that it grants.
func (k Key) Redeem(token, host string, now time.Time) (until time.Time, ok bool) {
	if until, ok = k.verify(token, linkAudience, now); ok {
		return until, true
	}
	return k.verify(token, ticketAudience+host, now)
}

// Session returns the value of the session cookie for host.
func (k Key) Session(host string, until time.Time) string {
	return k.sign(sessionAudience+host, until, until)
}

// VerifySession verifies the value of a session cookie, and returns when the session ends.
func (k Key) VerifySession(value, host string, now time.Time) (until time.Time, ok bool) {
	return k.verify(value, sessionAudience+host, now)
}

// A token consists of its expiry and the end of its session, both in Unix seconds, and their MAC.
const (
	timesSize = 16
	macSize   = 20
)

func (k Key) sign(audience string, expires, until time.Time) string {
	times := binary.BigEndian.AppendUint64(nil, uint64(expires.Unix()))
	times = binary.BigEndian.AppendUint64(times, uint64(until.Unix()))
	return base64.RawURLEncoding.EncodeToString(append(times, k.mac(times, []byte(audience))[:macSize]...))
}

func (k Key) verify(token, audience string, now time.Time) (until time.Time, ok bool) {
	data, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || len(k) == 0 || len(data) != timesSize+macSize {
		return time.Time{}, false
	}
	expires := time.Unix(int64(binary.BigEndian.Uint64(data)), 0)
	until = time.Unix(int64(binary.BigEndian.Uint64(data[timesSize/2:])), 0)
	signed := hmac.Equal(data[timesSize:], k.mac(data[:timesSize], []byte(audience))[:macSize])
	return until, signed && now.Before(expires) && now.Before(until)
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
