package worktree

import (
	"cmp"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"sync"

	"github.com/go-git/go-git/v5/plumbing/format/gitignore"
	"github.com/go-git/go-git/v5/plumbing/format/index"
)

// maxIgnoreFile bounds a .gitignore that is read.
const maxIgnoreFile = 1 << 20

// Ignored tells of the paths of a work tree which of them git leaves out: those
// that a .gitignore names, unless they were added all the same. Root is the
// folder that has .git; without one nothing is left out.
func Ignored(root string) func(name string, folder bool) bool {
	if !isRepository(root) {
		return func(string, bool) bool { return false }
	}
	index := IndexEntries(root)
	return ignoredExcept(root, index, trackedPaths(index))
}

func isRepository(root string) bool {
	_, err := os.Stat(filepath.Join(root, ".git"))
	return err == nil
}

func ignoredExcept(root string, index []*index.Entry, tracked map[string]bool) func(name string, folder bool) bool {
	submodules := map[string]func() func(string, bool) bool{}
	for _, name := range submodulePaths(index) {
		submodules[name] = sync.OnceValue(func() func(string, bool) bool { return Ignored(filepath.Join(root, filepath.FromSlash(name))) })
	}
	patterns := map[string][]gitignore.Pattern{}
	var of func(dir string) []gitignore.Pattern
	of = func(dir string) []gitignore.Pattern {
		if known, ok := patterns[dir]; ok {
			return known
		}
		var list []gitignore.Pattern
		if dir != "." {
			list = of(path.Dir(dir))
		} else {
			list = append(patternsIn(globalExcludes(root), "."), patternsIn(filepath.Join(commonDir(root), "info", "exclude"), ".")...)
		}
		own := patternsIn(filepath.Join(root, filepath.FromSlash(dir), ".gitignore"), dir)
		patterns[dir] = append(list[:len(list):len(list)], own...)
		return patterns[dir]
	}
	return func(name string, folder bool) bool {
		name = path.Clean(name)
		if name == "." || tracked[name] {
			return false
		}
		for dir := path.Dir(name); len(submodules) > 0 && dir != "." && dir != "/"; dir = path.Dir(dir) {
			if ignored, found := submodules[dir]; found { // only its own rules apply
				return ignored()(name[len(dir)+1:], folder)
			}
		}
		parts := strings.Split(name, "/")
		for i := 1; i < len(parts); i++ { // what lies in a folder that is left out is, too
			above := strings.Join(parts[:i], "/")
			if gitignore.NewMatcher(of(path.Dir(above))).Match(parts[:i], true) {
				return true
			}
		}
		return gitignore.NewMatcher(of(path.Dir(name))).Match(parts, folder)
	}
}

// globalExcludes returns the path of the user's own ignore file, which need not exist.
func globalExcludes(root string) string {
	if out, err := exec.Command("git", "-C", root, "config", "--path", "core.excludesFile").Output(); err == nil {
		return absoluteIn(root, strings.TrimSpace(string(out)))
	}
	home, _ := os.UserHomeDir()
	return filepath.Join(cmp.Or(os.Getenv("XDG_CONFIG_HOME"), filepath.Join(home, ".config")), "git", "ignore")
}

func patternsIn(file, dir string) []gitignore.Pattern {
	info, err := os.Stat(file)
	if err != nil || !info.Mode().IsRegular() || info.Size() > maxIgnoreFile {
		return nil
	}
	data, err := os.ReadFile(file)
	if err != nil {
		return nil
	}
	var domain []string
	if dir != "." {
		domain = strings.Split(dir, "/")
	}
	var list []gitignore.Pattern
	for line := range strings.Lines(strings.TrimPrefix(string(data), "\ufeff")) {
		if line = strings.TrimRight(line, "\r\n"); strings.TrimSpace(line) != "" && !strings.HasPrefix(line, "#") {
			list = append(list, gitignore.ParsePattern(line, domain))
		}
	}
	return list
}

// trackedPaths are the files that git has, and the folders above them.
func trackedPaths(entries []*index.Entry) map[string]bool {
	tracked := map[string]bool{}
	for _, entry := range entries {
		for name := entry.Name; name != "." && !tracked[name]; name = path.Dir(name) {
			tracked[name] = true
		}
	}
	return tracked
}

// IndexEntries reads the git index at root. It returns nil if the index is missing or of an unknown version.
func IndexEntries(root string) []*index.Entry {
	file, err := os.Open(filepath.Join(gitDir(root), "index"))
	if err != nil {
		return nil
	}
	defer file.Close()
	var entries index.Index
	_ = index.NewDecoder(file).Decode(&entries) // an unknown extension or an omitted checksum comes after the entries
	return entries.Entries
}
