// Package backupkey derives the age keys of the backups that nodes store, and encrypts and decrypts
// those files. It stores no key: all are derived from the cluster's secret, which never changes, so a
// cluster that is restored from any backup of its state can read them.
//
// See manager/volumebackup/DESIGN.md for the design rationale.
package backupkey

import (
	"bufio"
	"bytes"
	"crypto/hkdf"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"filippo.io/age"

	"github.com/gitswarm/gitswarm/swarm"
)

// The directories of a node's backup store that belong to no volume. No stack has this name.
const (
	SpareKeys swarm.VolumeID = "_cluster/keys"
	States    swarm.VolumeID = "_cluster/state"
)

const (
	bufferSize    = 256 << 10
	maxHeaderSize = 32 << 10 // about 300 recipients
)

// ErrCorrupt means that an encrypted file was truncated or modified.
var ErrCorrupt = errors.New("the file fails authentication")

// A Key is an age identity.
type Key struct{ identity *age.X25519Identity }

// Of returns the cluster's backup key. A cluster has none until its first leader has created its secret.
func Of(cluster swarm.Cluster) (Key, bool) {
	if len(cluster.SecretName) == 0 {
		return Key{}, false
	}
	return derive(cluster.SecretName, "backups on nodes"), true
}

// Spare returns a key that reveals nothing about k or about a spare key with another name.
func (k Key) Spare(name string) Key { return derive([]byte(k.Secret()), "spare key "+name) }

// derive is part of the storage format.
func derive(secret []byte, purpose string) Key {
	scalar, _ := hkdf.Key(sha256.New, secret, nil, purpose, 32)    // the length is valid
	identity, _ := age.ParseX25519Identity(encodeIdentity(scalar)) // any 32 bytes are a key
	return Key{identity}
}

// Secret returns the key as age-keygen writes it.
func (k Key) Secret() string { return k.identity.String() }

// Recipient returns the public key.
func (k Key) Recipient() string { return k.identity.Recipient().String() }

// Encrypt writes an age file with the output of write, for the key and for other public keys. The file is
// complete only if it returns nil.
func (k Key) Encrypt(to io.Writer, others []string, write func(io.Writer) error) error {
	recipients := []age.Recipient{k.identity.Recipient()}
	for _, text := range others {
		recipient, err := age.ParseX25519Recipient(text)
		if err != nil {
			return err
		}
		recipients = append(recipients, recipient)
	}
	buffered := bufio.NewWriterSize(to, bufferSize)
	encrypted, err := age.Encrypt(buffered, recipients...)
	if err != nil {
		return err
	}
	if err := write(encrypted); err != nil {
		return err
	}
	if err := encrypted.Close(); err != nil {
		return err
	}
	return buffered.Flush()
}

// Open returns a reader for the contents of a file. A file that the key does not open is returned as it
// is: it may be unencrypted, and even a backup command's own age output. The reader fails with ErrCorrupt or
// with the error of the file.
func (k Key) Open(file io.Reader) (contents io.Reader, encrypted bool, err error) {
	source := &sourceReader{from: file}
	buffered := bufio.NewReaderSize(source, maxHeaderSize)
	head, _ := buffered.Peek(maxHeaderSize)
	if source.err != nil {
		return nil, false, source.err
	}
	if _, err := age.Decrypt(bytes.NewReader(head), k.identity); err != nil {
		return buffered, false, nil //nolint:nilerr // the caller verifies its digest
	}
	plain, err := age.Decrypt(buffered, k.identity)
	return contentsReader{plain, source}, true, err
}

// sourceReader remembers a failure to read the file, which does not indicate corruption.
type sourceReader struct {
	from io.Reader
	err  error
}

// Read implements io.Reader.
func (s *sourceReader) Read(p []byte) (int, error) {
	n, err := s.from.Read(p)
	if err != nil && err != io.EOF { //nolint:errorlint // a wrapped EOF is a failure
		s.err = err
	}
	return n, err
}

type contentsReader struct {
	plain  io.Reader
	source *sourceReader
}

// Read implements io.Reader.
func (c contentsReader) Read(p []byte) (int, error) {
	n, err := c.plain.Read(p)
	switch {
	case c.source.err != nil:
		return n, c.source.err
	case err != nil && err != io.EOF: //nolint:errorlint // as above
		return n, fmt.Errorf("%w: %s", ErrCorrupt, err.Error())
	}
	return n, err
}
