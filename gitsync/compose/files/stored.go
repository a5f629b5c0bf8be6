package files

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/gitswarm/gitswarm/gitsync/sops"
)

// Unusable is the error for a file that exists in a Tree but whose content is unavailable. The
// stack is rejected until the user fixes the file.
type Unusable struct{ Text string } // printed after the file name

func (u *Unusable) Error() string { return u.Text }

// In a working tree, a git filter may store a pointer or ciphertext instead of a file's real
// content. These prefixes identify such files. The Tree of a commit returns the real content.
var (
	lfsPointer = []byte("version https://git-lfs.github.com/spec/")
	gitCrypt   = []byte("\x00GITCRYPT\x00")
)

const maxPointer = 1023 // bytes; git-lfs/docs/spec.md

// InLFS reports whether a file is a Git LFS pointer, given its first bytes.
func InLFS(head []byte) bool {
	return len(head) <= maxPointer && bytes.HasPrefix(head, lfsPointer)
}

// Filtered examines the first bytes of a file. It returns an *Unusable if the file is a Git LFS
// pointer or is encrypted by git-crypt, and nil otherwise.
func Filtered(head []byte) error {
	switch {
	case InLFS(head):
		return &Unusable{"is a Git LFS pointer whose content has not been fetched; run `git lfs pull`"}
	case bytes.HasPrefix(head, gitCrypt):
		return &Unusable{"is encrypted by git-crypt, and the cluster does not have the key; take it out of git-crypt, and encrypt it with `gitswarm secret encrypt` instead"}
	}
	return nil
}

// ciphers lists the file signatures of encryption tools that the cluster cannot decrypt.
var ciphers = []struct{ head, program string }{
	{"$ANSIBLE_VAULT;", "ansible-vault"},
	{"-----BEGIN PGP MESSAGE-----", "PGP"},
	{"Salted__", "OpenSSL"},
	{"U2FsdGVkX1", "OpenSSL or transcrypt"}, // "Salted__" in Base64
}

// Cipher examines the first bytes of a file. If an unsupported tool encrypted the file, Cipher
// returns the tool's name; otherwise it returns "".
func Cipher(head []byte) string {
	for _, c := range ciphers {
		if bytes.HasPrefix(head, []byte(c.head)) {
			return c.program
		}
	}
	return ""
}

// Head returns the first bytes of a file, or the whole file if it has at most maxPointer bytes. It
// supports only local directories, because the tree of a commit might have to download the file.
func (c *Confined) Head(name string) ([]byte, error) {
	tree := c.tree
	if wrapper, ok := tree.(interface{ Unwrap() Tree }); ok {
		tree = wrapper.Unwrap()
	}
	dir, ok := tree.(folder)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	real, _, err := c.find(name)
	if err != nil {
		return nil, err
	}
	file, err := dir.open(real)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	defer file.Close()
	return io.ReadAll(io.LimitReader(file, maxPointer+1))
}

// Opens reports whether the tree can decrypt SOPS and age files.
func (c *Confined) Opens() bool {
	_, ok := c.tree.(Opener)
	return ok
}

// Outline returns the parts of an encrypted file that are readable without a key. See sops.Outline.
func (c *Confined) Outline(name string, limit int64) []byte {
	real, _, err := c.find(name)
	if err != nil {
		return nil
	}
	data, err := c.tree.ReadFile(real, limit)
	if err != nil {
		return nil
	}
	return sops.Outline(name, data)
}

// decrypt decrypts data if it is encrypted, and records that the file is secret. Without a key, as
// in `validate`, the encrypted values remain unknown.
func (c *Confined) decrypt(name string, data []byte) ([]byte, error) {
	if !sops.Recognise(data) {
		return data, nil
	}
	c.Encrypted[name] = true
	if opener, ok := c.tree.(Opener); ok {
		return opener.Open(name, data)
	}
	if err := sops.CheckMetadata(data); err != nil {
		return nil, &Unusable{err.Error()}
	}
	return sops.Outline(name, data), nil
}
