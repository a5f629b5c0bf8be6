// Package gitsync follows git repositories: it says which commit a branch
// names, and gives that commit's tree to read. Objects are read from the
// repository itself where it is on this machine, and fetched without history
// otherwise.
//
// It refuses to write a work tree, to run a git program, to follow a redirect
// to another host, to speak to an SSH host that is not known, and to read
// anything that a commit does not pin: alternates, links
// that lead out. It never reports an empty tree in place of one that it could
// not read.
//
// It uses go-git to read git's formats, but fetches with a client of its own.
// go-git's client lacks multi_ack, which some servers require, and thin packs,
// without which a server sends every file for each commit. It also accepts packs
// of any size. Further reasons are in compose/DESIGN.md.
package gitsync

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/testhook"
	"github.com/gitswarm/gitswarm/internal/util/netutil/dialguard"
	"github.com/gitswarm/gitswarm/swarm"
)

// Config says where and how often.
type Config struct {
	Dir       string        // required: objects of remote repositories are kept below it
	Keyring   *seal.Keyring // optional: seals them; without it no other Syncer can read them
	Log       *slog.Logger  // optional
	PollEvery time.Duration // optional: for sources that do not say; 30 s
	MaxPack   int64         // optional: bytes that one fetch may send; 4 GiB
}

// Syncer follows sources. It is safe for use by several goroutines.
type Syncer struct {
	dir     string
	keyring *seal.Keyring
	log     *slog.Logger
	poll    time.Duration
	maxPack int64
	facts   *objectCache // of all stores

	testRepository string // if set, the local repository that is polled for every source

	mu      sync.Mutex
	stores  map[string]*store        // by folder
	large   map[string]*largeServer  // by holderName
	watched map[string]watchedSource // likewise
}

// Commit is one commit of a source, ready to be read.
type Commit struct {
	Revision  swarm.Revision
	Author    string // name, without control characters, at most 100 runes
	Subject   string // first line of the message, likewise, at most 200 runes
	Committed time.Time
	Tree      *Tree
	Parents   []string // ids of the commits that it followed
	Raw       []byte   // as git keeps it, with its signature; nil for a folder
	Tag       []byte   // the annotated tag that the source follows, likewise; nil for any other ref
}

func init() {
	testhook.PollLocal = func(s *Syncer, dir string) { s.testRepository = dir }
}

// New returns a Syncer that keeps its objects below c.Dir.
func New(c Config) *Syncer {
	s := &Syncer{dir: c.Dir, keyring: c.Keyring, log: c.Log, poll: c.PollEvery, maxPack: c.MaxPack, stores: map[string]*store{}, large: map[string]*largeServer{}, facts: newObjectCache()}
	s.watched = map[string]watchedSource{}
	if s.keyring == nil {
		s.keyring = seal.Once()
	}
	if s.log == nil {
		s.log = slog.New(slog.DiscardHandler)
	}
	if s.poll <= 0 {
		s.poll = 30 * time.Second
	}
	if s.maxPack <= 0 {
		s.maxPack = 4 << 30
	}
	return s
}

// Watch follows one source until ctx ends, which is no error. It reports the
// first answer, each new commit, each problem and each recovery, and once a
// minute that the source was seen; after a nudge it asks at once and reports
// whatever the answer is. It fails only if the source can never be followed:
// an URL or a credential that nobody could use.
func (s *Syncer) Watch(ctx context.Context, source swarm.Source, credential swarm.Credential, nudge <-chan struct{}, report func(Report)) error {
	s.mu.Lock()
	s.watched[holderName(source)] = watchedSource{source, credential, ctx}
	s.mu.Unlock()
	from, err := s.openToSync(source, credential, nil)
	if err != nil {
		return err
	}
	defer from.close()

	w := watch{origin: from, source: source.ID, nudge: nudge, report: report}
	w.poll = source.Poll
	if w.poll <= 0 {
		w.poll = s.poll
	}
	w.run(ctx)
	return nil
}

// openToSync opens an origin that will ask its server. The commits of a ref other than the source's own are unreviewed.
func (s *Syncer) openToSync(source swarm.Source, credential swarm.Credential, other *unreviewed) (linkedOrigin, error) {
	from, err := s.open(source, credential)
	if err != nil {
		return from, fmt.Errorf("watch source %s: %w", source.ID, err)
	}
	from.access.unreviewed = other
	if server, ok := from.large.(*largeServer); ok {
		server.use(credential)
	}
	return from, nil
}

// Fetch reads the newest commit of a source's branch once. Whoever fetches something else than
// what the source follows gives it an ID of its own, which begins with the source's: Commit then
// opens the result only for that ID. The credential is used only for submodules that the commit
// source.Status.Head names too.
func (s *Syncer) Fetch(ctx context.Context, source swarm.Source, credential swarm.Credential) (*Commit, error) {
	return s.fetch(ctx, source, credential, nil)
}

// fetch is Fetch for one of several branches that an operation reads together. shared may be nil.
func (s *Syncer) fetch(ctx context.Context, source swarm.Source, credential swarm.Credential, shared *sharedRefs) (*Commit, error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop() // so that the origin ceases to be the store's promisor
	from, err := s.openToSync(source, credential, &unreviewed{credential})
	if err != nil {
		return nil, err
	}
	defer from.close()
	if r, ok := from.origin.(*remote); ok {
		r.shared = shared
	}
	commit, err := from.sync(ctx, "", false)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return commit, err
}

// Commit opens a commit that Watch has reported before, for a leader that
// begins: what has changed since is told by Changed. It asks no server, and
// fails with fs.ErrNotExist where the commit is no longer kept.
func (s *Syncer) Commit(source swarm.Source, revision swarm.Revision) (*Commit, error) {
	from, err := s.open(source, swarm.Credential{})
	if err != nil {
		return nil, fmt.Errorf("open %s of source %s: %w", revision.Short(), source.ID, err)
	}
	defer from.close()

	commit, err := from.kept(revision)
	if err != nil {
		return nil, fmt.Errorf("open %s of source %s: %w", revision.Short(), source.ID, err)
	}
	return commit, nil
}

// Sweep removes the objects that no source in keep needs, unless they were fetched within the last hour for
// another ID of the same repository. It also removes submodules that have not been read for a long time.
func (s *Syncer) Sweep(keep []swarm.Source) error {
	kept := map[string]bool{}
	for _, source := range keep {
		kept[holderName(source)], kept[repositoryName(source)] = true, true
	}
	stores, err := s.removeFolders(kept)
	for _, store := range stores {
		err = errors.Join(err, store.sweep(context.Background(), kept))
	}
	return err
}

// removeFolders removes what is not named in kept, and returns the stores of the remaining repositories.
func (s *Syncer) removeFolders(kept map[string]bool) (remaining []*store, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.watched, func(name string, w watchedSource) bool { return !kept[name] && w.ctx.Err() != nil })
	maps.DeleteFunc(s.large, func(name string, _ *largeServer) bool { return !kept[name] })

	entries, err := os.ReadDir(s.dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("sweep %s: %w", s.dir, err)
	}
	for _, entry := range entries {
		switch name := entry.Name(); {
		case !kept[name] && !keepSubmodule(entry, kept):
			delete(s.stores, name)
			err = errors.Join(err, os.RemoveAll(filepath.Join(s.dir, name)))
		case strings.HasPrefix(name, repositoryPrefix) && s.stores[name] != nil:
			remaining = append(remaining, s.stores[name])
		}
	}
	return remaining, err
}

// origin is where a source's commits come from.
type origin interface {
	// sync asks where the branch is. The commit is nil if it is still at known;
	// again asks anew even for what was refused before.
	sync(ctx context.Context, known swarm.Revision, again bool) (*Commit, error)
	// kept opens a commit without asking.
	kept(revision swarm.Revision) (*Commit, error)
	// moved yields a value when the branch may have moved; nil if only asking tells.
	moved() <-chan struct{}
	// sinceFork gives use the commit from which two others went on, to be read until use returns.
	sinceFork(ctx context.Context, theirs, ours *Commit, use func(base *Commit) error) error
	// before gives look the history of a commit, and more of it until look has found what it wants.
	before(ctx context.Context, id plumbing.Hash, look func(history) bool) error
	// inBranch reports whether a commit is among the recent ones of any branch.
	inBranch(ctx context.Context, id plumbing.Hash) (bool, error)
	// refs returns the object that each ref names, by the ref's full name.
	refs(ctx context.Context) (map[string]plumbing.Hash, error)
	close()
}

// linkedOrigin is an origin whose trees can read what a commit only points to: the content of Git
// LFS files, and submodules.
type linkedOrigin struct {
	origin
	large  largeFiles
	access submoduleAccess
}

func (o linkedOrigin) sync(ctx context.Context, known swarm.Revision, again bool) (*Commit, error) {
	return o.link(o.origin.sync(ctx, known, again))
}

func (o linkedOrigin) kept(revision swarm.Revision) (*Commit, error) {
	return o.link(o.origin.kept(revision))
}

func (o linkedOrigin) link(commit *Commit, err error) (*Commit, error) {
	if commit != nil {
		tree := *commit.Tree
		tree.elsewhere, tree.super = o.large, o.access.superproject()
		commit.Tree = &tree
	}
	return commit, err
}

func (s *Syncer) open(source swarm.Source, credential swarm.Credential) (linkedOrigin, error) {
	where, err := parseURL(source.URL)
	if err != nil {
		return linkedOrigin{}, err
	}
	if err := checkBranch(source.Branch); err != nil {
		return linkedOrigin{}, err
	}
	if s.testRepository != "" {
		where = location{scheme: schemeLocal, path: s.testRepository}
	}
	access := submoduleAccess{syncer: s, source: source, where: where}
	if where.scheme == schemeLocal {
		from := newLocal(where.path, source.Branch, s.log)
		from.pollOnly = s.testRepository != ""
		return linkedOrigin{from, localLarge{where.path}, access}, nil
	}
	return linkedOrigin{newRemote(s, source, where, credential), s.largeServer(source, where), access}, nil
}

// largeServer returns the one that a source's trees read from. Whoever opens a
// kept commit has no credential: that of the source's watch is used.
func (s *Syncer) largeServer(source swarm.Source, where location) *largeServer {
	s.mu.Lock()
	defer s.mu.Unlock()
	name := holderName(source)
	server, there := s.large[name]
	if !there {
		server = newLargeServer(where, largeFolder(s.dir, repositoryName(source)), s.keyring, newGuardedTransport(where.hostname(), dialguard.IsLocal))
		s.large[name] = server
	}
	return server
}

// holderName identifies a source, or an ID that is derived from one, within a store.
func holderName(source swarm.Source) string {
	sum := sha256.Sum256([]byte(string(source.ID) + "\x00" + source.URL))
	return hex.EncodeToString(sum[:16])
}

const repositoryPrefix = "repository-"

// repositoryName is the folder of the store that all sources with one URL share.
func repositoryName(source swarm.Source) string {
	sum := sha256.Sum256([]byte(source.URL))
	return repositoryPrefix + hex.EncodeToString(sum[:16])
}

func (s *Syncer) store(source swarm.Source) *store { return s.storeIn(repositoryName(source)) }

func (s *Syncer) storeIn(folder string) *store {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stores[folder] == nil {
		s.stores[folder] = newStore(filepath.Join(s.dir, folder), s.keyring, s.facts)
	}
	return s.stores[folder]
}
