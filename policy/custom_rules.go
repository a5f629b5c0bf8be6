package policy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Own is a set of user-defined policy rules and their exceptions. They apply in addition to the
// built-in rules.
type Own struct {
	*Rules
	Exceptions []Exception
}

// An Exception exempts a stack from a rule until it expires.
type Exception struct {
	Rule    string
	Stack   swarm.StackName
	Service string    // empty matches all services of the stack
	Value   string    // empty matches any value
	Owner   string    // person responsible for the exception
	Until   time.Time // expiry time, exclusive
}

// Offences returns a stack's rule violations in file order. Each finding has the class (severity)
// that its rule specifies. Evaluation fails closed: a rule that returns an error counts as
// violated.
func (o *Own) Offences(stack swarm.Stack, now time.Time, place Place) []swarm.Finding {
	if o == nil || o.Rules == nil {
		return nil
	}
	var findings []swarm.Finding
	for _, violation := range o.evaluate(stack) {
		expired, exempt := o.matchException(stack.Name, violation, now)
		if !exempt {
			findings = append(findings, violation.finding(stack.Name, place, expired))
		}
	}
	inOrder(findings)
	return findings
}

// AsWarnings downgrades violations to warnings. It is used for a stack that keeps running despite
// its violations, either because the rules are not enforced yet or because no commit has changed
// the stack. Violations that the given Problem already lists are omitted.
func AsWarnings(offences []swarm.Finding, problem *swarm.Problem) (warnings []swarm.Finding) {
	for _, f := range offences {
		if problem != nil && slices.ContainsFunc(problem.Refuse, func(r swarm.Finding) bool { return r.Rule == f.Rule && r.Service == f.Service }) {
			continue
		}
		if f.Class == swarm.Refused {
			f.Class, f.Text = swarm.Warned, f.Text+"; the stack keeps running, but the next commit that changes it will be rejected"
		}
		warnings = append(warnings, f)
	}
	return warnings
}

// Offends reports whether a stack violates the named rule, ignoring exceptions.
func (o *Own) Offends(rule string, stack swarm.Stack) (bool, error) {
	for _, violation := range o.evaluate(stack) {
		if violation.rule.Name == rule {
			return violation.err == nil, violation.err
		}
	}
	return false, nil
}

// matchException reports whether an unexpired exception covers a violation. If only expired
// exceptions match, it returns one of them.
func (o *Own) matchException(stack swarm.StackName, violation ruleViolation, now time.Time) (expired *Exception, ok bool) {
	if violation.err != nil {
		return nil, false
	}
	for _, e := range o.Exceptions {
		if e.Rule != violation.rule.Name || e.Stack != stack || e.Service != "" && e.Service != swarm.DeclaredService(violation.service) || e.Value != "" && e.Value != violation.value {
			continue
		}
		if now.Before(e.Until) {
			return nil, true
		}
		expired = &e
	}
	return expired, false
}

func (o ruleViolation) finding(stack swarm.StackName, place Place, expired *Exception) swarm.Finding {
	f := swarm.Finding{Rule: o.rule.Name, Class: o.rule.class(), Service: o.service}
	f.File, f.Line = place(o.service, o.key())
	parts := []string{"service " + o.service}
	if o.service == "" {
		parts[0] = "stack " + string(stack)
	}
	switch {
	case o.err != nil:
		parts = append(parts, "rule "+o.rule.Name+" cannot be evaluated", o.err.Error())
		if o.service != "" {
			parts[0] = "stack " + string(stack) + ", " + parts[0]
		}
	case o.value != "":
		parts = append(parts, truncate(o.value), o.rule.Says)
	default:
		parts = append(parts, o.rule.Says)
	}
	f.Text = strings.Join(parts, ": ")
	if expired != nil {
		f.Text += fmt.Sprintf("; the exception owned by %s expired on %s", expired.Owner, expired.Until.Add(-time.Second).Format(time.DateOnly))
	}
	if o.rule.File != "" {
		f.Text += fmt.Sprintf(" (rule at %s:%d)", o.rule.File, o.rule.Line)
	}
	return f
}

func (r Rule) class() swarm.Class {
	return cmp.Or(r.Effect, swarm.Refused)
}

// truncate shortens a value for use in a one-line message.
func truncate(value string) string {
	const maxLen = 200
	if runes := []rune(value); len(runes) > maxLen {
		return string(runes[:maxLen-1]) + "…"
	}
	return value
}

// Stricter returns the optional rules that a repository or cluster can enable by name. The
// registries argument is an allowlist of image sources, such as "registry.example.org/team"; if it
// is empty, the registries rule is omitted.
func Stricter(registries []string) []Rule {
	rules := []Rule{
		{
			Name: "image-digest", Key: "image",
			Offend: `!service.built && service.digest == "" ? [service.image] : []`,
			Says:   "the tag can be moved to another image: pin the digest, as in nginx:1.29@sha256:…",
		},
		{
			Name: "memory-limit", Key: "deploy",
			Offend: `service.memory_limit == 0`,
			Says:   "it has no memory limit and can exhaust the node's memory: set deploy.resources.limits.memory",
		},
		{
			Name: "read-only", Key: "read_only",
			Offend: `!service.read_only`,
			Says:   "its root filesystem is writable, so an attacker could modify it: set read_only: true, and mount volumes or tmpfs where it needs to write",
		},
		{
			Name: "health-check", Key: "healthcheck",
			Offend: `!service.health_check && !service.job`,
			Says:   "it has no health check, so a hang would go undetected: add a healthcheck",
		},
	}
	if len(registries) == 0 {
		return rules
	}
	quoted := make([]string, 0, len(registries))
	for _, registry := range slices.Compact(slices.Sorted(slices.Values(registries))) {
		quoted = append(quoted, fmt.Sprintf("%q", strings.TrimSuffix(registry, "/")))
	}
	return append(rules, Rule{
		Name: Registries, Key: "image",
		Offend: `service.built || [` + strings.Join(quoted, ", ") + `].exists(r, service.repository == r || service.repository.startsWith(r + "/")) ? [] : [service.repository]`,
		Says:   "images must come from an allowed registry (" + strings.Join(registries, ", ") + ")",
	})
}

// Registries is the name of the rule that restricts which registries images may come from.
const Registries = "registries"
