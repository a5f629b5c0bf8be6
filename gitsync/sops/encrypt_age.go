package sops

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"filippo.io/age"
	"filippo.io/age/armor"
)

// ageEncrypt returns an ASCII-armored age file.
func ageEncrypt(plaintext []byte, publicKeys ...string) ([]byte, error) {
	var recipients []age.Recipient
	for _, key := range publicKeys {
		recipient, err := age.ParseX25519Recipient(key)
		if err != nil { // quote only the start, in case it is a private key
			return nil, fmt.Errorf("cannot be encrypted for %.15q…: use an age public key, which is age1 and 58 more characters", key)
		}
		recipients = append(recipients, recipient)
	}
	var out bytes.Buffer
	w, err := age.Encrypt(&out, recipients...)
	if err != nil {
		return nil, err
	}
	_, err = w.Write(plaintext)
	if err := errors.Join(err, w.Close()); err != nil {
		return nil, err
	}
	return armored(out.Bytes())
}

func armored(data []byte) ([]byte, error) {
	var out bytes.Buffer
	w := armor.NewWriter(&out)
	_, err := w.Write(data)
	err = errors.Join(err, w.Close())
	return out.Bytes(), err
}

// ageReader returns the binary form of an age file.
func ageReader(data []byte) io.Reader {
	if bytes.HasPrefix(data, ageHeader) {
		return bytes.NewReader(data)
	}
	return armor.NewReader(bytes.NewReader(bytes.TrimSpace(plainText(data))))
}
