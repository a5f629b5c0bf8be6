package swarm

import (
	"cmp"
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
