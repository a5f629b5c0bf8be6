package sops

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/textfile"
	"github.com/gitswarm/gitswarm/internal/util/yamlnode"
)

const (
	maxTreeSize   = 16 << 20 // bytes
	valueOverhead = 100      // approximate bytes that encryption adds to a value
)

// typesByTag lists the YAML tags that sops can store.
var typesByTag = map[string]string{
	"!!str": typeString, "!!binary": typeString, "!!int": typeInt, "!!float": typeFloat, "!!bool": typeBool,
	"!!timestamp": typeTime, "!!null": "", "!!map": "", "!!seq": "",
}

func stringNode(text string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
}

func (w *writer) json(text []byte) ([]byte, error) {
	lineAt := func(offset int64) int { return 1 + bytes.Count(text[:offset], []byte("\n")) }
	if bad, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(json.RawMessage))); ok {
		return nil, &SyntaxError{lineAt(max(bad.Offset-1, 0)), "invalid JSON"}
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	for token, err := decoder.Token(); err == nil; token, err = decoder.Token() {
		number, _ := token.(json.Number)
		if _, err := number.Int64(); errors.Is(err, strconv.ErrRange) {
			return nil, &SyntaxError{lineAt(decoder.InputOffset()), "the number would lose digits"}
		}
	}
	f, err := parseJSON(text, false)
	if err != nil {
		return nil, &SyntaxError{Problem: "expected a JSON object"}
	}
	root, err := w.node(f.(*jsonFile).root, nil, 0)
	if err != nil {
		return nil, err
	}
	return w.finishTree(root)
}

func (w *writer) yaml(text []byte) ([]byte, error) {
	var roots []*yaml.Node
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) && len(roots) > 0 {
			return w.finishTree(roots...)
		} else if err != nil {
			return nil, &SyntaxError{textfile.YAMLProblem(text, err).Line, "invalid YAML"}
		}
		root := document.Content[0]
		if root.ShortTag() == "!!null" && root.Value == "" { // a stray ---
			continue
		}
		if root.Kind != yaml.MappingNode || len(root.Content) == 0 {
			return nil, &SyntaxError{root.Line, "expected a YAML mapping"}
		}
		first, last := root.Content[0], root.Content[len(root.Content)-2]
		first.HeadComment = strings.Join([]string{document.HeadComment, root.HeadComment, root.LineComment, first.HeadComment}, "\n")
		last.FootComment = strings.Join([]string{last.FootComment, root.FootComment, document.FootComment}, "\n")
		root, err := w.node(root, nil, 0)
		if err != nil {
			return nil, err
		}
		roots = append(roots, root)
	}
}

// node returns an encrypted copy of a node, with aliases expanded. The node's own comments are left
// to the caller, because sops encrypts them with the path of the enclosing collection.
func (w *writer) node(node *yaml.Node, path []string, depth int) (*yaml.Node, error) {
	node = yamlnode.Resolve(node)
	w.size += valueOverhead + len(node.Value) + len(strings.Join(path, ":"))
	kind, supported := typesByTag[node.ShortTag()]
	switch {
	case depth > maxNesting || w.size > maxTreeSize:
		return nil, errTooManyValues
	case !supported:
		return nil, &SyntaxError{node.Line, "YAML tags are not supported (quote a value that starts with !)"}
	case node.Kind == yaml.MappingNode:
		return w.mapping(node, path, depth)
	case node.Kind == yaml.SequenceNode:
		return w.sequence(node, path, depth)
	case kind == "":
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", Value: "null"}, nil
	}
	text, err := macEncoding(node)
	if err == nil && kind == typeInt {
		_, err = strconv.ParseInt(text, 10, 64)
	}
	if err != nil {
		return nil, &SyntaxError{node.Line, "the value is invalid for its type (quote it)"}
	}
	if text = w.value(path, text, kind); w.rule(path) {
		return stringNode(text), nil
	}
	return bare(node), nil
}

// bare copies a scalar without its anchor and comments.
func bare(node *yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: node.Tag, Style: node.Style &^ yaml.FoldedStyle, Value: node.Value}
}

// mapping puts every comment above a key. YAML parsers may attach a comment below a value to
// another level, where it could not be decrypted.
func (w *writer) mapping(node *yaml.Node, path []string, depth int) (*yaml.Node, error) {
	out, seen := &yaml.Node{Kind: yaml.MappingNode}, map[string]bool{}
	var below string // the previous entry
	for pair := range slices.Chunk(node.Content, 2) {
		key, value := pair[0], pair[1]
		switch {
		case key.Kind != yaml.ScalarNode || key.ShortTag() != "!!str" && key.Value != "<<":
			return nil, &SyntaxError{key.Line, "the key is not a string (quote it)"}
		case seen[key.Value]:
			return nil, &SyntaxError{key.Line, "duplicate key"}
		case depth == 0 && key.Value == metadataKey:
			return nil, &SyntaxError{key.Line, "the key sops is reserved"}
		}
		seen[key.Value] = true
		sealed, err := w.node(value, append(slices.Clip(path), key.Value), depth+1)
		if err != nil {
			return nil, err
		}
		name := bare(key)
		above := []string{below, key.HeadComment, key.LineComment, value.HeadComment, value.LineComment}
		if below = value.FootComment + "\n" + key.FootComment; len(out.Content)+2 == len(node.Content) {
			above = append(above, below)
		}
		name.HeadComment = w.comments(path, above...)
		out.Content = append(out.Content, name, sealed)
	}
	return out, nil
}

func (w *writer) sequence(node *yaml.Node, path []string, depth int) (*yaml.Node, error) {
	out := &yaml.Node{Kind: yaml.SequenceNode}
	for _, item := range node.Content {
		sealed, err := w.node(item, path, depth+1)
		if err != nil {
			return nil, err
		}
		sealed.HeadComment = w.comments(path, item.HeadComment, item.LineComment, item.FootComment)
		out.Content = append(out.Content, sealed)
	}
	return out, nil
}

// comments joins YAML comments and encrypts them line by line.
func (w *writer) comments(path []string, comments ...string) string {
	var lines []string
	for line := range strings.Lines(strings.Join(comments, "\n")) {
		if text, ok := strings.CutPrefix(strings.TrimSpace(line), "#"); ok {
			lines = append(lines, "#"+w.comment(path, text))
			w.size += valueOverhead + len(text)
		}
	}
	return strings.Join(lines, "\n")
}

// finishTree adds the metadata to each document and serializes them.
func (w *writer) finishTree(roots ...*yaml.Node) ([]byte, error) {
	meta := &yaml.Node{Kind: yaml.MappingNode}
	for _, name := range w.sealMAC() {
		value := stringNode(w.flat[name])
		switch {
		case value.Value == "" || value.Value == "null": // older versions of sops list unused key types
			continue
		case name == "mac_only_encrypted":
			value.Tag = "!!bool"
		case name == "shamir_threshold":
			value.Tag = "!!int"
		}
		*unflatten(meta, name) = *value
	}
	for _, root := range roots {
		root.Content = append(root.Content, stringNode(metadataKey), meta)
	}
	if w.doc.kind != formatYAML {
		return (&jsonFile{root: roots[0]}).bytes()
	}
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	for _, root := range roots {
		if encoder.Encode(root) != nil {
			return nil, &SyntaxError{Problem: "it cannot be written as YAML"}
		}
	}
	err := encoder.Close()
	return out.Bytes(), err
}

// unflatten returns the descendant of node that a flattened name refers to, and creates it if
// necessary.
func unflatten(node *yaml.Node, name string) *yaml.Node {
	for part := range strings.SplitSeq(name, "__map_") {
		key, index, isList := strings.Cut(part, "__list_")
		at := 0
		for at < len(node.Content) && node.Content[at].Value != key {
			at += 2
		}
		if at+1 >= len(node.Content) {
			at, node.Content = len(node.Content), append(node.Content, stringNode(key), &yaml.Node{Kind: yaml.MappingNode})
		}
		node = node.Content[at+1]
		if i, err := strconv.Atoi(index); isList && err == nil && i >= 0 && i < maxRecipients {
			for node.Kind = yaml.SequenceNode; len(node.Content) <= i; {
				node.Content = append(node.Content, &yaml.Node{Kind: yaml.MappingNode})
			}
			node = node.Content[i]
		}
	}
	return node
}
