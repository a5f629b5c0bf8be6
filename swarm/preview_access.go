package swarm

// PreviewAccess is what a node needs to admit visitors to a preview without asking for its password. It
// holds no secret, because nodes store their assignment. It is zero for a preview without a login.
type PreviewAccess struct {
	Password Digest      `cbor:"1,keyasint,omitempty"` // secret blob; with Salt, it gives the key of links and sessions
	Salt     string      `cbor:"2,keyasint,omitempty"`
	SignOn   string      `cbor:"3,keyasint,omitempty"` // page of the web UI that issues tickets; empty without single sign-on
	Stacks   []StackName `cbor:"4,keyasint,omitempty"` // of the preview, sorted; their containers need no login

	Users []PreviewUser `cbor:"600,keyasint,omitempty"` // whose sessions from single sign-on are valid
}

// PreviewUser is what a node knows of a user token that can open previews.
type PreviewUser struct {
	Token     string    `cbor:"1,keyasint,omitempty"` // its ID
	Logouts   []Session `cbor:"2,keyasint,omitempty"`
	LoggedOut Session   `cbor:"3,keyasint,omitempty"` // see UserToken.LoggedOut
}
