package swarm

// An EnvEntry describes one environment variable of a service whose task spec has a secret part.
// The spec itself hides all values alike.
type EnvEntry struct {
	Value  string `cbor:"1,keyasint,omitempty"` // empty if it is secret
	Secret Digest `cbor:"2,keyasint,omitempty"` // keyed digest of a secret value, to detect changes; not a blob
}
