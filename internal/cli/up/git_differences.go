package up

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/develop"
	"github.com/gitswarm/gitswarm/internal/util/prose"
)

// differencesInGit describes, one per line, what the project does only while `up` runs it.
func (s *snapshot) differencesInGit() (lines []string) {
	writable := map[string]bool{}
	for _, mount := range s.outline.Mounts {
		writable[mount.Source] = writable[mount.Source] || !mount.ReadOnly
	}
	for _, source := range slices.Sorted(maps.Keys(writable)) {
		sharesVolume := slices.Contains(s.dataDirs, source) && slices.ContainsFunc(s.dataDirs, func(other string) bool {
			return writable[other] && (within(other, source) || within(source, other))
		})
		lines = append(lines, s.mountInGit(source, writable[source] || sharesVolume)...)
	}
	var uncommitted []string
	for _, name := range s.outline.Reads {
		if info := s.paths[name]; info != nil && !info.IsDir() && name != s.envFile() && s.ignored(name, false) {
			uncommitted = append(uncommitted, s.shown(s.abs(name)))
		}
	}
	if len(uncommitted) > 0 {
		lines = append(lines, fmt.Sprintf("git ignores %s, which the project needs → encrypt what is secret with `gitswarm secret encrypt FILE`, then commit", few(uncommitted)))
	}
	for _, context := range s.outline.Contexts {
		if names := s.ignoredBelow(context.Dir, func(name string) bool { return s.paths[name] != nil && name != s.envFile() }); len(names) > 0 {
			lines = append(lines, fmt.Sprintf("%s is built without what git ignores: %s", context.Service, few(names)))
		}
	}
	names := slices.Sorted(maps.Keys(s.used))
	if names = slices.DeleteFunc(names, func(name string) bool { return name == "PWD" }); len(names) > 0 {
		lines = append(lines, fmt.Sprintf("variables of the shell and of --env-file are not set: %s → `gitswarm var set %s NAME=VALUE`", strings.Join(names, ", "), s.Name))
	}
	if _, used := s.used["PWD"]; used {
		lines = append(lines, "${PWD} is set only at the start of a mounted path or an env file, where it means the project's directory")
	}
	if len(s.outline.Pulled) > 0 {
		lines = append(lines, fmt.Sprintf("the image of %s is pulled, not built → set pull_policy: build, or push the image", few(s.outline.Pulled)))
	}
	if len(s.outline.Rules) > 0 {
		lines = append(lines, "develop.watch has no effect: a change is deployed when it is pushed")
	}
	if len(s.services) > 0 || s.loaded && s.partial && len(s.Profiles) == 0 {
		lines = append(lines, "all services without a profile run, and only those")
	}
	return slices.Compact(lines)
}

// mountInGit describes what becomes of a mounted host path.
func (s *snapshot) mountInGit(source string, writable bool) (lines []string) {
	name, inside := s.relative(source)
	shown := s.shown(source)
	info, err := os.Stat(source)
	isFile := err == nil && !info.IsDir()
	switch {
	case !inside || !exists(s.abs(".git")) && !within(source, s.hostDir()):
		return []string{shown + " is outside the repository and cannot be mounted → use a named volume, or an absolute path on the node"}
	case isFile && s.ignored(name, false) || isFile && name == s.envFile() && s.variables != nil:
		return []string{shown + " is not in git and cannot be mounted → encrypt it with `gitswarm secret encrypt FILE` if it is secret, then commit it"}
	case !isFile && s.isDataDir(name) && writable:
		return []string{shown + " becomes a volume, which starts with a copy of its files if you switch before `gitswarm down`"}
	case !isFile && s.isDataDir(name):
		return []string{shown + " has no files in git, so it is empty"}
	case writable:
		lines = []string{shown + " comes from the commit, and writes to it go to a volume, which lacks the files that you have not committed"}
	default:
		lines = []string{shown + " comes from the commit, so a saved change needs a push"}
	}
	mounted := func(name string) bool { // by itself, and described by itself
		return slices.ContainsFunc(s.outline.Mounts, func(m develop.BindMount) bool { return m.Source == s.abs(name) })
	}
	if names := s.ignoredBelow(name, func(name string) bool { return !mounted(name) }); len(names) > 0 {
		lines = append(lines, fmt.Sprintf("%s lacks what git ignores: %s", shown, few(names)))
	}
	return lines
}

// ignoredBelow lists the outermost paths below dir that git ignores and that count.
func (s *snapshot) ignoredBelow(dir string, counts func(name string) bool) (names []string) {
	_ = fs.WalkDir(os.DirFS(s.abs(dir)), ".", func(below string, entry fs.DirEntry, err error) error { // lists what can be read
		name := path.Join(dir, below)
		if err != nil || below == "." {
			return nil
		}
		ignored := s.ignored(name, entry.IsDir())
		if entry.IsDir() {
			below += "/"
		}
		if ignored && counts(name) {
			names = append(names, below)
		}
		if entry.IsDir() && (ignored || entry.Name() == ".git") {
			return fs.SkipDir
		}
		return nil
	})
	slices.SortStableFunc(names, func(a, b string) int { // vendor/ before the caches in each directory
		return strings.Count(path.Clean(a), "/") - strings.Count(path.Clean(b), "/")
	})
	return names
}

// shown returns a host path as a Compose file would give it.
func (s *snapshot) shown(name string) string {
	relative, err := filepath.Rel(s.hostDir(), name)
	switch _, inside := s.relative(name); {
	case err != nil || !inside:
		return name
	case relative == ".":
		return "./"
	case !filepath.IsLocal(relative):
		return relative
	}
	return "./" + relative
}

// few joins the first names of a list, and counts the rest.
func few(names []string) string {
	const most = 10
	return prose.List(names, most)
}
