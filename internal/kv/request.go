package kv

import (
	"context"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/gitswarm/gitswarm/swarm"
)

// Bounds of a request. Except for MaxKeySize and maxNameSize, they are Consul's.
const (
	MaxKeySize   = 2048 // bytes
	MaxOps       = 128
	MinTTL       = 10 * time.Second
	MaxTTL       = 24 * time.Hour
	MaxLockDelay = time.Minute
	MaxWait      = 10 * time.Minute
	maxNameSize  = 512
)

// Backend executes requests. A request that fails as a whole returns an *Error or the context's error.
type Backend interface {
	Do(ctx context.Context, r Request) (Response, error)
}

// Method is the kind of a Request.
type Method int

// The methods, with the fields of Request that they read and the fields of Response that they set.
const (
	Status         Method = iota + 1 // sets Cluster
	Get                              // Key; sets Entries
	List                             // Key is a prefix; sets Entries
	ListKeys                         // Key is a prefix, Separator; sets Keys
	Txn                              // Ops; sets Entries or Failed
	CreateSession                    // Session; sets Sessions
	DestroySession                   // Session.ID
	RenewSession                     // Session.ID; sets Sessions
	ListSessions                     // those that match Session.ID and Session.Node, if set; sets Sessions
	Catalog                          // Key is a service's name, or empty for all; sets Instances
	Self                             // sets Instances to the caller
)

// Consistency is the consistency mode of a read.
type Consistency int

// The consistency modes, as in Consul.
const (
	Default    Consistency = iota // from the leader; stale only if it has just been deposed
	Consistent                    // linearizable
	Stale                         // from any manager, even without a quorum
)

// Request is a call to the store.
type Request struct {
	Method   Method          `cbor:"1,keyasint,omitempty"`
	Task     swarm.TaskID    `cbor:"2,keyasint,omitempty"` // the caller; empty for an operator
	Keyspace swarm.StackName `cbor:"3,keyasint,omitempty"` // empty means the caller's own

	Key       string  `cbor:"4,keyasint,omitempty"`
	Separator string  `cbor:"5,keyasint,omitempty"`
	Ops       []Op    `cbor:"6,keyasint,omitempty"`
	Session   Session `cbor:"7,keyasint,omitzero"`

	Consistency Consistency `cbor:"8,keyasint,omitempty"`

	// If Index is set, a read is a blocking query: it waits up to Wait for a result with a greater index.
	Index uint64        `cbor:"9,keyasint,omitempty"`
	Wait  time.Duration `cbor:"10,keyasint,omitempty"`
}

// Response is the result of a Request.
type Response struct {
	Index     uint64     `cbor:"1,keyasint,omitempty"` // of a read, for the next blocking query; at least 1
	Entries   []*Entry   `cbor:"2,keyasint,omitempty"`
	Keys      []string   `cbor:"3,keyasint,omitempty"`
	Sessions  []*Session `cbor:"4,keyasint,omitempty"`
	Failed    []*Error   `cbor:"5,keyasint,omitempty"` // the operations that rolled a transaction back
	Instances []Instance `cbor:"6,keyasint,omitempty"`
	Cluster   *Cluster   `cbor:"7,keyasint,omitempty"`

	// Of a stale read: how long ago the manager heard from a leader, and whether it knows none.
	LastContact time.Duration `cbor:"8,keyasint,omitempty"`
	NoLeader    bool          `cbor:"9,keyasint,omitempty"`

	omitted int // keys that a read visited but did not return
}

// Cluster is what one manager knows about the others.
type Cluster struct {
	Leads  bool     `cbor:"1,keyasint,omitempty"` // this manager is the leader
	Leader string   `cbor:"2,keyasint,omitempty"` // host:port; empty if there is none
	Peers  []string `cbor:"3,keyasint,omitempty"`
}

// Instance is a running replica, as the catalog shows it.
type Instance struct {
	Service     string       `cbor:"1,keyasint,omitempty"` // "web", or "shop_web" for another stack's service
	Task        swarm.TaskID `cbor:"2,keyasint,omitempty"`
	Address     string       `cbor:"3,keyasint,omitempty"`
	Port        uint16       `cbor:"4,keyasint,omitempty"`
	Healthy     bool         `cbor:"6,keyasint,omitempty"`
	NodeID      swarm.NodeID `cbor:"7,keyasint,omitempty"`
	Node        string       `cbor:"8,keyasint,omitempty"`
	NodeAddress string       `cbor:"9,keyasint,omitempty"`
}

// Writes reports whether the request changes the state, and therefore must not be repeated if its
// outcome is unknown.
func (r Request) Writes() bool {
	return r.Method == CreateSession || r.Method == DestroySession ||
		r.Method == Txn && slices.ContainsFunc(r.Ops, func(op Op) bool { return op.Verb.writes() })
}

// AnyManager reports whether a follower can serve the request.
func (r Request) AnyManager() bool {
	return r.Method == Status || r.Consistency == Stale && r.Method != RenewSession && !r.Writes()
}

// Validate rejects a request that no keyspace could accept. Only a valid request can be encoded.
func (r Request) Validate() error {
	for _, name := range []string{string(r.Keyspace), r.Separator, r.Session.ID, r.Session.Name, r.Session.Node} {
		if !isText(name, maxNameSize) {
			return Errorf(Invalid, "invalid name %.60q: must be UTF-8 text of at most %d bytes", name, maxNameSize)
		}
	}
	if len(r.Ops) > MaxOps {
		return Errorf(TooLarge, "Transaction contains too many operations (%d > %d)", len(r.Ops), MaxOps)
	}
	size := 0
	for _, op := range r.Ops {
		if err := op.validate(); err != nil {
			return err
		}
		if size += len(op.Value); size > swarm.MaxKVValueSize {
			return Errorf(TooLarge, "the request is too large: its values exceed the limit of %d bytes", swarm.MaxKVValueSize) // Terraform matches "too large"
		}
	}
	if ttl := r.Session.TTL; ttl != 0 && (ttl < MinTTL || ttl > MaxTTL) {
		return Errorf(InvalidSession, "Invalid Session TTL '%s', must be between %s and %s", ttl, MinTTL, MaxTTL) // Patroni matches the prefix
	}
	return validateKey(r.Key)
}

func validateKey(key string) error {
	if !isText(key, MaxKeySize) {
		return Errorf(Invalid, "invalid key %.60q: must be UTF-8 text of at most %d bytes, without NUL", key, MaxKeySize)
	}
	return nil
}

func isText(s string, maxSize int) bool {
	return len(s) <= maxSize && utf8.ValidString(s) && !strings.Contains(s, "\x00")
}
