// Package textfile reads the text files that people write: configuration,
// variables, credentials. They come in UTF-8 or UTF-16, with a byte-order mark
// or without, and with the line ends of any system. Other encodings cannot be
// told apart; it refuses them, and never guesses.
package textfile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"unicode/utf16"
	"unicode/utf8"
)

// Problem is why a file is not text, and where.
type Problem struct {
	Line   int // from 1
	Column int // from 1, in characters; 0 where the whole line is meant
	Text   string
}

func (p *Problem) Error() string {
	if p.Column == 0 {
		return fmt.Sprintf("line %d: %s", p.Line, p.Text)
	}
	return fmt.Sprintf("line %d, column %d: %s", p.Line, p.Column, p.Text)
}

// WithoutLine is for a message that names the line itself.
func (p *Problem) WithoutLine() string {
	if p.Column == 0 {
		return p.Text
	}
	return fmt.Sprintf("column %d: %s", p.Column, p.Text)
}

// Byte-order marks.
var (
	mark8        = []byte("\ufeff")
	mark16Little = []byte{0xff, 0xfe}
	mark16Big    = []byte{0xfe, 0xff}
	mark32Little = []byte{0xff, 0xfe, 0, 0}
	mark32Big    = []byte{0, 0, 0xfe, 0xff}
)

// Decode returns the text of a file as UTF-8, without a byte-order mark and
// with \n at the end of each line. It fails with a *Problem alone. What is
// UTF-8 already takes no copy.
func Decode(data []byte) ([]byte, error) {
	var err error
	switch {
	case bytes.HasPrefix(data, mark32Little), bytes.HasPrefix(data, mark32Big):
		return nil, &Problem{1, 1, "the file is UTF-32; save it as UTF-8"}
	case bytes.HasPrefix(data, mark16Little):
		data, err = decode16(data[2:], binary.LittleEndian)
	case bytes.HasPrefix(data, mark16Big):
		data, err = decode16(data[2:], binary.BigEndian)
	case len(data) >= 2 && data[0] != 0 && data[1] == 0: // an ASCII character; YAML 1.2, section 5.2
		data, err = decode16(data, binary.LittleEndian)
	case len(data) >= 2 && data[0] == 0 && data[1] != 0:
		data, err = decode16(data, binary.BigEndian)
	default:
		data = bytes.TrimPrefix(data, mark8)
	}
	if err != nil {
		return nil, err
	}
	if err := check(data); err != nil {
		return nil, err
	}
	return lines(data), nil
}

func decode16(data []byte, order binary.ByteOrder) ([]byte, error) {
	if len(data)%2 != 0 {
		return nil, &Problem{1, 1, "the file is UTF-16 and its last character is truncated; save it as UTF-8"}
	}
	units := make([]uint16, len(data)/2)
	for i := range units {
		units[i] = order.Uint16(data[2*i:])
	}
	return []byte(string(utf16.Decode(units))), nil
}

// check finds the first byte that no text has.
func check(data []byte) error {
	if at := bytes.IndexByte(data, 0); at >= 0 {
		return problem(data, at, "the file contains a NUL byte; expected a text file")
	}
	if utf8.Valid(data) {
		return nil
	}
	at := 0
	for {
		c, size := utf8.DecodeRune(data[at:])
		if c == utf8.RuneError && size == 1 {
			break
		}
		at += size
	}
	text := fmt.Sprintf("the file is not UTF-8: invalid byte 0x%X", data[at])
	if data[at] >= 0xa0 { // where Latin-1 and Windows-1252 agree
		text += fmt.Sprintf(", which is %c in Latin-1", rune(data[at]))
	}
	return problem(data, at, text+"; save it as UTF-8")
}

func problem(data []byte, at int, text string) error {
	start := 1 + bytes.LastIndexByte(data[:at], '\n')
	return &Problem{1 + bytes.Count(data[:at], []byte{'\n'}), 1 + utf8.RuneCount(data[start:at]), text}
}

// lines ends each line with \n alone.
func lines(data []byte) []byte {
	switch {
	case bytes.IndexByte(data, '\r') < 0:
		return data
	case bytes.IndexByte(data, '\n') < 0:
		return bytes.ReplaceAll(data, []byte{'\r'}, []byte{'\n'})
	}
	return bytes.ReplaceAll(data, []byte("\r\n"), []byte{'\n'})
}
