package login

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Lifetimes of a session from single sign-on, besides swarm.SessionAge.
const (
	idleTimeout   = time.Hour        // applies when no browser tab renews the session
	renewInterval = 10 * time.Minute // maximum duration of a streaming response; the web UI then reconnects with a renewed cookie
)

// sessionPrefix distinguishes sessions from tokens.
const sessionPrefix = "GSWEB-1-"

// IsSession reports whether text looks like a session rather than a user token.
func IsSession(text string) bool { return strings.HasPrefix(text, sessionPrefix) }

// session is the content of a logged-in user's session cookie.
type session struct {
	ID    swarm.Session `json:"i"`
	Name  string        `json:"n"`
	Rules []string      `json:"r"`           // IDs of the user tokens that admit the user, in order of precedence
	Shown int64         `json:"s,omitempty"` // Unix time of the last renewal; zero for a token's session, which has no idle timeout
}

// startSession returns a new encrypted session, or an error if no rule matches the user.
func (f *Flow) startSession(cluster swarm.Cluster, p user) (string, error) {
	now := time.Now()
	sess := session{ID: swarm.Session(now.UnixNano()), Name: p.name(), Shown: now.Unix()}
	for _, rule := range rulesFor(p, f.Tokens()) {
		sess.Rules = append(sess.Rules, rule.ID)
	}
	if len(sess.Rules) == 0 {
		return "", p.noRuleError()
	}
	text, err := seal(cluster, purposeSession, sess)
	return sessionPrefix + text, err
}

// Start returns a new encrypted session for the holder of a user token, which the caller has verified.
func (f *Flow) Start(tokenID, name string, now time.Time) (string, error) {
	text, err := seal(f.Cluster(), purposeSession, session{ID: swarm.Session(now.UnixNano()), Name: name, Rules: []string{tokenID}})
	return sessionPrefix + text, err
}

// Visitor is a logged-in user.
type Visitor struct {
	Name    string          // shown in events
	Token   swarm.UserToken // determines the user's permissions
	Until   time.Time       // when the session must be validated again
	Session swarm.Session
	Rules   []string // IDs of all tokens that could admit the session
}

// Visitor validates a session and returns its user. A session becomes invalid once the user logs out, or all the
// tokens that admitted the user at login have been removed or have expired.
func (f *Flow) Visitor(text string, now time.Time) (Visitor, error) {
	sess, err := f.decodeSession(text, now)
	if err != nil {
		return Visitor{}, err
	}
	until := sess.ID.Began().Add(swarm.SessionAge)
	if sess.Shown != 0 {
		until = earlier(now.Add(renewInterval), until)
	}
	tokens := f.Tokens()
	for _, id := range sess.Rules {
		for _, token := range tokens {
			switch {
			case token.ID != id || token.Expired(now):
			case token.Ended(sess.ID):
				return Visitor{}, reject(errSessionEnded, "you have logged out", "log in again")
			default:
				return Visitor{Name: sess.Name, Token: token, Until: until, Session: sess.ID, Rules: sess.Rules}, nil
			}
		}
	}
	return Visitor{}, reject(errSessionEnded, "the rule that granted you access was removed or has expired", "log in again")
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

func (f *Flow) decodeSession(text string, now time.Time) (sess session, err error) {
	sealed, _ := strings.CutPrefix(text, sessionPrefix)
	if unseal(f.Cluster(), purposeSession, sealed, &sess) != nil {
		return sess, reject(errSessionEnded, "it was not issued for this cluster and its provider", "log in again")
	}
	idle := sess.Shown != 0 && now.After(time.Unix(sess.Shown, 0).Add(idleTimeout))
	if idle || now.After(sess.ID.Began().Add(swarm.SessionAge)) {
		return sess, reject(errSessionEnded, "", "log in again")
	}
	return sess, nil
}

// Renew returns the session with its idle timeout reset. It returns "" if text is not a session with
// such a timeout, or the session has expired.
func (f *Flow) Renew(text string, now time.Time) string {
	if !IsSession(text) {
		return ""
	}
	sess, err := f.decodeSession(text, now)
	if err != nil || sess.Shown == 0 {
		return ""
	}
	sess.Shown = now.Unix()
	next, err := seal(f.Cluster(), purposeSession, sess)
	if err != nil {
		return ""
	}
	return sessionPrefix + next
}

// Purposes of the values that seal encrypts. A value that was encrypted for one purpose cannot be
// decrypted for another.
const (
	purposeLoginState = "way to the provider"
	purposeSession    = "session"
)

var errUnseal = errors.New("invalid encrypted value")

// newAEAD returns the AES-GCM cipher for login cookies, and the additional data for the given
// purpose. All managers use the same key. The additional data includes the issuer and client ID, so
// changing either invalidates all existing cookies.
func newAEAD(cluster swarm.Cluster, purpose string) (cipher.AEAD, []byte, error) {
	if len(cluster.SecretName) == 0 {
		return nil, nil, errors.New("encrypt login cookie: the cluster has no key yet")
	}
	key, err := hkdf.Key(sha256.New, cluster.SecretName, nil, "logins of people", 32)
	if err != nil {
		return nil, nil, fmt.Errorf("encrypt login cookie: %w", err)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, nil, fmt.Errorf("encrypt login cookie: %w", err)
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	return aead, []byte(strings.Join([]string{purpose, cluster.ID, cluster.Settings.Login.Issuer, cluster.Settings.Login.Client}, "\n")), err
}

func seal(cluster swarm.Cluster, purpose string, value any) (string, error) {
	aead, additionalData, err := newAEAD(cluster, purpose)
	if err != nil {
		return "", err
	}
	data, err := json.Marshal(value)
	if err != nil {
		return "", fmt.Errorf("encode login cookie: %w", err)
	}
	return base64.RawURLEncoding.EncodeToString(aead.Seal(nil, nil, data, additionalData)), nil
}

func unseal(cluster swarm.Cluster, purpose, text string, value any) error {
	aead, additionalData, err := newAEAD(cluster, purpose)
	if err != nil {
		return err
	}
	sealed, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return errUnseal
	}
	data, err := aead.Open(nil, nil, sealed, additionalData)
	if err != nil {
		return errUnseal
	}
	return json.Unmarshal(data, value)
}
