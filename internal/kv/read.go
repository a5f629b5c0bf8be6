package kv

import "strings"

// omittedKeySize is the size of a response that takes about as much work as visiting one key.
const omittedKeySize = 8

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
// also grows when a tombstone is evicted.
func (k *Keyspace) Read(r Request) Response {
	response := Response{Index: max(k.deleteIndex(r.Scope()), 1)}
	switch r.Method {
	case Get:
		if entry := k.Get(r.Key); entry != nil {
			response.Index, response.Entries = entry.ModifyIndex, []*Entry{entry}
		}
	case List, ListKeys:
		for entry := range k.Entries(r.Key) {
			response.Index = max(response.Index, entry.ModifyIndex)
			switch key := upToSeparator(entry.Key, r.Key, r.Separator); {
			case r.Method == List:
				response.Entries = append(response.Entries, entry)
			case len(response.Keys) > 0 && response.Keys[len(response.Keys)-1] == key:
				response.omitted++
			default:
				response.Keys = append(response.Keys, key)
			}
		}
	case ListSessions:
		response.Index = max(k.SessionIndex, 1)
		for session := range k.sessions.values(r.Session.ID) {
			if (r.Session.ID == "" || session.ID == r.Session.ID) && (r.Session.Node == "" || session.Node == r.Session.Node) {
				response.Sessions = append(response.Sessions, session)
			}
		}
	case Txn:
		t := &txn{Keyspace: k}
		response = t.run(r.Ops)
		response.Index, response.omitted = max(k.Index, 1), len(t.results)-len(response.Entries)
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

// Estimate returns about how many keys a transaction would visit under prefixes, and how many bytes
// it would read. To bound its own work, it skips further prefixes once it has visited as many keys
// as there are. A transaction's result is limited in a similar way.
func (k *Keyspace) Estimate(ops []Op) (visited int, read int64) {
	for _, op := range ops {
		if entry := k.Get(op.Key); entry != nil && (op.Verb == OpGet || op.Verb == OpGetOrEmpty) {
			read += entry.Size()
		}
		if !op.Verb.OnPrefix() || visited >= k.KeyCount() {
			continue
		}
		for entry := range k.Entries(op.Key) {
			if visited++; op.Verb == OpGetTree {
				read += entry.Size()
			}
		}
	}
	return visited, read
}

// Size returns the approximate size of the response in bytes, plus a charge for the keys that the
// read visited but did not return.
func (r Response) Size() int64 {
	size := int64(len(r.Sessions)+len(r.Instances))*entryOverhead + int64(r.omitted)*omittedKeySize
	for _, entry := range r.Entries {
		size += entry.Size()
	}
	for _, key := range r.Keys {
		size += int64(len(key))
	}
	return size
}
