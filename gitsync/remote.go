package gitsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/capability"

	"github.com/gitswarm/gitswarm/gitsync/internal/repack"
	"github.com/gitswarm/gitswarm/gitsync/pack"
	"github.com/gitswarm/gitswarm/internal/activity"
	"github.com/gitswarm/gitswarm/internal/githubapp"
	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/swarm"
)

// remote is a repository on a server.
type remote struct {
	where    location
	branch   string
	path     string // whose files are needed first; "" for all
	store    *store
	holder   string        // under which the store keeps its commits
	former   string        // the folder in which release 0.4 kept them
	accepted plumbing.Hash // by the source; it may be older than the newest commit in that folder
	maxPack  int64
	dial     func(ctx context.Context) (session, error)
	idle     func()      // lets go of connections
	shared   *sharedRefs // optional

	lastTag plumbing.Hash // of the commit that was last returned: a tag can be signed without moving
	refused plumbing.Hash // the commit that was last found unfit, and why
	because error
}

// sharedRefs lets the fetches of one operation use one listing of the server's refs, which is often larger
// than their packs. It must not outlive the operation: a later one would miss the pushes in between.
type sharedRefs struct{ adv *packp.AdvRefs }

func newRemote(s *Syncer, source swarm.Source, where location, credential swarm.Credential) *remote {
	if where.scheme == schemeHTTP && (credential.Password != "" || credential.GitHubAppID != "") && !loopback(where.url.Hostname()) {
		s.log.Warn("credentials sent unencrypted", "source", source.ID, "host", where.host)
	}
	r := &remote{
		where: where, branch: source.Branch, path: partialPath(source.Path), maxPack: s.maxPack,
		store: s.store(source), holder: holderName(source), former: filepath.Join(s.dir, holderName(source)),
		accepted: plumbing.NewHash(source.Status.Head.Commit()),
	}
	r.dialWith(newHTTPClient(), credential)
	return r
}

// dialWith sets how the server is reached. The client is not used for SSH.
func (r *remote) dialWith(client *http.Client, credential swarm.Credential) {
	where := r.where
	r.idle = client.CloseIdleConnections
	if where.scheme == schemeSSH {
		access, err := newSSHAccess(where, credential)
		r.dial = func(ctx context.Context) (session, error) {
			if err != nil { // told as a problem, since a credential can be replaced
				return nil, err
			}
			return openSSH(ctx, where, access)
		}
		return
	}
	r.dial = func(ctx context.Context) (session, error) {
		current, err := githubapp.Resolve(ctx, client.Transport, where.url, credential)
		if err != nil {
			return nil, err
		}
		return openHTTP(ctx, client, where, current), nil
	}
}

func (r *remote) moved() <-chan struct{} { return nil }

func (r *remote) close() { r.idle() }

// open opens the store.
func (r *remote) open() error {
	if err := r.store.open(); err != nil {
		return err
	}
	r.store.migrate(r.holder, r.former, r.accepted)
	return nil
}

func (r *remote) kept(revision swarm.Revision) (*Commit, error) {
	if err := r.open(); err != nil {
		return nil, err
	}
	id, m := plumbing.NewHash(revision.Commit()), r.store.state.Load()
	if !m.holds(r.holder, id) {
		return nil, fmt.Errorf("commit %s is not cached: %w", id, fs.ErrNotExist)
	}
	commit, err := r.store.objects.commit(revision.Branch(), id)
	if err != nil {
		return nil, err
	}
	commit.Tree.held = sync.OnceValue(func() repack.Set {
		all, _ := r.store.needed(context.Background(), &manifest{Holders: map[string]holding{r.holder: m.Holders[r.holder]}})
		return all // empty if the store is damaged
	})
	return commit, nil
}

// sync asks the server for the branch, and for its commit if that is not kept.
func (r *remote) sync(ctx context.Context, known swarm.Revision, again bool) (commit *Commit, err error) {
	asPromisor := &promisor{r, ctx}
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	defer func() {
		if err != nil {
			err = fmt.Errorf("fetch %s: %w", r.place(), explain(err))
		}
	}()
	defer recovered(&err)

	if err := r.open(); err != nil {
		return nil, err
	}
	cloned, err := r.store.awaitClone(ctx)
	if err != nil {
		return nil, err
	}
	defer cloned()

	if a, ok := r.listedAndStored(); ok {
		r.store.offer(asPromisor)
		if commit, err := r.add(ctx, a); err == nil { // otherwise a fetch repairs the store, or reports the error
			commit.Tag = r.store.objects.tag(a.tag, a.commit)
			return commit, nil
		}
	}
	with, err := r.dial(ctx)
	if err != nil {
		return nil, err
	}
	defer with.close()
	adv, err := with.refs()
	if err != nil && !isEmpty(err) {
		return nil, err
	}
	branch, tip, err := pickBranch(adv, err, r.branch)
	if err != nil {
		return nil, answered{err}
	}
	if r.shared != nil {
		r.shared.adv = adv
	}
	r.store.offer(asPromisor)
	return r.advance(ctx, with, adv, branch, tip, known, again)
}

// listedAndStored finds the branch among the shared refs, and reports whether its commit needs no fetch.
// A fetch begins with a listing of its own, because servers may refuse a commit that is no longer a tip.
func (r *remote) listedAndStored() (arrival, bool) {
	if r.shared == nil || r.shared.adv == nil {
		return arrival{}, false
	}
	branch, tip, err := pickBranch(r.shared.adv, nil, r.branch)
	a := arrival{branch: branch, commit: tip, tag: advertisedTag(r.shared.adv, r.branch), partial: r.path != ""}
	return a, err == nil && r.canReuse(a)
}

// advance gives the commit that the branch names, unless it is known.
func (r *remote) advance(ctx context.Context, with session, adv *packp.AdvRefs, branch string, tip plumbing.Hash, known swarm.Revision, again bool) (commit *Commit, err error) {
	tag := advertisedTag(adv, r.branch)
	if r.store.state.Load().holds(r.holder, tip) && swarm.NewRevision(branch, tip.String()) == known && tag == r.lastTag {
		return nil, nil
	}
	defer activity.Begin(ctx, "fetching "+swarm.NewRevision(branch, tip.String()).Short())()
	a := arrival{branch: branch, commit: tip, tag: tag, partial: r.path != ""}
	stored := r.canReuse(a)
	if stored {
		commit, err = r.add(ctx, a)
	}
	if !stored || err != nil {
		if tip == r.refused && !again {
			return nil, r.because // it would be the same again
		}
		commit, err = r.fetch(ctx, with, adv, branch, tip)
	}
	r.refused, r.because = plumbing.ZeroHash, nil
	if errors.Is(err, pack.ErrRefused) || errors.Is(err, ErrTooManyFiles) {
		r.refused, r.because = tip, answered{err}
		return nil, r.because
	}
	if err != nil {
		return nil, err
	}
	commit.Tag, r.lastTag = r.store.objects.tag(tag, tip), tag
	return commit, nil
}

// canReuse reports whether the store can provide an arrival without a fetch.
func (r *remote) canReuse(a arrival) bool {
	m := r.store.state.Load()
	// Another holder's commit is used only if a ref names it. Otherwise the server decides whether to send it.
	allowed := a.branch != byItself || m.holds(r.holder, a.commit)
	hasCommit := m.has(a.commit, a.partial)
	hasTag := a.tag.IsZero() || r.store.objects.tag(a.tag, a.commit) != nil
	return allowed && hasCommit && hasTag
}

// fetch gets what is missing of a commit or, if that does not give a whole commit, all of it.
func (r *remote) fetch(ctx context.Context, with session, adv *packp.AdvRefs, branch string, tip plumbing.Hash) (*Commit, error) {
	tag := advertisedTag(adv, r.branch)
	wants, a := []plumbing.Hash{cmp.Or(tag, asked(adv, tip))}, arrival{branch: branch, commit: tip, tag: tag}
	w := r.wishFor(adv, wants, 1)
	commit, err := r.receive(ctx, with, adv, w, a)
	for attempt := 0; err != nil && (len(w.haves) > 0 || w.filter != ""); attempt++ {
		if _, unreachable := errors.AsType[net.Error](err); unreachable || ctx.Err() != nil || errors.Is(err, ErrTooManyFiles) {
			break
		}
		switch _, busy := errors.AsType[overloaded](err); {
		case busy && attempt > 0: // asking for more would not help
			return nil, err
		case busy:
		case attempt == 0: // one failure is no reason to give up the filter, and with it all later ones
			w.haves = nil
		default:
			w.haves, w.filter = nil, ""
		}
		if with, adv, err = r.connect(ctx); err != nil {
			return nil, err
		}
		commit, err = r.receive(ctx, with, adv, w, a)
		with.close()
	}
	return commit, err
}

// wishFor asks for what the store lacks of some commits. Once it has a whole one, the differences are small.
func (r *remote) wishFor(adv *packp.AdvRefs, wants []plumbing.Hash, depth packp.DepthCommits) wish {
	m := r.store.state.Load()
	w := wish{wants: wants, depth: depth, haves: m.haves(r.holder, false)}
	if len(w.haves) == 0 && r.path != "" && servesPartial(adv) {
		w.haves, w.filter = m.haves(r.holder, true), packp.FilterBlobNone()
	}
	return w
}

// receive stores what a wish brings, which must include the arrival's commit.
func (r *remote) receive(ctx context.Context, with session, adv *packp.AdvRefs, w wish, a arrival) (*Commit, error) {
	name, err := r.download(ctx, with, adv, w)
	if err != nil {
		return nil, err
	}
	a.packs, a.partial = []string{name}, w.filter != ""
	repeats := len(w.haves) == 0 && len(r.store.state.Load().Packs) > 0
	commit, err := r.add(ctx, a)
	if repeats || len(r.store.state.Load().Packs) > maxPacks {
		_ = r.store.compact(ctx) // a sweep tries again, and reports the error
	}
	return commit, err
}

// download writes the pack that a wish brings; see store.receive.
func (r *remote) download(ctx context.Context, with session, adv *packp.AdvRefs, w wish) (name string, err error) {
	err = requestPack(with, adv, w, func(sent io.Reader) (err error) {
		name, err = r.store.receive(ctx, sent, r.maxPack)
		return err
	})
	return name, err
}

// add holds a commit for this remote, with the files of its path.
func (r *remote) add(ctx context.Context, a arrival) (*Commit, error) {
	a.holder = r.holder
	commit, err := r.store.add(ctx, a)
	if err == nil && a.partial {
		err = r.fetchPath(ctx, commit.Tree)
	}
	if err != nil {
		return nil, err
	}
	return commit, nil
}

// place names the branch and the repository for people.
func (r *remote) place() string {
	address := r.where.String()
	if r.branch == "" {
		return address
	}
	return fmt.Sprintf("%s, branch %s", address, r.branch)
}

func isEmpty(err error) bool {
	return errors.Is(err, packp.ErrEmptyAdvRefs)
}

// pickBranch finds the branch or tag among those that the server has; an empty name
// asks for the one that its HEAD names.
func pickBranch(adv *packp.AdvRefs, err error, branch string) (string, plumbing.Hash, error) {
	if err != nil || adv.Head == nil && len(adv.References) == 0 {
		return "", plumbing.ZeroHash, errEmptyRepository(branch)
	}
	if branch == "" {
		branch = headBranch(adv)
		if adv.Head != nil {
			return branch, *adv.Head, nil
		}
	}
	if name, id, ok := advertised(adv, refNames(branch)); ok {
		return shortRef(name), id, nil
	}
	if plumbing.IsHash(branch) {
		return pickCommit(adv, plumbing.NewHash(branch))
	}

	var branches []string
	for name := range adv.References {
		if short, ok := strings.CutPrefix(name, "refs/heads/"); ok {
			branches = append(branches, short)
		}
	}
	return "", plumbing.ZeroHash, errNoBranch(branch, branches)
}

// pickCommit finds the ref that names a commit. Of others many servers give those that a
// ref leads to.
func pickCommit(adv *packp.AdvRefs, commit plumbing.Hash) (string, plumbing.Hash, error) {
	for _, names := range []map[string]plumbing.Hash{adv.References, adv.Peeled} {
		for _, name := range slices.Sorted(maps.Keys(names)) {
			if names[name] == commit {
				return shortRef(plumbing.ReferenceName(name)), commit, nil
			}
		}
	}
	if givesAny(adv) {
		return byItself, commit, nil
	}
	return "", commit, fmt.Errorf("no branch or tag points to commit %s, and %w: specify the branch, or push the commit", commit, errNoFetchByID)
}

var errNoFetchByID = errors.New("the server does not allow fetching by commit ID")

// givesAny reports whether a server gives commits that no ref names.
func givesAny(adv *packp.AdvRefs) bool {
	return adv.Capabilities.Supports(capability.AllowReachableSHA1InWant) || adv.Capabilities.Supports(capability.Capability("allow-any-sha1-in-want"))
}

// byItself stands for the branch in the revision of a commit that was asked for by its id.
const byItself = "commit"

func headBranch(adv *packp.AdvRefs) string {
	for _, symref := range adv.Capabilities.Get(capability.SymRef) {
		if branch, ok := strings.CutPrefix(symref, "HEAD:refs/heads/"); ok && checkBranch(branch) == nil {
			return branch
		}
	}
	return "HEAD"
}

func errEmptyRepository(branch string) error {
	if branch == "" {
		branch = "main"
	}
	return fmt.Errorf("the repository is empty: push a commit to %s", branch)
}

func errNoBranch(branch string, branches []string) error {
	slices.Sort(branches)
	for i := range branches {
		branches[i] = plain(branches[i], 60)
	}
	there := "the repository has no branches"
	if len(branches) > 0 {
		there = "branches: " + prose.List(branches, 5)
	}
	if branch == "HEAD" {
		return fmt.Errorf("the repository's HEAD points to a branch that does not exist: specify a branch (%s)", there)
	}
	return fmt.Errorf("there is no branch or tag %s: push it, or choose another (%s)", branch, there)
}
