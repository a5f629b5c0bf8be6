package interpolate

import (
	"errors"
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/template"
	"github.com/sirupsen/logrus"
	"github.com/sirupsen/logrus/hooks/test"
	"pgregory.net/rapid"
)

func values(name string) (string, bool) {
	switch name {
	case "A":
		return "a", true
	case "EMPTY":
		return "", true
	}
	return "", false
}

func TestExpandMatchesComposeGo(t *testing.T) {
	for _, text := range []string{
		"", "x", "$A", "${A}", "$A$A", "x${A}y", "$$A", "$$$A", "$${A}", "${A:-b}", "${A-b}", "${EMPTY:-b}", "${EMPTY-b}", "${NO:-b}", "${NO-b}",
		"${A:+b}", "${A+b}", "${EMPTY:+b}", "${EMPTY+b}", "${NO:+b}", "${NO+b}", "${A:?no}", "${A?no}", "${EMPTY?no}",
		"${NO:-${A}}", "${NO:-${NO:-c}}", "${NO:-x${A}y}", "${NO:-$A}z", "${A:-${B:-c}}d", "${NO:-a:b-c}", "${NO:-a?b}", "${A:-}${NO-}", "a}b", "{$A}", "$(hostname) $1 $# $A", "a$", "^(.*)$", "$5$$A", "${NO:-{\"a\": 1}}",
		"${A:-http://h/{id}}", "${NO:-http://h/{id}}", "${A:-{}}", "${NO:+{x}}", "${A:?{x}}", "${A:-{{.Name}}}", "${NO:-{}", "${NO:-$1 $A}", "${NO:-$$A$}",
	} {
		want, err := template.Substitute(text, values)
		if err != nil {
			t.Errorf("%s: compose-go: %v", text, err)
		}
		if got, err := Expand(text, values); err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", text, got, err, want)
		}
	}
}

// compareWithComposeGo checks that Expand returns what compose-go returns, apart from the exceptions
// that it documents.
func compareWithComposeGo(t rapid.TB, text string) {
	t.Helper()
	// compose-go's pattern ignores case, so it takes these two for the letters k and s.
	if strings.ContainsAny(text, "\u212a\u017f") || strings.Count(text, "${") > maxNested || len(text) > 1000 {
		return
	}
	logrus.SetOutput(io.Discard)
	warnings := test.NewGlobal()
	defer logrus.StandardLogger().ReplaceHooks(logrus.LevelHooks{})

	want, wantErr := template.Substitute(text, values)
	got, err := Expand(text, values)
	_, required := errors.AsType[*template.MissingRequiredError](wantErr)
	_, invalid := errors.AsType[*template.InvalidTemplateError](wantErr)
	switch unset := warnings.LastEntry() != nil; {
	case unset && wantErr == nil:
		if !errors.Is(err, ErrUnset) && !strings.Contains(got, "$") {
			t.Fatalf("Expand(%q) = %q, %v; a variable is not set", text, got, err)
		}
	case required && !invalid: // compose-go continues after invalid text, and reports both
		if !errors.Is(err, ErrUnset) {
			t.Fatalf("Expand(%q) = %q, %v; want %v", text, got, err, wantErr)
		}
	case wantErr != nil:
		if err == nil && !miscounted.MatchString(text) {
			t.Fatalf("Expand(%q) = %q; want %v", text, got, wantErr)
		}
	case err != nil || got != want:
		t.Fatalf("Expand(%q) = %q, %v; want %q", text, got, err, want)
	}
}

// miscounted matches text in which compose-go may not find the brace that balances another.
var miscounted = regexp.MustCompile(`\{[{}]|\n`)

// drawTemplate generates nested references with stray braces, operators and dollar signs among them.
func drawTemplate(t *rapid.T, depth int) string {
	var text strings.Builder
	for range rapid.IntRange(0, 4).Draw(t, "parts") {
		if depth == 0 || rapid.Bool().Draw(t, "plain") {
			text.WriteString(rapid.SampledFrom([]string{
				"x", " ", "é", "\n", "{", "}", "{id}", "{}", "{{.Name}}", "$", "$$", "$1", "$A", "${A}", "${EMPTY}", "$NO", "${", ":", "-", "?", "+",
			}).Draw(t, "text"))
			continue
		}
		name := rapid.SampledFrom([]string{"A", "EMPTY", "NO"}).Draw(t, "name")
		operator := rapid.SampledFrom([]string{":-", "-", ":+", "+", ":?", "?"}).Draw(t, "operator")
		text.WriteString("${" + name + operator + drawTemplate(t, depth-1) + "}")
	}
	return text.String()
}

func TestExpandMatchesComposeGoOnGeneratedText(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		for range 50 {
			compareWithComposeGo(t, drawTemplate(t, 3))
		}
	})
}

func TestBalancedBracesThatComposeGoRejectsAreAccepted(t *testing.T) {
	for text, want := range map[string]string{"${NO:-one\ntwo}": "one\ntwo", "${NO:-{}} ${A}": "{} a"} {
		if got, err := Expand(text, values); err != nil || got != want {
			t.Errorf("%q: got %q, %v; want %q", text, got, err, want)
		}
	}
}

// With quadratic time, each of these would take minutes.
func TestLongValuesTakeLinearTime(t *testing.T) {
	for _, part := range []string{"${A:-b}", "${NO:-$1$x}", "${NO:-{}}\n", "${A:-{}} ${NO:-{x}"} {
		if _, err := Expand(strings.Repeat(part, 200_000), values); err != nil {
			t.Errorf("%q: %v", part, err)
		}
	}
}

func TestPasswordHashInDefaultIsLiteral(t *testing.T) {
	for text, want := range map[string]string{
		"${NO:-$2y$05$oZcj4/ZrK}x": "$2y$05$oZcj4/ZrKx", "${A:-$2y$05$oZcj4}": "a", "${NO-b$}": "b$", "${NO:-$$2y$$05}": "$2y$05", "${NO:+$2y}": "",
	} {
		got, err := Expand(text, values)
		if err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestExpandErrors(t *testing.T) {
	for text, want := range map[string]string{
		"$NO":                  "variable NO is not set",
		"${NO}":                "variable NO is not set",
		"${NO:?say so}":        "variable NO is not set: say so",
		"${EMPTY:?say $A}":     "variable EMPTY is not set: say a",
		"${NO:-${B}}":          "variable B is not set",
		"ana:$2y$05$oZcj4/ZrK": "variable oZcj4 is not set; use $$ for a literal $",
		"${}":                  "${ is not followed by a variable name",
		"${A":                  "${A is not closed by }",
		"${A:-b":               "${ is not closed by }",
		"${A!b}":               "${A is not closed by }",
		strings.Repeat("${NO:-", 20) + strings.Repeat("}", 20): "nested deeper than 16",
	} {
		if got, err := Expand(text, values); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %q, %v; want %s", text, got, err, want)
		}
	}
}

// FuzzInterpolation checks that Expand terminates, agrees with compose-go, respects MaxBytes and
// leaves text without $ unchanged.
func FuzzInterpolation(f *testing.F) {
	for _, seed := range []string{"$A", "${A:-b}", "${A:?${B}}", "$$", "${A:+$A}", "a}b{", "${", "$1", "${NO:-${NO-${EMPTY:-x}}}"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		compareWithComposeGo(t, text)
		got, err := Expand(text, values)
		if err != nil {
			if _, ok := errors.AsType[*UnsetError](err); !ok && !strings.Contains(text, "$") {
				t.Errorf("%q: %v", text, err)
			}
			return
		}
		if !strings.Contains(text, "$") && got != text || len(got) > MaxBytes && len(text) < MaxBytes {
			t.Errorf("Expand(%q) = %.100q", text, got)
		}
		if escaped, err := Expand(strings.ReplaceAll(got, "$", "$$"), values); err != nil || escaped != got {
			t.Errorf("%q: escaping does not round-trip: got %q, %v", got, escaped, err)
		}
	})
}
