package store

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

func TestFollowersApplyACommandWithoutWaitingForATimer(t *testing.T) {
	for _, n := range []int{3, 5} {
		inCluster(t, n, func(t *testing.T, m *managers) {
			m.propose(0, putSource("main"))
			for round := range 20 {
				if round == 10 {
					m.stop(m.leader())
					m.agree()
				}
				leader := m.stores[m.leader()]
				index, err := leader.Propose(t.Context(), accept(fmt.Sprint("stack", round), "v1"))
				if err != nil {
					t.Fatal(err)
				}
				synctest.Wait() // the clock stands still
				for i, s := range m.stores {
					if s != nil && s.View().Index() < index {
						t.Fatalf("m%d of %d has applied entry %d, want %d", i, n, s.View().Index(), index)
					}
				}
			}
		})
	}
}

func TestACommitNoticeCoversOnlyWhatTheFollowerAcknowledgedInThatTerm(t *testing.T) {
	var a answer
	if notice, needed := a.nextNotice(commitPoint{term: 3, index: 9}); needed {
		t.Errorf("a follower that has acknowledged nothing gets %+v", notice)
	}
	a.noteAppended(&raft.AppendEntriesRequest{
		Term: 3, PrevLogEntry: 5, PrevLogTerm: 1, LeaderCommitIndex: 5, Entries: []*raft.Log{{Index: 6, Term: 2}, {Index: 7, Term: 3}},
	})
	a.noteAppended(&raft.AppendEntriesRequest{Term: 3}) // a heartbeat
	for committed, want := range map[commitPoint]uint64{
		{term: 3, index: 5}: 0, // it knows that
		{term: 3, index: 6}: 6,
		{term: 3, index: 9}: 7,
		{term: 5, index: 9}: 0, // another leader may have replaced entries 6 and 7
	} {
		notice, needed := a.nextNotice(committed)
		if needed != (want > 0) || needed && notice.LeaderCommitIndex != want {
			t.Errorf("%+v: got commit index %d (needed: %t), want %d", committed, notice.LeaderCommitIndex, needed, want)
		}
		if notice.PrevLogEntry != 7 || notice.PrevLogTerm != 3 || len(notice.Entries) > 0 {
			t.Errorf("%+v: got %+v, want no entries after entry 7 of term 3", committed, notice)
		}
	}
}
