package compose

import (
	"fmt"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/internal/util/yamlnode"
)

// A keyPath locates a scalar. Unlike a finding's rule, it is unambiguous if names contain dots.
type keyPath struct {
	rule string
	keys []string // without list indexes
	item bool     // the scalar is in a list
}

// walkKeys calls visit for each scalar. An aliased scalar is visited once per alias.
func walkKeys(node *yaml.Node, at keyPath, visit func(keyPath, *yaml.Node)) {
	switch node = yamlnode.Resolve(node); node.Kind {
	case yaml.ScalarNode:
		visit(at, node)
	case yaml.MappingNode:
		for _, p := range pairs(node) {
			keys := append(at.keys[:len(at.keys):len(at.keys)], p.key.Value)
			walkKeys(p.value, keyPath{rule: strings.TrimPrefix(at.rule+"."+p.key.Value, "."), keys: keys}, visit)
		}
	default:
		for i, item := range node.Content {
			walkKeys(item, keyPath{rule: fmt.Sprintf("%s[%d]", at.rule, i), keys: at.keys, item: true}, visit)
		}
	}
}

// pattern joins the keys with spaces, for the expressions below.
func (k keyPath) pattern() string {
	keys := make([]string, len(k.keys))
	for i, key := range k.keys {
		keys[i] = strings.Join(strings.Fields(key), "_")
	}
	return strings.Join(keys, " ")
}

func (k keyPath) service() string {
	if len(k.keys) < 2 || k.keys[0] != "services" {
		return ""
	}
	return k.keys[1]
}

const containerKey = `^services \S+ ((pre_start|post_start|pre_stop) )?`

var (
	// assignmentsKey takes a mapping, or a list of NAME=VALUE.
	assignmentsKey = lazyregexp.New(containerKey + `(environment|labels|deploy labels|build args)$`)
	environmentKey = lazyregexp.New(containerKey + `environment \S+$`)
	buildArgKey    = lazyregexp.New(`^services \S+ build args \S+$`)
	contentKey     = lazyregexp.New(`^(configs|secrets) \S+ (content|environment)$`)
	mountOptionKey = lazyregexp.New(`^volumes \S+ driver_opts o$`)
	mountPassword  = lazyregexp.New(`(^|,)pass(word)?=\$(\w+|\{\w+(:?\?[^$}]*)?\})`)
	extensionKey   = lazyregexp.New(`^(services \S+ )?(x-\S*)`)

	// secretKey matches what managers seal or redact. Any other key is public.
	secretKey = lazyregexp.New(containerKey + `((environment|labels|deploy labels) \S+|command|entrypoint|healthcheck test|` +
		`x-gitswarm backup (command|restore|mask command|verify (command|query))|x-gitswarm http (auth|headers)( .*)?)$|^configs \S+ content$`)
	traefikLabel       = lazyregexp.New(`(?i) labels traefik\.`)
	secretTraefikLabel = lazyregexp.New(`(?i) labels traefik\.http\.middlewares\.[^.]+\.(basicauth|digestauth|forwardauth|headers|plugin)\.`)
)

// A fragment is a part of a scalar, before interpolation.
type fragment struct {
	text     string
	inherits string // the variable that provides the value instead of text
	public   bool   // the cluster shows it to everyone who may see the stack
	unused   bool   // in an extension field; an alias to it is visited separately
	env      string // the environment variable that it sets, if any
	content  string // the key in Loaded.Contents that it sets, if any
}

// fragments splits a scalar into parts that are either public or secret.
func (d *document) fragments(at keyPath, node *yaml.Node) (parts []fragment) {
	key, value, bare := at.pattern(), fragment{text: node.Value}, node.Tag == "!!null"
	switch extension := extensionKey.FindStringSubmatch(key); {
	case len(at.keys) == 0:
		return nil
	case extension != nil && extension[2] != "x-gitswarm":
		return []fragment{{text: node.Value, unused: true}}
	case mountOptionKey.MatchString(key):
		return []fragment{
			{text: mountPassword.ReplaceAllString(node.Value, ""), public: true},
			{text: strings.Join(mountPassword.FindAllString(node.Value, -1), "")},
		}
	case contentKey.MatchString(key):
		value.content = strings.TrimSuffix(at.keys[0], "s") + ":" + at.keys[1]
		if at.keys[2] == "environment" {
			return []fragment{{text: node.Value, public: true}, {inherits: d.text(node), content: value.content}}
		}
	case at.item && assignmentsKey.MatchString(key):
		name, _, assigned := strings.Cut(d.text(node), "=")
		rawName, rawValue, _ := strings.Cut(node.Value, "=")
		if expanded, err := expand(rawName, d.env); err != nil || strings.Contains(expanded, "=") {
			return []fragment{{text: node.Value, public: true, env: name}}
		}
		parts = append(parts, fragment{text: rawName, public: true})
		at.keys = append(at.keys[:len(at.keys):len(at.keys)], name)
		key, value.text, bare = at.pattern(), rawValue, !assigned
	}
	name := at.keys[len(at.keys)-1]
	if environmentKey.MatchString(key) {
		value.env = name
	}
	if bare && (value.env != "" || buildArgKey.MatchString(key)) {
		value.inherits = name
	}
	value.public = !secretKey.MatchString(key) || traefikLabel.MatchString(key) && !secretTraefikLabel.MatchString(key)
	return append(parts, value)
}

// lookups returns the variables that are set and that a fragment depends on.
func (d *document) lookups(part fragment) map[string]string {
	found := map[string]string{}
	lookup := func(name string) (string, bool) {
		value, set := d.env(name)
		if set {
			found[name] = value
		}
		return value, set
	}
	if part.inherits != "" {
		lookup(part.inherits)
	}
	_, _ = expand(part.text, lookup) // loading.variables reports errors
	return found
}
