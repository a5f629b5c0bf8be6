package swarm

// APISettings configure the remote API and web UI of all managers. A manager's own configuration
// takes precedence over Listen and the login proxy.
type APISettings struct {
	Listen string `cbor:"1,keyasint,omitempty"` // host:port; empty opens no port
	Domain string `cbor:"2,keyasint,omitempty"` // served by the reverse proxy; lower-case ASCII

	LoginHeader  string   `cbor:"3,keyasint,omitempty"` // in which an authenticating proxy names the user
	LoginProxies []string `cbor:"4,keyasint,omitempty"` // CIDRs that may set LoginHeader
}

// APIStatus is what a manager reports about the port of its remote API.
type APIStatus struct {
	Listen string `cbor:"1,keyasint,omitempty"` // host:port
	Local  bool   `cbor:"2,keyasint,omitempty"` // Listen is from the manager's own configuration
	Error  string `cbor:"3,keyasint,omitempty"` // why it cannot listen
}

// APIRoute tells a node's reverse proxy to forward a domain to the managers.
type APIRoute struct {
	Domain   string   `cbor:"1,keyasint,omitempty"`
	Managers []string `cbor:"2,keyasint,omitempty"` // host:port, sorted
	Roots    []byte   `cbor:"3,keyasint,omitempty"` // PEM: verifies the managers' certificates
}
