package swarm

import "time"

// FoundRoute describes how a node would route a GET request for a URL.
type FoundRoute struct {
	Node     NodeID         `cbor:"1,keyasint,omitempty"`
	Silent   string         `cbor:"2,keyasint,omitempty"` // why the node does not accept such requests; empty if it does
	Service  ServiceID      `cbor:"3,keyasint,omitempty"` // empty if no route matches
	Route    string         `cbor:"4,keyasint,omitempty"`
	Closed   string         `cbor:"5,keyasint,omitempty"` // why the route rejects all requests
	Scheme   string         `cbor:"6,keyasint,omitempty"` // if Service is empty: another scheme for which the URL has a route
	To       string         `cbor:"7,keyasint,omitempty"` // redirect target; the request then reaches no replica
	Replicas []FoundReplica `cbor:"8,keyasint,omitempty"`
	Expires  time.Time      `cbor:"9,keyasint,omitzero"` // expiry of the certificate for the URL's host; zero if there is none

	Maintenance bool `cbor:"10,keyasint,omitempty"` // the route is in maintenance mode
}

// FoundReplica is an upstream of a FoundRoute.
type FoundReplica struct {
	Task    TaskID `cbor:"1,keyasint,omitempty"`
	Trouble string `cbor:"2,keyasint,omitempty"` // why the replica currently receives no requests
}
