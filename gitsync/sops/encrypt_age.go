package sops

import (
	"bytes"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"filippo.io/age"
	"filippo.io/age/armor"
	"golang.org/x/crypto/chacha20poly1305"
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

func ageFileKey(data []byte, keys []Key) ([]byte, error) {
	header, err := age.ExtractHeader(ageReader(data))
	if err != nil {
		return nil, err
	}
	var identities []age.Identity
	for _, key := range keys {
		identities = append(identities, key.identity)
	}
	return age.DecryptHeader(header, identities...)
}

// ageReplacePayload returns an age file with new content (https://age-encryption.org/v1, "Payload").
//
// The header does not name its recipients, so the only way to keep them all is to keep the header.
// Unlike with age itself, the versions of a file therefore share a file key, as those of a sops
// file share a data key. A new nonce gives each version its own payload key.
func ageReplacePayload(original, fileKey, plaintext []byte) ([]byte, error) {
	const chunkSize = 64 << 10
	header, err := age.ExtractHeader(ageReader(original))
	if err != nil {
		return nil, err
	}
	nonce := make([]byte, 16)
	_, _ = rand.Read(nonce) // crypto/rand.Read never returns an error
	key, err := hkdf.Key(sha256.New, fileKey, nonce, "payload", chacha20poly1305.KeySize)
	if err != nil {
		return nil, err
	}
	aead, err := chacha20poly1305.New(key)
	if err != nil {
		return nil, err
	}
	out := slices.Concat(header, nonce)
	var chunkNonce [12]byte // an 11-byte counter, and a flag for the last chunk
	for i := uint64(0); chunkNonce[11] == 0; i++ {
		chunk := plaintext[:min(len(plaintext), chunkSize)]
		binary.BigEndian.PutUint64(chunkNonce[3:11], i)
		if plaintext = plaintext[len(chunk):]; len(plaintext) == 0 {
			chunkNonce[11] = 1
		}
		out = aead.Seal(out, chunkNonce[:], chunk, nil)
	}
	if bytes.HasPrefix(original, ageHeader) {
		return out, nil
	}
	return armored(out)
}
