package store

import (
	"errors"
	"io/fs"
	"time"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// segments also opens sealed segments that have no index. Releases up to 0.4.0 left one whenever a
// manager truncated the end of its log (https://github.com/hashicorp/raft-wal/issues/31), and
// finishRotation does too.
type segments struct{ *segment.Filer }

// Open implements types.SegmentFiler.
func (s segments) Open(info types.SegmentInfo) (types.SegmentReader, error) {
	if info.IndexStart == 0 {
		return s.RecoverTail(info) // finds the entries by reading them
	}
	return s.Filer.Open(info)
}

// finishRotation starts a new segment if the last one is sealed in its file, but not in the metadata.
// raft-wal seals a full or truncated segment in that order. After a crash in between, it would open
// the log and then refuse every append.
func (s segments) finishRotation(dir string, meta types.MetaStore) error {
	state, err := meta.Load(dir)
	if err != nil || len(state.Segments) == 0 {
		return err
	}
	tail := state.Segments[len(state.Segments)-1]
	file, err := s.RecoverTail(tail)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // raft-wal creates it
	}
	if err != nil {
		return err
	}
	defer file.Close()
	if sealed, _, err := file.Sealed(); err != nil || !sealed {
		return err
	}

	now, next := time.Now(), tail
	next.ID, next.CreateTime = state.NextSegmentID, now
	state.NextSegmentID++
	state.Segments = state.Segments[:len(state.Segments)-1]
	if last := file.LastIndex(); last > 0 { // otherwise, its only write was torn
		tail.SealTime, tail.MaxIndex = now, last // IndexStart stays 0, because the index may be torn
		next.BaseIndex, next.MinIndex = last+1, last+1
		state.Segments = append(state.Segments, tail)
	}
	state.Segments = append(state.Segments, next)
	return meta.CommitState(state)
}
