package store

import "github.com/hashicorp/raft"

// A follower applies an entry once it learns that the entry is committed. hashicorp/raft sends the
// commit index only with the next entry, or after 50 to 100 ms without one (CommitTimeout), and every
// step of a rolling update would wait that long. The leader therefore sends a commit notice: an
// AppendEntries request without entries, which every release understands. If a notice is lost, Raft's
// next request carries the same index.

// commitPoint is a commit index and the term in which it was observed. The log of that term's
// leader therefore holds the committed entries up to index.
type commitPoint struct{ term, index uint64 }

// announceCommit notifies the followers that the entry at index, which this manager appended, is committed.
func (s *Store) announceCommit(index uint64) {
	t, term := s.transport, s.LeaderTerm()
	if t == nil || term == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.committed = commitPoint{max(term, t.committed.term), max(index, t.committed.index)}
	for target := range t.answers {
		t.sendNotice(target)
	}
}

// sendNotice sends the follower a commit notice if it needs one and none is in flight. The caller holds mu.
func (t *transport) sendNotice(target raft.ServerAddress) {
	a := t.answers[target]
	notice, needed := a.nextNotice(t.committed)
	if !needed || t.noticing[target] {
		return
	}
	t.noticing[target] = true
	go func() { // ends with the request, at the latest when the transport closes
		var response raft.AppendEntriesResponse
		err := t.NetworkTransport.AppendEntries(a.id, target, &notice, &response)
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.noticing, target)
		if now := t.answers[target]; err == nil && response.Success && now.term == notice.Term {
			now.notice.LeaderCommitIndex = max(now.notice.LeaderCommitIndex, notice.LeaderCommitIndex)
			t.answers[target] = now
			t.sendNotice(target)
		}
	}()
}

// noteAppended records a request that the follower accepted.
func (a *answer) noteAppended(request *raft.AppendEntriesRequest) {
	notice := *request
	if n := len(request.Entries); n > 0 {
		notice.PrevLogEntry, notice.PrevLogTerm, notice.Entries = request.Entries[n-1].Index, request.Entries[n-1].Term, nil
	}
	if notice.PrevLogEntry >= a.notice.PrevLogEntry { // a heartbeat names no entry
		notice.LeaderCommitIndex = max(min(notice.LeaderCommitIndex, notice.PrevLogEntry), a.notice.LeaderCommitIndex)
		a.notice = notice
	}
}

// nextNotice returns the commit notice that the follower lacks, if any. It covers only entries that the
// follower has acknowledged in the same term: its log may continue with entries that were never committed,
// and hashicorp/raft would apply those.
func (a answer) nextNotice(committed commitPoint) (notice raft.AppendEntriesRequest, needed bool) {
	notice = a.notice
	notice.LeaderCommitIndex = min(committed.index, notice.PrevLogEntry)
	return notice, notice.Term == committed.term && notice.LeaderCommitIndex > a.notice.LeaderCommitIndex
}
