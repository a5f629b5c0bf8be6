package access

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"strings"
)

// A user token has the format GSUSR-1-<base32 ID>-<base32 secret>.
const (
	tokenPrefix  = "GSUSR-1-"
	idBytes      = 5
	secretBytes  = 32
	idLength     = 8
	secretLength = 52
)

// tokenEncoding returns the lowercase, unpadded base32 encoding used in tokens.
func tokenEncoding() *base32.Encoding {
	return base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)
}

// ErrToken is returned for a malformed user token.
var ErrToken = errors.New("malformed user token: copy the whole token as printed by `gitswarm user add`")

// ParseToken returns the ID of a user token and the SHA-256 hash of its secret. The error never
// includes the input.
func ParseToken(text string) (id string, hash [sha256.Size]byte, err error) {
	rest, ok := strings.CutPrefix(text, tokenPrefix)
	if !ok || len(rest) != idLength+1+secretLength || rest[idLength] != '-' {
		return "", hash, ErrToken
	}
	id = rest[:idLength]
	if _, err := tokenEncoding().DecodeString(id); err != nil {
		return "", hash, ErrToken
	}
	secret, err := tokenEncoding().DecodeString(rest[idLength+1:])
	if err != nil || len(secret) != secretBytes {
		return "", hash, ErrToken
	}
	return id, sha256.Sum256(secret), nil
}

// NewToken generates a user token and returns its text, its ID and the hash of its secret.
func NewToken() (text, id string, hash []byte) {
	var public [idBytes]byte
	var secret [secretBytes]byte
	_, _ = rand.Read(public[:]) // never returns an error; crypto/rand crashes the program instead
	_, _ = rand.Read(secret[:])
	id = tokenEncoding().EncodeToString(public[:])
	sum := sha256.Sum256(secret[:])
	return tokenPrefix + id + "-" + tokenEncoding().EncodeToString(secret[:]), id, sum[:]
}
