package store

import "context"

// Raft takes snapshots by the number of entries, but one write to the key-value store can be as
// large as thousands of other entries. The log is therefore also compacted by size.
const (
	maxKVLogBytes    = 64 << 20
	trailingLargeLog = 32 // entries kept behind such a snapshot
)

// compactLargeLog starts a snapshot if the key-value store has added too much to the log. Only
// watchLeader calls it, because changes to Raft's configuration must not overlap.
func (s *Store) compactLargeLog() {
	if s.compacting.Load() {
		return
	}
	conf, trailing := s.raft.ReloadableConfig(), s.trailingLogs
	due := s.machine.kvBytes.Load() >= maxKVLogBytes
	if due {
		trailing = min(trailing, trailingLargeLog)
	}
	if conf.TrailingLogs != trailing {
		conf.TrailingLogs = trailing
		_ = s.raft.ReloadConfig(conf) // any number is valid
	}
	if !due {
		return
	}
	s.compacting.Store(true)
	s.machine.kvBytes.Store(0)
	s.watching.Go(func() {
		defer s.compacting.Store(false)
		_ = s.await(context.Background(), s.Snapshot) // Raft logs a failure
	})
}
