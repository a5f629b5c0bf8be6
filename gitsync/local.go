package gitsync

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/swarm"
)

// localPoll is how often a local repository is looked at when nothing was
// heard of it: two small files are read.
const localPoll = 2 * time.Second

// patience is how often a read is tried again that may have met git at work.
const patience = 3

const localRemedy = "run `git fsck` in the repository, or push again"

// local is a repository on this machine, read in place.
type local struct {
	path    string
	branch  string
	log     *slog.Logger
	watcher *refWatcher // once it is followed

	pollOnly bool

	folder  string      // that holds HEAD and objects; empty until it was found
	found   os.FileInfo // of folder: another one is another repository
	objects *objects
	last    *Tree         // the tree that was last found whole
	lastRef plumbing.Hash // what the ref named then: a tag can be signed without moving

	lastCommit plumbing.Hash // that lastRef leads to
}

func newLocal(path, branch string, log *slog.Logger) *local {
	return &local{path: path, branch: branch, log: log}
}

func (l *local) listen() {
	if l.watcher == nil {
		l.watcher = newRefWatcher(l.log, l.pollOnly)
	}
}

func (l *local) moved() <-chan struct{} { return l.watcher.moved }

func (l *local) close() {
	if l.watcher != nil {
		l.watcher.close()
	}
}

func (l *local) kept(revision swarm.Revision) (*Commit, error) {
	if err := l.open(); err != nil {
		return nil, err
	}
	id := plumbing.NewHash(revision.Commit())
	if there, err := l.objects.has(id); err != nil || !there {
		return nil, fmt.Errorf("commit %s is no longer in %s: %w", id, l.path, fs.ErrNotExist)
	}
	return l.objects.commit(revision.Branch(), id)
}

// sync reads the branch and its commit. A reader may meet git between two of
// its steps, so what fails is tried again for a moment.
func (l *local) sync(ctx context.Context, known swarm.Revision, _ bool) (commit *Commit, err error) {
	l.listen()
	for attempt := 0; ; attempt++ {
		if commit, err = l.read(ctx, known); err == nil || ctx.Err() != nil {
			return commit, err
		}
		if attempt == patience || errors.Is(err, errSettled) {
			return nil, fmt.Errorf("read %s: %w", l.path, err)
		}
		_ = sleep.For(ctx, 10*time.Millisecond<<(2*attempt))
	}
}

// errSettled marks what a moment's waiting does not change.
var errSettled = errors.New("repository not usable")

func (l *local) read(ctx context.Context, known swarm.Revision) (commit *Commit, err error) {
	defer recovered(&err)
	if err := l.open(); err != nil {
		return nil, err
	}
	branch, ref, id, err := l.tip()
	if err != nil {
		return nil, err
	}
	if swarm.NewRevision(branch, id.String()) == known && l.last != nil && ref == l.lastRef {
		return nil, nil
	}

	if commit, err = l.objects.commit(branch, id); err != nil {
		return nil, err
	}
	if err := commit.Tree.check(ctx, l.last, false); err != nil {
		return nil, err
	}
	commit.Tag = l.objects.tag(ref, id)
	l.last, l.lastRef, l.lastCommit = commit.Tree, ref, id
	return commit, nil
}

// open finds the repository, and finds it anew if it was replaced.
func (l *local) open() error {
	folder, info, err := findRepository(l.path)
	if err != nil {
		l.folder, l.objects, l.last = "", nil, nil
		return err
	}
	if l.folder != folder || !os.SameFile(info, l.found) {
		l.objects, l.last = openObjects(inClear(folder), localRemedy), nil
	}
	l.folder, l.found = folder, info
	if err := checkFormat(folder); err != nil {
		return err
	}
	if l.watcher != nil {
		l.watcher.watch(folder, l.branch)
	}
	return nil
}

// tip reads where the branch or tag is; an empty name asks for the branch that
// HEAD names. ref differs from commit for an annotated tag.
func (l *local) tip() (branch string, ref, commit plumbing.Hash, err error) {
	l.objects.mu.Lock()
	defer l.objects.mu.Unlock()

	names := refNames(l.branch)
	for _, name := range names {
		last, id, err := l.follow(name)
		if err == nil && l.last != nil && id == l.lastRef { // most polls open no object
			return shortRef(last), id, l.lastCommit, nil
		}
		if err == nil {
			commit, err = l.objects.peel(id)
			return shortRef(last), id, commit, err
		}
		if !errors.Is(err, plumbing.ErrReferenceNotFound) {
			return "", ref, commit, fmt.Errorf("read %s: %w: %s", last, err, localRemedy)
		}
		names[0] = last // what HEAD names may be missing
	}
	if plumbing.IsHash(l.branch) {
		l.objects.git.Reindex()
		if id := plumbing.NewHash(l.branch); l.objects.git.HasEncodedObject(id) == nil {
			return byItself, id, id, nil
		}
	}
	return "", ref, commit, l.noBranch(names[0])
}

// follow reads a ref, and those that symbolic ones name.
func (l *local) follow(name plumbing.ReferenceName) (plumbing.ReferenceName, plumbing.Hash, error) {
	for range 5 {
		ref, err := l.objects.git.Reference(name)
		if err != nil {
			return name, plumbing.ZeroHash, err
		}
		if ref.Type() == plumbing.HashReference {
			return name, ref.Hash(), nil
		}
		name = ref.Target()
	}
	return name, plumbing.ZeroHash, errors.New("symbolic ref loop")
}

func (l *local) noBranch(name plumbing.ReferenceName) error {
	refs, err := l.objects.git.IterReferences()
	if err != nil {
		return fmt.Errorf("list branches: %w: %s", err, localRemedy)
	}
	var branches []string
	for {
		ref, err := refs.Next()
		if err != nil {
			break
		}
		if ref.Name().IsBranch() {
			branches = append(branches, ref.Name().Short())
		}
	}
	if len(branches) == 0 {
		return errEmptyRepository(shortRef(name))
	}
	return errNoBranch(shortRef(name), branches)
}

// findRepository finds the folder that holds HEAD and objects.
func findRepository(path string) (string, os.FileInfo, error) {
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return "", nil, fmt.Errorf("%w: the path does not exist: restore it, or change the source", errSettled)
	} else if err != nil {
		return "", nil, err
	}
	for _, folder := range []string{path, filepath.Join(path, ".git")} {
		if info, ok := isRepository(folder); ok {
			return folder, info, nil
		}
	}
	if info, err := os.Lstat(filepath.Join(path, ".git")); err == nil && info.Mode().IsRegular() {
		return "", nil, fmt.Errorf("%w: the path is a linked worktree: use the path of its repository, as printed by `git rev-parse --git-common-dir`", errSettled)
	}
	return "", nil, fmt.Errorf("%w: the directory has no HEAD and objects: use the path that you would pass to `git clone`", errSettled)
}

func isRepository(folder string) (os.FileInfo, bool) {
	head, err := os.Stat(filepath.Join(folder, "HEAD"))
	if err != nil || !head.Mode().IsRegular() {
		return nil, false
	}
	objects, err := os.Stat(filepath.Join(folder, "objects"))
	if err != nil || !objects.IsDir() {
		return nil, false
	}
	return objects, true
}

var formats = lazyregexp.New(`(?im)^\s*(objectformat|refstorage)\s*=\s*"?([a-z0-9]+)`)

// checkFormat refuses repositories whose objects or branches are elsewhere, or
// of another kind.
func checkFormat(folder string) error {
	config, err := readSmall(filepath.Join(folder, "config"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, m := range formats.FindAllSubmatch(config, -1) {
		if value := string(bytes.ToLower(m[2])); value == "sha256" {
			return fmt.Errorf("%w: %w", errSettled, errSHA256)
		} else if value != "sha1" && value != "files" {
			return fmt.Errorf("%w: its %s is %s: only sha1 and files are supported", errSettled, m[1], value)
		}
	}

	alternates, err := readSmall(filepath.Join(folder, "objects", "info", "alternates"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(bytes.TrimSpace(alternates)) > 0 {
		return fmt.Errorf("%w: alternate object stores are not supported: run `git repack -ad && rm objects/info/alternates` in the repository", errSettled)
	}
	return nil
}

// readSmall reads a file of at most 1 MiB that is no link, pipe or device.
func readSmall(name string) ([]byte, error) {
	info, err := os.Lstat(name)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() > 1<<20 {
		return nil, fmt.Errorf("%s is not a regular file, or is too large", name)
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, 1<<20))
}
