// Package separation resolves the names in a stack for its environment: external networks, volumes, secrets and
// configs, host directories, and other stacks. The same Compose files therefore use different resources in each
// environment, unless a grant shares one.
//
// It only rewrites stacks. Creating an environment's copy of a network or volume is up to the caller. The reasons
// for the design are in DESIGN.md.
package separation

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// A Peer is a stack of the cluster. Previews are not peers.
type Peer struct {
	Name       swarm.StackName
	Scope      swarm.Scope
	Repository string // empty if it has no source
	Dir        string
	Content    *swarm.Stack // nil if it is not known
}

// A Resolver resolves names for one environment.
type Resolver struct {
	Scope  swarm.Scope
	Home   string // the name of the cluster's first environment
	Grants []swarm.Grant
	Peers  []Peer // of all environments

	// HasNetwork reports whether a cluster network exists or is being declared.
	HasNetwork func(name string) bool
}

// A Refusal is a name that the environment cannot use.
type Refusal struct {
	Key   string // in the Compose file, such as networks.backend
	Text  string
	Waits bool // it may resolve once another stack has been deployed
}

// Resolve rewrites the external names of a stack. It changes the stack's slices in place.
func (r Resolver) Resolve(stack *swarm.Stack) (refusals []Refusal) {
	refusals = append(r.ResolveNetworks(stack), r.resolveVolumes(stack)...)
	r.ResolveFiles(stack)
	r.resolveCallers(stack)
	return refusals
}

// Name returns what the name of a cluster network, volume, secret or config means in the environment.
func (r Resolver) Name(rule, name string) string {
	if resource, shared := r.shared(rule, name); shared {
		return resource
	}
	return r.Scope.Own(name)
}

// shared is Scope.Shared under both names that a stack's network or volume can have.
func (r Resolver) shared(rule, name string) (string, bool) {
	if resource, shared := r.Scope.Shared(r.Grants, rule, name); shared {
		return resource, true
	}
	if owner, own := r.ownerOf(rule, name); owner != nil && owner.Scope != r.Scope {
		for _, alias := range own.names() {
			if _, shared := r.Scope.Shared(r.Grants, rule, alias); shared {
				return name, true
			}
		}
	}
	return "", false
}

// external resolves the name of an external network or volume, which is NAME or STACK/KEY.
func (r Resolver) external(rule, written string) (string, *Refusal) {
	flat := flatten(written)
	if resource, shared := r.shared(rule, flat); shared {
		return written + strings.TrimPrefix(resource, flat), nil
	}
	stack, key, _ := strings.Cut(written, "/")
	if key == "" { // Docker's stack names may have capitals
		stack, key, _ = strings.Cut(written, "_")
	}
	name := swarm.StackName(strings.ToLower(stack))
	named, counterpart := r.peer(name), r.Counterpart(name)
	switch {
	case key == "":
	case named != nil && named.Scope == r.Scope && (r.Scope.Home || declares(named, rule, key)):
		return written, nil
	case !r.Scope.Home && counterpart != nil && declares(counterpart, rule, key):
		return string(counterpart.Name) + "/" + key, nil
	case named != nil && declares(named, rule, key):
		grant := swarm.Grant{Stack: swarm.StackName(r.Scope.Name), Rule: rule, Value: flat}
		return written, &Refusal{Waits: true, Text: fmt.Sprintf(
			"%s %s belongs to environment %s; add a stack that has it to %s, or have an admin share it with `%s`",
			Noun(rule), flat, named.Scope.Name, r.Scope.Name, grant.Command())}
	}
	return r.Scope.Own(written), nil
}

func flatten(name string) string { return strings.Replace(name, "/", "_", 1) }

// Noun returns what a sharing rule is about, such as "network".
func Noun(rule string) string { return strings.TrimPrefix(rule, "shared-") }

func (r Resolver) peer(name swarm.StackName) *Peer {
	if at := slices.IndexFunc(r.Peers, func(p Peer) bool { return p.Name == name }); at >= 0 {
		return &r.Peers[at]
	}
	return nil
}

// Counterpart returns the environment's stack that a name from shared Compose files means, or nil. That is the stack
// itself, one whose name adds the environment's, or the only one from the same directory.
func (r Resolver) Counterpart(name swarm.StackName) *Peer {
	named := r.peer(name)
	for _, matches := range []func(Peer) bool{
		func(p Peer) bool { return p.Name == name },
		func(p Peer) bool { return slices.Contains(StackNames(string(name), r.Scope.Name), string(p.Name)) },
		func(p Peer) bool { return named != nil && p.Repository == named.Repository && p.Dir == named.Dir },
	} {
		found := slices.DeleteFunc(slices.Clone(r.Peers), func(p Peer) bool { return p.Scope != r.Scope || !matches(p) })
		if len(found) == 1 {
			return &found[0]
		}
	}
	return nil
}

// StackNames returns the names that a stack usually has in an environment.
func StackNames(stack, environment string) []string {
	return []string{stack + "-" + environment, stack + "_" + environment, environment + "-" + stack, environment + "_" + stack}
}

// An owned is a network or volume that a stack declares.
type owned struct {
	rule, key     string
	flat, knownAs string
}

func (o owned) names() []string {
	return slices.DeleteFunc([]string{o.flat, o.knownAs}, func(name string) bool { return name == "" })
}

func ownedBy(stack *swarm.Stack) (all []owned) {
	if stack == nil {
		return nil
	}
	for _, n := range stack.Networks {
		if !n.External {
			all = append(all, owned{swarm.ShareNetwork, n.Name, string(stack.Name) + "_" + n.Name, n.KnownAs})
		}
	}
	for _, v := range stack.Volumes {
		if !v.External {
			all = append(all, owned{swarm.ShareVolume, v.Name, string(stack.Name) + "_" + v.Name, v.KnownAs})
		}
	}
	return all
}

func declares(p *Peer, rule, key string) bool {
	return slices.ContainsFunc(ownedBy(p.Content), func(o owned) bool { return o.rule == rule && o.key == key })
}

// ownerOf returns the stack whose network or volume has a name, or nil.
func (r Resolver) ownerOf(rule, name string) (*Peer, owned) {
	for i, p := range r.Peers {
		for _, o := range ownedBy(p.Content) {
			if o.rule == rule && slices.Contains(o.names(), name) {
				return &r.Peers[i], o
			}
		}
	}
	return nil, owned{}
}
