// Package boolean parses the booleans of Compose files, labels and gitswarm.yaml. It does not decide
// what an empty or invalid value means.
package boolean

import (
	"slices"
	"strings"
)

// Spellings returns the lowercase spellings of a value: those of Compose, then the additional ones
// of Docker's options and Traefik's labels.
func Spellings(value bool) []string {
	if value {
		return []string{"true", "yes", "y", "on", "t", "1"}
	}
	return []string{"false", "no", "n", "off", "f", "0"}
}

// Parse returns the value of text, in any letter case, and whether it is a boolean.
func Parse(text string) (value, ok bool) { return IsTrue(text), IsTrue(text) || IsFalse(text) }

// IsTrue reports whether text is a spelling of true.
func IsTrue(text string) bool { return slices.Contains(Spellings(true), strings.ToLower(text)) }

// IsFalse reports whether text is a spelling of false. The empty string is not.
func IsFalse(text string) bool { return slices.Contains(Spellings(false), strings.ToLower(text)) }
