package rulefile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/textfile"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

// file is the YAML schema of a rule file.
type file struct {
	Use        uses        `yaml:"use"`
	Registries []text      `yaml:"registries"`
	Rules      []rule      `yaml:"rules"`
	Exceptions []exception `yaml:"exceptions"`
}

// rule is a user-defined rule as written in a file.
type rule struct {
	Name     text     `yaml:"name"`
	Effect   text     `yaml:"effect"`
	Key      text     `yaml:"key"`
	When     text     `yaml:"when"`
	Message  text     `yaml:"message"`
	Examples examples `yaml:"examples"`

	line int
}

// examples are the test cases of a rule. Each is a service or a complete Compose file.
type examples struct {
	Bad  []example `yaml:"bad"`
	Good []example `yaml:"good"`
}

type exception struct {
	Rule    text `yaml:"rule"`
	Stack   text `yaml:"stack"`
	Service text `yaml:"service"`
	Value   text `yaml:"value"`
	Owner   text `yaml:"owner"`
	Until   text `yaml:"until"`

	file string
	line int
}

// use represents one entry under the `use:` key. Each entry enables one of gitswarm's optional
// rules.
type use struct {
	name   string
	effect text
	class  swarm.Class

	file string
	line int
}

type uses []use

// text is a YAML scalar and its line number.
type text struct {
	text string
	line int
}

type example struct {
	compose string
	line    int
}

// parse decodes one rule file, rejecting unknown keys.
func parse(data []byte) (parsed file, problems []*textfile.Problem) {
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	decoder.KnownFields(true)
	err := decoder.Decode(&parsed)
	if loadErrs, ok := errors.AsType[*yaml.LoadErrors](err); ok {
		for _, loadErr := range loadErrs.Errors {
			problems = append(problems, &textfile.Problem{Line: loadErr.Mark.Line, Text: rewordYAMLError(loadErr.Message)})
		}
		return parsed, problems
	}
	if errors.Is(err, io.EOF) {
		return parsed, nil
	}
	if err != nil {
		return parsed, []*textfile.Problem{textfile.YAMLProblem(data, err)}
	}
	var extra yaml.Node
	if err := decoder.Decode(&extra); !errors.Is(err, io.EOF) {
		problems = append(problems, &textfile.Problem{Line: max(extra.Line, 1), Text: "multiple YAML documents are not supported: remove the `---` to merge them"})
	}
	return parsed, problems
}

var unknownKey = lazyregexp.New(`^field (.+) not found in type rulefile\.(\w+)$`)

// rewordYAMLError rewrites an error from the YAML library to refer to the file's keys instead of Go
// types.
func rewordYAMLError(message string) string {
	found := unknownKey.FindStringSubmatch(message)
	if found == nil {
		return regexp.MustCompile(` (?:in type|into) [\w.\[\]]+`).ReplaceAllString(message, "")
	}
	target := map[string]any{"file": file{}, "ruleKeys": rule{}, "exceptionKeys": exception{}, "examples": examples{}}[found[2]]
	var keys []string
	for field := range reflect.TypeOf(target).Fields() {
		if key := field.Tag.Get("yaml"); key != "" {
			keys = append(keys, key)
		}
	}
	return fmt.Sprintf("unknown key %q; valid keys: %s", truncate(found[1]), strings.Join(keys, ", "))
}

func (r *rule) UnmarshalYAML(node *yaml.Node) error {
	type ruleKeys rule
	defer func() { r.line = node.Line }()
	return node.Load((*ruleKeys)(r), yaml.WithKnownFields())
}

func (e *exception) UnmarshalYAML(node *yaml.Node) error {
	type exceptionKeys exception
	defer func() { e.line = node.Line }()
	return node.Load((*exceptionKeys)(e), yaml.WithKnownFields())
}

func (t *text) UnmarshalYAML(node *yaml.Node) error {
	if node.Kind != yaml.ScalarNode {
		return errors.New("expected a string")
	}
	t.text, t.line = node.Value, node.Line
	if node.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0 { // a block scalar starts on the line after its indicator
		t.line++
	}
	return nil
}

func (u *uses) UnmarshalYAML(node *yaml.Node) error {
	step := 1
	switch node.Kind {
	case yaml.SequenceNode:
	case yaml.MappingNode:
		step = 2
	default:
		return errors.New("use must be a list of rules, as in `use: [strict]`, or a mapping of rules to effects, as in `use: {strict: warn}`")
	}
	for i := 0; i+step <= len(node.Content); i += step {
		entry := use{line: node.Content[i].Line}
		var name text
		err := name.UnmarshalYAML(node.Content[i])
		if step == 2 && err == nil {
			err = entry.effect.UnmarshalYAML(node.Content[i+1])
		}
		if err != nil {
			return err
		}
		entry.name = name.text
		*u = append(*u, entry)
	}
	return nil
}

func (e *example) UnmarshalYAML(node *yaml.Node) error {
	e.line = node.Line
	var parsed map[string]any
	if err := node.Load(&parsed); err != nil || len(parsed) == 0 {
		return errors.New("an example must be a service, such as {image: nginx}, or a Compose file with services")
	}
	if _, isCompose := parsed["services"]; !isCompose {
		service := map[string]any{"image": "example"}
		maps.Copy(service, parsed)
		parsed = map[string]any{"services": map[string]any{"example": service}}
	}
	compose, err := yaml.Marshal(parsed)
	e.compose = string(compose)
	return err
}
