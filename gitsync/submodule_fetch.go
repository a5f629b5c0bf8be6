package gitsync

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"

	"github.com/gitswarm/gitswarm/gitsync/pack"
)

// maxSearchedRefs is how many branches and tags are searched for a pinned commit.
const maxSearchedRefs = 1000

var errNoSuchCommit = errors.New("the server does not have the commit")

// unavailable is the result of an expensive attempt, which is not repeated until a ref moves.
type unavailable struct {
	refs [sha256.Size]byte
	err  error
}

// fetchPinned returns a commit from the store that the remotes share, or fetches it from the first
// of them that grants access. If none does, it returns the first one's error.
func fetchPinned(ctx context.Context, remotes []*remote, id plumbing.Hash) (_ *Commit, err error) {
	defer recovered(&err)
	store := remotes[0].store
	store.pinning.Lock()
	defer store.pinning.Unlock()
	if commit, err := remotes[0].storedPin(ctx, id); commit != nil || err != nil {
		return commit, err
	}
	var first error
	for _, r := range remotes {
		with, adv, err := r.connect(ctx)
		if err == nil {
			defer with.close()
			return r.receivePinned(ctx, with, adv, id)
		}
		if isEmpty(err) {
			return nil, errNoSuchCommit
		}
		if first == nil {
			first = err
		}
		if _, unreachable := errors.AsType[net.Error](err); unreachable {
			break
		}
	}
	return nil, first
}

// storedPin returns a commit if the store has all of it, and marks the store as in use.
func (r *remote) storedPin(ctx context.Context, id plumbing.Hash) (*Commit, error) {
	if err := r.open(); err != nil {
		return nil, err
	}
	s := r.store
	_ = os.Chtimes(s.dir, time.Time{}, time.Now()) // at worst the store is swept, and fetched again
	if !s.objects.contains(id) {
		return nil, nil
	}
	commit, err := s.objects.commit(byItself, id)
	if err == nil && !s.state.Load().holds(r.holder, id) {
		commit, err = r.add(ctx, arrival{branch: byItself, commit: id})
	}
	if err != nil {
		return nil, r.open() // discards what was found to be damaged
	}
	return commit, nil
}

// connect opens a session and reads the server's refs.
func (r *remote) connect(ctx context.Context) (session, *packp.AdvRefs, error) {
	with, err := r.dial(ctx)
	if err != nil {
		return nil, nil, err
	}
	adv, err := with.refs()
	if err != nil {
		with.close()
		return nil, nil, err
	}
	return with, adv, nil
}

// receivePinned asks for a commit by its ID, which git grants over HTTP even if it does not
// advertise that. If the server refuses, it searches the history.
func (r *remote) receivePinned(ctx context.Context, with session, adv *packp.AdvRefs, id plumbing.Hash) (*Commit, error) {
	tips := branchesAndTags(adv)
	refs := sha256.Sum256(fmt.Append(nil, tips))
	if last, known := r.store.unavailable[id]; known && last.refs == refs {
		return nil, last.err
	}
	commit, err := r.fetch(ctx, with, adv, byItself, id)
	if errors.Is(err, errNotSent) {
		if givesAny(adv) || len(tips) == 0 {
			return nil, errNoSuchCommit
		}
		commit, err = r.searchHistory(ctx, id)
	}
	if errors.Is(err, errNoSuchCommit) || errors.Is(err, pack.ErrRefused) {
		if r.store.unavailable == nil || len(r.store.unavailable) == maxSubmodules {
			r.store.unavailable = map[plumbing.Hash]unavailable{}
		}
		r.store.unavailable[id] = unavailable{refs, err}
	}
	return commit, err
}

// searchHistory fetches more and more history until it contains a commit: first that of the default
// branch, then that of all branches and tags.
func (r *remote) searchHistory(ctx context.Context, id plumbing.Hash) (*Commit, error) {
	for attempt, depth := range slices.Concat(fetchDepths[:1], fetchDepths) {
		with, adv, err := r.connect(ctx)
		if err != nil {
			return nil, err
		}
		tips := branchesAndTags(adv)
		if attempt == 0 && adv.Head != nil {
			tips = []plumbing.Hash{*adv.Head}
		}
		commit, err := r.receive(ctx, with, adv, r.wishFor(adv, tips, depth), arrival{branch: byItself, commit: id})
		with.close()
		if !errors.Is(err, errDamaged) { // which is how a commit that was not sent appears
			return commit, err
		}
	}
	return nil, errNoSuchCommit
}

// branchesAndTags returns what a server's branches and tags point to, branches first.
func branchesAndTags(adv *packp.AdvRefs) (tips []plumbing.Hash) {
	for _, name := range slices.Sorted(maps.Keys(adv.References)) {
		if strings.HasPrefix(name, "refs/heads/") || strings.HasPrefix(name, "refs/tags/") {
			tips = append(tips, adv.References[name])
		}
	}
	return tips[:min(len(tips), maxSearchedRefs)]
}
