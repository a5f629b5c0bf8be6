package shellwords

import (
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/types"
	"pgregory.net/rapid"
)

func TestACommandIsSplitAtBlanksAlone(t *testing.T) {
	for text, want := range map[string][]string{
		`redis-server --requirepass s3&cret --save 60 1`: {"redis-server", "--requirepass", "s3&cret", "--save", "60", "1"},
		`psql -c 'SELECT 1; SELECT 2' >out 2>&1 | cat`:   {"psql", "-c", "SELECT 1; SELECT 2", ">out", "2>&1", "|", "cat"},
		`traefik --rule=Host(a)&&PathPrefix(/b)`:         {"traefik", "--rule=Host(a)&&PathPrefix(/b)"},
		`filter (a b) ) <x>`:                             {"filter", "(a", "b)", ")", "<x>"},
		`echo $(date +%s (x y)) done #1`:                 {"echo", "$(date +%s (x y))", "done", "#1"},
		"echo `a b` \"c d\"e '' \\n\\&":                  {"echo", "`a b`", "c de", "", "\n&"},
		"  two\r\n\tlines \n":                            {"two", "lines"},
		"":                                               nil,
	} {
		got, err := Split(text)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s\ngot  %q, %v\nwant %q", text, got, err, want)
		}
	}
}

func TestACommandWithAnOpenQuoteIsRefused(t *testing.T) {
	for _, text := range []string{`sh -c "a`, `it's`, "a `b", `a $(b`, `a \`} {
		if got, err := Split(text); err == nil {
			t.Errorf("%s gives %q", text, got)
		}
	}
}

// Where Docker Compose reads a command to its end, this package reads the same.
func TestACommandIsSplitAsComposeSplitsIt(t *testing.T) {
	parts := rapid.SampledFrom([]string{"a", "bc", "=", "$", "#", "*", "é", " ", "  ", "\t", "\n", `"`, `'`, "`", `\`, "$(", ")", "{", "}"})
	rapid.Check(t, func(t *rapid.T) {
		text := strings.Join(rapid.SliceOfN(parts, 0, 12).Draw(t, "parts"), "")
		var want types.ShellCommand
		if want.DecodeMapstructure(text) != nil {
			return
		}
		got, err := Split(text)
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("%q\ngot  %q, %v\nwant %q", text, got, err, []string(want))
		}
	})
}
