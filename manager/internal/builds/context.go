package builds

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/swarm"
)

// Size limits in bytes. The leader holds one file at a time in memory.
const (
	maxIgnoreFile = 64 << 10
	maxFile       = 256 << 20
	maxArchive    = 4 << 30
)

// mainContext is the key of the main context in swarm.Build.Reads.
const mainContext = ""

// An InputError is a mistake in the repository or a refusal by policy, which a retry does not fix.
type InputError struct{ Err error }

func (e *InputError) Error() string { return e.Err.Error() }

func badInput(format string, args ...any) error { return &InputError{fmt.Errorf(format, args...)} }

// classify marks the errors of reading a tree that only a commit can fix.
func classify(err error) error {
	_, unusable := errors.AsType[*gitsync.Unusable](err)
	if unusable || errors.Is(err, gitsync.ErrTooLarge) || errors.Is(err, gitsync.ErrEscapes) {
		return &InputError{err}
	}
	return err
}

// A fileSet lists the files of a commit that a build may read.
type fileSet struct {
	tree    *gitsync.Tree
	files   []file
	control []string // the Dockerfile and the ignore files, which are sent even if they are ignored
}

type file struct {
	gitsync.Entry
	context   string // name of the context
	dir, path string // the context's directory, and the path within it
}

// listFiles lists the contexts of a build without the files that .dockerignore excludes.
func listFiles(ctx context.Context, tree *gitsync.Tree, spec swarm.BuildSpec) (*fileSet, error) {
	s := &fileSet{tree: tree}
	var preferred []string
	if spec.Dockerfile != "" {
		s.control, preferred = []string{spec.Dockerfile}, []string{spec.Dockerfile + ".dockerignore"}
	}
	err := s.addContext(ctx, mainContext, spec.Context, preferred)
	for _, named := range spec.Contexts {
		if err == nil && named.Path != "" {
			err = s.addContext(ctx, named.Name, named.Path, nil)
		}
	}
	return s, classify(err)
}

func (s *fileSet) addContext(ctx context.Context, name, dir string, ignoreFiles []string) error {
	matcher, ignoreFile, err := s.readIgnoreFile(append(ignoreFiles, path.Join(dir, ".dockerignore")))
	if err != nil {
		return err
	}
	parents := map[string]patternmatcher.MatchInfo{}
	return s.tree.Walk(ctx, dir, func(at string, entry gitsync.Entry) error {
		ignored, info, err := matcher.MatchesUsingParentResults(at, parents[path.Dir(at)])
		if entry.IsDir() {
			parents[at] = info
		}
		switch {
		case err != nil:
			return badInput("%s has an invalid pattern: %w", ignoreFile, err)
		case !ignored:
			s.files = append(s.files, file{entry, name, dir, at})
		case entry.IsSubmodule() && !includesBelow(matcher, at):
			return fs.SkipDir // it is not fetched
		}
		return nil
	})
}

// includesBelow reports whether an exception, such as "!dir/file", may match below an ignored directory.
func includesBelow(matcher *patternmatcher.PatternMatcher, dir string) bool {
	return slices.ContainsFunc(matcher.Patterns(), func(p *patternmatcher.Pattern) bool {
		pattern := p.String()
		deeper := strings.Count(pattern, "/") > strings.Count(dir, "/") || strings.Contains(pattern, "**")
		return p.Exclusion() && deeper && selects(pattern, dir)
	})
}

// readIgnoreFile parses the first of the files that exists.
func (s *fileSet) readIgnoreFile(names []string) (matcher *patternmatcher.PatternMatcher, name string, err error) {
	var data []byte
	for _, name = range names {
		if data, err = s.tree.ReadFile(name, maxIgnoreFile); err == nil {
			s.control = append(s.control, name)
			break
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return nil, name, err
		}
	}
	if text := bytes.TrimSpace(data); bytes.ContainsRune(text, '\r') && !bytes.ContainsRune(text, '\n') {
		return nil, name, badInput("%s has CR line endings, so it would exclude nothing; save it with LF or CRLF", name)
	}
	patterns, err := ignorefile.ReadAll(bytes.NewReader(data))
	if err == nil {
		matcher, err = patternmatcher.New(patterns)
	}
	if err != nil {
		return nil, name, badInput("%s has an invalid pattern: %w", name, err)
	}
	return matcher, name, nil
}

// digest identifies the names, modes and contents of the files that reads selects. It uses git's
// object IDs, so it reads no file and fetches nothing from Git LFS.
func (s *fileSet) digest(reads map[string][]string) swarm.Digest {
	sum := sha256.New()
	for _, f := range s.files {
		patterns, narrowed := reads[f.context]
		if narrowed && !slices.ContainsFunc(patterns, func(pattern string) bool { return selects(pattern, f.path) }) {
			continue
		}
		id := ""
		if !f.IsDir() { // a directory's ID also covers the files that are not selected
			id = f.ID()
		}
		fmt.Fprintf(sum, "%s\x00%s\x00%d\x00%s\x00", f.context, f.path, f.Mode, id)
	}
	return swarm.Digest(fmt.Sprintf("sha256:%x", sum.Sum(nil)))
}

// selects reports whether name is at, below or on the way to what a COPY source matches. When in
// doubt it returns true, which at worst causes a build that is served from the cache.
func selects(pattern, name string) bool {
	pattern = path.Clean("/" + pattern)[1:]
	for pattern != "" && name != "" {
		var want, have string
		want, pattern, _ = strings.Cut(pattern, "/")
		have, name, _ = strings.Cut(name, "/")
		matched, err := path.Match(want, have)
		if err != nil || strings.Contains(want, "**") {
			return true
		}
		if !matched && want != have {
			return false
		}
	}
	return true
}

// writeArchive writes the files as a tar archive, at their paths in the repository.
func (s *fileSet) writeArchive(w io.Writer, spec swarm.BuildSpec) error {
	a := &archive{Writer: tar.NewWriter(w), tree: s.tree, written: map[string]bool{".": true, "": true}}
	a.add(spec.Context, directory)
	for _, named := range spec.Contexts {
		a.add(named.Path, directory)
	}
	for _, name := range s.control { // with symlinks resolved, because their targets may be ignored
		entry, err := s.tree.Stat(name)
		if err != nil {
			return classify(err)
		}
		a.add(name, entry)
	}
	for _, f := range s.files {
		a.add(path.Join(f.dir, f.path), f.Entry)
	}
	if a.err != nil {
		return classify(a.err)
	}
	return a.Close()
}

var directory = gitsync.Entry{Mode: fs.ModeDir | 0o755}

// An archive writes each path once, after its parents, and stops at the first error.
type archive struct {
	*tar.Writer
	tree    *gitsync.Tree
	written map[string]bool
	size    int64
	err     error
}

func (a *archive) add(name string, entry gitsync.Entry) {
	if a.written[name] {
		return
	}
	a.written[name] = true
	if a.add(path.Dir(name), directory); a.err == nil {
		a.err = a.write(name, entry)
	}
}

func (a *archive) write(name string, entry gitsync.Entry) error {
	header := &tar.Header{Name: name, Mode: int64(entry.Mode.Perm()), Linkname: entry.Target}
	switch entry.Mode.Type() {
	case fs.ModeDir:
		header.Typeflag = tar.TypeDir
		return a.WriteHeader(header)
	case fs.ModeSymlink:
		header.Typeflag = tar.TypeSymlink
		return a.WriteHeader(header)
	}
	data, err := a.tree.ReadFile(name, maxFile)
	if err != nil {
		return err
	}
	header.Typeflag, header.Size = tar.TypeReg, int64(len(data))
	if a.size += header.Size; a.size > maxArchive {
		return badInput("the build context is larger than %d GiB; exclude files in .dockerignore", maxArchive>>30)
	}
	if err := a.WriteHeader(header); err != nil {
		return err
	}
	_, err = a.Write(data)
	return err
}
