package compose

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// maxNamedVariables is the maximum number of variables listed in one warning. Some files pass
// hundreds of optional settings through from .env.
const maxNamedVariables = 10

// warnUnset warns about environment variables that a service lists without a value and that are not
// set anywhere else. It emits a single warning per service.
func (c *conversion) warnUnset(from types.ServiceConfig, fromFiles map[string]string) {
	unset := slices.DeleteFunc(slices.Sorted(maps.Keys(from.Environment)), func(key string) bool {
		_, set := fromFiles[key]
		return set || from.Environment[key] != nil
	})
	file := inside(c.project.Dir, ".env")
	file += " or with " + c.importCommand(file)
	switch len(unset) {
	case 0:
	case 1:
		c.warnKey(from.Name, "environment", "%s has no value and is not passed to the container; use %[1]s=VALUE, or set it in %s", unset[0], file)
	default:
		names := strings.Join(unset[:min(len(unset), maxNamedVariables)], ", ")
		if more := len(unset) - maxNamedVariables; more > 0 {
			names += fmt.Sprintf(" and %d more", more)
		}
		c.warnKey(from.Name, "environment", "%s have no value and are not passed to the container; use NAME=VALUE, or set them in %s", names, file)
	}
}
