package compose

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// maxNamedVariables is how many variables one warning names. Some files pass hundreds
// of optional settings through from .env.
const maxNamedVariables = 10

// warnUnset gives one warning for all variables of a service that are listed without a
// value and are set nowhere.
func (c *conversion) warnUnset(from types.ServiceConfig, fromFiles map[string]string) {
	unset := slices.DeleteFunc(slices.Sorted(maps.Keys(from.Environment)), func(key string) bool {
		_, set := fromFiles[key]
		return set || from.Environment[key] != nil
	})
	file := inside(c.project.Dir, ".env")
	switch len(unset) {
	case 0:
	case 1:
		c.warnKey(from.Name, "environment", "%s has no value, so the container does not get it; write %[1]s=VALUE, or set it in %s", unset[0], file)
	default:
		names := strings.Join(unset[:min(len(unset), maxNamedVariables)], ", ")
		if more := len(unset) - maxNamedVariables; more > 0 {
			names += fmt.Sprintf(" and %d more", more)
		}
		c.warnKey(from.Name, "environment", "%s have no value, so the container does not get them; write NAME=VALUE, or set them in %s", names, file)
	}
}
