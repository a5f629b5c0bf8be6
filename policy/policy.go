// Package policy judges stacks and plans by rules. It reads no clock, opens no
// connection and keeps nothing between calls; a rule is a typed expression of
// the Common Expression Language, which is checked when it is loaded and
// cannot loop.
//
// Why large removals need an approval is in reconciler/DESIGN.md.
package policy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// A Rule says what a service may not do.
type Rule struct {
	Name   string // what a grant or an exception names: "runtime-socket"
	Key    string // the compose key it is about, for file and line: "volumes"
	Offend string // CEL over `service` and `stack`: whether it offends, or the values that do as a list of strings
	Says   string // why it is refused, after the value: "hands the whole node to the container"

	Effect swarm.Class // of what offends; empty means Refused
	File   string      // where somebody wrote the rule; empty for those of gitswarm
	Line   int         // of it, from 1
}

// Place tells where a compose file writes a key of a service; line 0 means
// unknown.
type Place func(service, key string) (file string, line int)

// Judge answers whether the stack may run: Allow, or Deny with each violation
// that no grant covers.
func (r *Rules) Judge(stack swarm.Stack, grants []swarm.Grant, place Place) (swarm.Verdict, error) {
	var violations []need
	for _, o := range r.evaluate(withoutDockerAPI(stack)) {
		if o.err != nil {
			return swarm.Verdict{}, fmt.Errorf("check %s/%s against rule %q: %w", stack.Name, o.service, o.rule.Name, o.err)
		}
		reads := o.rule.Name == runtimeSocket && o.value == swarm.DockerAPI && HasDockerAPIGrant(grants, stack.Name, o.service)
		if !reads && !granted(grants, stack.Name, o.service, o.rule.Name, o.value) {
			violations = append(violations, violation(stack.Name, o, place))
		}
	}
	if len(violations) == 0 {
		return swarm.Verdict{Answer: swarm.Allow}, nil
	}
	return swarm.Verdict{Answer: swarm.Deny, Violations: withRemedies(violations)}, nil
}

func inOrder(findings []swarm.Finding) { slices.SortStableFunc(findings, compareFindings) }

func compareFindings(a, b swarm.Finding) int {
	return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Rule, b.Rule))
}

func granted(grants []swarm.Grant, stack swarm.StackName, service, rule, value string) bool {
	return slices.ContainsFunc(grants, func(g swarm.Grant) bool {
		return g.Stack == stack && g.Rule == rule &&
			(g.Service == "" || g.Service == swarm.DeclaredService(service)) &&
			(g.Value == "" || g.Value == value)
	})
}

// key is what the compose file writes: the value's own, as in "network_mode: host", or the rule's.
func (o ruleViolation) key() string {
	if key, _, found := strings.Cut(o.value, ": "); found {
		return key
	}
	return o.rule.Key
}

func violation(stack swarm.StackName, o ruleViolation, place Place) need {
	file, line := place(o.service, o.key())
	grant := swarm.Grant{Stack: stack, Service: swarm.DeclaredService(o.service), Rule: o.rule.Name, Value: o.value}
	text := fmt.Sprintf("service %s: %s %s", o.service, o.value, o.rule.Says)
	n := need{Finding: swarm.Finding{Rule: o.rule.Name, Class: swarm.Refused, Service: o.service, File: file, Line: line, Text: text}, grant: grant}
	if o.rule.Name == runtimeSocket && slices.Contains(dockerSockets(), o.value) {
		grant.Rule, grant.Value = DockerAPI, ""
		n.alternative = "; if it only needs read access, as Traefik does, grant gitswarm's read-only Docker API instead: `" + grant.Command() + "`"
	}
	return n
}
