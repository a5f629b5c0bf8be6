package translate

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v4"
)

// Maximum lengths of lists and mappings that are written on one line, in flow style.
const (
	maxFlowListLen    = 100
	maxFlowMappingLen = 60
)

// Keys whose values are always written in block style, one entry per line.
var (
	blockListKeys    = []string{"ports", "volumes", "constraints", "preferences", "extra_hosts", "security_opt"}
	blockMappingKeys = []string{"services", "networks", "volumes", "configs", "secrets", "environment", "labels", "ulimits", "sysctls"}
)

// write serializes the Compose file. Every $ is doubled so that strings survive variable
// interpolation when the file is loaded.
func (f *composeFile) write() ([]byte, error) {
	root := nodeOf(reflect.ValueOf(f))
	applyStyle(root, "")
	for _, r := range f.comments {
		if key := findKey(root, r.path); key != nil {
			key.HeadComment = strings.TrimPrefix(key.HeadComment+"\n# "+r.text, "\n")
		}
	}
	text, err := encode(root)
	return addBlankLines(text), err
}

// addBlankLines inserts a blank line before each top-level section and between services. It
// recognizes these lines by their indentation. All other lines, including those of multi-line
// strings, are indented further.
func addBlankLines(text []byte) []byte {
	var out bytes.Buffer
	prev, section := "", ""
	for line := range strings.Lines(string(text)) {
		indent := len(line) - len(strings.TrimLeft(line, " "))
		startsBlock := indent == 0 || indent == 2 && section == "services:\n" && prev != section
		if startsBlock && prev != "" && !strings.HasPrefix(strings.TrimSpace(prev), "#") && line != "\n" {
			out.WriteByte('\n')
		}
		if indent == 0 && line != "\n" {
			section = line
		}
		out.WriteString(line)
		prev = line
	}
	return out.Bytes()
}

func encode(root *yaml.Node) ([]byte, error) {
	var out bytes.Buffer
	enc := yaml.NewEncoder(&out)
	enc.SetIndent(2)
	if err := enc.Encode(root); err != nil {
		return nil, fmt.Errorf("write YAML: %w", err)
	}
	return out.Bytes(), enc.Close()
}

// applyStyle chooses flow or block style for a key's value, and escapes $ in its strings. It
// returns the length of the value when written on one line. If the value needs several lines, the
// result exceeds both flow style limits.
func applyStyle(node *yaml.Node, key string) int {
	const tooLong = maxFlowListLen + 1
	switch node.Kind {
	case yaml.MappingNode:
		length := 0
		for i := 0; i < len(node.Content); i += 2 {
			length += applyStyle(node.Content[i+1], node.Content[i].Value) + len(node.Content[i].Value) + 4
		}
		if length > maxFlowMappingLen || length == 0 || slices.Contains(blockMappingKeys, key) {
			return tooLong
		}
		node.Style = yaml.FlowStyle
		return length
	case yaml.SequenceNode:
		length := 0
		for _, item := range node.Content {
			length += applyStyle(item, key) + 2
		}
		if length > maxFlowListLen || slices.Contains(blockListKeys, key) {
			return tooLong
		}
		node.Style = yaml.FlowStyle
		return length
	}
	if node.Tag == "!!null" {
		return tooLong
	}
	if node.Tag == "!!str" {
		node.Value = strings.ReplaceAll(node.Value, "$", "$$")
	}
	if strings.Contains(node.Value, "\n") {
		return tooLong
	}
	return len(node.Value)
}

// needsEscape reports whether r is unprintable or is treated as a line break by some parsers.
func needsEscape(r rune) bool { return r != '\n' && (!unicode.IsPrint(r) || r == '\uFEFF') }

// findKey returns the key node at the given path. If that key does not exist, it returns the
// closest ancestor that does.
func findKey(node *yaml.Node, path []string) (key *yaml.Node) {
	for _, name := range path {
		if node.Kind != yaml.MappingNode {
			return key
		}
		i := 0
		for i < len(node.Content) && node.Content[i].Value != name {
			i += 2
		}
		if i >= len(node.Content) {
			return key
		}
		key, node = node.Content[i], node.Content[i+1]
	}
	return key
}
