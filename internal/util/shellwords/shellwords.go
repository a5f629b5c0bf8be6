// Package shellwords splits a command line into words the way Docker Compose does. It does not run
// commands or expand variables.
package shellwords

import (
	"errors"
	"strings"
)

// Split splits text at whitespace outside of quotes, `…` and $(…), as Docker Compose does. No shell
// is involved, so & | ; < > ( ) * and # are ordinary characters.
//
// Error messages have no subject, as in "ends with a backslash". The caller must prepend one.
func Split(text string) ([]string, error) {
	s := splitter{}
	for _, c := range text {
		s.next(c)
	}
	switch {
	case s.escaped:
		return nil, errors.New(`ends with a backslash; remove it, or write the command as a list: ["PROGRAM", "ARGUMENT"]`)
	case s.single || s.double || s.backquote:
		return nil, errors.New(`has an unterminated quote; close it, or write the command as a list: ["PROGRAM", "ARGUMENT"]`)
	case s.depth > 0:
		return nil, errors.New(`has an unterminated $(; close it, or write the command as a list: ["PROGRAM", "ARGUMENT"]`)
	}
	s.end()
	return s.words, nil
}

type splitter struct {
	words   []string
	word    strings.Builder
	started bool // a word is in progress, possibly an empty one such as ''
	last    rune // last rune of the current word

	escaped, single, double, backquote bool
	depth                              int // unclosed parentheses in a $(…)
}

func (s *splitter) next(c rune) {
	switch {
	case s.escaped:
		s.escaped = false
		s.add(unescaped(c))
	case c == '\\' && !s.single:
		s.escaped = true
	case strings.ContainsRune(" \t\r\n", c) && !s.quoted():
		s.end()
	case c == '"' && !s.single && s.depth == 0:
		s.double, s.started = !s.double, true
	case c == '\'' && !s.double && s.depth == 0:
		s.single, s.started = !s.single, true
	default:
		s.group(c)
		s.add(c)
	}
}

// group tracks `…` and $(…). Like quotes, they keep a word together. Unlike quotes, they are not
// removed from the word.
func (s *splitter) group(c rune) {
	switch {
	case s.single || s.double:
	case c == '`' && s.depth == 0:
		s.backquote = !s.backquote
	case s.backquote:
	case c == '(' && (s.depth > 0 || s.last == '$'):
		s.depth++
	case c == ')' && s.depth > 0:
		s.depth--
	}
}

func (s *splitter) quoted() bool { return s.single || s.double || s.backquote || s.depth > 0 }

func (s *splitter) add(c rune) {
	s.word.WriteRune(c)
	s.started, s.last = true, c
}

func (s *splitter) end() {
	if s.started {
		s.words = append(s.words, s.word.String())
	}
	s.word.Reset()
	s.started, s.last = false, 0
}

// unescaped returns the character that a backslash followed by c represents.
func unescaped(c rune) rune {
	switch c {
	case 'n':
		return '\n'
	case 't':
		return '\t'
	}
	return c
}
