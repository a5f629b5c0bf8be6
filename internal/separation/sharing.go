package separation

import (
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// A reference is a name by which a stored stack uses or offers something.
type reference struct{ rule, name string }

// referencesOf returns the external names of a stack as the cluster has them, and the names that it offers.
func referencesOf(stack *swarm.Stack) (all []reference) {
	if stack == nil {
		return nil
	}
	for _, n := range stack.Networks {
		if n.External {
			all = append(all, reference{swarm.ShareNetwork, flatten(strings.TrimPrefix(n.Name, "/"))})
		}
	}
	for _, v := range stack.Volumes {
		if v.External {
			all = append(all, reference{swarm.ShareVolume, flatten(swarm.VolumeID(v.Name).Shown())})
		}
	}
	for _, o := range ownedBy(stack) {
		if o.knownAs != "" {
			all = append(all, reference{o.rule, o.knownAs})
		}
	}
	for _, service := range stack.Services {
		files := service.Task.Files
		if service.Build != nil {
			files = slices.Concat(files, service.Build.Secrets)
		}
		for _, file := range files {
			if name, external := strings.CutPrefix(file.Name, swarm.ExternalContent); external {
				all = append(all, reference{FileRule(file.Kind), name})
			}
		}
	}
	return all
}

// Ungranted returns the grants that a stored stack needs and lacks. Undecided is set for what another environment
// uses too. The others only keep a name that would now mean something else.
func (r Resolver) Ungranted(stack *swarm.Stack) (grants []swarm.ClusterGrant) {
	need := func(rule, name string, shared bool) {
		grant := swarm.ClusterGrant{Grant: swarm.Grant{Stack: swarm.StackName(r.Scope.Name), Rule: rule, Value: name}, Undecided: shared}
		if !slices.Contains(grants, grant) {
			grants = append(grants, grant)
		}
	}
	for _, ref := range referencesOf(stack) {
		_, environment := swarm.SplitEnvironment(ref.name)
		owner, own := r.ownerOf(ref.rule, ref.name)
		foreign := owner != nil && owner.Scope != r.Scope
		_, granted := r.shared(ref.rule, ref.name)
		switch {
		case granted, environment == r.Scope.Name:
		case owner != nil && !foreign && ref.name == own.flat:
		case r.Scope.Home && environment == "" && (!foreign || ref.name != own.flat): // its owner needs the grant for a plain name
		default:
			need(ref.rule, ref.name, foreign || r.usedElsewhere(ref))
		}
	}
	for _, p := range placesOf(stack) {
		if !r.Scope.Home && !sharesPath(r.Grants, r.Scope, p) && r.holderOf(p) != "" {
			need(swarm.SharePath, p.name, true)
		}
	}
	return grants
}

func (r Resolver) usedElsewhere(ref reference) bool {
	names := []string{ref.name}
	if owner, own := r.ownerOf(ref.rule, ref.name); owner != nil {
		names = own.names()
	}
	return slices.ContainsFunc(r.Peers, func(p Peer) bool {
		return p.Scope != r.Scope && slices.ContainsFunc(referencesOf(p.Content), func(other reference) bool {
			return other.rule == ref.rule && slices.Contains(names, other.name)
		})
	})
}

// Rebinds reports whether two revisions of a stack, which may be nil, resolve their names differently.
func Rebinds(a, b *swarm.Stack) bool {
	return !slices.Equal(referencesOf(a), referencesOf(b)) || !slices.Equal(placesOf(a), placesOf(b))
}
