package cli

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"unicode"
	"unicode/utf8"
)

// textWriter escapes the control characters in everything that a command prints, so that a name from the cluster or
// from a file cannot move the cursor or hide text. The escapes are those of JSON, which therefore keeps its values.
type textWriter struct {
	raw   io.Writer
	paint *Palette // its colors pass if it is on
}

func (w textWriter) Write(text []byte) (int, error) {
	escaped := make([]byte, 0, len(text))
	for rest := text; len(rest) > 0; {
		char, size := utf8.DecodeRune(rest)
		switch {
		case char == '\x1b' && bool(*w.paint) && isColor(rest), char == '\n', char == '\t', !isControl(char):
			escaped = append(escaped, rest[:size]...)
		default:
			escaped = fmt.Appendf(escaped, `\u%04x`, char)
		}
		rest = rest[size:]
	}
	_, err := w.raw.Write(escaped)
	return len(text), err
}

// isControl includes the characters that reverse the direction of text.
func isControl(char rune) bool {
	return unicode.IsControl(char) || char >= 0x202a && char <= 0x202e || char >= 0x2066 && char <= 0x2069
}

// isColor reports whether text begins with one of a Palette's sequences.
func isColor(text []byte) bool {
	code, _, found := bytes.Cut(text[:min(len(text), len("\x1b[31m"))], []byte("m"))
	return found && slices.Contains([]string{"[0", "[1", "[2", "[31", "[32", "[33", "[36"}, string(code[1:]))
}

// Escaping returns a stream for Stdout or Stderr that writes to raw.
func (a *App) Escaping(raw io.Writer) io.Writer { return textWriter{raw, &a.Paint} }

// Raw returns the stream behind an App's Stdout or Stderr, for a container's output, stored values and the CLI's
// own cursor movements.
func Raw(w io.Writer) io.Writer {
	if text, escapes := w.(textWriter); escapes {
		return text.raw
	}
	return w
}
