package up

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/gitsync/sops"
	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/develop"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/worktree"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxContext is the size limit of a build context, which the manager stores as one blob, in bytes.
const maxContext = 1 << 30

// A snapshot lists the files that a project is loaded and built from: what its Compose files refer to,
// and its build contexts. The manager reads those, and nothing else of the working tree.
type snapshot struct {
	*project
	taken   time.Time
	loaded  bool // the Compose files are valid without the cluster's keys and variables
	partial bool // only the cluster has the whole outline, because it has those or keeps services that run
	outline develop.Outline
	used    map[string]string // the variables of project.shell that the files use

	warnings []string // about what only this host can see

	paths     map[string]fs.FileInfo // nil for a path that was looked for but is absent
	watched   map[string]bool        // the paths whose change needs a deployment
	dataDirs  []string               // host paths of mounted directories that git has no files for
	encrypted []string               // host paths of mounted files that are encrypted
	missing   []string               // submodules that are not checked out
	ignored   func(name string, dir bool) bool
}

func newSnapshot(p *project) *snapshot {
	return &snapshot{
		project: p, taken: time.Now(), used: map[string]string{}, paths: map[string]fs.FileInfo{}, watched: map[string]bool{},
		ignored: worktree.Ignored(p.root), missing: worktree.MissingSubmodules(p.root),
	}
}

func takeSnapshot(ctx context.Context, flags projectFlags) (*snapshot, error) {
	p, err := findProject(flags)
	if err != nil {
		return nil, err
	}
	s := newSnapshot(p)
	for _, name := range append([]string{p.envFile()}, p.Files...) {
		s.add(name, true)
	}
	loaded, err := s.load(ctx)
	s.partial = err != nil || loaded.Outline.Partial
	if refused, ok := errors.AsType[*compose.Error](err); ok {
		for _, name := range refused.Reads {
			s.add(name, true)
		}
		return s, nil
	}
	if s.loaded = err == nil; s.loaded {
		err = s.collect(loaded.Outline)
	}
	return s, err
}

// load reads the Compose files, and notes which of the shell's variables they use. Its error may quote
// values from .env.
func (s *snapshot) load(ctx context.Context) (compose.Loaded, error) {
	tree := &compose.WorkTree{
		Root: s.root, Top: s.hostDir(), Home: s.shell["HOME"], Services: s.services, DotEnv: s.variables, SkipDotEnv: s.skipDotEnv,
	}
	if exists(s.abs(".git")) {
		tree.Top = s.root
	}
	tree.IsDataDir = func(source string) bool {
		name, inside := s.relative(source)
		if !inside || !s.isDataDir(name) {
			return false
		}
		s.dataDirs = append(s.dataDirs, source) // the outline lacks those that become volumes
		return true
	}
	tree.Trace = func(name string) {
		if value, set := s.shell[name]; set && !strings.HasPrefix(name, "COMPOSE_") {
			s.used[name] = value
		}
	}
	probe := compose.Probe{InProcess: true}
	return probe.Load(ctx, compose.FromDir(s.root),
		compose.Project{Name: string(s.Name), Dir: s.Dir, Files: s.Files, Profiles: s.Profiles, Variables: s.shell, WorkTree: tree})
}

// tree returns the snapshot as the manager takes it.
func (s *snapshot) tree() *control.LocalTree {
	tree := &control.LocalTree{
		Root: s.root, Home: s.shell["HOME"], Services: s.services, Shell: s.used, SkipDotEnv: s.skipDotEnv,
		DataDirs: s.dataDirs, Encrypted: s.encrypted,
	}
	for _, name := range slices.Sorted(maps.Keys(s.paths)) {
		// An uncommitted .env is left out, so that it cannot end up in an image.
		if info := s.paths[name]; info != nil && (name != s.envFile() || s.variables == nil || info.Size() == 0) {
			tree.Paths = append(tree.Paths, name)
		}
	}
	return tree
}

// collect adds the files that a loaded project needs.
func (s *snapshot) collect(outline develop.Outline) error {
	s.outline, s.warnings, s.encrypted = outline, nil, nil
	for _, mount := range outline.Mounts {
		switch name, inside := s.relative(mount.Source); {
		case !inside || slices.Contains(s.dataDirs, mount.Source):
		case s.isDataDir(name):
			s.dataDirs = append(s.dataDirs, mount.Source)
		default:
			s.findEncrypted(name)
		}
	}
	inContext := map[string]bool{}
	for _, context := range outline.Contexts {
		if err := s.addContext(context, inContext); err != nil {
			return err
		}
	}
	for _, name := range outline.Reads {
		s.add(name, true)
	}
	s.checkSecrets(inContext)
	s.checkLinkedEnv(inContext)
	return nil
}

// relative returns a host path as a path of the tree, and whether it is inside the tree.
func (p *project) relative(name string) (string, bool) {
	name, err := filepath.Rel(p.root, name)
	return name, err == nil && filepath.IsLocal(name)
}

// isDataDir reports whether a path is absent, or is a directory in which git would have no files but
// placeholders. A commit mounts a volume there.
func (s *snapshot) isDataDir(name string) bool {
	if slices.ContainsFunc(s.missing, func(submodule string) bool { return strings.HasPrefix(name+"/", submodule+"/") }) {
		return false
	}
	info, err := os.Lstat(s.abs(name))
	if err != nil || !info.IsDir() || s.ignored(name, true) {
		return err != nil || info.IsDir()
	}
	entries, _ := os.ReadDir(s.abs(name)) // one that cannot be read is a database's
	return !slices.ContainsFunc(entries, func(entry fs.DirEntry) bool {
		child := path.Join(name, entry.Name())
		if entry.IsDir() {
			return !s.isDataDir(child)
		}
		placeholder, _ := swarm.Placeholder(child)
		return !placeholder && !s.ignored(child, false)
	})
}

// findEncrypted adds a mounted file if it is encrypted, or the encrypted files in a mounted directory.
// It skips the directories that git ignores and those with dependencies or build output.
func (s *snapshot) findEncrypted(mounted string) {
	_ = filepath.WalkDir(s.abs(mounted), func(file string, entry fs.DirEntry, err error) error { // it returns no error
		switch name, _ := s.relative(file); {
		case err != nil:
		case entry.IsDir() && name != mounted && (entry.Name() == ".git" || swarm.IsBuildOutput(file) || s.ignored(name, true)):
			return fs.SkipDir
		case (entry.Type().IsRegular() || name == mounted) && !slices.Contains(s.encrypted, file) && isEncrypted(file):
			s.encrypted = append(s.encrypted, file)
			s.add(name, true)
		}
		return nil
	})
}

// maxEncrypted is the size of the largest mounted file that is checked for encryption, in bytes.
const maxEncrypted = 2 << 20

func isEncrypted(name string) bool {
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() || info.Size() > maxEncrypted {
		return false
	}
	data, err := os.ReadFile(name)
	return err == nil && sops.Recognise(data)
}

// checkSecrets warns about plaintext secrets that may end up in git or in an image.
func (s *snapshot) checkSecrets(inContext map[string]bool) {
	for _, name := range s.outline.SecretFiles {
		shown := s.abs(name)
		if isEncrypted(shown) {
			continue
		}
		if cwd, err := realPath("."); err == nil {
			shown, _ = filepath.Rel(cwd, shown) // both are absolute
		}
		if !s.ignored(name, false) {
			s.warnings = append(s.warnings, fmt.Sprintf("%s is a secret in plaintext; before you commit it, run `gitswarm secret encrypt %[1]s`", shown))
		}
		if inContext[name] {
			s.warnings = append(s.warnings, shown+" is a secret in a build context, so COPY can put it into an image; add it to .dockerignore")
		}
	}
}

// checkLinkedEnv warns if an uncommitted .env links to a file in a build context. Unlike .env itself,
// that file is not left out, because the Compose files may refer to it.
func (s *snapshot) checkLinkedEnv(inContext map[string]bool) {
	target, err := realPath(s.abs(s.envFile()))
	if err != nil || s.variables == nil {
		return
	}
	if name, _ := filepath.Rel(s.root, target); name != s.envFile() && inContext[name] && !s.committed(name) {
		s.warnings = append(s.warnings, fmt.Sprintf(".env links to %s in a build context, so COPY can put its values into an image; add it to .dockerignore", target))
	}
}

// addContext adds a build context. As with `docker build`, .gitignore does not apply to it. A change
// needs no deployment if a mount or a develop.watch rule brings it into the containers.
func (s *snapshot) addContext(context develop.BuildContext, added map[string]bool) error {
	for _, name := range context.IgnoreFiles {
		s.add(name, true)
	}
	matcher, err := s.dockerIgnore(context)
	if err != nil || !exists(s.abs(context.Dir)) {
		return err
	}
	ruled := slices.ContainsFunc(s.outline.Rules, func(r develop.WatchRule) bool { return r.Service == context.Service })
	var size int64
	return filepath.WalkDir(s.abs(context.Dir), func(file string, entry fs.DirEntry, err error) error { // an fs.FS needs UTF-8 names
		below, _ := filepath.Rel(s.abs(context.Dir), file)
		if err != nil || below == "." {
			return ignoreAbsent(err)
		}
		name := path.Join(context.Dir, below)
		skip, _ := matcher.MatchesOrParentMatches(below) // the cluster reports a pattern that fails only here
		prune := skip && !matcher.Exclusions()
		if entry.Name() == ".git" || s.isData(name, entry.IsDir()) {
			skip, prune = true, true
		}
		if !skip {
			mounted := slices.ContainsFunc(s.outline.Mounts, func(m develop.BindMount) bool { return within(s.abs(name), m.Source) })
			if s.add(name, !ruled && !mounted); s.paths[name] != nil {
				added[name], size = true, size+s.paths[name].Size()
			}
		}
		switch {
		case size > maxContext:
			return fmt.Errorf("the build context %s exceeds 1 GiB → exclude dependencies and build output in .dockerignore", s.abs(context.Dir))
		case prune && entry.IsDir():
			return fs.SkipDir
		}
		return nil
	})
}

// ignoreAbsent lets a walk continue past a file that has been removed meanwhile.
func ignoreAbsent(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// within reports whether a clean path is dir or is below it.
func within(name, dir string) bool { return name == dir || strings.HasPrefix(name, dir+"/") }

// dockerIgnore returns the patterns that exclude files from a build context.
func (p *project) dockerIgnore(context develop.BuildContext) (*patternmatcher.PatternMatcher, error) {
	for _, name := range context.IgnoreFiles {
		file, err := os.Open(p.abs(name))
		if err != nil {
			continue
		}
		var matcher *patternmatcher.PatternMatcher
		patterns, err := ignorefile.ReadAll(file)
		if file.Close(); err == nil {
			matcher, err = patternmatcher.New(patterns)
		}
		if err != nil {
			return nil, fmt.Errorf("%s has an invalid pattern: %w", p.abs(name), err)
		}
		return matcher, nil
	}
	return &patternmatcher.PatternMatcher{}, nil
}

// isData reports whether a path is one that containers wrote to a data directory.
func (s *snapshot) isData(name string, dir bool) bool {
	below := func(data string) bool { return strings.HasPrefix(s.abs(name), data+"/") }
	return slices.ContainsFunc(s.dataDirs, below) && s.ignored(name, dir)
}

// add records a path and its parents. A directory's modification time reveals new files.
func (s *snapshot) add(name string, watch bool) {
	name = path.Clean(name)
	if _, seen := s.paths[name]; seen && (s.watched[name] || !watch) || !filepath.IsLocal(name) {
		return
	}
	if name != "." {
		s.add(path.Dir(name), watch)
		if parent := s.paths[path.Dir(name)]; parent == nil || !parent.IsDir() {
			return // behind a symlink: the loader reports the real path too
		}
	}
	info, err := os.Lstat(s.abs(name))
	if err == nil && (isScratch(info) || info.Mode().Type()&^(fs.ModeDir|fs.ModeSymlink) != 0) { // such as a socket
		return
	}
	if s.paths[name] = info; watch {
		s.watched[name] = true
	}
}

// editorFile matches the swap, lock and backup files of Vim, Emacs, nano, Kate and JetBrains IDEs.
var editorFile = lazyregexp.New(`^(\..+\.(sw[k-p]|kate-swp)|\.#.+|#.+#|.+~|.+___jb_(tmp|old)___)$`)

// isScratch reports whether a file changes without being saved. An editor's file may also hold the
// content of .env, and this command's own output would make --watch deploy forever.
func isScratch(info fs.FileInfo) bool {
	return !info.IsDir() && editorFile.MatchString(info.Name()) || cli.IsOutput(info)
}

// unchanged reports whether two results of Lstat, either of which may be nil, show the same content.
func unchanged(old, now fs.FileInfo) bool {
	if old == nil || now == nil {
		return old == nil && now == nil
	}
	return now.ModTime().Equal(old.ModTime()) && now.Size() == old.Size() && now.Mode() == old.Mode()
}

// sameFile is like unchanged, but disregards what happens inside a directory.
func sameFile(old, now fs.FileInfo) bool {
	return old != nil && now != nil && old.IsDir() && now.IsDir() || unchanged(old, now)
}

// stale reports whether a watched path may have changed since the snapshot was taken.
func (s *snapshot) stale() bool {
	for name := range s.watched {
		if now, _ := os.Lstat(s.abs(name)); !unchanged(s.paths[name], now) {
			return true
		}
	}
	for name, old := range s.envFiles {
		if now, _ := os.Stat(name); !unchanged(old, now) {
			return true
		}
	}
	return false
}

// same reports whether two snapshots agree in all that needs a deployment.
func (s *snapshot) same(other *snapshot) bool {
	for name := range s.watched {
		if !sameFile(s.paths[name], other.paths[name]) {
			return false
		}
	}
	return maps.Equal(s.watched, other.watched) && maps.Equal(s.variables, other.variables) && maps.Equal(s.used, other.used)
}
