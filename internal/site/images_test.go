package site

import (
	"context"
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
	"github.com/gitswarm/gitswarm/swarm"
)

// imageSet is an Images that records what it is asked.
type imageSet struct {
	blobs, kept  []swarm.Digest
	err          error
	statesBefore int // on the target during the last upload
}

func (s *imageSet) Upload(ctx context.Context, _ string, target *offsite.Target) ([]swarm.Digest, error) {
	if len(s.blobs) == 0 {
		return nil, nil
	}
	states, err := List(ctx, target)
	s.statesBefore = len(states)
	return s.blobs, errors.Join(err, s.err)
}

func (s *imageSet) Prune(_ context.Context, _ *offsite.Target, needed map[swarm.Digest]bool) error {
	s.kept = slices.Sorted(maps.Keys(needed))
	return nil
}

func testImageLists(t *testing.T, server *seaweed.Server) {
	m := newManager(t, server.Access("lists"))
	target, err := m.open(t.Context(), "s3")
	must(t, err)
	defer target.Close()
	keeps := func(want ...swarm.Digest) {
		t.Helper()
		if must(t, m.pruneImages(t.Context(), target)); !slices.Equal(m.images.kept, want) {
			t.Errorf("kept %v, want %v", m.images.kept, want)
		}
	}
	m.images.blobs = []swarm.Digest{"base", "v1"}
	first := m.save(t)
	if m.images.statesBefore != 0 {
		t.Error("the state was stored before its images")
	}
	m.images.blobs, m.images.err = []swarm.Digest{"base", "v2"}, errors.New("lost")
	if err := m.backUp(t.Context(), "s3"); err == nil || m.Store.View().StateBackup("s3").Object == first {
		t.Errorf("a lost image must be reported, and must not prevent the state: %v", err)
	}
	keeps("base", "v1", "v2")
	must(t, target.Delete(t.Context(), first))
	keeps("base", "v2")
	if lists, err := target.List(t.Context(), imageListDir); len(lists) != 1 {
		t.Errorf("lists: %v, %v", lists, err)
	}
}
