package imageedit

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// maxTrials limits how often a stack is loaded to find one replacement.
const maxTrials = 100

// replacement is a change to one range of bytes in a file.
type replacement struct {
	file       string
	line       int
	start, end int
	text       string
	matched    int  // how much of the old reference is written at this place, in bytes
	literal    bool // the whole reference is written here, and is not the value or default of a variable
}

func (r replacement) apply(data []byte) []byte {
	return slices.Concat(data[:r.start], []byte(r.text), data[r.end:])
}

// strategies returns the sequences of references that lead from one image to another: in one step,
// or part by part, because the name, the tag and the digest may each come from a variable.
func strategies(from, to string) [][]string {
	_, oldTag, oldDigest := swarm.SplitImage(from)
	name, tag, _ := swarm.SplitImage(to)
	return [][]string{{to}, {name + oldTag + oldDigest, name + tag + oldDigest, to}}
}

// difference is the part of an image reference that changes, with the text around it.
type difference struct{ before, from, to, after string }

// diff compares two different references. The from field of the result is never empty.
func diff(from, to string) difference {
	head := commonPrefix([]byte(from), to)
	tail := commonSuffix([]byte(from[head:]), to[head:])
	if head+tail == len(from) {
		// An insertion joins a neighbor in the same part, so that web:${TAG} never becomes web:v${TAG}.
		if head == 0 || strings.ContainsRune(":/@", rune(from[head-1])) {
			tail--
		} else {
			head--
		}
	}
	return difference{from[:head], from[head : len(from)-tail], to[head : len(to)-tail], from[len(from)-tail:]}
}

// candidates returns the replacements that might give the target its image, the most likely first.
func (s *stack) candidates(target Target) []replacement {
	d := diff(s.image(target.Service), target.Image)
	var all []replacement
	for file, data := range s.tree.plain {
		all = append(all, d.occurrences(file, data)...)
	}
	if s.hasUnknownVariables() {
		all = slices.DeleteFunc(all, func(r replacement) bool { return !r.literal })
	}
	file, line := s.loaded.Place(target.Service, "image")
	rank := func(r replacement) int {
		if r.file == file && r.line == line {
			return maxFileSize
		}
		return r.matched
	}
	slices.SortFunc(all, func(a, b replacement) int {
		return cmp.Or(rank(b)-rank(a), cmp.Compare(a.file, b.file), a.start-b.start)
	})
	return all[:min(len(all), maxTrials)]
}

// occurrences finds the places in a file that hold the changed part and are not inside a longer word.
func (d difference) occurrences(file string, data []byte) (found []replacement) {
	line, counted := 1, 0
	for start := 0; ; start++ {
		next := bytes.Index(data[start:], []byte(d.from))
		if next < 0 {
			return found
		}
		start += next
		end := start + len(d.from)
		left, right := start-commonSuffix(data[:start], d.before), end+commonPrefix(data[end:], d.after)
		if insideWord(data, left) || insideWord(data, right) {
			continue
		}
		line, counted = line+bytes.Count(data[counted:start], []byte("\n")), start
		whole, lead := right-left == len(d.before+d.from+d.after), bytes.TrimRight(data[:left], `"' `)
		found = append(found, replacement{
			file: file, line: line, start: start, end: end, text: d.to, matched: right - left,
			literal: whole && !bytes.HasSuffix(lead, []byte("-")) && !bytes.HasSuffix(lead, []byte("=")),
		})
	}
}

func insideWord(data []byte, at int) bool {
	alphanumeric := func(c byte) bool { return '0' <= c && c <= '9' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' }
	return at > 0 && at < len(data) && alphanumeric(data[at-1]) && alphanumeric(data[at])
}

func commonPrefix(a []byte, b string) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

func commonSuffix(a []byte, b string) (n int) {
	for n < min(len(a), len(b)) && a[len(a)-1-n] == b[len(b)-1-n] {
		n++
	}
	return n
}
