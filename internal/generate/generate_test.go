package generate

import (
	"crypto/rand"
	"regexp"
	"strings"
	"testing"
)

func TestValuesUseTheirWholeAlphabetAndNothingElse(t *testing.T) {
	for alphabet, want := range map[string]struct {
		pattern string
		size    int
	}{
		"alphanumeric": {`^[a-zA-Z0-9]{8}$`, 62}, "lowercase": {`^[a-z0-9]{8}$`, 36},
		"hex": {`^[a-f0-9]{8}$`, 16}, "digits": {`^[0-9]{8}$`, 10},
	} {
		valid, seen := regexp.MustCompile(want.pattern), map[rune]bool{}
		for range 500 {
			value, err := Declaration{Length: MinLength, Alphabet: alphabet}.Draw(rand.Reader)
			if err != nil || !valid.MatchString(value) {
				t.Fatalf("%s: got %q, %v", alphabet, value, err)
			}
			mixed := strings.ContainsAny(value, digits) && value != strings.ToLower(value) && value != strings.ToUpper(value)
			if alphabet == "alphanumeric" && !mixed {
				t.Fatalf("%q lacks a character class", value)
			}
			for _, c := range value {
				seen[c] = true
			}
		}
		if len(seen) != want.size {
			t.Errorf("%s: %d different characters, want %d", alphabet, len(seen), want.size)
		}
	}
}

// The declaration comes from the loader's child process, which is not trusted.
func TestDrawRefusesAnInvalidDeclaration(t *testing.T) {
	for _, d := range []Declaration{{Length: 2, Alphabet: "hex"}, {Length: MaxLength + 1, Alphabet: "hex"}, {Length: 32}} {
		if value, err := d.Draw(rand.Reader); err == nil {
			t.Errorf("%+v gave %q", d, value)
		}
	}
}
