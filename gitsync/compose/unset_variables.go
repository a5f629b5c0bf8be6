package compose

import (
	"slices"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/gitswarm/gitswarm/internal/util/prose"
)

// maxNamedVariables is the maximum number of variables listed in one warning. Some files pass
// hundreds of optional settings through from .env.
const maxNamedVariables = 10

// unsetVariables returns the variables that a service lists without a value and that the stack does
// not define, sorted. As in Compose, the container gets them neither from its image nor from env_file.
func unsetVariables(from types.ServiceConfig) []string {
	var unset []string
	for key, value := range from.Environment {
		if value == nil {
			unset = append(unset, key)
		}
	}
	slices.Sort(unset)
	return unset
}

// warnUnset warns about a service's unset variables: once for all of them, and once for each that
// hides a value of its env files.
func (c *conversion) warnUnset(from types.ServiceConfig, fromFiles map[string]string) {
	unset := slices.DeleteFunc(unsetVariables(from), func(key string) bool {
		_, hides := fromFiles[key]
		if hides {
			c.warnKey(from.Name, "environment", "%s has no value, so the container does not get the one from env_file either; remove it from environment", key)
		}
		return hides
	})
	file := inside(c.project.Dir, ".env")
	file += " or with " + c.importCommand(file)
	switch len(unset) {
	case 0:
	case 1:
		c.warnKey(from.Name, "environment", "%s has no value and is not passed to the container; use %[1]s=VALUE, or set it in %s", unset[0], file)
	default:
		names := prose.List(unset, maxNamedVariables)
		c.warnKey(from.Name, "environment", "%s have no value and are not passed to the container; use NAME=VALUE, or set them in %s", names, file)
	}
}
