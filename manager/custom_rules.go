package manager

import (
	"slices"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/manager/cluster"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/policy/rulefile"
	"github.com/gitswarm/gitswarm/swarm"
)

// customRules returns the cluster's custom policy rules followed by the repository's.
func (r *renderer) customRules(view *store.View, repository *rulefile.Set) ([]*rulefile.Set, error) {
	shared, _ := view.Cluster()
	if shared.Settings.Policies == "" {
		return []*rulefile.Set{repository}, nil
	}
	set, err := cluster.Rules(shared.Settings.Policies)
	return []*rulefile.Set{set, repository}, err
}

// checkCustomRules evaluates user-defined policy rules. They apply to changes only: a running stack
// is not re-evaluated until a commit touches it.
func (r *renderer) checkCustomRules(c *candidate, rules []*rulefile.Set) {
	if c.touch == touchNo && c.record.Problem == nil {
		return
	}
	violations := r.ruleViolations(c, rules)
	rejected := refusals(violations)
	c.addFindings(slices.DeleteFunc(violations, func(f swarm.Finding) bool { return f.Class == swarm.Refused }))
	if len(rejected) > 0 {
		c.refuse(swarm.ProblemPolicy, rejected[0].Text, rejected...)
	}
}

func (r *renderer) ruleViolations(c *candidate, rules []*rulefile.Set) (all []swarm.Finding) {
	if c.stack == nil {
		return nil
	}
	for _, set := range rules {
		all = append(all, set.Offences(*c.stack, r.now(), c.place)...)
		all = append(all, r.baseImageViolations(c, set)...)
	}
	return all
}

// rulesChanged reports whether the policy rules have changed since the source's stacks were last
// checked.
func (c *sourceCache) rulesChanged(rules []*rulefile.Set) bool {
	return !slices.EqualFunc(c.rules, rules, func(a, b *rulefile.Set) bool { return a.Changes(b) == "" })
}

// addFindings adds redacted findings to the candidate, skipping duplicates.
func (c *candidate) addFindings(findings []swarm.Finding) {
	for _, f := range findings {
		if f.Text = c.loaded.Hide(f.Text); !slices.Contains(c.loaded.Findings, f) {
			c.loaded.Findings = append(c.loaded.Findings, f)
		}
	}
}

// baseRules returns the rules at the head of the source's tracked branch, so that a proposed commit
// cannot change the rules that it is checked against.
func (r *renderer) baseRules(source swarm.Source) (*rulefile.Set, error) {
	if source.Status.Head == "" {
		return &rulefile.Set{}, nil
	}
	base, err := r.config.Syncer.Commit(source, source.Status.Head)
	if err != nil {
		return nil, err
	}
	return gitsync.FindRules(base.Tree)
}
