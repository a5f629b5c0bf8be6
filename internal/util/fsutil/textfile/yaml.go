package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
)

// unicodeSpaces lists characters that look like a space but are not whitespace in YAML. They
// usually come from text pasted from a web page or word processor. Keep in sync with
// isUnicodeSpace.
const unicodeSpaces = `\x{a0}\x{2000}-\x{200b}\x{202f}\x{3000}\x{feff}`

var (
	// These match where YAML requires a space: in indentation and after "-" or ":".
	tabInIndentation = regexp.MustCompile(`^ *(\t)`)
	unicodeSeparator = regexp.MustCompile(`^(?:[ \t]*|[ \t]*(?:- +)*-|[^#"']*?[\w"'.-]:)([` + unicodeSpaces + `])`)
)

// YAMLProblem converts a go-yaml error into a Problem that has a position in the file. If there is
// a tab or Unicode space near that position, the Problem names that character as the cause.
func YAMLProblem(text []byte, err error) *Problem {
	cause, at := strings.TrimPrefix(err.Error(), "yaml: "), 1
	if loadErr, ok := errors.AsType[*yaml.LoadError](err); ok {
		cause, at = loadErr.Message, max(loadErr.Mark.Line, 1)
		if loadErr.ContextMsg != "" {
			cause = loadErr.ContextMsg + ": " + cause
		}
		if loadErr.Stage == yaml.ReaderStage { // it knows only the offset
			at = 1 + bytes.Count(text[:min(loadErr.Mark.Index, len(text))], []byte("\n"))
		}
	}
	if found := badWhitespaceNear(strings.Split(string(text), "\n"), at); found != nil {
		found.Text += " (" + cause + ")" // keep the original error in case the nearby tab is harmless
		return found
	}
	last := 1 + strings.Count(strings.TrimRight(string(text), " \t\n"), "\n") // an unexpected EOF is reported past the last line
	return &Problem{Line: min(at, last), Text: "is not valid YAML: " + cause}
}

// badWhitespaceNear looks for a Unicode space or tab that could explain a syntax error at errLine.
// It returns nil if there is none nearby.
func badWhitespaceNear(lines []string, errLine int) *Problem {
	from, to := max(errLine-2, 1), min(errLine+1, len(lines))
	for _, pattern := range []*regexp.Regexp{unicodeSeparator, tabInIndentation} {
		for number := from; number <= to; number++ {
			if match := pattern.FindStringSubmatchIndex(lines[number-1]); match != nil {
				return whitespaceProblem(number, lines[number-1], match[2])
			}
		}
	}
	return nil
}

// HasUnicodeSpace reports whether text contains a character that looks like a space but is not
// whitespace in YAML.
func HasUnicodeSpace(text string) bool { return strings.ContainsFunc(text, isUnicodeSpace) }

func isUnicodeSpace(c rune) bool {
	return c == '\u00a0' || '\u2000' <= c && c <= '\u200b' || c == '\u202f' || c == '\u3000' || c == '\ufeff'
}

// FindUnicodeSpace returns a Problem for the first Unicode space in line, or nil if there is none.
func FindUnicodeSpace(number int, line string) *Problem {
	if at := strings.IndexFunc(line, isUnicodeSpace); at >= 0 {
		return whitespaceProblem(number, line, at)
	}
	return nil
}

func whitespaceProblem(number int, line string, offset int) *Problem {
	c, _ := utf8.DecodeRuneInString(line[offset:])
	return &Problem{
		Line: number, Column: 1 + utf8.RuneCountInString(line[:offset]),
		Text: CharacterName(c) + " where YAML needs spaces; replace it",
	}
}

// CharacterName describes a whitespace or invisible character for use in an error message.
func CharacterName(c rune) string {
	switch c {
	case ' ':
		return "a space"
	case '\t':
		return "a tab"
	case '\u00a0', '\u202f':
		return fmt.Sprintf("a no-break space (%U)", c)
	case '\u200b', '\ufeff':
		return fmt.Sprintf("an invisible character (%U)", c)
	}
	return fmt.Sprintf("the character %U", c)
}
