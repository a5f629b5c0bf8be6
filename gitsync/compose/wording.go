package compose

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/internal/util/yamlnode"
)

// composeWords turn what compose-go says to programmers into what the authors
// of compose files know, in this order.
var composeWords = []struct {
	from *lazyregexp.Regexp
	to   string
}{
	{lazyregexp.New(`^decoding failed due to the following error\(s\):\s*`), ""},
	{lazyregexp.New(`'(services|networks|volumes|configs|secrets)\[([^\]]+)\]([^' ]*)'`), "$1.$2$3"},
	{lazyregexp.New(`\b((?:services|networks|volumes|configs|secrets)\.[^ :]*?)\.(?:\[(\d*)\]|(\d+))`), "$1[$2$3]"},
	{lazyregexp.New(`\[\]`), ""},
	{lazyregexp.New(`expected type '[^']*', got unconvertible type 'time\.Time'(, value: '[^']*')?`), "is parsed as a date by YAML; put it in quotes"},
	{lazyregexp.New(`expected type '[^']*', got unconvertible type '[^']*'(, value: '([^']*)')?`), "cannot have the value $2"},
	{lazyregexp.New(`cannot parse(?: value)? as '[^']*': `), ""},
	{lazyregexp.New(`error while interpolating ([^ ]+: )?(?:failed to cast to expected type: )?`), "$1"},
	{lazyregexp.New(`strconv\.\w+: parsing ("[^"]*"): .*`), "$1 is not a number"},
	{lazyregexp.New(`invalid boolean: (.*)`), "$1 must be true or false"},
	{lazyregexp.New(`.*unexpected type \S+ for (?:path|target)$`), errMistyped.Error()},
	{lazyregexp.New(`unexpected type \S+`), "is not KEY=VALUE"},
	{lazyregexp.New(`unexpected value type \S+ for mode`), "is not a valid file mode; use the form 0440"},
	{lazyregexp.New(`unexpected value type \S+ for .*`), "has a value of the wrong type"},
	{lazyregexp.New(`invalid type time\.Time\b.*`), "is parsed as a date by YAML; put it in quotes"},
	{lazyregexp.New(`invalid type \S+( for .*)?`), "has a value of the wrong type"},
	{lazyregexp.New(`overflows uint\d*`), "is negative"},
	{lazyregexp.New(`unsupported expose value .*`), "must be a string; put it in quotes"},
	{lazyregexp.New(`must be a null\b`), "must be a string or a list"},
	{lazyregexp.New(`must be a string$`), "must be a string; put it in quotes"},
	{lazyregexp.New(`^service \S+ declares mutually exclusive .(\w+). and .(\w+)..*`), "$1 and $2 are mutually exclusive; remove one of the two"},
	{lazyregexp.New(`\ba array\b`), "a list"},
	{lazyregexp.New(`\ba integer\b`), "an integer"},
	{lazyregexp.New(`missing propert(?:y|ies) '(.*)'`), "$1 is missing"},
	{lazyregexp.New(`additional properties (.*) not allowed`), "$1 is unknown"},
	{lazyregexp.New(`^service (?:device|volume) (\S+) is missing a mount target`), "$1: target is missing"},
	{lazyregexp.New(`^service ports (\S+) is missing a target port`), "$1: target is missing"},
	{lazyregexp.New(`^environment path attribute (\S+) is missing`), "$1: path is missing"},
	{lazyregexp.New(`^extends\.(\S+)\.service is required`), "services.$1.extends: service is missing"},
	{lazyregexp.New(`^service \S+ refers to undefined (\w+) ([^:]+)`), "$1 $2 is not defined; fix the name, or declare it under ${1}s:"},
	{lazyregexp.New(`conflicting parameters "external" and .*`), "external: true can only be combined with name:, because the resource is created elsewhere; remove the other keys, or remove external"},
	{lazyregexp.New(`one of (\S+) must be set`), "has no content; set one of $1"},
	{lazyregexp.New(`(\S+) attributes are mutually exclusive`), "has more than one source; keep only one of $1"},
	{lazyregexp.New(`Circular reference:\s*(.*\S)\s+in .*(?:\n.*)*`), "services.$1.extends: circular reference: the service extends itself, directly or indirectly; extend a different one"},
	{lazyregexp.New(`: invalid compose project$`), ""},
}

func inPlainWords(text string) string {
	for _, word := range composeWords {
		text = word.from.ReplaceAllString(text, word.to)
	}
	return strings.TrimSpace(text)
}

// conversionPanic is how compose-go ends when a value has another type than it
// expects.
var conversionPanic = lazyregexp.New(`interface conversion: interface \{\} is ([^,]+), not `)

var errMistyped = errors.New("a value has the wrong type for its key; put strings in quotes")

// mistypes turns such an end into an error.
func mistypes(err *error) {
	cause := recover()
	switch {
	case cause == nil:
	case conversionPanic.MatchString(fmt.Sprint(cause)):
		*err = errMistyped
	default:
		panic(cause)
	}
}

// Keys at which compose-go expects a text without looking, and the tags of
// values that YAML does not take for one.
var (
	textKeys   = []string{"path", "source", "target", "pid", "ipc", "uts", "network_mode", "external"}
	typedNames = map[string]string{"!!int": "a number", "!!float": "a number", "!!bool": "a boolean", "!!timestamp": "a date"}
)

// mistyped finds the first value that is no text where one is needed.
func mistyped(node *yaml.Node, above string) *pair {
	if node = yamlnode.Resolve(node); node == nil {
		return nil
	}
	for _, p := range pairs(node) {
		number := p.key.Value == "target" && above == "ports" || p.key.Value == "external" && p.value.Tag == "!!bool"
		if typedNames[p.value.Tag] != "" && slices.Contains(textKeys, p.key.Value) && !number {
			return &p
		}
		if found := mistyped(p.value, p.key.Value); found != nil {
			return found
		}
	}
	if node.Kind == yaml.SequenceNode {
		for _, item := range node.Content {
			if found := mistyped(item, above); found != nil {
				return found
			}
		}
	}
	return nil
}

var (
	seeLink      = lazyregexp.New(`(^|; )see \[[^]]+\]\([^)]+\)`)
	markdownLink = lazyregexp.New(`\[([^]]+)\]\([^)]+\)`)
)

// withoutLinks turns the reference's text about a key into a message. Its links lead to pages that are not installed.
func withoutLinks(text string) string {
	if !strings.Contains(text, "](") {
		return text
	}
	return markdownLink.ReplaceAllString(seeLink.ReplaceAllString(text, ""), "$1")
}
