package swarm

// Handover is a stack's wait for another one, to or from which a domain, network alias or published port
// moves. It is zero if nothing moves.
type Handover struct {
	Peer   StackName `cbor:"1,keyasint,omitempty"`
	Why    string    `cbor:"2,keyasint,omitempty"` // what moves, and who serves it meanwhile
	Failed bool      `cbor:"3,keyasint,omitempty"` // Peer cannot do its part until someone fixes it
	Ready  bool      `cbor:"4,keyasint,omitempty"` // this stack waits for nothing but the move

	Blocked bool `cbor:"5,keyasint,omitempty"` // Peer waits for an operator or a deployment window
}
