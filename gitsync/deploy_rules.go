package gitsync

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/util/yamlnode"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxAfter limits the entries of one after: list.
const maxAfter = 100

// dependency is an entry of a stack's after: list.
type dependency struct {
	stack swarm.StackName
	line  int
}

// oneOrMore calls fn for each item of a list, or once for a value that is not a list.
func (r *listingParser) oneOrMore(node *yaml.Node, field string, fn func(*yaml.Node)) {
	if yamlnode.Resolve(node).Kind == yaml.SequenceNode {
		r.sequence(node, field, fn)
		return
	}
	fn(node)
}

func (r *listingParser) after(node *yaml.Node) (list []dependency) {
	r.oneOrMore(node, "after", func(item *yaml.Node) {
		list = append(list, dependency{swarm.StackName(r.scalar(item, "after")), item.Line})
	})
	if len(list) > maxAfter {
		r.reject(node.Line, "after", "after lists more than %d stacks: list only direct dependencies", maxAfter)
		return nil
	}
	return list
}

// stackOrder holds every stack of an environment.
type stackOrder map[swarm.StackName]*Found

// deployRules validates the order and combines it with the environment's windows. It returns nil if
// nothing restricts deployments.
func (o stackOrder) deployRules(file string, windows []swarm.Window) *swarm.DeployRules {
	after, checked := map[swarm.StackName][]swarm.StackName{}, map[swarm.StackName]bool{}
	names := slices.Sorted(maps.Keys(o))
	for _, name := range names {
		o.check(file, names, []string{string(name)}, checked)
		for _, d := range o[name].after {
			after[name] = append(after[name], d.stack)
		}
	}
	if len(after) == 0 && len(windows) == 0 {
		return nil
	}
	return &swarm.DeployRules{Windows: windows, After: after}
}

// check searches for unknown names and cycles, depth first, from the last stack of path. It refuses a stack that has
// such a dependency, and drops the dependency.
func (o stackOrder) check(file string, names []swarm.StackName, path []string, checked map[swarm.StackName]bool) {
	name := swarm.StackName(path[len(path)-1])
	if checked[name] {
		return
	}
	stack := o[name]
	var valid []dependency
	for _, d := range stack.after {
		next := append(path, string(d.stack))
		switch start := slices.Index(path, string(d.stack)); {
		case o[d.stack] == nil:
			some := plain(fmt.Sprint(names[:min(len(names), maxAfter)]), 300)
			stack.refuse(file, d.line, ListingFile, fmt.Sprintf("after: this environment has no stack named %q: use one of %s", plain(string(d.stack), 80), some))
		case start >= 0:
			cycle := plain(strings.Join(next[start:], " after "), 300)
			stack.refuse(file, d.line, ListingFile, "after: the stacks form a cycle ("+cycle+"): remove one of these entries")
		default:
			o.check(file, names, next, checked)
			valid = append(valid, d)
		}
	}
	stack.after, checked[name] = valid, true
}
