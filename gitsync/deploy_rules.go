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
	}
	return list
}

// stackOrder holds the dependencies of every stack of an environment.
type stackOrder map[swarm.StackName][]dependency

// deployRules validates the order and combines it with the environment's windows. It returns nil if
// nothing restricts deployments.
func (o stackOrder) deployRules(file string, windows []swarm.Window) (*swarm.DeployRules, error) {
	after, checked := map[swarm.StackName][]swarm.StackName{}, map[swarm.StackName]bool{}
	for _, name := range slices.Sorted(maps.Keys(o)) {
		if err := o.check(file, []string{string(name)}, checked); err != nil {
			return nil, err
		}
		for _, d := range o[name] {
			after[name] = append(after[name], d.stack)
		}
	}
	if len(after) == 0 && len(windows) == 0 {
		return nil, nil
	}
	return &swarm.DeployRules{Windows: windows, After: after}, nil
}

// check searches for unknown names and cycles, depth first, from the last stack of path.
func (o stackOrder) check(file string, path []string, checked map[swarm.StackName]bool) error {
	name := swarm.StackName(path[len(path)-1])
	if checked[name] {
		return nil
	}
	for _, d := range o[name] {
		if _, known := o[d.stack]; !known {
			names := plain(fmt.Sprint(slices.Sorted(maps.Keys(o))), 300)
			return refusal(file, d.line, fmt.Sprintf("after: this environment has no stack named %q: use one of %s", plain(string(d.stack), 80), names))
		}
		next := append(path, string(d.stack))
		if start := slices.Index(path, string(d.stack)); start >= 0 {
			cycle := plain(strings.Join(next[start:], " after "), 300)
			return refusal(file, d.line, "after: the stacks form a cycle ("+cycle+"): remove one of these entries")
		}
		if err := o.check(file, next, checked); err != nil {
			return err
		}
	}
	checked[name] = true
	return nil
}
