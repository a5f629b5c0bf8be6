package volumesync

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// state is stored next to each copy. A copy without one is not usable.
type state struct {
	// Promoted is stored before the tree is renamed, and takes effect when the tree is gone.
	swarm.StandbyInfo
	Version string // random; names the source's index for this copy
	Empty   bool   // the volume had never been created
}

func (st state) usable() bool { return !st.Taken.IsZero() && !st.Promoted }

func (s *Store) statePath(id swarm.VolumeID) string {
	return filepath.Join(s.copyDir(id), "state.json")
}

// readState returns the state of a copy, without regard to journals.
func (s *Store) readState(id swarm.VolumeID) (state, error) {
	var st state
	data, err := os.ReadFile(s.statePath(id))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return state{}, err
	}
	damaged := json.Unmarshal(data, &st) != nil
	if hasTree := exists(s.treeDir(id)); damaged || !hasTree && !st.Promoted {
		st = state{}
	} else if hasTree {
		st.Promoted = false
	}
	st.Volume = id
	return st, nil
}

// Inspect describes the copies of the given volumes, or all copies if none is given. It does not
// wait for a running sync.
func (s *Store) Inspect(volumes []swarm.VolumeID) ([]swarm.StandbyInfo, error) {
	journals, err := s.committedJournals() // first, because a journal is removed after its states are stored
	if err != nil {
		return nil, err
	}
	states := make(map[swarm.VolumeID]state)
	for _, id := range volumesIn(s.dir) {
		if states[id], err = s.readState(id); err != nil {
			return nil, err
		}
	}
	for _, j := range journals {
		for _, st := range j.States {
			states[st.Volume] = st
		}
	}
	var copies []swarm.StandbyInfo
	for _, id := range slices.Sorted(maps.Keys(states)) {
		if len(volumes) == 0 || slices.Contains(volumes, id) {
			copies = append(copies, states[id].StandbyInfo)
		}
	}
	return copies, nil
}

// Read calls read with the directory of a usable copy. A sync that begins meanwhile cancels the context.
func (s *Store) Read(ctx context.Context, id swarm.VolumeID, read func(ctx context.Context, dir string) error) error {
	volumes := []swarm.VolumeID{id}
	ctx, release, err := s.claim(ctx, volumes, s.copyDir)
	if err != nil {
		return err
	}
	defer release()
	if err := s.finishJournals(ctx, volumes, new(Progress)); err != nil {
		return err
	}
	st, err := s.readState(id)
	if err != nil {
		return err
	}
	if !st.usable() {
		return fmt.Errorf("%w of volume %s", ErrNoCopy, id.Shown())
	}
	return read(ctx, s.treeDir(id))
}

// Promote turns copies into volumes. It returns ErrNoCopy and changes nothing unless all copies are
// usable and at least as recent as notBefore. It is idempotent.
func (s *Store) Promote(ctx context.Context, volumes []swarm.VolumeID, notBefore time.Time) ([]swarm.StandbyInfo, error) {
	ctx, release, err := s.claim(ctx, volumes, s.copyDir)
	if err != nil {
		return nil, err
	}
	defer release()
	if err := s.finishJournals(ctx, volumes, new(Progress)); err != nil {
		return nil, err
	}
	states := make([]state, len(volumes))
	for i, id := range volumes {
		if states[i], err = s.promotable(id, notBefore); err != nil {
			return nil, err
		}
	}
	var copies []swarm.StandbyInfo
	for _, st := range states {
		if !st.Promoted {
			st.Promoted = true
			if err := writeJSON(s.statePath(st.Volume), st); err != nil {
				return nil, err
			}
			if err := s.volumes.ReplaceVolume(ctx, st.Volume, s.treeDir(st.Volume)); err != nil {
				return nil, err
			}
		}
		copies = append(copies, st.StandbyInfo)
	}
	return copies, nil
}

func (s *Store) promotable(id swarm.VolumeID, notBefore time.Time) (state, error) {
	st, err := s.readState(id)
	volume, _ := s.volumes.VolumePath(id) // claim has checked the ID
	switch {
	case err != nil:
		return st, err
	case st.Taken.IsZero(), st.Promoted && !exists(volume):
		return st, fmt.Errorf("%w of volume %s", ErrNoCopy, id.Shown())
	case st.Taken.Before(notBefore):
		return st, fmt.Errorf("%w of volume %s: the copy is %s older than expected",
			ErrNoCopy, id.Shown(), notBefore.Sub(st.Taken).Round(time.Second))
	}
	return st, nil
}

// Remove deletes copies. With retire, usable copies are passed to Volumes.RetireCopy instead. It is
// idempotent.
func (s *Store) Remove(ctx context.Context, volumes []swarm.VolumeID, retire bool) error {
	ctx, release, err := s.claim(ctx, volumes, s.copyDir)
	if err != nil {
		return err
	}
	defer release()
	if err := s.finishJournals(ctx, volumes, new(Progress)); err != nil {
		if retire || ctx.Err() != nil {
			return err
		}
		if err := s.withJournals(volumes, s.invalidate); err != nil { // a full disk must not prevent freeing space
			return err
		}
	}
	for _, id := range volumes {
		if err := s.removeCopy(id, retire); err != nil {
			return fmt.Errorf("remove the copy of volume %s: %w", id.Shown(), err)
		}
	}
	return nil
}

func (s *Store) removeCopy(id swarm.VolumeID, retire bool) error {
	if retire {
		st, err := s.readState(id)
		if err == nil && st.usable() {
			_ = os.Chtimes(s.treeDir(id), time.Time{}, st.Taken) // otherwise the copy merely looks older
			err = s.volumes.RetireCopy(id, s.treeDir(id))
		}
		if err != nil {
			return err
		}
	}
	if err := removeDurably(s.statePath(id)); err != nil {
		return err
	}
	return os.RemoveAll(s.copyDir(id))
}
