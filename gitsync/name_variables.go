package gitsync

import (
	"path"
	"slices"

	"github.com/gitswarm/gitswarm/internal/util/interpolate"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
)

// nameValue matches a KEY=VALUE line of an env file if the value can be used in a stack name.
var nameValue = lazyregexp.New(`(?m)^[ \t]*(?:export[ \t]+)?(\w+)[ \t]*=[ \t]*["']?([\w-]*)["']?[ \t]*(?:#.*)?\r?$`)

// expandName interpolates the variables in a `name:` value, as the Compose loader does for the rest
// of the file. If a variable has neither a value nor a default, the name is returned unchanged.
func (f *Found) expandName(tree Files, name string) string {
	expanded, err := interpolate.Expand(name, func(variable string) (string, bool) {
		if value, set := f.Variables[variable]; set {
			return value, true
		}
		for _, file := range slices.Backward(append([]string{path.Join(f.Dir, ".env")}, f.EnvFiles...)) {
			data, err := readOwn(tree, file, maxListing)
			if err != nil {
				continue // the error is reported when the stack is loaded
			}
			for _, line := range slices.Backward(nameValue.FindAllSubmatch(decoded(data), -1)) {
				if string(line[1]) == variable {
					return string(line[2]), true
				}
			}
		}
		return "", false
	})
	if err != nil {
		return name
	}
	return expanded
}
