package login

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestLoginWorksAcrossManagers(t *testing.T) {
	w := newTestEnv(t)
	text, err := w.login(t, w.manager(), w.manager())
	if err != nil {
		t.Fatal(err)
	}
	visitor, err := w.manager().Visitor(text, time.Now())
	if err != nil || visitor.Name != "ana@example.org" || visitor.Token.Role != swarm.UserOperator {
		t.Errorf("Visitor = %+v, %v; want ana@example.org with role operator", visitor, err)
	}
	for _, want := range []string{"code_challenge_method=S256", "response_type=code", "scope=openid+email+profile", "redirect_uri=" + url.QueryEscape(callbackURL)} {
		if !strings.Contains(w.authParams.Encode(), want) {
			t.Errorf("authorization request %s does not contain %s", w.authParams.Encode(), want)
		}
	}
}

// Each error is shown in the web UI, so it must give the cause and a remedy.
func TestLoginErrorsIncludeCauseAndRemedy(t *testing.T) {
	for name, c := range map[string]struct {
		setup func(*testing.T, *testEnv)
		want  string // "cause → remedy"
	}{
		"wrong nonce":               {withClaim("nonce", "other"), "belongs to a different login → log in again"},
		"wrong audience":            {withClaim("aud", "other"), "not issued for this cluster → log in again"},
		"wrong authorized party":    {withClaim("azp", "other"), "not issued for this cluster → log in again"},
		"expired token":             {withClaim("exp", time.Now().Add(-time.Minute).Unix()), "clocks of this manager and the OpenID provider are out of sync → timedatectl"},
		"token from the future":     {withClaim("iat", time.Now().Add(time.Hour).Unix()), "clocks of this manager and the OpenID provider are out of sync → timedatectl"},
		"wrong issuer":              {withClaim("iss", "https://example.org"), "not issued for this cluster → log in again"},
		"wrong signing key":         {func(t *testing.T, w *testEnv) { w.key = w.newKey(t) }, "has an invalid signature → log in again"},
		"provider down":             {func(_ *testing.T, w *testEnv) { w.down = true }, "is not responding → log in with a token"},
		"wrong client secret":       {func(_ *testing.T, w *testEnv) { w.settings.Secret = "old" }, "rejected the cluster's client ID or secret → gitswarm cluster set --oidc-client-id"},
		"unregistered redirect URI": {withTokenError("invalid_grant", "redirect_uri does not match"), "rejected the redirect URI → " + callbackURL},
		"other provider error":      {withTokenError("server_error", "<b>"), "rejected the login: 127.0.0.1 (server_error <b>) → log in again"},
		"no matching rule":          {withClaim("email", "bo@example.org"), "no rule grants you access to this cluster: bo@example.org → gitswarm user trust email bo@example.org"},
		"unverified email":          {withClaim("email_verified", false), "has not verified → gitswarm user trust group"},
		"no email":                  {withClaim("email", nil), "no rule grants you access to this cluster: 42 → gitswarm user trust group"},
		"no provider configured":    {func(_ *testing.T, w *testEnv) { w.settings = swarm.LoginSettings{} }, "no OpenID provider is configured → gitswarm cluster set --oidc-issuer"},
	} {
		w := newTestEnv(t)
		c.setup(t, w)
		from := w.manager()
		session, err := w.login(t, from, from)
		if session != "" || err == nil {
			t.Errorf("%s: login succeeded, want an error", name)
			continue
		}
		cause, remedy, _ := strings.Cut(c.want, " → ")
		failed := err.Error() + " → " + remedyOf(err)
		gotCause, gotRemedy, _ := strings.Cut(failed, " → ")
		for _, part := range strings.Split(cause, " 127.0.0.1 ") {
			if !strings.Contains(gotCause, part) || !strings.Contains(gotRemedy, remedy) {
				t.Errorf("%s: got %s; want %s", name, failed, c.want)
			}
		}
	}
}

func TestFinishRequiresMatchingStateCookie(t *testing.T) {
	w := newTestEnv(t)
	m := w.manager()
	_, otherCookie, err := m.Begin(t.Context(), callbackURL)
	if err != nil {
		t.Fatal(err)
	}
	session, err := w.login(t, m, m)
	if err != nil {
		t.Fatal(err)
	}
	for name, cookie := range map[string]string{"another login's cookie": otherCookie, "none": "", "a session cookie": strings.TrimPrefix(session, sessionPrefix)} {
		if _, err := m.Finish(t.Context(), cookie, url.Values{"state": w.authParams["state"], "code": {"1"}}); err == nil || !strings.Contains(err.Error(), "not started in this browser") {
			t.Errorf("with %s: %v", name, err)
		}
	}
}

func TestSessionEndsOnTimeoutOrRuleRemoval(t *testing.T) {
	w := newTestEnv(t)
	w.rules = append(w.rules, swarm.UserToken{ID: "all", Role: swarm.UserViewer, People: &swarm.TrustedPeople{Domain: "example.org", Issuer: w.URL}})
	m := w.manager()
	text, err := w.login(t, m, m)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	role := func(text string, elapsed time.Duration) swarm.UserRole {
		visitor, _ := m.Visitor(text, now.Add(elapsed))
		return visitor.Token.Role
	}
	if got := role(text, idleTimeout-time.Minute); got != swarm.UserOperator {
		t.Errorf("before the idle timeout: got role %q, want operator", got)
	}
	if got := role(text, idleTimeout+time.Minute); got != "" {
		t.Errorf("after the idle timeout: got role %q, want none", got)
	}
	current := text
	for elapsed := time.Duration(0); elapsed < swarm.SessionAge; elapsed += renewInterval {
		next := m.Renew(current, now.Add(elapsed))
		if next == "" || next == current {
			t.Fatalf("session was not renewed after %v", elapsed)
		}
		current = next
	}
	if role(current, swarm.SessionAge-time.Minute) != swarm.UserOperator || role(current, swarm.SessionAge+time.Minute) != "" || m.Renew(current, now.Add(swarm.SessionAge+time.Minute)) != "" {
		t.Error("a renewed session must last 12 hours and no longer")
	}

	w.rules = w.rules[1:]
	if got := role(text, 0); got != swarm.UserViewer {
		t.Errorf("after removing the first rule: got role %q, want viewer", got)
	}
	w.rules = nil
	if _, err := m.Visitor(text, now); err == nil || !strings.Contains(err.Error(), "the rule that granted you access was removed") {
		t.Errorf("after removing both rules: got %v", err)
	}
	w.rules, w.settings.Client = newTestEnv(t).rules, "other"
	if got := role(text, 0); got != "" {
		t.Errorf("after changing the client ID: got role %q, want none", got)
	}
}

func TestSessionOfATokenEndsWithItsLogoutOrItsToken(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	token := swarm.UserToken{ID: "ana", Hash: []byte("hash"), Expires: now.Add(3 * time.Hour)}
	flow := New(Config{
		Cluster: func() swarm.Cluster { return swarm.Cluster{SecretName: []byte("key")} },
		Tokens:  func() []swarm.UserToken { return []swarm.UserToken{token} },
	})
	start := func(at time.Time) string {
		text, err := flow.Start(token.ID, "ana", at)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	first, second := start(now), start(now.Add(time.Second))
	token.Logouts = []swarm.Session{swarm.Session(now.UnixNano())}
	for _, c := range []struct {
		session string
		after   time.Duration
		valid   bool
	}{{first, time.Minute, false}, {second, 2 * time.Hour, true}, {second, 3 * time.Hour, false}} {
		if _, err := flow.Visitor(c.session, now.Add(c.after)); (err == nil) != c.valid {
			t.Errorf("after %s: got error %v, want valid = %t", c.after, err, c.valid)
		}
	}
}
