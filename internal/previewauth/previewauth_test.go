package previewauth

import (
	"testing"
	"time"
)

func TestTokenWorksOnlyForItsKeyKindHostAndTime(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	key, end := NewKey([]byte("password"), ""), now.Add(time.Hour)
	link, ticket, session := key.Link(end), key.Ticket("a.org", now, end), key.Session("a.org", end)
	longer := key.Link(end.Add(time.Hour))
	for name, c := range map[string]struct {
		verify      func(token, host string, now time.Time) (time.Time, bool)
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
		until, ok := c.verify(c.token, c.host, now.Add(c.after))
		if ok != c.want || ok && !until.Equal(end) {
			t.Errorf("%s: got %v until %v, want %v until %v", name, ok, until, c.want, end)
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
