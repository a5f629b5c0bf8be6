package swarm

import (
	"cmp"
	"slices"
	"strings"
)

// EnvironmentName returns the environment that the source deploys, or "" if it has no name. Unlike
// Environment, it can depend on the repository's content, so it must not select decryption keys.
func (s Source) EnvironmentName() string { return cmp.Or(s.Environment, s.Status.Environment) }

const environmentScope = "env:"

// EnvironmentScope returns the UserToken.Source that limits a token to the sources of an
// environment. It is no source's ID, so a manager of an earlier release grants access to no stack.
func EnvironmentScope(name string) SourceID { return SourceID(environmentScope + name) }

// ScopedEnvironment is the inverse of [EnvironmentScope]. It returns "" for the ID of a source.
func (id SourceID) ScopedEnvironment() string {
	if name, ok := strings.CutPrefix(string(id), environmentScope); ok {
		return name
	}
	return ""
}

// Production is the environment of a source that names none.
const Production = "production"

// Rules of the grants with which an environment uses what is not its own. Grant.Stack is the environment's name.
const (
	ShareNetwork = "shared-network"
	ShareVolume  = "shared-volume"
	ShareSecret  = "shared-secret"
	ShareConfig  = "shared-config"
	SharePath    = "shared-path" // a host directory or a network share
	ShareKey     = "shared-key"  // the cluster's key for encrypted files; it has no value
)

// SharingRules returns the rules of the grants that belong to an environment instead of a stack.
func SharingRules() []string {
	return []string{ShareNetwork, ShareVolume, ShareSecret, ShareConfig, SharePath, ShareKey}
}

// Shares reports whether the grant belongs to an environment.
func (g Grant) Shares() bool { return slices.Contains(SharingRules(), g.Rule) }

// InEnvironment returns the name that an environment's own network, volume, secret or config has in the cluster.
// Compose files cannot spell such a name.
func InEnvironment(name, environment string) string { return name + "@" + environment }

// SplitEnvironment is the inverse of InEnvironment. The environment is "" for a name of the Home.
func SplitEnvironment(qualified string) (name, environment string) {
	name, environment, _ = strings.Cut(qualified, "@")
	return name, environment
}

// Home is a cluster's first environment. Its networks, volumes, secrets and configs have plain names, and it has
// the cluster's key, so a cluster with one environment needs no qualified name. It is stored when a second one
// appears, so that removing a source hands its data to no other environment.
type Home struct {
	Name   string   `cbor:"1,keyasint,omitempty"`
	Source SourceID `cbor:"2,keyasint,omitempty"` // while this source exists, its environment is the home under any name
}

// HomeAmong returns the home of a cluster that has these sources.
func (s ClusterSettings) HomeAmong(sources []Source) Home {
	first := slices.IndexFunc(sources, func(source Source) bool { return source.ID == s.Home.Source })
	if s.Home.Name == "" && len(sources) > 0 {
		oldest := slices.MinFunc(sources, func(a, b Source) int { return a.Created.Compare(b.Created) })
		first = slices.IndexFunc(sources, func(source Source) bool { return source.ID == oldest.ID })
		production := slices.IndexFunc(sources, func(source Source) bool { return source.ScopeName() == Production })
		if oldest.Separated == "" && production >= 0 { // they have used the plain names together
			first = production
		}
	}
	if first < 0 {
		return Home{Name: cmp.Or(s.Home.Name, Production), Source: s.Home.Source}
	}
	return Home{Name: sources[first].ScopeName(), Source: sources[first].ID}
}

// ScopeName is EnvironmentName with its default.
func (s Source) ScopeName() string { return strings.ToLower(cmp.Or(s.EnvironmentName(), Production)) }

// A Scope is an environment as the owner of networks, volumes, secrets, host directories and keys.
type Scope struct {
	Name string
	Home bool
}

// ScopeOf returns the scope of a source's stacks. Stacks without a source belong to the home, and so do those of a
// source that names no environment.
func (h Home) ScopeOf(source Source) Scope {
	if source.EnvironmentName() == "" || source.ID == h.Source || source.ScopeName() == h.Name {
		return Scope{Name: h.Name, Home: true}
	}
	return Scope{Name: source.ScopeName()}
}

// Own returns the name that the scope's own network, volume, secret or config has in the cluster.
func (s Scope) Own(name string) string {
	if s.Home {
		return name
	}
	return InEnvironment(name, s.Name)
}

// Shared returns what a name refers to if a grant shares it with the scope.
func (s Scope) Shared(grants []Grant, rule, name string) (resource string, shared bool) {
	for _, g := range grants {
		if plain, _ := SplitEnvironment(g.Value); string(g.Stack) == s.Name && g.Rule == rule && (g.Value == name || plain == name) {
			return g.Value, true
		}
	}
	return "", false
}
