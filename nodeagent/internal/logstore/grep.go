package logstore

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/tasklog"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	maxLiterals    = 16        // beyond that, searching for each is no faster than the expression
	maxJoinedBytes = 512 << 10 // a longer line is searched in pieces, as managers deliver it
)

// pattern is a compiled search. It is not safe for concurrent use.
type pattern struct {
	*regexp.Regexp

	// Every match contains one of the literals. Searching a whole block for those is many times faster
	// than running the expression on each line. There are none if no such set is known.
	literals [][]byte
	fold     bool // the literals are in lower case, and match in any case
	lowered  []byte
}

func compilePattern(expression string) (*pattern, error) {
	re, err := regexp.Compile(expression)
	if err != nil {
		return nil, fmt.Errorf("invalid search: %w", err)
	}
	p := &pattern{Regexp: re}
	tree, _ := syntax.Parse(expression, syntax.Perl) // Compile has parsed it
	for _, literal := range p.required(tree) {
		p.literals = append(p.literals, []byte(literal))
	}
	if p.fold {
		for i, literal := range p.literals {
			p.literals[i] = lowerASCII(nil, literal)
		}
	}
	return p, nil
}

// required returns strings of which every match of re contains one, or nil.
func (p *pattern) required(re *syntax.Regexp) (literals []string) {
	switch re.Op {
	case syntax.OpLiteral:
		fold := re.Flags&syntax.FoldCase != 0
		p.fold = p.fold || fold
		// U+FFFD also matches invalid bytes, and only ASCII is lowered.
		for run := range strings.FieldsFuncSeq(string(re.Rune), func(r rune) bool { return r == utf8.RuneError || fold && r >= utf8.RuneSelf }) {
			if len(run) > shortest(literals) {
				literals = []string{run}
			}
		}
	case syntax.OpCapture, syntax.OpPlus:
		return p.required(re.Sub[0])
	case syntax.OpConcat:
		for _, sub := range re.Sub {
			if found := p.required(sub); shortest(found) > shortest(literals) {
				literals = found
			}
		}
	case syntax.OpAlternate:
		for _, sub := range re.Sub {
			found := p.required(sub)
			if literals = append(literals, found...); found == nil || len(literals) > maxLiterals {
				return nil
			}
		}
	default:
	}
	return literals
}

func shortest(literals []string) (length int) {
	for i, literal := range literals {
		if i == 0 || len(literal) < length {
			length = len(literal)
		}
	}
	return length
}

// candidates returns the records of a block that may match, in order and without their newlines.
func (p *pattern) candidates(data []byte) (records [][]byte) {
	haystack, literals := data, p.literals
	if p.fold {
		p.lowered = lowerASCII(p.lowered, data)
		haystack, literals = p.lowered, append(slices.Clip(literals), foldsToASCII...)
	}
	var starts []int
	for _, literal := range literals {
		for from := 0; from < len(data); {
			at := bytes.Index(haystack[from:], literal)
			if at < 0 {
				break
			}
			before, _, _ := bytes.Cut(data[from+at:], newline)
			starts = append(starts, bytes.LastIndexByte(data[:from+at], '\n')+1)
			from += at + len(before) + 1
		}
	}
	slices.Sort(starts)
	for _, start := range slices.Compact(starts) {
		record, _, _ := bytes.Cut(data[start:], newline)
		records = append(records, record)
	}
	return records
}

// foldsToASCII lists the other characters that match an ASCII letter: the Kelvin sign and the long s.
var foldsToASCII = [][]byte{[]byte("\u212a"), []byte("\u017f")}

// lowerASCII copies src to the start of dst with A to Z in lower case, eight bytes at a time.
func lowerASCII(dst, src []byte) []byte {
	const ones, high = 0x0101010101010101, 0x8080808080808080
	dst = append(append(dst[:0], src...), make([]byte, 7)...)
	for rest := dst; len(rest) >= 8; rest = rest[8:] {
		word := binary.LittleEndian.Uint64(rest)
		low := word &^ high
		upper := (low + (0x80-'A')*ones) &^ (low + (0x7f-'Z')*ones) &^ word & high
		binary.LittleEndian.PutUint64(rest, word|upper>>2)
	}
	return dst[:len(src)]
}

// lineFilter passes on the records of the lines of one task that match a pattern.
type lineFilter struct {
	pattern *pattern
	emit    func(swarm.LogLine) error
	pending [2]swarm.LogLine // the unfinished lines of stdout and stderr
}

// Grep returns a function that takes the records of one task in order, and calls emit for those of the
// lines that match an expression.
func Grep(expression string, emit func(swarm.LogLine) error) (func(swarm.LogLine) error, error) {
	if expression == "" {
		return emit, nil
	}
	p, err := compilePattern(expression)
	return (&lineFilter{pattern: p, emit: emit}).take, err
}

func (f *lineFilter) take(line swarm.LogLine) error {
	pending := &f.pending[0]
	if line.Stderr {
		pending = &f.pending[1]
	}
	if pending.Part || line.Part {
		line.Text = append(pending.Text, line.Text...)
	}
	if line.Part && len(line.Text) < maxJoinedBytes {
		*pending = line
		return nil
	}
	*pending = swarm.LogLine{}
	if !f.pattern.Match(line.Text) {
		return nil
	}
	for text := line.Text; ; {
		size := min(len(text), tasklog.MaxText)
		line.Text, text = text[:size], text[size:]
		line.Part = len(text) > 0
		if err := f.emit(line); err != nil || !line.Part {
			return err
		}
	}
}

// end treats the unfinished lines as complete.
func (f *lineFilter) end() error {
	for _, line := range f.pending {
		if line.Part {
			if err := f.take(swarm.LogLine{Task: line.Task, At: line.At, Stderr: line.Stderr}); err != nil {
				return err
			}
		}
	}
	return nil
}
