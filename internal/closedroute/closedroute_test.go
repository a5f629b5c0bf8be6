package closedroute

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A stored phrase that the loader no longer makes means that the digests of deployed stacks have changed.
func TestTheLoaderStillMakesEveryStoredPhrase(t *testing.T) {
	names, err := filepath.Glob("../../gitsync/compose/routes/*.go")
	if err != nil {
		t.Fatal(err)
	}
	var source strings.Builder
	for _, name := range names {
		data, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(name, "_test.go") {
			source.WriteString(strings.ReplaceAll(string(data), `\"`, `"`))
		}
	}
	for _, phrase := range phrases {
		stored := strings.Replace(phrase[0], "is unknown;", "is unknown%s;", 1) // it is made of two strings
		for part := range strings.SplitSeq(stored, "%s") {
			if !strings.Contains(source.String(), part) {
				t.Errorf("no route is closed with %q", part)
			}
		}
	}
}

func TestEveryPhraseIsTranslatedExactlyOnce(t *testing.T) {
	fill := func(phrase string) string { return strings.ReplaceAll(phrase, "%s", "$1") }
	for _, phrase := range phrases {
		want := fill(phrase[1])
		if got := Explain(fill(phrase[0])); got != want || Explain(want) != want {
			t.Errorf("%q\nbecomes %q\nand then %q\nwant %q", phrase[0], got, Explain(got), want)
		}
	}
}

func TestJoinedReasonsAreTranslatedSeparately(t *testing.T) {
	got := Explain("a names no user; write basicauth.users=NAME:HASH; b names api@internal, a page of Traefik itself, which is not here; leave the router out")
	const want = "a has no users; set basicauth.users=NAME:HASH; b refers to api@internal, an internal service of Traefik that gitswarm does not have; remove the router"
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
