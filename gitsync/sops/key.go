package sops

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"

	"filippo.io/age"
)

// Key is an age key pair. Only the public key is shown when a Key is printed or logged.
type Key struct{ identity *age.X25519Identity }

// NewKey generates a key pair.
func NewKey() (Key, error) {
	identity, err := age.GenerateX25519Identity()
	return Key{identity}, err
}

// ParseKey parses a private key in the format returned by Secret.
func ParseKey(secret string) (Key, error) {
	identity, err := age.ParseX25519Identity(secret)
	if err != nil {
		return Key{}, errors.New("parse age key: malformed key") // the parser's error may quote the key
	}
	return Key{identity}, nil
}

// Recipient returns the public key ("age1…") that files are encrypted to.
func (k Key) Recipient() string { return k.identity.Recipient().String() }

// Secret returns the private key in age's text format.
func (k Key) Secret() string { return k.identity.String() }

// String implements fmt.Stringer.
func (k Key) String() string {
	if k.identity == nil {
		return "no key"
	}
	return k.Recipient()
}

// GoString implements fmt.GoStringer.
func (k Key) GoString() string { return k.String() }

// LogValue implements slog.LogValuer.
func (k Key) LogValue() slog.Value { return slog.StringValue(k.String()) }

// decryptAge decrypts a file that was encrypted directly with age. Such a file does not identify
// its recipients, so each key is tried in turn.
func decryptAge(data []byte, keys []Key) (Opened, error) {
	for _, key := range keys {
		plaintext, err := ageDecrypt(data, key)
		if _, noMatch := errors.AsType[*age.NoIdentityMatchError](err); noMatch {
			continue
		}
		if err != nil {
			return Opened{}, errors.New("is encrypted by age, but is corrupt; encrypt it again")
		}
		return Opened{Data: plaintext, Key: key.Recipient()}, nil
	}
	if len(keys) == 0 {
		return Opened{}, errNoKey
	}
	return Opened{}, notRecipientError{errors.New("is encrypted by age, but not for the cluster; run `gitswarm secret encrypt FILE --replace`")}
}

// ageDecrypt decrypts age ciphertext in binary or ASCII-armored form.
func ageDecrypt(data []byte, key Key) ([]byte, error) {
	decrypted, err := age.Decrypt(ageReader(data), key.identity)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(decrypted)
}

var errNoKey = errors.New("is encrypted, and no key is available to decrypt it")

// dataKey decrypts the data key, which encrypts all values of a sops file. The metadata holds one
// encrypted copy of it per recipient.
func (m metadata) dataKey(keys []Key) (data []byte, recipient string, err error) {
	for _, key := range keys {
		for _, encrypted := range m.age {
			if encrypted.recipient != key.Recipient() {
				continue
			}
			data, err := ageDecrypt([]byte(encrypted.enc), key)
			if err != nil || len(data) != 32 {
				return nil, "", fmt.Errorf("is encrypted by sops, but its data key for %s is corrupt; run `sops updatekeys` on the file", key.Recipient())
			}
			return data, key.Recipient(), nil
		}
	}
	return nil, "", m.noMatchingKeyError(keys)
}

// noMatchingKeyError returns the error for a file that none of the keys can decrypt. The error
// explains how to add the cluster as a recipient.
func (m metadata) noMatchingKeyError(keys []Key) error {
	if len(keys) == 0 {
		return errNoKey
	}
	const remedy = "add the output of `gitswarm secret recipient` to .sops.yaml, and run `sops updatekeys` on the file"
	switch {
	case m.groups:
		return errors.New("is encrypted for multiple key groups, which is not supported; " + remedy)
	case len(m.age) == 0:
		return fmt.Errorf("is encrypted by sops only for %s; %s", strings.Join(m.otherKeyTypes, " and "), remedy)
	}
	return notRecipientError{errors.New("is encrypted by sops, but not for the cluster; " +
		"run `gitswarm secret encrypt FILE --recipient KEY` with the key that `gitswarm secret recipient` prints")}
}
