package compose

import (
	"strings"
	"testing"
)

func TestMistakesInYAMLAreFoundOnTheirLine(t *testing.T) {
	for text, want := range map[string]int{
		"a: b: c":                     1,
		"a:\n  b: c: d":               2,
		"a: 1\n\tb: 2":                2,
		"a: *nope":                    1,
		"a:\n- b\n c: d\n":            3,
		"a: 1\nb: \xff":               2,
		"s:\n  w:\n    a: [x\n  d: y": 4,
		"s:\n  w:\n    a: x\n   b: y": 4,
		"a: 1\na: 2":                  2,
		"a: 1\n---\nb: 2":             2,
		"- a":                         1,
		"":                            1,
		"# nothing":                   1,
	} {
		if _, found := parse("compose.yaml", []byte(text)); found == nil || found.line != want {
			t.Errorf("%q: got %v, want line %d", text, found, want)
		}
	}
}

func TestEnvFilesRefuseWhatWouldBeLost(t *testing.T) {
	for text, want := range map[string]string{
		"A=1\nB=pa$word\n":       "x.env:2: variable word is not set",
		"A=1\nB=\"${word}\"\n":   "x.env:2: variable word is not set",
		"A B=1\n":                "x.env:1: ",
		"A='open\n":              "x.env:2: ",
		"A=\x00\n":               "x.env:1: column 3: the file contains a NUL byte",
		"A='pa$word'\n":          "",
		"A=1\nB=$A\nC=${X:-y}\n": "",
		"export A=1 # why\n":     "",
	} {
		_, found := parseEnv("x.env", []byte(text), either(), either())
		if want == "" && found != nil || want != "" && (found == nil || !strings.HasPrefix(found.Error(), want)) {
			t.Errorf("%q: got %v, want %s", text, found, want)
		}
	}
}
