package compose

import (
	"cmp"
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

// noteUnset records a service's unset variables for warnUnset. One that hides a value of its env files
// gets its own warning instead.
func (c *conversion) noteUnset(from types.ServiceConfig, fromFiles map[string]string) {
	for _, key := range unsetVariables(from) {
		if _, hides := fromFiles[key]; hides {
			c.warnKey(from.Name, "environment", "%s has no value, so the container does not get the one from env_file either; remove it from environment", key)
			continue
		}
		c.unset, c.firstUnset = append(c.unset, key), cmp.Or(c.firstUnset, from.Name)
	}
}

// warnUnset warns once about the unset variables of all services.
func (c *conversion) warnUnset() {
	file := inside(c.project.Dir, ".env")
	remedy := "add it to " + file
	if _, inGit := c.texts[file]; c.project.WorkTree == nil && (!inGit || c.hasUserVariables()) {
		remedy = "run `gitswarm var set " + c.envTarget() + " NAME=VALUE`"
	}
	switch names := sorted(c.unset); len(names) {
	case 0:
	case 1:
		c.warnKey(c.firstUnset, "environment", "%s has no value and is not passed to the container; to set it, %s", names[0], remedy)
	default:
		c.warnKey(c.firstUnset, "environment", "%s have no value and are not passed to containers; to set one, %s", prose.List(names, maxNamedVariables), remedy)
	}
}
