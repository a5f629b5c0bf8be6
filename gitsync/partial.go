package gitsync

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/capability"
)

// A source with a path fetches partial commits, if the server allows it: every directory, but only the files in
// its path and those directly in the directories above. Other files are fetched when they are first read.

// maxWantedFiles is how many files one request asks for.
const maxWantedFiles = 20_000

// unfetchedPause is how long a server that has failed to send files is not asked for others.
const unfetchedPause = 10 * time.Second

// ErrNotFetched means that a file outside the source's path could not be fetched. The file may well exist.
var ErrNotFetched = errors.New("cannot fetch a file outside the source's path")

// A promisor is the server that has the files which partial commits lack.
type promisor struct {
	*remote
	ctx context.Context // of its sync; a leader that steps down does not wait for a fetch
}

// An unfetched records one failure to provide a file.
type unfetched struct {
	err   error
	until time.Time // of the pause
}

// offer sets the promisor to a remote that has just responded, because the credential of another one may have
// been revoked. A running context is kept: that of a plan ends with its fetch.
func (s *store) offer(p *promisor) {
	if current := s.server.Load(); current != nil && current.ctx.Err() == nil {
		p.ctx = current.ctx
	}
	s.server.Store(p)
}

// watchFetches returns a function that reports whether a file could not be fetched since this call. Discovery
// needs it, because it takes most files that it cannot read for absent or invalid.
func watchFetches(files Files) (failed func() error) {
	tree, ok := files.(*Tree)
	if !ok || tree.objects.promising() == nil {
		return func() error { return nil }
	}
	s := tree.objects.promising()
	before := s.unfetched.Load()
	return func() error {
		if last := s.unfetched.Load(); last != before {
			return last.err
		}
		return nil
	}
}

// mayLackFiles reports whether a file could not be fetched a moment ago.
func (o *objects) mayLackFiles() bool {
	s := o.promising()
	return s != nil && s.unfetched.Load() != nil && time.Since(s.unfetched.Load().until) < unfetchedPause
}

// servesPartial reports whether a server can leave files out, and send them later.
func servesPartial(adv *packp.AdvRefs) bool {
	return adv.Capabilities.Supports(capability.Filter) && givesAny(adv)
}

// fetchPath fetches the missing files of the source's path.
func (r *remote) fetchPath(ctx context.Context, tree *Tree) error {
	if r.path == "" || tree.objects.promising() == nil {
		return nil
	}
	var ids []plumbing.Hash
	dir := tree.root
	for name := range strings.SplitSeq(r.path, "/") {
		entries, err := tree.objects.folder(dir)
		if err != nil {
			return err
		}
		ids = append(ids, fileIDs(entries)...)
		at := slices.IndexFunc(entries, func(e Entry) bool { return e.Name == name && e.IsDir() })
		if at < 0 { // discovery reports it, or follows a link
			return r.fetchFiles(ctx, ids)
		}
		dir = entries[at].hash
	}
	below, err := tree.filesBelow(ctx, dir)
	if errors.Is(err, ErrTooManyFiles) { // each stack fetches what it reads
		below = nil
	} else if err != nil {
		return err
	}
	return r.fetchFiles(ctx, append(ids, below...))
}

// partialPath returns the directory whose files a source needs first, or "" for all.
func partialPath(sourcePath string) string { return path.Clean("/" + sourcePath)[1:] }

// fetchFiles fetches those of the given blobs that the store lacks.
func (r *remote) fetchFiles(ctx context.Context, ids []plumbing.Hash) error {
	missing := slices.DeleteFunc(slices.Clone(ids), r.store.objects.contains)
	plumbing.HashesSort(missing)
	for wants := range slices.Chunk(slices.Compact(missing), maxWantedFiles) {
		with, adv, err := r.connect(ctx)
		if err != nil {
			return err
		}
		name, err := r.download(ctx, with, adv, wish{wants: wants})
		with.close()
		if err == nil {
			err = r.store.addFiles(ctx, name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// addFiles adds a pack with files of held commits.
func (s *store) addFiles(ctx context.Context, name string) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	next, err := s.withPacks(s.state.Load(), name)
	if err == nil {
		err = s.save(next)
	}
	if err == nil && len(next.Packs) > maxPacks {
		_ = s.rewrite(ctx, next) // the next sweep tries again, and reports the error
	}
	return err
}

// promising returns the store that fetches the files that o lacks, or nil.
func (o *objects) promising() *store {
	if len(o.beside) > 0 {
		return o.beside[0].promising()
	}
	if s := o.promisor; s != nil && s.state.Load().Partial {
		return s
	}
	return nil
}

// provide makes sure that files which a partial commit has left out can be read. The caller does not hold mu.
func (o *objects) provide(ids ...plumbing.Hash) error {
	s := o.promising()
	if s == nil {
		return nil
	}
	missing := slices.DeleteFunc(slices.Clone(ids), o.isPresent)
	if len(missing) == 0 {
		return nil
	}
	failure := s.fetchPromised(missing)
	if failure == nil || !slices.ContainsFunc(missing, func(id plumbing.Hash) bool { return !o.isPresent(id) }) { // another reader got them
		return nil
	}
	s.unfetched.Store(failure)
	return failure.err
}

func (o *objects) isPresent(id plumbing.Hash) bool {
	return o.contains(id) || slices.ContainsFunc(o.beside, func(other *objects) bool { return other.contains(id) })
}

// fetchPromised returns nil, or a failure whose cause cannot be mistaken for a fact about the files.
func (s *store) fetchPromised(ids []plumbing.Hash) *unfetched {
	from := s.server.Load()
	if from == nil {
		return &unfetched{fmt.Errorf("%w: the git server has not been reached yet", ErrNotFetched), time.Now()}
	}
	if last := s.unfetched.Load(); last != nil && time.Now().Before(last.until) {
		return new(*last)
	}
	ctx := from.ctx
	if ctx.Err() != nil {
		ctx = context.Background()
	}
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	if err := from.fetchFiles(ctx, ids); err != nil {
		return &unfetched{fmt.Errorf("%w from %s: %s", ErrNotFetched, from.where, explain(err).Error()), time.Now().Add(unfetchedPause)}
	}
	return nil
}

// provideBelow is provide for a directory and all that it contains, in as few requests as possible.
func (t *Tree) provideBelow(ctx context.Context, dir plumbing.Hash) error {
	if t.objects.promising() == nil {
		return nil
	}
	ids, err := t.filesBelow(ctx, dir)
	if err != nil {
		return err
	}
	return t.objects.provide(ids...)
}

func (t *Tree) filesBelow(ctx context.Context, dir plumbing.Hash) (ids []plumbing.Hash, err error) {
	below := *t
	below.root = dir
	w := walker{ctx: ctx, tree: &below, once: map[plumbing.Hash]bool{}, limit: maxFiles, visit: func(_ string, entry Entry) error {
		if entry.isBlob() {
			ids = append(ids, entry.hash)
		}
		return nil
	}}
	err = w.run()
	return ids, err
}

func fileIDs(entries []Entry) (ids []plumbing.Hash) {
	for _, entry := range entries {
		if entry.isBlob() {
			ids = append(ids, entry.hash)
		}
	}
	return ids
}

func (e Entry) isBlob() bool { return !e.IsDir() && e.Mode != gitlink }
