package offsite

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"strings"

	"filippo.io/age"

	"github.com/gitswarm/gitswarm/swarm"
)

var errNoIdentity = errors.New("the target was opened without its backup key")

// NewIdentity generates an age secret key.
func NewIdentity() (string, error) {
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		return "", err
	}
	return identity.String(), nil
}

// parseIdentity parses a key file in the format of age-keygen. Errors never quote the text.
func parseIdentity(text string) (*age.X25519Identity, error) {
	if all, err := age.ParseIdentities(strings.NewReader(strings.TrimSpace(text))); err == nil && len(all) == 1 {
		if identity, ok := all[0].(*age.X25519Identity); ok {
			return identity, nil
		}
	}
	return nil, errors.New("invalid backup key: expected exactly one line that starts with AGE-SECRET-KEY-1 and has a valid checksum; check the key for typing errors")
}

// Identity returns the age secret key, or "" if the target was opened without it.
func (t *Target) Identity() string {
	if t.identity == nil {
		return ""
	}
	return t.identity.String()
}

// RepositoryPassword derives the password of a volume's restic repository. A node that knows it
// learns nothing about the backup key or other volumes' passwords. The derivation is part of the
// storage format.
func (t *Target) RepositoryPassword(volume swarm.VolumeID) (string, error) {
	if t.identity == nil {
		return "", errNoIdentity
	}
	mac := hmac.New(sha256.New, []byte(t.identity.String()))
	mac.Write([]byte("gitswarm restic repository " + volume))
	return hex.EncodeToString(mac.Sum(nil)), nil
}
