// Package shorten truncates messages without cutting a command in two. The start of a command is
// often a valid command with a wider effect: `gitswarm policy grant shop host-path /` is the start of
// a grant for /srv/shop. A command that does not fit is left out as a whole.
package shorten

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

const ellipsis = "…"

// commandPatterns match the ways in which messages present a command, as their first group. They
// are compiled on demand, because few texts need them and every start of the CLI would pay.
func commandPatterns() []*regexp.Regexp {
	return []*regexp.Regexp{
		regexp.MustCompile("(`gitswarm\\s(?:'[^']*'|\\\\.|[^`])*`?)"),        // shell-quoted arguments may contain backticks
		regexp.MustCompile("(?:^|[\\s(])(`[^`\\s][^`]*`)"),                   // any other program
		regexp.MustCompile(`(?:[:→]|\brun|\bwith|\bor) +(gitswarm [a-z].*)`), // unquoted, so it may last until the end of the line
	}
}

// Prefix returns the longest prefix of text, of at most limit bytes, that ends neither within a
// character nor within a command.
func Prefix(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	end := limit
	for end > 0 && !utf8.RuneStart(text[end]) {
		end--
	}
	if !strings.Contains(text, "`") && !strings.Contains(text, "gitswarm ") {
		return text[:end]
	}
	for _, pattern := range commandPatterns() {
		for _, match := range pattern.FindAllStringSubmatchIndex(text, -1) {
			if from, to := match[2], match[3]; from < end && end < to {
				return Prefix(text, from) // the command may be part of another one
			}
		}
	}
	return text[:end]
}

// Bytes returns text if it has at most limit bytes, and otherwise its [Prefix] and an ellipsis.
func Bytes(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return Prefix(text, limit) + ellipsis
}

// Runes is like [Bytes], but its limit is in characters and includes the ellipsis.
func Runes(text string, limit int) string {
	runes := []rune(text)
	if len(runes) <= limit {
		return text
	}
	return Bytes(string(runes), len(string(runes[:limit-1])))
}
