package up

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/gitsync/sops"
	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/envfile"
	"github.com/gitswarm/gitswarm/internal/fsutil/worktree"
	"github.com/gitswarm/gitswarm/swarm"
)

// The limits of an archive, which are just below those of the API.
const (
	maxBytes = 60 << 20
	maxFiles = 19_000
)

var errTooLarge = fmt.Errorf("the project's files exceed %d MiB or %d files → exclude dependencies and build output in .dockerignore", maxBytes>>20, maxFiles)

// A snapshot holds the files that a project uses: what its Compose files refer to, and its build
// contexts. The rest of the working tree is neither uploaded nor watched.
type snapshot struct {
	*project
	archive   []byte
	loaded    bool // the Compose files are valid without the cluster's keys and variables
	unchecked bool // a service has no health check in the Compose files

	warnings []string // about what only this host can see

	paths    map[string]fs.FileInfo // nil for a path that was looked for but is absent
	dataDirs []string               // bind mounts that become volumes
	ignored  func(name string, dir bool) bool
}

func takeSnapshot(ctx context.Context, flags projectFlags) (*snapshot, error) {
	p, err := findProject(flags)
	if err != nil {
		return nil, err
	}
	s := &snapshot{project: p, paths: map[string]fs.FileInfo{}, ignored: worktree.Ignored(p.root)}
	for _, name := range append([]string{p.envFile()}, p.Files...) {
		s.add(name)
	}
	loaded, err := s.load(ctx, nil)
	if refused, ok := errors.AsType[*compose.Error](err); ok {
		err = s.addDirectory(refused.Reads)
	} else if s.loaded = err == nil; s.loaded {
		err = s.addStack(loaded)
	}
	if err == nil {
		err = s.pack()
	}
	if errors.Is(err, errTooLarge) && !s.loaded {
		_, masked := s.load(ctx, s.variables)
		err = cmp.Or(masked, err)
	}
	return s, err
}

// load reads the Compose files. Its error may quote values from .env, except those in masked.
func (s *snapshot) load(ctx context.Context, masked map[string]string) (compose.Loaded, error) {
	stored := map[string]compose.StoredVariable{}
	for name, value := range masked {
		stored[name] = compose.StoredVariable{Value: value, Public: !envfile.Sensitive(name, value)}
	}
	probe := compose.Probe{InProcess: true}
	return probe.Load(ctx, compose.FromWorkTree(s.root, s.ignored),
		compose.Project{Name: string(s.Name), Dir: s.Dir, Files: s.Files, Profiles: s.Profiles, Stored: stored})
}

// addDirectory is the fallback for a project that does not load here. The cluster may have the key or
// the variable that is missing. Otherwise it reports the problem, with the values from .env masked.
func (s *snapshot) addDirectory(reads []string) error {
	for _, name := range reads {
		if !s.ignored(path.Dir(name), true) { // else a data directory would not become a volume
			s.add(name)
		}
	}
	return s.walk(s.Dir, func(name string, dir bool) (skip, prune bool) {
		skip = dir && s.ignored(path.Join(s.Dir, name), true)
		return skip, skip
	})
}

func (s *snapshot) addStack(loaded compose.Loaded) error {
	for _, volume := range loaded.Stack.Volumes {
		if volume.Folder != "" {
			s.dataDirs = append(s.dataDirs, path.Join(s.Dir, volume.Folder))
		}
	}
	var errs []error
	contexts := map[string]bool{}
	for _, service := range loaded.Stack.Services {
		s.unchecked = s.unchecked || service.Task.Health == nil
		if service.Build == nil {
			continue
		}
		for dir, ignoreFiles := range contextsOf(*service.Build) {
			contexts[dir], errs = true, append(errs, s.addContext(dir, ignoreFiles))
		}
	}
	s.checkSecrets(loaded.SecretFiles)
	s.checkLinkedEnv()
	for _, name := range loaded.Reads {
		s.add(name)
		// The loader does not descend into directories that git ignores, such as a mounted ./dist.
		if dir, mounted := strings.CutSuffix(name, "/"); mounted && !contexts[dir] && s.ignored(dir, true) {
			errs = append(errs, s.walk(dir, func(string, bool) (skip, prune bool) { return false, false }))
		}
	}
	return cmp.Or(errs...)
}

// checkSecrets warns about plaintext secrets that may end up in git or in an image. The snapshot must
// hold only the build contexts so far.
func (s *snapshot) checkSecrets(files []string) {
	for _, name := range files {
		shown := s.abs(name)
		if data, err := os.ReadFile(shown); err != nil || sops.Recognise(data) { // the loader has checked its size
			continue
		}
		if cwd, err := realPath("."); err == nil {
			shown, _ = filepath.Rel(cwd, shown) // both are absolute
		}
		if !s.ignored(name, false) {
			s.warnings = append(s.warnings, fmt.Sprintf("%s is a secret in plaintext; before you commit it, run `gitswarm secret encrypt %[1]s`", shown))
		}
		if s.paths[name] != nil {
			s.warnings = append(s.warnings, shown+" is a secret in a build context, so COPY can put it into an image; add it to .dockerignore")
		}
	}
}

// checkLinkedEnv warns if an uncommitted .env links to a file in a build context. Unlike .env itself,
// that file is uploaded, because the Compose files may refer to it. The snapshot must hold only the
// build contexts so far.
func (s *snapshot) checkLinkedEnv() {
	target, err := realPath(s.abs(s.envFile()))
	if err != nil || s.variables == nil {
		return
	}
	if name, _ := filepath.Rel(s.root, target); name != s.envFile() && s.paths[name] != nil && !s.committed(name) {
		s.warnings = append(s.warnings, fmt.Sprintf(".env links to %s in a build context, so COPY can put its values into an image; add it to .dockerignore", target))
	}
}

// contextsOf maps a build's local contexts to their ignore files, in order of precedence.
func contextsOf(build swarm.BuildSpec) map[string][]string {
	contexts := map[string][]string{build.Context: {path.Join(build.Context, ".dockerignore")}}
	if build.Dockerfile != "" {
		contexts[build.Context] = slices.Insert(contexts[build.Context], 0, build.Dockerfile+".dockerignore")
	}
	for _, named := range build.Contexts {
		if named.Path != "" && named.Path != build.Context {
			contexts[named.Path] = []string{path.Join(named.Path, ".dockerignore")}
		}
	}
	return contexts
}

// addContext adds a build context. As with `docker build`, .gitignore does not apply to it.
func (s *snapshot) addContext(dir string, ignoreFiles []string) error {
	matcher := &patternmatcher.PatternMatcher{}
	for _, name := range ignoreFiles {
		s.add(name)
		file, err := os.Open(s.abs(name))
		if err != nil {
			continue
		}
		patterns, err := ignorefile.ReadAll(file)
		if file.Close(); err == nil {
			matcher, err = patternmatcher.New(patterns)
		}
		if err != nil {
			return fmt.Errorf("%s has an invalid pattern: %w", s.abs(name), err)
		}
		break
	}
	return s.walk(dir, func(name string, _ bool) (skip, prune bool) {
		skip, _ = matcher.MatchesOrParentMatches(name) // the cluster reports a pattern that fails only here
		return skip, skip && !matcher.Exclusions()
	})
}

// walk adds what is below dir. The filter gets paths relative to dir.
func (s *snapshot) walk(dir string, filter func(name string, dir bool) (skip, prune bool)) error {
	if !exists(s.abs(dir)) {
		return nil
	}
	return fs.WalkDir(os.DirFS(s.abs(dir)), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		skip, prune := filter(name, entry.IsDir())
		if entry.Name() == ".git" || s.isData(path.Join(dir, name), entry.IsDir()) {
			skip, prune = true, true
		}
		if !skip {
			s.add(path.Join(dir, name))
		}
		switch {
		case len(s.paths) > maxFiles:
			return errTooLarge
		case prune && entry.IsDir():
			return fs.SkipDir
		}
		return nil
	})
}

// isData reports whether a path was left in a data directory by an earlier run with Docker.
func (s *snapshot) isData(name string, dir bool) bool {
	below := func(data string) bool { return strings.HasPrefix(name, data+"/") }
	return slices.ContainsFunc(s.dataDirs, below) && s.ignored(name, dir)
}

// add records a path and its parents. A directory's modification time reveals new files.
func (s *snapshot) add(name string) {
	name = path.Clean("./" + name)
	if _, seen := s.paths[name]; seen || !filepath.IsLocal(name) {
		return
	}
	if name != "." {
		s.add(path.Dir(name))
		if parent := s.paths[path.Dir(name)]; parent == nil || !parent.IsDir() {
			return // behind a symlink: the loader reports the real path too
		}
	}
	info, err := os.Lstat(s.abs(name))
	if err != nil || !s.isData(name, info.IsDir()) && !isScratch(info) {
		s.paths[name] = info
	}
}

// editorFile matches the swap, lock and backup files of Vim, Emacs, nano, Kate and JetBrains IDEs.
var editorFile = regexp.MustCompile(`^(\..+\.(sw[k-p]|kate-swp)|\.#.+|#.+#|.+~|.+___jb_(tmp|old)___)$`)

// isScratch reports whether a file changes without being saved. An editor's file may also hold the
// content of .env, and this command's own output would make --watch deploy forever.
func isScratch(info fs.FileInfo) bool {
	return !info.IsDir() && editorFile.MatchString(info.Name()) || cli.IsOutput(info)
}

// stale reports whether a path has changed since the snapshot was taken.
func (s *snapshot) stale() bool {
	for name, old := range s.paths {
		now, _ := os.Lstat(s.abs(name))
		if (now == nil) != (old == nil) ||
			now != nil && (!now.ModTime().Equal(old.ModTime()) || now.Size() != old.Size() || now.Mode() != old.Mode()) {
			return true
		}
	}
	return false
}

// pack writes an archive that depends only on names, modes and contents. An uncommitted .env is left
// out, so that it cannot end up in an image.
func (s *snapshot) pack() error {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, name := range slices.Sorted(maps.Keys(s.paths)) {
		info := s.paths[name]
		if info == nil || name == s.envFile() && s.variables != nil {
			continue
		}
		if int64(archive.Len())+info.Size() > maxBytes {
			return errTooLarge
		}
		if err := s.packEntry(w, name, info); err != nil {
			return err
		}
	}
	err := w.Close()
	s.archive = archive.Bytes()
	return err
}

func (s *snapshot) packEntry(w *tar.Writer, name string, info fs.FileInfo) (err error) {
	header := &tar.Header{Name: name, Mode: int64(info.Mode().Perm())}
	var data []byte
	switch info.Mode().Type() {
	case fs.ModeDir:
		header.Typeflag = tar.TypeDir
	case fs.ModeSymlink:
		header.Typeflag = tar.TypeSymlink
		header.Linkname, err = os.Readlink(s.abs(name))
	case 0:
		data, err = os.ReadFile(s.abs(name))
		header.Typeflag, header.Size = tar.TypeReg, int64(len(data))
	default:
		return nil // sockets and devices
	}
	if err == nil {
		err = w.WriteHeader(header)
	}
	if err == nil {
		_, err = w.Write(data)
	}
	return err
}
