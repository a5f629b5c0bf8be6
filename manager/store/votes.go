package store

import (
	"slices"

	"github.com/hashicorp/raft"
)

// Consumer implements raft.Transport. Requests arrive through relayRequests.
func (t *transport) Consumer() <-chan raft.RPC { return t.relayed }

// relayRequests passes other managers' requests to Raft until the store closes.
func (s *Store) relayRequests() {
	for {
		select {
		case rpc := <-s.transport.NetworkTransport.Consumer():
			switch request := rpc.Command.(type) {
			case *raft.RequestPreVoteRequest:
				request.ID = knownVoterID(s.servers(), request.ID)
			case *raft.RequestVoteRequest:
				request.ID = knownVoterID(s.servers(), request.ID)
			}
			select {
			case s.transport.relayed <- rpc:
			case <-s.closed:
				return
			}
		case <-s.closed:
			return
		}
	}
}

// knownVoterID returns an ID for a candidate that passes hashicorp/raft's membership check.
//
// The library rejects a candidate that the local member list lacks as a voter. A manager that has missed
// a promotion would then block the only election that can succeed, so Raft requires it to vote
// (Ongaro's dissertation, section 4.1). The library uses the ID for this check alone, and records the
// vote by address. A removed manager still fails the pre-vote, because its log is behind.
func knownVoterID(servers []raft.Server, candidate []byte) []byte {
	i := slices.IndexFunc(servers, func(server raft.Server) bool { return server.Suffrage == raft.Voter })
	if i < 0 {
		return candidate // the library does not check against an empty list
	}
	return []byte(servers[i].ID)
}
