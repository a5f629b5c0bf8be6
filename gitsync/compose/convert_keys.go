package compose

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/gitswarm/gitswarm/gitsync/compose/files"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

// origin returns the source position of a service key, even if the service inherited the key from
// another file.
func (c *conversion) origin(service, key string) place {
	if found, ok := c.classes.places["services."+service+"."+key]; ok {
		return found
	}
	for _, f := range c.libraries {
		if strings.HasSuffix(withoutIndexes(f.Rule), "."+key) {
			return place{f.File, f.Line}
		}
	}
	return c.classes.at("services." + service)
}

func withoutIndexes(rule string) string {
	var b strings.Builder
	for rule != "" {
		before, after, found := strings.Cut(rule, "[")
		b.WriteString(before)
		if !found {
			break
		}
		_, rule, _ = strings.Cut(after, "]")
	}
	return b.String()
}

// key returns the source position and the full path of a service key.
func (c *conversion) key(service, key string) (place, string) {
	rule := "services." + service + "." + key
	return c.classes.at(rule), rule
}

func (c *conversion) refuseKey(service, key, format string, args ...any) {
	at, rule := c.key(service, key)
	c.refuse(at, rule, service, format, args...)
}

func (c *conversion) warnKey(service, key, format string, args ...any) {
	at, rule := c.key(service, key)
	c.warn(at, rule, service, format, args...)
}

// hasKey reports whether a service sets the given key after all files are merged. The key is a
// dotted path such as "deploy.update_config.monitor".
func (c *conversion) hasKey(service, key string) bool {
	var value any = c.given[service]
	for part := range strings.SplitSeq(key, ".") {
		mapping, ok := value.(map[string]any)
		if !ok {
			return false
		}
		if value = mapping[part]; value == nil {
			return false
		}
	}
	return true
}

// itemPlace returns the source position and path of a list item. It searches by value because
// merging files changes list indexes.
func (c *conversion) itemPlace(service, key, text string) (place, string) {
	rule := "services." + service + "." + key
	for _, doc := range slices.Backward(c.docs) {
		node := under(under(doc.top, "services"), service)
		for part := range strings.SplitSeq(key, ".") {
			node = under(node, part)
		}
		for i, item := range items(node) {
			if doc.text(item) == text {
				return place{doc.name, item.Line}, fmt.Sprintf("%s[%d]", rule, i)
			}
		}
	}
	return c.classes.at(rule), rule
}

// readRequired reads a repository file that the stack requires. If the path is not allowed, it
// records a finding and returns nil, nil.
func (c *conversion) readRequired(service, key, name string, limit int64) ([]byte, error) {
	at, rule := c.key(service, key)
	if problem := escapes(c.project.Dir, name); problem != "" {
		c.refuse(at, rule, service, "%s", problem)
		return nil, nil
	}
	data, err := c.from.Read(inside(c.project.Dir, name), limit)
	var refused *files.Refusal
	if err != nil && !errors.As(err, &refused) {
		return nil, fatal{fmt.Errorf("read %s: %w", name, err)}
	}
	return data, err
}

// extensionKeys holds the keys of an x-gitswarm mapping.
type extensionKeys map[string]any

func (c *conversion) extension(rule string, from types.Extensions) extensionKeys {
	value, ok := from["x-gitswarm"]
	if !ok || value == nil {
		return nil
	}
	keys, ok := value.(map[string]any)
	if !ok {
		c.refuse(c.classes.at(rule), rule, "", "x-gitswarm must be a mapping")
	}
	for _, key := range []string{"was", "rollback_group", "leader_lock", "progress_deadline", "reversible", "schedule", "time_zone", "concurrency"} {
		if value, given := keys[key]; given && value != nil && scalar(value) == "" && value != "" {
			c.warn(c.classes.at(rule+"."+key), rule+"."+key, "", "has no effect: must be a string, not a list or mapping")
		}
	}
	return keys
}

func (e extensionKeys) text(key string) string { return scalar(e[key]) }

// qualifiedName converts an external name from the Compose form STACK_NAME to the cluster form
// STACK/NAME. A stack whose own name contains an underscore must be written with the slash.
func qualifiedName(name string) string {
	stack, local, cut := strings.Cut(name, "_")
	if strings.Contains(name, "/") || !cut || stack == "" || local == "" {
		return name
	}
	return stack + "/" + local
}

// sharedName returns the custom `name:` of a network or volume, which other stacks can use to refer
// to it. It returns "" if the resource has only its default name, STACK_KEY.
func (c *conversion) sharedName(kind, key, name string, external bool) string {
	rule := kind + "." + key + ".name"
	at, ok := c.classes.places[rule]
	if !ok || external || name == "" || qualifiedName(name) == c.project.Name+"/"+key {
		return ""
	}
	if !externalNames.MatchString(name) || strings.Contains(name, "/") || kind == "networks" && swarm.IsHostNetwork(name) {
		c.warn(at, rule, "", "has no effect: other stacks cannot use the name %q; use only letters, digits, '.', '-' and '_'", name)
		return ""
	}
	return name
}

// checkExternalName rejects an external name that is syntactically invalid.
func (c *conversion) checkExternalName(rule, name string, external bool) {
	if external && !externalNames.MatchString(name) {
		c.refuse(c.classes.at(rule), rule, "", "invalid external name %q; use STACK_NAME or STACK/NAME", name)
	}
}

var externalNames = lazyregexp.New(`^([a-z0-9][a-z0-9_-]*/)?[a-zA-Z0-9][a-zA-Z0-9._-]*$`)

func (c *conversion) oneOf(service, key, value string, allowed ...string) {
	if !slices.Contains(allowed, value) {
		c.refuseKey(service, key, "invalid value %q; must be one of %s", value, strings.Join(allowed, ", "))
	}
}

func (c *conversion) duration(service, key string, value time.Duration) time.Duration {
	if value < 0 {
		c.refuseKey(service, key, "%s is negative", value)
	}
	return value
}

func (c *conversion) count(service, key string, value uint64) int {
	if value > math.MaxInt32 {
		c.refuseKey(service, key, "%d is too large", value)
		return 0
	}
	return int(value)
}

func (c *conversion) byteSize(service, key string, bytes int64) int64 {
	if bytes < 0 {
		c.refuseKey(service, key, "size of %d bytes is negative", bytes)
		return 0
	}
	return bytes
}

// validTokens returns the valid entries of a list and rejects the others. It is used for values
// that are written to a file such as resolv.conf, where a space or newline would change the
// meaning.
func (c *conversion) validTokens(service, key string, from []string, problem string, valid func(string) bool) []string {
	var list []string
	for _, text := range from {
		if !valid(text) {
			c.refuseKey(service, key, "%q %s", text, problem)
			continue
		}
		list = append(list, text)
	}
	return list
}

// decimal converts a float32 to the float64 that has the same decimal form. compose-go stores
// numbers as float32, and a plain conversion would turn 0.1 into 0.10000000149.
func decimal(number float32) float64 {
	value, err := strconv.ParseFloat(strconv.FormatFloat(float64(number), 'g', -1, 32), 64)
	if err != nil {
		return float64(number)
	}
	return value
}
