package store

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

const (
	messageTimeout = 3 * time.Second // for an answer of another manager; longer for snapshots, by their size
	pooledStreams  = 3               // connections to each manager that wait to be used again
	oneAtATime     = 1               // messages with entries under way to one manager: see below
	reachableFor   = time.Second     // since the last answer; heartbeats go out every 70 to 140 ms
)

// With more than one message under way, raft 1.8.0 pipelines them, and hangs
// when the other manager refuses one because its disk failed: that manager then
// gets heartbeats and never an entry again, and Close of this one never ends.
// https://github.com/hashicorp/raft/issues/612

// transport is raft's way to other managers. It remembers what they answered
// last.
type transport struct {
	*raft.NetworkTransport
	streams *streams
	relayed chan raft.RPC

	mu        sync.Mutex
	answers   map[raft.ServerAddress]answer
	committed commitPoint                 // the newest that followers are to be told of
	noticing  map[raft.ServerAddress]bool // followers with a commit notice in flight

	requests atomic.Uint64 // numbers the AppendEntries requests in the order in which they are sent
}

// answer is what another manager said last.
type answer struct {
	at   time.Time
	term uint64 // of this manager's, in which it asked
	has  uint64 // up to here the other's log is this one's

	request uint64 // number of the newest request of that term that the other accepted as its leader's

	id     raft.ServerID
	notice raft.AppendEntriesRequest // without entries: the other's last acknowledged entry, and the commit index that it knows
}

func newTransport(peers Peers, address, incarnation string, logger hclog.Logger) *transport {
	s := newStreams(peers, address, incarnation)
	return &transport{
		NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream: s, MaxPool: pooledStreams, Timeout: messageTimeout, Logger: logger, MaxRPCsInFlight: oneAtATime,
		}),
		streams:  s,
		relayed:  make(chan raft.RPC),
		answers:  map[raft.ServerAddress]answer{},
		noticing: map[raft.ServerAddress]bool{},
	}
}

// AppendEntries implements raft.Transport; heartbeats come this way.
func (t *transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) error {
	number := t.requests.Add(1)
	if err := t.NetworkTransport.AppendEntries(id, target, request, response); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.answers[target]
	if a.term != request.Term {
		a = answer{term: request.Term} // entries may have been taken back since
	}
	a.id, a.at = id, time.Now()
	if response.Term <= request.Term {
		a.request = max(a.request, number)
	}
	if response.Success {
		a.has = max(a.has, request.PrevLogEntry+uint64(len(request.Entries))) // a heartbeat has neither
		a.noteAppended(request)
	}
	t.answers[target] = a
	if response.Success && len(request.Entries) > 0 { // a quorum may have committed them without this follower
		t.sendNotice(target)
	}
	return nil
}

// answered returns the last answer of that manager and whether it is recent.
func (t *transport) answered(target raft.ServerAddress) (answer, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a, ok := t.answers[target]
	return a, ok && time.Since(a.at) < reachableFor
}

// forget drops the answers of managers that are no members any more.
func (t *transport) forget(members []raft.Server) {
	t.mu.Lock()
	defer t.mu.Unlock()
	kept := map[raft.ServerAddress]answer{}
	for _, m := range members {
		if a, ok := t.answers[m.Address]; ok {
			kept[m.Address] = a
		}
	}
	t.answers = kept
}
