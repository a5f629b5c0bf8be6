package swarm

import (
	"strings"
	"time"
)

// ClusterGrant is a grant that an admin stored with `gitswarm policy grant`, as opposed to one from
// a manager's configuration file.
type ClusterGrant struct {
	Grant   Grant     `cbor:"1,keyasint,omitzero"`
	By      string    `cbor:"2,keyasint,omitempty"`
	Created time.Time `cbor:"3,keyasint,omitzero"`

	// Undecided marks a grant that the cluster added for what two environments were already sharing. It applies,
	// and status asks an admin to confirm or revoke it.
	Undecided bool `cbor:"600,keyasint,omitempty" json:",omitempty"`
}

// Command returns the shell command that adds the grant.
func (g Grant) Command() string {
	return strings.Join([]string{"gitswarm policy grant", g.Arguments()}, " ")
}

// RevokeCommand returns the shell command that revokes the grant.
func (g Grant) RevokeCommand() string {
	return strings.Join([]string{"gitswarm policy revoke", g.Arguments()}, " ")
}

// Arguments returns the grant as arguments of `policy grant` and `policy revoke`, quoted for a
// POSIX shell.
func (g Grant) Arguments() string {
	words := []string{string(g.Stack), g.Rule}
	if g.Service != "" {
		words[0] += "/" + g.Service
	}
	if strings.HasPrefix(g.Value, "-") {
		words = append(words, "--")
	}
	if g.Value != "" {
		words = append(words, g.Value)
	}
	for i, word := range words {
		if strings.Trim(word, shellSafe) != "" || strings.HasPrefix(word, "=") { // zsh expands =word
			words[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return strings.Join(words, " ")
}

const shellSafe = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./:=@"
