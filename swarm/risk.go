package swarm

// Risk is one reason why a change needs approval. Two risks are the same if all fields but Text are equal.
type Risk struct {
	Code    RiskCode  `cbor:"1,keyasint,omitempty"`
	Stack   StackName `cbor:"2,keyasint,omitempty"`
	Service string    `cbor:"3,keyasint,omitempty"`
	Data    string    `cbor:"4,keyasint,omitempty"` // identifies what is at risk, such as a volume
	Text    string    `cbor:"5,keyasint,omitempty"` // for people; no decision depends on it
}

// RiskCode identifies a kind of risk.
type RiskCode string
