package compose

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/interpolate"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/internal/util/yamlnode"
	"github.com/gitswarm/gitswarm/swarm"

	"github.com/gitswarm/gitswarm/gitsync/compose/inplace"
	"go.yaml.in/yaml/v4"
)

// variables refuses values whose ${} cannot be written out.
func (l *loading) variables(doc *document) {
	seen := map[*yaml.Node]bool{}
	var visit func(node *yaml.Node, at, service string)
	visit = func(node *yaml.Node, at, service string) {
		node = yamlnode.Resolve(node)
		if node == nil || seen[node] {
			return
		}
		seen[node] = true
		switch node.Kind {
		case yaml.ScalarNode:
			l.variable(doc, node, at, service)
		case yaml.MappingNode:
			for _, p := range pairs(node) {
				inner := service
				if at == "services" {
					inner = p.key.Value
				}
				visit(p.value, strings.TrimPrefix(at+"."+p.key.Value, "."), inner)
			}
		case yaml.SequenceNode:
			for i, item := range node.Content {
				visit(item, fmt.Sprintf("%s[%d]", at, i), service)
			}
		}
	}
	visit(doc.top, "", "")
}

// pathKey is where a value is a path, and may begin with $PWD.
var pathKey = lazyregexp.New(`\.(volumes\[\d+\](\.source)?|(env_file|label_file)(\[\d+\](\.path)?)?|extends\.file)$|^(configs|secrets)\..+\.file$|^volumes\..+\.driver_opts\.device$`)

func (l *loading) variable(doc *document, node *yaml.Node, at, service string) {
	read := interpolate.Expand
	text := node.Value
	if pathKey.MatchString(at) && (doc.base == l.project.Dir || !strings.HasSuffix(at, ".extends.file")) {
		read = expand
		if rest, found := cutPWD(text, doc.env); found && doc.base != l.project.Dir { // "." would be the file's own base
			back, _ := filepath.Rel("/"+doc.base, "/"+l.project.Dir) // both are absolute
			text = "./" + strings.ReplaceAll(filepath.ToSlash(back), "$", "$$") + rest
			doc.edits = append(doc.edits, inplace.Edit{Value: node, To: strconv.Quote(text)})
		}
	}
	_, err := read(text, doc.env)
	if err == nil {
		return
	}
	where := place{doc.name, node.Line}
	if errors.Is(err, interpolate.ErrUnset) || wasEncrypted(l.from, doc.name) {
		defer l.setCode(swarm.FindingUnsetVariable)
	}
	if wasEncrypted(l.from, doc.name) {
		l.refuse(where, at, service, "a variable is not set; use $$ for a literal $, or set the variable in %s or under this stack's variables: in gitswarm.yaml", inside(l.project.Dir, ".env"))
		return
	}
	var unset *interpolate.UnsetError
	if !errors.As(err, &unset) {
		l.refuse(where, at, service, "%v", err)
		return
	}
	remedy := l.unsetRemedy(unset.Name)
	if unset.Reason == "" {
		remedy += ", or give it a default (${" + unset.Name + ":-VALUE})"
	}
	l.refuse(where, at, service, "%v; %s", err, remedy)
	if !pathKey.MatchString(at) && !strings.HasSuffix(at, ".image") { // an empty value would name another one
		l.noteOptional(text, doc.env)
	}
	l.setCode(swarm.FindingUnsetVariable)
	if doc.base == l.project.Dir { // an included project has its own .env
		l.blameDotEnv(unset.Name)
	}
}

// paths refuses files that are named by something else than a relative path,
// or that lie outside of the tree.
func (l *loading) paths(doc *document) {
	for _, service := range pairs(under(doc.top, "services")) {
		name, node := service.key.Value, service.value
		for _, key := range []string{"env_file", "label_file"} {
			for _, item := range items(under(node, key)) {
				if item.Kind == yaml.MappingNode {
					item = under(item, "path")
				}
				if item != nil {
					l.named(doc, []*yaml.Node{item}, "services."+name+"."+key, name)
				}
			}
		}
	}
	for _, section := range []string{"configs", "secrets"} {
		for _, item := range pairs(under(doc.top, section)) {
			if node := under(item.value, "file"); node != nil {
				l.named(doc, []*yaml.Node{node}, section+"."+item.key.Value+".file", "")
			}
		}
	}
}

// bounds refuses numbers that would take time or memory out of all
// proportion.
func (l *loading) bounds() {
	services, ports := map[string]bool{}, 0
	for _, doc := range l.docs {
		for _, service := range pairs(under(doc.top, "services")) {
			name := service.key.Value
			if services[name] = true; len(services) == maxServices+1 {
				l.refuse(place{doc.name, service.key.Line}, "services."+name, name, "the stack has more than %d services; split it into several stacks", maxServices)
			}
			l.replicas(doc, name, service.value)
			for _, key := range []string{"ports", "expose"} {
				for i, item := range items(under(service.value, key)) {
					before := ports
					if ports += l.portCount(doc, item); before <= maxPorts && ports > maxPorts {
						l.refuse(place{doc.name, item.Line}, fmt.Sprintf("services.%s.%s[%d]", name, key, i), name, "the stack has more than %d ports after expanding ranges; use fewer ports, or network_mode: host", maxPorts)
					}
				}
			}
		}
	}
}

func (l *loading) replicas(doc *document, name string, service *yaml.Node) {
	for _, node := range []*yaml.Node{under(under(service, "deploy"), "replicas"), under(service, "scale")} {
		if node == nil {
			continue
		}
		count, err := strconv.ParseInt(strings.ReplaceAll(doc.text(node), "_", ""), 0, 64)
		if err == nil && count > maxReplicas || errors.Is(err, strconv.ErrRange) {
			l.refuse(place{doc.name, node.Line}, "services."+name+".deploy.replicas", name, "%s replicas exceeds the maximum of %d", doc.text(node), maxReplicas)
		}
	}
}

func scalars(list []*yaml.Node, node *yaml.Node) []*yaml.Node {
	node = yamlnode.Resolve(node)
	switch {
	case node == nil:
	case node.Kind == yaml.ScalarNode:
		list = append(list, node)
	case node.Kind == yaml.MappingNode:
		for _, p := range pairs(node) {
			list = scalars(list, p.value)
		}
	default:
		for _, item := range node.Content {
			list = scalars(list, item)
		}
	}
	return list
}

// portCount is how many ports an item of ports: or expose: stands for.
func (l *loading) portCount(doc *document, item *yaml.Node) int {
	if item.Kind == yaml.MappingNode {
		return max(rangeLength(doc.text(under(item, "published"))), rangeLength(doc.text(under(item, "target"))))
	}
	text, _, _ := strings.Cut(doc.text(item), "/")
	most := 1
	for part := range strings.SplitSeq(text, ":") {
		most = max(most, rangeLength(part))
	}
	return most
}

// rangeLength is the length of "8000-8010", and 1 of what is no range.
func rangeLength(text string) int {
	first, last, ok := strings.Cut(text, "-")
	from, err1 := strconv.Atoi(first)
	to, err2 := strconv.Atoi(last)
	if !ok || err1 != nil || err2 != nil || to < from {
		return 1
	}
	return min(to, 1<<20) - max(from, 0) + 1
}
