package swarm

import "cmp"

// KVLevel is the first data level that supports the key-value store.
const KVLevel = 20

// Containers with TaskSpec.KV reach the key-value store at KVHost:KVPort. The name resolves to
// KVAddress, which is also where Consul's clients connect by default.
const (
	KVHost    = "consul"
	KVAddress = "127.0.0.1"
	KVPort    = 8500
)

// Grants that open another stack's keyspace. The grant's value is that stack's name.
const (
	GrantKVRead  = "kv-read"
	GrantKVWrite = "kv-write" // includes reads, sessions and locks
)

// Upper bounds of the KVLimits that an admin can set, in bytes.
const (
	MaxKVValueSize = 512 << 10
	MaxKVTotalSize = 256 << 20
)

// KVLimits bound what each stack can use of the key-value store. Zero selects the default.
type KVLimits struct {
	ValueSize int64 `cbor:"1,keyasint,omitempty"` // bytes
	TotalSize int64 `cbor:"2,keyasint,omitempty"` // bytes of keys and values, plus a fixed overhead per key
	WriteRate int   `cbor:"3,keyasint,omitempty"` // writes per second; a large value counts as several
	Sessions  int   `cbor:"4,keyasint,omitempty"`
	Watches   int   `cbor:"5,keyasint,omitempty"` // concurrent blocking queries
}

// WithDefaults returns the limits that are in effect.
func (l KVLimits) WithDefaults() KVLimits {
	return KVLimits{
		ValueSize: cmp.Or(l.ValueSize, MaxKVValueSize),
		TotalSize: cmp.Or(l.TotalSize, 16<<20),
		WriteRate: cmp.Or(l.WriteRate, 100),
		Sessions:  cmp.Or(l.Sessions, 1000),
		Watches:   cmp.Or(l.Watches, 1000),
	}
}

// Hosts returns the additional lines of the container's /etc/hosts.
func (t TaskSpec) Hosts() []Host {
	if !t.KV {
		return t.ExtraHosts
	}
	return append([]Host{{Name: KVHost, Address: KVAddress}}, t.ExtraHosts...)
}
