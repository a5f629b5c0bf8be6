package gitsync

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"

	"github.com/gitswarm/gitswarm/gitsync/merge"
)

// fetchDepths are the depths of the successive shallow fetches made when searching the history.
var fetchDepths = []packp.DepthCommits{50, 1_000, 20_000}

// historyPrefix begins the names of a store's temporary directories.
const historyPrefix = "history-"

// sinceFork finds the merge base among the stored commits, or else by fetching history from the remote. It
// fetches the commits without their files if the server supports both partial clone filters and fetching a
// commit by ID. Other servers send the files that the history has changed.
func (r *remote) sinceFork(ctx context.Context, theirs, ours *Commit, use func(base *Commit) error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	defer recovered(&err)
	fetcher, err := r.newHistoryFetcher()
	if err != nil {
		return err
	}
	defer os.RemoveAll(fetcher.dir)
	if base := r.storedMergeBase(theirs, ours); base != nil {
		return use(base)
	}

	id, err := fetcher.mergeBase(ctx, theirs, ours)
	if err != nil {
		return fmt.Errorf("fetch %s: %w", r.place(), explain(err))
	}
	for _, tip := range []*Commit{theirs, ours} {
		if tip.id() == id {
			return use(tip)
		}
	}
	base, err := fetcher.commit(ctx, id)
	if err != nil {
		return fmt.Errorf("fetch %s, commit %s: %w", r.place(), id, explain(err))
	}
	return use(base)
}

// storedMergeBase returns the merge base if the store has it and the commits that lead to it, or else nil.
func (r *remote) storedMergeBase(theirs, ours *Commit) *Commit {
	known, err := r.store.objects.history(maxHistory, theirs.id(), ours.id())
	if err != nil {
		return nil
	}
	bases, certain := merge.Bases(known, theirs.id(), ours.id())
	if !certain || len(bases) == 0 || !r.store.state.Load().has(bases[0], true) {
		return nil
	}
	base, _ := r.store.objects.commit("", bases[0])
	return base
}

// historyFetcher fetches commit history from a remote into a temporary directory, which its user removes.
type historyFetcher struct {
	*remote
	dir            string
	objects        *objects
	filtered       bool // the last fetch requested commits without files
	filterRejected bool // a filtered fetch failed; do not try another
	havesRejected  bool // a fetch of only the differences failed
}

func (r *remote) newHistoryFetcher() (*historyFetcher, error) {
	if err := r.open(); err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(r.store.dir, historyPrefix)
	if err != nil {
		return nil, fmt.Errorf("store history: %w", err)
	}
	return &historyFetcher{remote: r, dir: dir}, nil
}

func (p *historyFetcher) mergeBase(ctx context.Context, theirs, ours *Commit) (plumbing.Hash, error) {
	attempts := 0
	return findMergeBase(theirs, ours, func() (history, bool, error) {
		depth := fetchDepths[attempts]
		attempts++
		known, err := p.read(ctx, depth, theirs.id(), ours.id())
		return known, attempts == len(fetchDepths) || len(known) == maxHistory, err
	})
}

// read fetches and returns the history of the given commits, up to the given depth.
func (p *historyFetcher) read(ctx context.Context, depth packp.DepthCommits, tips ...plumbing.Hash) (history, error) {
	err := p.receive(ctx, depth, tips...)
	if err != nil && p.filtered && ctx.Err() == nil {
		p.filterRejected = true // a server may advertise filters but reject this one
		err = p.receive(ctx, depth, tips...)
	}
	if err != nil && !p.havesRejected && ctx.Err() == nil {
		p.havesRejected = true
		err = p.receive(ctx, depth, tips...)
	}
	if err != nil {
		return nil, err
	}
	from := make([]merge.ID, len(tips))
	for i, tip := range tips {
		from[i] = tip
	}
	return p.objects.history(maxHistory, from...)
}

// receive fetches a packfile with the history of the given commits. It replaces the previously
// fetched packfile.
func (p *historyFetcher) receive(ctx context.Context, depth packp.DepthCommits, tips ...plumbing.Hash) error {
	conn, adv, err := p.connect(ctx)
	if err != nil {
		return err
	}
	defer conn.close()
	w := wish{depth: depth}
	if p.filtered = !p.filterRejected && servesPartial(adv); p.filtered {
		w.filter = packp.FilterTreeDepth(0)
	}
	for _, tip := range tips {
		w.wants = append(w.wants, asked(adv, tip))
		if !p.filtered && !p.havesRejected && p.store.state.Load().has(tip, false) {
			w.haves = append(w.haves, tip)
		}
	}
	packs := filepath.Join(p.dir, "objects", "pack")
	if err := errors.Join(os.RemoveAll(packs), os.MkdirAll(packs, 0o700)); err != nil {
		return fmt.Errorf("store history: %w", err)
	}
	p.objects = openObjects(openSealed(p.dir, p.store.keyring), storeRemedy)
	p.objects.beside = []*objects{p.store.objects}
	return requestPack(conn, adv, w, func(sent io.Reader) error {
		_, err := receivePack(ctx, p.store.keyring, packs, sent, p.maxPack, p.store.deltaBase)
		return err
	})
}

// commit opens a commit from the fetched history. If the history was fetched without files, it
// first fetches the commit's files.
func (p *historyFetcher) commit(ctx context.Context, id plumbing.Hash) (*Commit, error) {
	if !p.filtered {
		return p.objects.commit("", id)
	}
	conn, adv, err := p.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.close()
	return p.advance(ctx, conn, adv, byItself, id, "", true)
}
