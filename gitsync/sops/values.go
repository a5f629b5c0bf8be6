package sops

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
)

// file is a parsed sops file in any format.
type file interface {
	// metadata returns the flattened sops metadata.
	metadata() map[string]string
	// open decrypts each value in place using v.
	open(v *decrypter) error
	// bytes serializes the file without the sops metadata.
	bytes() ([]byte, error)
}

func parse(kind format, text []byte) (file, error) {
	switch kind {
	case formatYAML:
		return parseYAML(text)
	case formatDotenv:
		return parseDotenv(text)
	case formatINI:
		return parseINI(text)
	}
	return parseJSON(text, kind == formatBinary)
}

// decryptFile decrypts all values and verifies the MAC, which detects added, removed and modified
// values.
func decryptFile(f file, keys []Key) (Opened, error) {
	meta, err := parseMetadata(f.metadata())
	if err != nil {
		return Opened{}, fmt.Errorf("is encrypted by sops, but is corrupt: %w", err)
	}
	key, recipient, err := meta.dataKey(keys)
	if err != nil {
		return Opened{}, err
	}
	v, err := newDecrypter(key, meta)
	if err != nil {
		return Opened{}, err
	}
	data, err := v.file(f)
	if err != nil {
		return Opened{}, err
	}
	return Opened{Data: data, Key: recipient}, nil
}

// file returns the plaintext of f.
func (v *decrypter) file(f file) ([]byte, error) {
	noRule := !hasRule(f.metadata())
	if err := f.open(v); err != nil {
		return nil, err
	}
	if !v.verifyMAC() {
		return nil, errors.New("was changed after sops encrypted it; " + changedRemedy)
	}
	if noRule && v.onlyData() {
		return []byte(v.data), nil
	}
	data, err := f.bytes()
	if err != nil {
		return nil, errors.New("was decrypted, but cannot be encoded in its original format")
	}
	return data, nil
}

const changedRemedy = "restore it from git, and change it with `gitswarm secret edit`"

// decrypter decrypts the values of one file and computes its MAC. Values must be passed in file
// order.
type decrypter struct {
	metadata
	block   cipher.Block
	sum     hash.Hash
	keyless bool // replace values with Placeholder instead of decrypting; see Outline

	ciphertexts map[plainValue][]string // if non-nil, collects the decrypted values

	count   int    // number of values seen
	hasData bool   // the top-level key "data" was seen
	data    string // plaintext of "data"
}

// onlyData reports whether the file has a single value under the key "data", which is how sops
// stores a binary file.
func (v *decrypter) onlyData() bool { return v.count == 1 && v.hasData }

func newDecrypter(key []byte, meta metadata) (*decrypter, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	v := &decrypter{metadata: meta, block: block, sum: sha512.New()}
	if meta.macOnlyEncrypted {
		seed := sha256.Sum256([]byte("sops"))
		v.sum.Write(seed[:])
	}
	return v, nil
}

// Value types, as they appear in ENC[…,type:…].
const (
	typeString  = "str"
	typeInt     = "int"
	typeFloat   = "float"
	typeBool    = "bool" // "True" or "False"
	typeTime    = "time"
	typeComment = "comment"

	typeEmptyList = "empty list" // not a sops type: marks the first item of a list that has only comments
)

// value decrypts one value and adds it to the MAC. If the file's rule leaves the value unencrypted,
// the returned kind is empty, and the macText callback supplies the text to add to the MAC.
func (v *decrypter) value(path []string, text string, macText func() (string, error)) (plaintext, kind string, err error) {
	if v.count++; len(path) == 1 && path[0] == "data" {
		defer func() { v.hasData, v.data = true, plaintext }()
	}
	encrypted := strings.HasPrefix(text, string(valueMark))
	if v.keyless {
		if encrypted {
			return Placeholder, typeString, nil
		}
		return text, "", nil
	}
	if v.rule != nil {
		encrypted = v.rule(path)
	}
	if !encrypted {
		if v.macOnlyEncrypted {
			return text, "", nil
		}
		macInput, err := macText()
		v.sum.Write([]byte(macInput))
		return text, "", err
	}
	if text == "" { // sops does not encrypt empty strings
		return "", typeString, nil
	}
	if plaintext, kind, err = v.decrypt(text, strings.Join(path, ":")+":"); err != nil {
		return "", "", fmt.Errorf("was changed after sops encrypted it: the value of %s %w; %s", strings.Join(path, "."), err, changedRemedy)
	}
	if kind != typeComment {
		v.sum.Write([]byte(plaintext))
	}
	return plaintext, kind, nil
}

// comment decrypts a comment. It tries each of the given key paths as the AES-GCM additional data.
// Comments are not covered by the MAC, and older files store them in plaintext.
func (v *decrypter) comment(text string, paths ...[]string) (plaintext string, ok bool) {
	if v.keyless || !strings.HasPrefix(text, string(valueMark)) {
		return "", false
	}
	for _, path := range paths {
		if plaintext, _, err := v.decrypt(text, strings.Join(path, ":")+":"); err == nil {
			return plaintext, true
		}
	}
	return "", false
}

var encrypted = lazyregexp.New(`^ENC\[AES256_GCM,data:([^,]*),iv:([^,]+),tag:([^,]+),type:([a-z]+)\]$`)

// decrypt decrypts one ENC[…] value with AES-GCM. The additional data is normally the value's key
// path, which prevents moving the value to another key.
func (v *decrypter) decrypt(text, additionalData string) (plaintext, valueType string, err error) {
	parts := encrypted.FindStringSubmatch(text)
	if parts == nil {
		return "", "", errors.New("is not encrypted")
	}
	var raw [3][]byte // data, nonce, tag
	for i := range raw {
		if raw[i], err = base64.StdEncoding.DecodeString(parts[i+1]); err != nil {
			return "", "", errors.New("is corrupt")
		}
	}
	aead, err := cipher.NewGCMWithNonceSize(v.block, len(raw[1]))
	if err != nil {
		return "", "", errors.New("is corrupt")
	}
	out, err := aead.Open(nil, raw[1], append(raw[0], raw[2]...), []byte(additionalData))
	if err != nil {
		return "", "", errors.New("was modified or moved from another key")
	}
	if v.ciphertexts != nil {
		value := plainValue{string(out), parts[4], additionalData}
		v.ciphertexts[value] = append(v.ciphertexts[value], text)
	}
	return string(out), parts[4], nil
}

// verifyMAC reports whether the file's MAC matches the values seen so far.
func (v *decrypter) verifyMAC() bool {
	mac, _, err := v.decrypt(v.mac, v.modified)
	return err == nil && mac == fmt.Sprintf("%X", v.sum.Sum(nil))
}
