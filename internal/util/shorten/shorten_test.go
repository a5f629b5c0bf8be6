package shorten

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestCommandIsKeptOrLeftOutAsAWhole(t *testing.T) {
	quoted := swarm.Grant{Stack: "shop", Service: "web", Rule: "host-path", Value: "/srv/it's `ä` b"}.Command()
	for _, c := range []struct{ before, command, after string }{
		{"grant it with ", "`gitswarm policy grant shop/web host-path /srv/shop`", " (or in the file)"},
		{"a stray ` and ", "`" + quoted + "`", " or `gitswarm status`"},
		{"don't wait, run ", "`rm -r /srv/shop/cache`", ", then retry"},
		{"größer → ", "gitswarm volume abandon shop/data-old", "\nnext line"},
		{"(full output: ", "gitswarm ps --all shop/web)", ""},
	} {
		text := c.before + c.command + c.after
		for limit := 1; limit <= len(text); limit++ {
			if got := Runes(text, limit); utf8.RuneCountInString(got) > limit {
				t.Errorf("%q has more than %d characters", got, limit)
			}
			for _, got := range []string{Prefix(text, limit), Bytes(text, limit), Runes(text, limit)} {
				kept := strings.TrimSuffix(got, ellipsis)
				if !utf8.ValidString(got) || !strings.HasPrefix(text, kept) || len(kept) > len(c.before) && !strings.Contains(kept, c.command) {
					t.Errorf("limit %d: got %q", limit, got)
				}
			}
		}
	}
}

func TestOtherTextIsCutAtTheLimit(t *testing.T) {
	const text = "`up` failed because gitswarm cannot read it"
	if got, want := Runes(text, 36), "`up` failed because gitswarm cannot…"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
