package compose

import (
	"errors"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/textfile"
)

// decode is the text of a file that a person wrote.
func decode(name string, data []byte) ([]byte, *located) {
	text, err := textfile.Decode(data)
	if problem, ok := errors.AsType[*textfile.Problem](err); ok {
		return nil, misread(name, problem)
	}
	return text, nil
}

// misread is a problem of a text as this package tells it.
func misread(name string, p *textfile.Problem) *located {
	return &located{place: place{name, p.Line}, text: p.WithoutLine()}
}

// oddKey refuses a key that has such a blank, for it would be another key than
// it looks like; and a text that looks like a mapping or a list for one.
func (d *document) oddKey(data []byte) *located {
	lines := strings.Split(string(data), "\n")
	at := func(node *yaml.Node) *located {
		number := min(max(node.Line, 1), len(lines))
		if found := textfile.FindUnicodeSpace(number, lines[number-1]); found != nil {
			return misread(d.name, found)
		}
		return nil
	}
	for _, section := range pairs(d.top) {
		if textfile.HasUnicodeSpace(section.key.Value) {
			return at(section.key)
		}
		for _, item := range pairs(section.value) {
			if textfile.HasUnicodeSpace(item.key.Value) {
				return at(item.key)
			}
			if item.value.Kind == yaml.ScalarNode && section.key.Value == "services" && textfile.HasUnicodeSpace(item.value.Value) {
				return at(item.value)
			}
			for _, key := range pairs(item.value) {
				if textfile.HasUnicodeSpace(key.key.Value) {
					return at(key.key)
				}
				if key.value.Style == 0 && oddItem(key.value.Value) {
					return at(key.value)
				}
			}
		}
	}
	return nil
}

// oddItem tells whether a text was meant as an item of a list.
func oddItem(text string) bool {
	rest, dash := strings.CutPrefix(text, "-")
	_, size := utf8.DecodeRuneInString(rest)
	return dash && textfile.HasUnicodeSpace(rest[:size])
}
