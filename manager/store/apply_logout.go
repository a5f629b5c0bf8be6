package store

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// LogOut ends a session of the web UI.
type LogOut struct {
	Tokens  []string      `cbor:"1,keyasint,omitempty"` // IDs of the user tokens that admit the session
	Session swarm.Session `cbor:"2,keyasint,omitempty"`
}

// maxLogouts bounds what a user can add to a token, and through it to the assignment of every preview.
const maxLogouts = 200

func (ch *change) logOut(l LogOut) error {
	for _, id := range l.Tokens {
		token, known := get[swarm.UserToken](ch.txn, tableTokens, id)
		if !known || token.Ended(l.Session) {
			continue
		}
		token.Logouts = slices.DeleteFunc(append(slices.Clone(token.Logouts), l.Session), func(s swarm.Session) bool {
			return ch.now.Sub(s.Began()) > swarm.SessionAge
		})
		if slices.Sort(token.Logouts); len(token.Logouts) > maxLogouts {
			token.LoggedOut, token.Logouts = token.Logouts[0].Began(), token.Logouts[1:]
		}
		put(ch.txn, tableTokens, token)
	}
	ch.markPreviews()
	return nil
}

// markPreviews marks the stacks of previews as changed, because their assignments list the valid sessions.
func (ch *change) markPreviews() {
	for _, record := range list[swarm.StackRecord](ch.txn, tableStacks, byID) {
		if record.Preview != nil {
			ch.marks.stack(record.Name)
		}
	}
}
