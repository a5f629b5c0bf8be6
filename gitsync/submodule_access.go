package gitsync

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/gitswarm/gitswarm/gitsync/pack"
	"github.com/gitswarm/gitswarm/internal/util/netutil/dialguard"
	"github.com/gitswarm/gitswarm/swarm"
)

// submoduleAccess decides which servers a source's commits may send this machine to, and which
// of them get the source's credential.
type submoduleAccess struct {
	syncer     *Syncer
	source     swarm.Source
	where      location    // of the source
	unreviewed *unreviewed // nil for commits of the deployed branch
}

// unreviewed marks commits that anybody who can open a pull request may have written.
type unreviewed struct{ credential swarm.Credential }

// watchedSource is the latest call of Watch for a source.
type watchedSource struct {
	source     swarm.Source
	credential swarm.Credential
	ctx        context.Context
}

// superproject returns the state for a new commit of the source.
func (a submoduleAccess) superproject() *superproject {
	s := &superproject{submoduleSet: newSubmoduleSet(&a), where: a.where}
	if a.where.scheme == schemeLocal {
		s.gitDir, _, _ = findRepository(a.where.path) // a commit has just been read from it
	}
	if a.unreviewed != nil {
		s.deployed = sync.OnceValues(a.deployed)
	}
	return s
}

// watched returns the watch of the source, or of the source that it was derived from.
func (a submoduleAccess) watched() (found watchedSource, ok bool) {
	a.syncer.mu.Lock()
	defer a.syncer.mu.Unlock()
	for _, w := range a.syncer.watched {
		if w.source.URL == a.source.URL && strings.HasPrefix(string(a.source.ID), string(w.source.ID)) && len(w.source.ID) > len(found.source.ID) {
			found, ok = w, true
		}
	}
	return found, ok
}

// deployed returns the commit that the source has accepted last, or nil if it is not at hand.
func (a submoduleAccess) deployed() (*Tree, error) {
	w, ok := a.watched()
	if !ok || a.source.Status.Head == "" {
		return nil, nil
	}
	commit, err := a.syncer.Commit(w.source, a.source.Status.Head)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return commit.Tree, nil
}

// onServer returns the address of a repository by the source's own protocol, port and user, if it
// is on the source's server. Teams use the HTTPS and SSH forms of an address interchangeably, but a
// credential works with only one of them.
func onServer(source, where location) (_ location, same bool) {
	switch {
	case source.scheme == schemeLocal, !strings.EqualFold(source.hostname(), where.hostname()):
		return where, false
	case source.url != nil && where.url != nil && source.url.Port() != where.url.Port() && !sameServer(source.url, where.url):
		return where, false
	case where.url != nil && !strings.HasPrefix(source.path, "/"): // as in git@host:team/app
		return source.withPath(strings.TrimPrefix(where.path, "/")), true
	}
	return source.withPath(where.path), true
}

// A route is one way to reach a submodule's repository.
type route struct {
	where      location
	credential swarm.Credential
	transport  *guardedTransport
}

// routes returns the ways to try, in order. The credential goes only to the source's server, and
// only for a repository that the deployed branch names. Anonymous HTTP follows, because a deploy
// key or a GitHub App may not cover even a public repository.
func (a submoduleAccess) routes(where location, credential swarm.Credential, reviewed bool) (all []route) {
	own, same := onServer(a.where, where)
	ownTransport := newGuardedTransport(own.hostname(), dialguard.IsLocal)
	if same && reviewed {
		all = append(all, route{own, credential, ownTransport})
	}
	if same && own.url != nil {
		return append(all, route{where: own, transport: ownTransport})
	}
	if where.url == nil {
		host := strings.TrimSuffix(net.JoinHostPort(where.hostname(), ""), ":")
		where = location{scheme: schemeHTTPS, host: host, url: &url.URL{Scheme: schemeHTTPS, Host: host}}.withPath(where.path)
	}
	forbidden := dialguard.IsLocal
	if !reviewed && (!same || where.url.Port() != "") {
		forbidden = func(ip netip.Addr) bool { return dialguard.IsLocal(ip) || dialguard.IsInternal(ip) }
	}
	return append(all, route{where: where, transport: newGuardedTransport("", forbidden)})
}

// errNotWatched is the error until a new leader has begun to watch the source.
var errNotWatched = errors.New("the source's credential is not available while the source is not being followed")

// fetch returns a submodule's commit from the cache, or else from its server.
func (a submoduleAccess) fetch(where location, id plumbing.Hash, reviewed bool) (*Tree, error) {
	s, ctx := a.syncer, context.Background()
	w, hasCredential := a.watched()
	if hasCredential && w.ctx.Err() == nil {
		ctx = w.ctx // a leader that steps down does not wait for the fetch
	}
	if a.unreviewed != nil {
		w.credential, hasCredential = a.unreviewed.credential, true
	}
	timeout, maxPack := syncTimeout, s.maxPack
	if !reviewed {
		timeout, maxPack = largeTimeout, maxPack/maxUnreviewed
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	folder := a.storeName(where, reviewed)
	var remotes []*remote
	var large firstLarge
	for _, route := range a.routes(where, w.credential, reviewed) {
		r := &remote{where: route.where, store: s.storeIn(folder), holder: pinnedHolder, former: filepath.Join(s.dir, folder), maxPack: maxPack}
		r.dialWith(&http.Client{Transport: route.transport, CheckRedirect: checkRedirect}, route.credential)
		defer r.close() // no other submodule uses this transport
		server := newLargeServer(route.where, largeFolder(s.dir, folder), s.keyring, route.transport)
		server.use(route.credential)
		remotes, large = append(remotes, r), append(large, server)
	}
	commit, err := fetchPinned(ctx, remotes, id)
	switch _, isDenied := errors.AsType[denied](err); {
	case err == nil:
		commit.Tree.elsewhere = large
		return commit.Tree, nil
	case isDenied && !hasCredential:
		return nil, errNotWatched
	}
	return nil, a.explain(err, where, id, reviewed)
}

// explain turns the failures that need the user's action into an Unusable.
func (a submoduleAccess) explain(err error, where location, id plumbing.Hash, reviewed bool) error {
	_, same := onServer(a.where, where)
	_, isDenied := errors.AsType[denied](err)
	address, isForbidden := errors.AsType[forbiddenAddress](err)
	switch {
	case errors.Is(err, errNoSuchCommit):
		return unusable("is pinned to commit %.12s, but %s does not have it: push the commit to a branch there, or pin another", id, where)
	case errors.Is(err, pack.ErrRefused), errors.Is(err, errSHA256):
		return unusable("cannot be fetched from %s: %v", where, err)
	case errors.Is(err, errRedirect):
		return unusable("is at %s, but that address redirects elsewhere: put the new address into .gitmodules", where)
	case isForbidden && (reviewed || !same && dialguard.IsLocal(address.ip)):
		return unusable("is at %s, which resolves to the local address %s: move the repository to the source's server, or use another address", where, address.ip)
	case isForbidden, isDenied && same && !reviewed:
		return errUnreviewed(where)
	case isDenied && same:
		return unusable("cannot be read at %s: check the URL in .gitmodules, and run `gitswarm source set` with a token or key that can read both repositories", where)
	case isDenied:
		return unusable("cannot be read at %s without a credential, and the source's is sent only to its own server: check the URL in .gitmodules, or mirror the repository next to the source", where)
	}
	return fmt.Errorf("%s: %w", where, explain(err))
}

func errUnreviewed(where location) error {
	return unusable("is at %s, a repository that is not public and that the deployed branch does not name: merge its entry in .gitmodules first", where)
}

// firstLarge asks for Git LFS content by each route in turn. It reports the first one's error.
type firstLarge []largeFiles

func (all firstLarge) get(wanted pointer, address string) (_ []byte, first error) {
	for _, from := range all {
		data, err := from.get(wanted, address)
		if err == nil {
			return data, nil
		}
		if first == nil {
			first = err
		}
	}
	return nil, first
}

// submoduleInfix separates the name of a source's store from that of a submodule's.
const submoduleInfix = "-submodule-"

// pinnedHolder is the only holder of a submodule's store.
const pinnedHolder = "pinned"

// submoduleKept is how long the objects of a submodule are kept after they were last opened.
const submoduleKept = 30 * 24 * time.Hour

// storeName is the folder of a submodule's objects. What was fetched with the credential is apart
// from what was not, because all pull requests of a source share their stores.
func (a submoduleAccess) storeName(where location, reviewed bool) string {
	where, _ = onServer(a.where, where)
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %t", where, reviewed))
	source := a.source
	if parent, found := a.watched(); found {
		source = parent.source
	}
	return fmt.Sprintf("%s%s%x", holderName(source), submoduleInfix, sum[:16])
}

// keepSubmodule reports whether a folder is the store of a kept source's submodule that is in use.
func keepSubmodule(folder fs.DirEntry, kept map[string]bool) bool {
	source, _, found := strings.Cut(folder.Name(), submoduleInfix)
	if !found || !kept[source] || strings.HasSuffix(folder.Name(), largeSuffix) {
		return false
	}
	info, err := folder.Info()
	return err == nil && time.Since(info.ModTime()) < submoduleKept
}
