// Package interpolate expands the variables in a value of a Compose file. It replaces compose-go's
// template package, which takes quadratic time, and is tested against it. It reads no env files.
package interpolate

import (
	"errors"
	"fmt"
	"strings"
)

const (
	maxNested = 16 // ${} within one another

	// MaxBytes is how long a value may become.
	MaxBytes = 1 << 20
)

// Lookup returns a variable's value, and whether it is set.
type Lookup func(name string) (string, bool)

// UnsetError names a variable that has neither a value nor a default.
type UnsetError struct {
	Name   string
	Reason string // of ${NAME:?reason}
}

// ErrUnset matches every error about a variable that has neither a value nor a default.
var ErrUnset = errors.New("is not set")

// Unwrap returns ErrUnset.
func (e *UnsetError) Unwrap() error { return ErrUnset }

func (e *UnsetError) Error() string {
	if e.Reason != "" {
		return fmt.Sprintf("variable %s is not set: %s", e.Name, e.Reason)
	}
	return fmt.Sprintf("variable %s is not set", e.Name)
}

// syntaxError is an error about a ${ that does not begin a valid reference.
type syntaxError string

func (e syntaxError) Error() string { return string(e) + "; use $$ for a literal $" }

// Expand replaces $NAME, ${NAME}, ${NAME:-default}, ${NAME-default}, ${NAME:?reason},
// ${NAME?reason}, ${NAME:+other}, ${NAME+other} and $$. A $ that cannot begin a variable stays, as in
// $(hostname).
//
// The result is that of compose-go's template package, with these exceptions:
//   - A variable without a value or default is an error that matches ErrUnset, not an empty string.
//   - A default that looks like a password hash is literal text, as in Docker Swarm.
//   - Text whose braces are balanced is accepted even if compose-go miscounts them or they span lines.
//   - Nesting is limited to maxNested and the result to MaxBytes.
func Expand(text string, value Lookup) (string, error) {
	if !strings.Contains(text, "$") {
		return text, nil
	}
	s := substitution{value: value, closingBrace: composeClosingBrace}
	err := s.expand(text, 0)
	if _, invalid := errors.AsType[syntaxError](err); invalid {
		s = substitution{value: value, closingBrace: balancedClosingBrace}
		err = s.expand(text, 0)
	}
	if unset, ok := errors.AsType[*UnsetError](err); ok && unset.Reason == "" && hasPlain(text) {
		return "", fmt.Errorf("variable %s %w; use $$ for a literal $, such as in a command or a password hash", unset.Name, ErrUnset)
	}
	if err != nil {
		return "", err
	}
	return string(s.out), nil
}

type substitution struct {
	value Lookup
	out   []byte

	// closingBrace returns the index of the } that ends the reference whose operand begins text, or -1.
	closingBrace func(text string) int
}

// expand appends text with its references replaced. Each level of nesting reads its text at most
// three times, so maxNested keeps the time linear.
func (s *substitution) expand(text string, depth int) error {
	if depth > maxNested {
		return fmt.Errorf("${} is nested deeper than %d", maxNested)
	}
	for {
		plain, rest, found := strings.Cut(text, "$")
		err := s.write(plain)
		if err != nil || !found {
			return err
		}
		switch name := Name(rest); {
		case name != "":
			text, err = rest[len(name):], s.variable(name)
		case strings.HasPrefix(rest, "{"):
			text, err = s.braced(rest[1:], depth)
		default:
			text, err = strings.TrimPrefix(rest, "$"), s.write("$")
		}
		if err != nil {
			return err
		}
	}
}

func (s *substitution) write(text string) error {
	if len(s.out)+len(text) > MaxBytes {
		return errors.New("the expanded value exceeds 1 MiB")
	}
	s.out = append(s.out, text...)
	return nil
}

func (s *substitution) variable(name string) error {
	value, set := s.value(name)
	if !set {
		return &UnsetError{Name: name}
	}
	return s.write(value)
}

// braced expands the reference at the start of text, which follows "${", and returns what is left.
func (s *substitution) braced(text string, depth int) (rest string, err error) {
	name := Name(text)
	if name == "" {
		return "", syntaxError("${ is not followed by a variable name")
	}
	if rest, closed := strings.CutPrefix(text[len(name):], "}"); closed {
		return rest, s.variable(name)
	}
	text, emptyIsUnset := strings.CutPrefix(text[len(name):], ":")
	if text == "" || !strings.Contains("-+?", text[:1]) {
		return "", syntaxError("${" + name + " is not closed by }")
	}
	operator, text := text[0], text[1:]
	end := s.closingBrace(text)
	if end < 0 {
		return "", syntaxError("${ is not closed by }")
	}
	operand, rest := text[:end], text[end+1:]

	value, set := s.value(name)
	set = set && (value != "" || !emptyIsUnset)
	switch {
	case operator == '+' && set:
		return rest, s.expand(operand, depth+1)
	case operator == '+':
		return rest, nil
	case set:
		return rest, s.write(value)
	case operator == '-':
		return rest, s.expandDefault(operand, depth+1)
	}
	s.out = nil
	if err := s.expand(operand, depth+1); err != nil {
		return "", err
	}
	return "", &UnsetError{Name: name, Reason: string(s.out)}
}

// expandDefault appends a default. A password hash such as $2y$05$oZcj4, from which Compose would
// drop "$oZcj4" as an unset variable, is taken literally.
func (s *substitution) expandDefault(text string, depth int) error {
	before := len(s.out)
	err := s.expand(text, depth)
	if errors.Is(err, ErrUnset) && !strings.Contains(text, "${") && hasPlain(text) {
		s.out = s.out[:before]
		return s.write(text)
	}
	return err
}

// composeClosingBrace counts braces as compose-go does: only within the line, and without the
// character after each {. If they do not balance, the last } of the line ends the reference.
func composeClosingBrace(text string) int {
	open, last, skip := 1, -1, false
	for i := 0; i < len(text) && text[i] != '\n'; i++ {
		if text[i] == '}' {
			last = i
		}
		switch {
		case skip:
			skip = false
		case text[i] == '{':
			open, skip = open+1, true
		case text[i] == '}':
			if open--; open == 0 {
				return i
			}
		}
	}
	return last
}

func balancedClosingBrace(text string) int {
	open := 1
	for i := range len(text) {
		switch text[i] {
		case '{':
			open++
		case '}':
			if open--; open == 0 {
				return i
			}
		}
	}
	return -1
}

// hasPlain reports whether a $ of a text can begin no variable.
func hasPlain(text string) bool {
	for i := 0; i < len(text); i++ {
		switch rest := text[i+1:]; {
		case text[i] != '$':
		case strings.HasPrefix(rest, "$"):
			i++
		case !strings.HasPrefix(rest, "{") && Name(rest) == "":
			return true
		}
	}
	return false
}

// Name is the name that text begins with: [A-Za-z_][A-Za-z0-9_]*.
func Name(text string) string {
	for i := 0; i < len(text); i++ {
		c := text[i]
		letter := c == '_' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
		if !letter && (i == 0 || c < '0' || c > '9') {
			return text[:i]
		}
	}
	return text
}
