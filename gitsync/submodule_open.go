package gitsync

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/go-git/go-billy/v5/memfs"
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/object"

	"github.com/gitswarm/gitswarm/swarm"
)

// Limits on the submodules that are read from one commit.
const (
	maxSubmodules     = 1000
	maxSubmoduleDepth = 8
	maxUnreviewed     = 8 // that the deployed branch does not name; together they may send one pack's worth
)

// submoduleRetry is the least time for which a failure to open a submodule is remembered. A slow
// failure is remembered for as long as it took, so that a timeout is not repeated for each stack.
const submoduleRetry = time.Second

// A superproject is what a tree needs to open its submodules.
type superproject struct {
	*submoduleSet
	path   string   // of the tree within the source's commit
	depth  int      // 0 for the source's commit
	where  location // base of relative URLs
	gitDir string   // local repository whose checked-out submodules are used first; may be empty

	// deployed is nil if the tree is from the deployed branch. Otherwise it returns that branch's
	// counterpart of the tree, or nil if there is none.
	deployed func() (*Tree, error)
}

// A submoduleSet holds the submodules, nested ones included, that were read from one commit.
type submoduleSet struct {
	access *submoduleAccess // nil: nothing is fetched

	mu         sync.Mutex                 // held while one is opened
	opened     map[string]openedSubmodule // by path
	failed     []string                   // paths of those that have failed to open at least once
	unreviewed map[string]bool            // paths of those that the deployed branch does not name
}

type openedSubmodule struct {
	tree     *Tree
	failures int64 // of tree.objects: after another one, the commit is opened again

	err   error
	until time.Time
}

func newSubmoduleSet(access *submoduleAccess) *submoduleSet {
	return &submoduleSet{access: access, opened: map[string]openedSubmodule{}, unreviewed: map[string]bool{}}
}

// forOtherTree returns a superproject for a tree that may pin other commits.
func (s *superproject) forOtherTree() *superproject {
	if s == nil {
		return nil
	}
	other := *s
	other.submoduleSet = newSubmoduleSet(s.access)
	return &other
}

// WithCheckout returns a copy of a tree from ReadCommit that reads submodules from those that are
// checked out in the repository at gitDir.
func (t *Tree) WithCheckout(gitDir string) *Tree {
	tree := *t
	tree.super = &superproject{submoduleSet: newSubmoduleSet(nil), gitDir: gitDir}
	return &tree
}

// LacksSubmodule reports whether a submodule that a stack reads has failed to open. Unlike other
// refusals, that can end without a commit, as when the pinned commit is pushed. The reads are as
// for Touches.
func (t *Tree) LacksSubmodule(reads []string) bool {
	if t.super == nil {
		return false
	}
	t.super.mu.Lock()
	defer t.super.mu.Unlock()
	return Touches(t.super.failed, Found{}, reads)
}

// submodule returns the tree of the commit that is pinned at a path.
func (t *Tree) submodule(at string, id plumbing.Hash) (*Tree, error) {
	if t.super == nil {
		return nil, submoduleError(at, errNotCheckedOut)
	}
	set, full := t.super.submoduleSet, path.Join(t.super.path, at)
	set.mu.Lock()
	defer set.mu.Unlock()
	last, known := set.opened[full]
	switch {
	case last.tree != nil && last.tree.objects.failures.Load() == last.failures:
		return last.tree, nil
	case last.err != nil && time.Now().Before(last.until):
		return nil, last.err
	case t.super.depth == maxSubmoduleDepth:
		return nil, submoduleError(full, unusable("is nested in more than %d others: commit its files to the repository that contains it", maxSubmoduleDepth-1))
	case !known && len(set.opened) == maxSubmodules:
		return nil, submoduleError(full, unusable("exceeds the limit of %d submodules in use: split the repository into several sources", maxSubmodules))
	}

	began := time.Now()
	tree, err := t.openSubmodule(at, id)
	if err != nil {
		if err = submoduleError(full, err); !slices.Contains(set.failed, full) {
			set.failed = append(set.failed, full)
		}
		set.opened[full] = openedSubmodule{err: err, until: time.Now().Add(max(submoduleRetry, time.Since(began)))}
		return nil, err
	}
	set.opened[full] = openedSubmodule{tree: tree, failures: tree.objects.failures.Load()}
	return tree, nil
}

var errNotCheckedOut = unusable("is not checked out: run `git submodule update --init --recursive`")

// submoduleError names the submodule in an error. The text of an Unusable follows a file name.
func submoduleError(at string, err error) error {
	if refusal, ok := errors.AsType[*Unusable](err); ok {
		return unusable("needs the submodule %s, which %s", plain(at, 200), refusal.Text)
	}
	return fmt.Errorf("fetch submodule %s: %w", plain(at, 200), err)
}

func (t *Tree) openSubmodule(at string, id plumbing.Hash) (*Tree, error) {
	super := t.super
	all, err := t.gitmodules()
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(all, func(m gitmodule) bool { return m.path == at })
	if i < 0 {
		return nil, unusable("has no URL in .gitmodules: add it with `git submodule add`, or remove it with `git rm --cached`")
	}
	module, by, reviewed := all[i], super, super.deployed == nil
	inner := &superproject{submoduleSet: super.submoduleSet, path: path.Join(super.path, at), depth: super.depth + 1}
	if module.skipped { // a recursive clone leaves its directory empty
		empty := openObjects(memfs.New(), "")
		root, err := empty.writeTree(&object.Tree{})
		return &Tree{objects: empty, root: root, name: t.name, super: inner}, err
	}
	if !reviewed {
		deployed, err := super.deployed()
		if err != nil {
			return nil, err
		}
		inner.deployed = func() (*Tree, error) { return nil, nil }
		if named, found := deployed.sameRepository(super, module); found { // only the commit is taken from t
			module, by, reviewed = named, deployed.super, true
			if real, pinned, _ := deployed.findOwn(named.path); real == named.path && pinned.submodule {
				inner.deployed = func() (*Tree, error) { return deployed.submodule(pinned.path, pinned.hash) }
				if pinned.hash == id {
					return inner.deployed()
				}
			}
		}
	}
	tree, err := inner.open(by, module, id, reviewed)
	if err != nil {
		return nil, err
	}
	tree.name, tree.super = t.name, inner
	return tree, nil
}

// sameRepository returns the tree's entry for the repository that another tree's submodule has.
func (t *Tree) sameRepository(other *superproject, module gitmodule) (_ gitmodule, found bool) {
	if t == nil {
		return gitmodule{}, false
	}
	named, _ := t.gitmodules() // an invalid file names nothing
	wanted := other.identify(module)
	named = slices.DeleteFunc(named, func(m gitmodule) bool { return t.super.identify(m) != wanted })
	if wanted == "" || len(named) == 0 {
		return gitmodule{}, false
	}
	return named[max(0, slices.IndexFunc(named, func(m gitmodule) bool { return m.path == module.path }))], true
}

// identify returns the address that a submodule is fetched from, or "" if it has none.
func (s *superproject) identify(module gitmodule) string {
	where, err := s.resolve(module.url)
	if err != nil {
		return ""
	}
	where, _ = onServer(s.access.where, where)
	return where.String()
}

// open finds a commit of the submodule that s stands for, and completes s. The parent's .gitmodules
// has the entry.
func (s *superproject) open(parent *superproject, module gitmodule, id plumbing.Hash, reviewed bool) (tree *Tree, err error) {
	s.where, err = parent.resolve(module.url)
	if reviewed {
		if tree, s.gitDir = openLocalCommit(id, parent.checkouts(module)...); tree != nil {
			return tree, nil // whatever its URL is
		}
	}
	switch {
	case s.access == nil:
		return nil, errNotCheckedOut
	case err != nil:
		return nil, err
	}
	return s.fetch(id, reviewed)
}

// checkouts returns where a local repository may keep a submodule's objects: where git clones it
// to, and in the work tree, if it was a repository before it was added.
func (s *superproject) checkouts(module gitmodule) (dirs []string) {
	if s.gitDir != "" && filepath.IsLocal(module.name) {
		dirs = append(dirs, filepath.Join(s.gitDir, "modules", module.name))
	}
	if filepath.Base(s.gitDir) == ".git" && filepath.IsLocal(module.path) {
		dirs = append(dirs, filepath.Join(filepath.Dir(s.gitDir), module.path))
	}
	return dirs
}

// openLocalCommit opens a commit in the first of the repositories that has it.
func openLocalCommit(id plumbing.Hash, repositories ...string) (tree *Tree, gitDir string) {
	for _, dir := range repositories {
		from := newLocal(dir, "", nil)
		if commit, err := from.kept(swarm.NewRevision(byItself, id.String())); err == nil {
			commit.Tree.elsewhere = localLarge{dir}
			return commit.Tree, from.folder
		}
	}
	return nil, ""
}

// fetch opens a commit of the repository at the submodule's own URL.
func (s *superproject) fetch(id plumbing.Hash, reviewed bool) (tree *Tree, err error) {
	switch {
	case s.where.scheme == schemeLocal && !reviewed:
		return nil, errUnreviewed(s.where)
	case s.where.scheme == schemeLocal:
		if tree, s.gitDir = openLocalCommit(id, s.where.path, s.where.path+".git"); tree == nil {
			return nil, unusable("is pinned to commit %.12s, but %s is not a repository that has it: "+
				"push the commit there, or run `git submodule update --init --recursive` in the source", id, s.where)
		}
		return tree, nil
	case !reviewed:
		if !s.unreviewed[s.path] && len(s.unreviewed) == maxUnreviewed {
			return nil, unusable("exceeds the limit of %d submodules that the deployed branch does not name: merge their entries in .gitmodules first", maxUnreviewed)
		}
		s.unreviewed[s.path] = true
	}
	return s.access.fetch(s.where, id, reviewed)
}

// A gitmodule is an entry of .gitmodules; see gitmodules(5).
type gitmodule struct {
	name, path, url string
	skipped         bool // update = none
}

func (t *Tree) gitmodules() (all []gitmodule, err error) {
	settings, err := t.gitConfig(".gitmodules")
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case errors.Is(err, errDamaged):
		return nil, err
	case err != nil:
		return nil, unusable("is listed in an invalid .gitmodules: check it with `git config --file=.gitmodules --list`")
	}
	for _, section := range settings.Section("submodule").Subsections {
		if url := section.Option("url"); url != "" {
			all = append(all, gitmodule{section.Name, path.Clean(section.Option("path")), url, section.Option("update") == "none"})
		}
	}
	return all, nil
}

// resolve returns where the URL of one of the tree's submodules leads.
func (s *superproject) resolve(url string) (where location, err error) {
	switch relative := strings.HasPrefix(url, "./") || strings.HasPrefix(url, "../"); {
	case relative && s.where.scheme == "":
		return location{}, errNotCheckedOut // only a checked-out superproject can lack a location
	case relative:
		where, err = s.where.join(url)
	default:
		if rest, ok := strings.CutPrefix(url, "git://"); ok { // forges have replaced it with HTTPS
			url = "https://" + rest
		}
		where, err = parseURL(url)
	}
	if err != nil {
		return location{}, unusable("has an invalid URL in .gitmodules: %s", plain(err.Error(), 300))
	}
	if where.scheme == schemeLocal && s.where.scheme != schemeLocal {
		return location{}, unusable("has a local path as its URL, although its superproject is on a server: put a relative, HTTPS or SSH URL into .gitmodules")
	}
	return where, nil
}

// join resolves a relative URL. As in git, "../x" is a sibling of the repository.
func (l location) join(relative string) (location, error) {
	if l.scheme == schemeLocal {
		return localPath(filepath.Join(strings.TrimSuffix(l.path, "/.git"), relative))
	}
	joined := path.Join(strings.TrimPrefix(l.path, "/"), relative)
	if strings.HasPrefix(l.path, "/") {
		joined = "/" + joined
	}
	return l.withPath(joined), checkServerPath(joined) // which refuses what is left of ".."
}

// withPath returns another repository on the same server.
func (l location) withPath(path string) location {
	if l.path = path; l.url != nil {
		other := *l.url
		other.Path = "/" + strings.TrimPrefix(path, "/")
		l.url, l.path = &other, other.Path
	}
	return l
}
