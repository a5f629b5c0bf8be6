package previewauth

import (
	"encoding/base64"
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestTokenWorksOnlyForItsKeyKindHostAndTime(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	key, end := NewKey([]byte("password"), ""), now.Add(time.Hour)
	link, ticket, session := key.Link(end), key.Ticket("a.org", now, Login{Until: end}), key.Session("a.org", Login{Until: end})
	longer := key.Link(end.Add(time.Hour))
	for name, c := range map[string]struct {
		verify      func(token, host string, now time.Time) (Login, bool)
		token, host string
		after       time.Duration
		want        bool
	}{
		"link":                    {key.Redeem, link, "b.org", time.Hour - time.Second, true},
		"expired link":            {key.Redeem, link, "b.org", time.Hour, false},
		"extended link":           {key.Redeem, longer[:21] + link[21:], "b.org", 0, false},
		"revoked link":            {NewKey([]byte("password"), "salt").Redeem, link, "a.org", 0, false},
		"link of another preview": {NewKey([]byte("other"), "").Redeem, link, "a.org", 0, false},
		"link without a key":      {Key(nil).Redeem, Key(nil).Link(end), "a.org", 0, false},
		"truncated link":          {key.Redeem, link[:24], "a.org", 0, false},
		"ticket":                  {key.Redeem, ticket, "a.org", time.Minute, true},
		"late ticket":             {key.Redeem, ticket, "a.org", ticketTTL, false},
		"ticket of another host":  {key.Redeem, ticket, "b.org", 0, false},
		"ticket as a session":     {key.VerifySession, ticket, "a.org", 0, false},
		"session":                 {key.VerifySession, session, "a.org", time.Hour - time.Second, true},
		"expired session":         {key.VerifySession, session, "a.org", time.Hour, false},
		"session of another host": {key.VerifySession, session, "b.org", 0, false},
		"session as a link":       {key.Redeem, session, "a.org", 0, false},
	} {
		login, ok := c.verify(c.token, c.host, now.Add(c.after))
		if ok != c.want || ok && !login.Until.Equal(end) {
			t.Errorf("%s: got %v until %v, want %v until %v", name, ok, login.Until, c.want, end)
		}
	}
}

// Links stay in comments for days, so the next release must accept them.
func TestFormatOfLinksIsStable(t *testing.T) {
	got := LoginURL("https://a.org", NewKey([]byte("password"), "salt").Link(time.Unix(1_800_000_000, 0)), "/")
	if want := "https://a.org/.gitswarm/login?token=AAAAAGtJ0gAAAAAAa0nSAAK5a6fgdbYWjQVzwCt22SXXNHTn"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestLoginEndsWithItsUser(t *testing.T) {
	now, key := time.Unix(1_800_000_000, 0), NewKey([]byte("password"), "")
	cookie := key.Session("a.org", Login{Until: now.Add(time.Hour), Token: "ana", Session: 7})
	login, ok := key.VerifySession(cookie, "a.org", now)
	if !ok {
		t.Fatal("the session was refused")
	}
	for name, c := range map[string]struct {
		user swarm.PreviewUser
		want bool
	}{
		"logged in":                 {swarm.PreviewUser{Token: "ana", Logouts: []swarm.Session{6}, LoggedOut: 5}, true},
		"logged out":                {swarm.PreviewUser{Token: "ana", Logouts: []swarm.Session{7}}, false},
		"logged out long ago":       {swarm.PreviewUser{Token: "ana", LoggedOut: 7}, false},
		"removed, with others left": {swarm.PreviewUser{Token: "bob"}, false},
	} {
		if got := login.Admitted([]swarm.PreviewUser{c.user}); got != c.want {
			t.Errorf("%s: admitted = %t", name, got)
		}
	}
	data, _ := base64.RawURLEncoding.DecodeString(cookie)
	anonymous := base64.RawURLEncoding.EncodeToString(slices.Concat(data[:timesSize], data[len(data)-macSize:]))
	if _, ok := key.VerifySession(anonymous, "a.org", now); ok {
		t.Error("the session works without its user")
	}
}
