package compose

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/util/yamlnode"
)

// checkDroppedValues reports values that compose-go would silently drop.
func (l *loading) checkDroppedValues() {
	for _, doc := range l.docs {
		for _, service := range pairs(under(doc.top, "services")) {
			l.checkMountOptions(doc, service.key.Value, service.value)
			for _, key := range pairs(service.value) {
				rule := "services." + service.key.Value + "." + key.key.Value
				l.warnDuplicates(doc, rule, service.key.Value, key.value)
				l.warnDuplicates(doc, rule+".labels", service.key.Value, under(key.value, "labels"))
			}
		}
	}
}

// checkMountOptions validates the options of short-syntax mounts (SOURCE:TARGET:OPTIONS), because
// compose-go silently drops unknown ones.
func (l *loading) checkMountOptions(doc *document, name string, service *yaml.Node) {
	for i, item := range items(under(service, "volumes")) {
		if item.Kind != yaml.ScalarNode {
			continue
		}
		parts := strings.Split(doc.text(item), ":")
		if len(parts) < 3 {
			continue
		}
		at, rule := place{doc.name, item.Line}, fmt.Sprintf("services.%s.volumes[%d]", name, i)
		for _, option := range strings.Split(parts[len(parts)-1], ",") {
			switch option {
			case "ro", "rw", "nocopy", "rprivate", "private", "rshared", "shared", "rslave", "slave":
			case "z", "Z":
				l.warn(at, rule, name, "option %s: SELinux labels are not applied", option)
			case "cached", "delegated", "consistent":
				l.warn(at, rule, name, "option %s has no effect", option)
			default:
				if strings.HasPrefix(option, "/") { // a path, not an option; Docker ignores it
					l.warn(at, rule, name, "%s has no effect: a mount has only one target, the path before it", option)
					continue
				}
				l.refuse(at, rule, name, "unknown mount option %q; use ro or rw", option)
			}
		}
	}
}

// warnDuplicates warns about list items that are overridden by a later item, such as two mounts
// with the same target or two values for one variable. compose-go keeps only the last.
func (l *loading) warnDuplicates(doc *document, rule, service string, list *yaml.Node) {
	if list == nil || list.Kind != yaml.SequenceNode {
		return
	}
	key, last := rule[strings.LastIndexByte(rule, '.')+1:], map[string]*yaml.Node{}
	for i, item := range slices.Backward(list.Content) {
		item = yamlnode.Resolve(item)
		id := doc.dedupKey(key, item)
		winner := last[id]
		switch {
		case id == "":
		case winner == nil:
			last[id] = item
		case !doc.equal(item, winner):
			l.warn(place{doc.name, item.Line}, fmt.Sprintf("%s[%d]", rule, i), service, "has no effect: %s is set again on line %d; remove one of the two", id, winner.Line)
		}
	}
}

// dedupKey returns the value that compose-go compares to detect duplicate items in a list. It
// returns "" if compose-go keeps duplicates in that list.
func (d *document) dedupKey(key string, item *yaml.Node) string {
	text := d.text(item)
	parts := strings.Split(text, ":")
	target := d.text(under(item, "target"))
	switch key {
	case "environment", "labels", "sysctls":
		name, _, _ := strings.Cut(text, "=")
		return name
	case "env_file":
		return cmp.Or(text, d.text(under(item, "path")))
	case "configs", "secrets":
		return cmp.Or(text, target, d.text(under(item, "source")))
	case "volumes", "devices":
		return cmp.Or(target, parts[min(1, len(parts)-1)])
	case "ports":
		if container, _, _ := strings.Cut(parts[len(parts)-1], "/"); rangeLength(container) > 1 {
			return "" // several ports; parsing would expand all of them
		}
		published := under(item, "published")
		port := []string{d.text(under(item, "host_ip")), d.text(published), target, d.text(under(item, "protocol"))}
		if ports, err := types.ParsePortConfig(text); text != "" && err == nil && len(ports) == 1 {
			port = []string{ports[0].HostIP, ports[0].Published, fmt.Sprint(ports[0].Target), ports[0].Protocol}
		}
		if published != nil && published.Tag == "!!int" { // compose-go treats 80 and "80" as different ports
			port[1] += " "
		}
		if port[2] != "" {
			return strings.TrimLeft(port[0]+":"+port[1]+":"+port[2]+"/"+cmp.Or(port[3], "tcp"), ":")
		}
	}
	return ""
}

// equal reports whether two values are equal after alias resolution and interpolation.
func (d *document) equal(a, b *yaml.Node) bool {
	one, err := yaml.Marshal(d.expanded(a))
	other, err2 := yaml.Marshal(d.expanded(b))
	return err == nil && err2 == nil && string(one) == string(other)
}

// warnMismatchedOptions warns about mount options that belong to a different mount type.
func (l *loading) warnMismatchedOptions(name string, service map[string]any) {
	mounts, _ := service["volumes"].([]any)
	for _, mount := range mounts {
		keys, _ := mount.(map[string]any)
		target, _ := keys["target"].(string)
		at, rule := l.mountPlace(name, target)
		warn := func(key, format string, args ...any) {
			if found, long := l.classes.places[rule+"."+key]; long {
				l.warn(found, rule+"."+key, name, format, args...)
			} else {
				l.warn(at, rule, name, key+" "+format, args...)
			}
		}
		for _, kind := range []string{types.VolumeTypeBind, types.VolumeTypeTmpfs, types.VolumeTypeVolume} {
			options, _ := keys[kind].(map[string]any)
			for option, value := range options {
				exempt := option == "create_host_path" && value == true || option == "selinux" // selinux is ignored on every type
				if keys["type"] != kind && !exempt {
					warn(kind+"."+option, "has no effect on a mount of type %s", keys["type"])
				}
			}
		}
		if source, _ := keys["source"].(string); source != "" && keys["type"] == types.VolumeTypeTmpfs {
			warn("source", "has no effect: a tmpfs mount has no source")
		}
	}
}

// mountPlace returns the source position and path of a mount. It searches by target because merging
// files changes list indexes.
func (l *loading) mountPlace(service, target string) (place, string) {
	rule := "services." + service + ".volumes"
	for i := len(l.docs) - 1; i >= 0; i-- {
		doc := l.docs[i]
		for j, item := range items(under(under(under(doc.top, "services"), service), "volumes")) {
			text := doc.text(item)
			if written := under(item, "target"); written != nil {
				text = ":" + doc.text(written)
			}
			if strings.Contains(text+":", ":"+target+":") || path.Clean(text) == ":"+target {
				return place{doc.name, item.Line}, fmt.Sprintf("%s[%d]", rule, j)
			}
		}
	}
	return l.classes.at(rule), rule
}

// warnIgnored warns that the given keys have no effect, if they are set. The rule argument is the
// key path of a network, volume, config or secret, such as "volumes.data".
func (l *loading) warnIgnored(rule, reason string, keys ...string) {
	for _, key := range keys {
		if at, ok := l.classes.places[rule+"."+key]; ok {
			l.warn(at, rule+"."+key, "", "has no effect: %s", reason)
		}
	}
}
