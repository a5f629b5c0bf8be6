package kv

import (
	"slices"
	"strings"
)

// Scope is a part of a keyspace: what a read depends on, or what a write changed.
type Scope struct {
	Key      string
	Prefix   bool // all keys that begin with Key
	Sessions bool // the sessions instead of any key
}

// Overlaps reports whether two scopes have anything in common.
func (s Scope) Overlaps(other Scope) bool {
	if s.Sessions || other.Sessions {
		return s.Sessions == other.Sessions
	}
	return s.Key == other.Key || s.Prefix && strings.HasPrefix(other.Key, s.Key) || other.Prefix && strings.HasPrefix(s.Key, other.Key)
}

// Scope returns what the result of a read depends on.
func (r Request) Scope() Scope {
	return Scope{Key: r.Key, Prefix: r.Method != Get, Sessions: r.Method == ListSessions}
}

// Read executes a Get, List, ListKeys, ListSessions or read-only Txn request without blocking.
//
// The index of the response grows whenever the result changes. For a prefix or a missing key, it
// also grows when any other key is deleted, because deleted keys leave no tombstones.
func (k *Keyspace) Read(r Request) Response {
	response := Response{Index: max(k.DeleteIndex, 1)}
	switch r.Method {
	case Get:
		if entry := k.Get(r.Key); entry != nil {
			response.Index, response.Entries = entry.ModifyIndex, []*Entry{entry}
		}
	case List, ListKeys:
		for entry := range k.Entries(r.Key) {
			response.Index = max(response.Index, entry.ModifyIndex)
			if r.Method == List {
				response.Entries = append(response.Entries, entry)
			} else {
				response.Keys = append(response.Keys, upToSeparator(entry.Key, r.Key, r.Separator))
			}
		}
		response.Keys = slices.Compact(response.Keys)
	case ListSessions:
		response.Index = max(k.SessionIndex, 1)
		for session := range k.sessions.values(r.Session.ID) {
			if (r.Session.ID == "" || session.ID == r.Session.ID) && (r.Session.Node == "" || session.Node == r.Session.Node) {
				response.Sessions = append(response.Sessions, session)
			}
		}
	case Txn:
		response = (&txn{Keyspace: k}).run(r.Ops)
		response.Index = max(k.Index, 1)
	}
	return response
}

// upToSeparator cuts key after the first separator that follows prefix.
func upToSeparator(key, prefix, separator string) string {
	if at := strings.Index(key[len(prefix):], separator); separator != "" && at >= 0 {
		return key[:len(prefix)+at+len(separator)]
	}
	return key
}

// Size returns the approximate size of the response in bytes.
func (r Response) Size() int64 {
	size := int64(len(r.Sessions)+len(r.Instances)) * entryOverhead
	for _, entry := range r.Entries {
		size += entry.Size()
	}
	for _, key := range r.Keys {
		size += int64(len(key))
	}
	return size
}
