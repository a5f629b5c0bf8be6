package up

import (
	"maps"
	"slices"
	"strings"
)

// submoduleWarnings names the submodules that the project reads or mounts, and that are not checked out.
func (s *snapshot) submoduleWarnings() (warnings []string) {
	within := func(name, dir string) bool { return dir == "." || strings.HasPrefix(name+"/", dir+"/") }
	for _, submodule := range s.missing {
		used := slices.ContainsFunc(slices.Collect(maps.Keys(s.paths)), func(name string) bool { return within(name, submodule) })
		for _, mount := range s.outline.Mounts {
			name, inside := s.relative(mount.Source)
			used = used || inside && (within(name, submodule) || within(submodule, name))
		}
		if used {
			warnings = append(warnings, "the submodule "+submodule+" is not checked out; run `git submodule update --init --recursive`")
		}
	}
	return warnings
}
