package cluster

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/policy"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxGrants bounds the cluster's settings, which are written to the Raft log as a whole.
const maxGrants = 2000

// changeGrants adds or revokes a policy grant. Adding one that exists only confirms it.
func changeGrants(s *swarm.ClusterSettings, change control.Change, view *store.View, by string) error {
	index := func(grant swarm.Grant) int {
		return slices.IndexFunc(s.Grants, func(g swarm.ClusterGrant) bool { return g.Grant == grant })
	}
	if change.PinHome || change.Grant != nil && change.Grant.Shares() {
		s.Home = s.HomeAmong(view.Sources())
	}
	if grant := change.Grant; grant != nil && index(*grant) >= 0 && s.Grants[index(*grant)].Undecided {
		s.Grants = slices.Delete(slices.Clone(s.Grants), index(*grant), index(*grant)+1)
	}
	if grant := change.Grant; grant != nil && index(*grant) < 0 {
		if err := policy.CheckGrant(*grant); err != nil {
			return failure.Invalid(err.Error(), "")
		}
		if record, isStack := view.Stack(grant.Stack); grant.Shares() && isStack && view.ScopeOf(record.Source).Name != string(grant.Stack) {
			meant := swarm.Grant{Stack: swarm.StackName(view.ScopeOf(record.Of()).Name), Rule: grant.Rule, Value: grant.Value}
			return failure.Invalid(fmt.Sprintf("%s is granted to an environment, and %s is a stack", grant.Rule, grant.Stack), meant.Command())
		} else if record.Preview != nil {
			return failure.Conflict(fmt.Sprintf("%s is a preview, and previews cannot have grants", grant.Stack),
				"remove the setting in the previews' override file")
		}
		if len(s.Grants) >= maxGrants {
			return failure.Conflict(fmt.Sprintf("the limit of %d grants has been reached", maxGrants), "revoke unused ones; see `gitswarm policy ls`")
		}
		s.Grants = append(slices.Clone(s.Grants), swarm.ClusterGrant{Grant: *grant, By: by, Created: now()})
		s.Revoked = slices.DeleteFunc(slices.Clone(s.Revoked), func(g swarm.Grant) bool { return g == *grant })
	}
	if change.Revoke == nil {
		return nil
	}
	switch at := index(*change.Revoke); {
	case at >= 0:
		s.Grants = slices.Concat(s.Grants[:at], s.Grants[at+1:])
		if change.KeepRevoked && slices.ContainsFunc(policy.Builtin(), func(rule policy.Rule) bool { return rule.Name == change.Revoke.Rule }) {
			s.Revoked = slices.Concat(s.Revoked[max(0, len(s.Revoked)+1-maxGrants):], []swarm.Grant{*change.Revoke})
		}
		return nil
	case slices.Contains(view.FileGrants(), *change.Revoke):
		return failure.Conflict("this grant comes from the managers' configuration files",
			"remove it from allow: on each manager, and restart their daemons one at a time")
	}
	return failure.NotFound("there is no grant "+change.Revoke.Arguments(), "name it exactly as `gitswarm policy ls` lists it")
}
