// Package sops reads and writes files in the formats of sops and age, so that secrets can be stored
// in git. It supports only age keys, and rejects files that were modified after encryption. It
// never writes to disk; plaintext stays in memory.
//
// The format of a file is detected from its content. For the definition of the MAC, see the Encrypt
// and Decrypt functions of github.com/getsops/sops/v3.
package sops

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/textfile"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
)

// ErrNotEncrypted indicates that a file was not encrypted by sops or age.
var ErrNotEncrypted = errors.New("is not encrypted by sops or age")

// ErrNoMetadata indicates that a file has sops-encrypted values but lacks the metadata needed to
// decrypt and authenticate them.
var ErrNoMetadata = errors.New("has values encrypted by sops, but its sops metadata is missing or incomplete; restore the file from git history, or encrypt it again")

// CheckMetadata returns ErrNoMetadata if data has sops-encrypted values but no metadata, and nil
// otherwise. It does not need a key.
func CheckMetadata(data []byte) error {
	if formatOf("", data) == formatNoMetadata {
		return ErrNoMetadata
	}
	return nil
}

// Opened is a decrypted file.
type Opened struct {
	Data []byte
	Key  string // recipient (public key) of the key that decrypted it
}

// Recognise reports whether data was encrypted by sops or age. It is fast and safe to call on
// untrusted input. It does not check that the file can be decrypted.
func Recognise(data []byte) bool { return formatOf("", data) != formatNone }

// Decrypt decrypts a file with the first key that is one of the file's recipients. The file name is
// used only for its extension, which distinguishes JSON files from binary files; sops stores both
// as JSON. Error messages never include the file's content, and callers should prefix them with the
// file name.
func Decrypt(name string, data []byte, keys ...Key) (opened Opened, err error) {
	defer func() {
		if r := recover(); r != nil { // a parser may panic on untrusted input
			opened, err = Opened{}, errors.New("is encrypted, but is malformed; encrypt it again")
		}
	}()
	kind := formatOf(name, data)
	switch kind {
	case formatNone:
		return Opened{}, ErrNotEncrypted
	case formatNoMetadata:
		return Opened{}, ErrNoMetadata
	case formatAge:
		return decryptAge(data, keys)
	}
	text := plainText(data)
	if err := checkValueCount(text); err != nil {
		return Opened{}, err
	}
	opened, err = decryptText(kind, text, keys)
	if err != nil && kind == formatDotenv && bytes.HasPrefix(data, byteOrderMark) {
		// If the BOM was present before encryption, sops treated it as part of the first key.
		if marked, err := decryptText(kind, append(slices.Clone(byteOrderMark), text...), keys); err == nil {
			return marked, nil
		}
	}
	return opened, err
}

var byteOrderMark = []byte("\ufeff")

func decryptText(kind format, text []byte, keys []Key) (Opened, error) {
	file, err := parse(kind, text)
	if err != nil {
		return Opened{}, fmt.Errorf("is encrypted by sops, but is corrupt: %w", err)
	}
	return decryptFile(file, keys)
}

// maxSeparators is the maximum number of newlines and commas in a file, which bounds the number of
// values. Each encrypted value contains four commas.
const maxSeparators = 200_000

func checkValueCount(text []byte) error {
	if bytes.Count(text, []byte{'\n'})+bytes.Count(text, []byte{','}) > maxSeparators {
		return errors.New("is encrypted by sops, but has too many values; encrypt it with `sops encrypt --input-type binary --output-type binary`")
	}
	return nil
}

// format is the storage format of an encrypted file.
type format int

const (
	formatNone format = iota
	formatAge
	formatYAML
	formatJSON
	formatBinary // JSON without a .json extension; usually a whole file stored as one string
	formatDotenv
	formatINI
	formatNoMetadata // see ErrNoMetadata
)

// Markers that identify encrypted files. The MAC is the only value that sops always encrypts.
var (
	ageHeader = []byte("age-encryption.org/v1\n")
	ageArmor  = []byte("-----BEGIN AGE ENCRYPTED FILE-----")
	valueMark = []byte("ENC[AES256_GCM,")

	yamlMark   = lazyregexp.New(`(?m)^sops:[ \t]*$`)
	yamlMAC    = lazyregexp.New(`(?m)^[ \t]+mac:[ \t]*["']?ENC\[`)
	jsonMark   = lazyregexp.New(`"sops"\s*:\s*\{`)
	jsonMAC    = lazyregexp.New(`"mac"\s*:\s*"ENC\[`)
	dotenvMark = lazyregexp.New(`(?m)^sops_mac=["']?ENC\[`)
	iniMark    = lazyregexp.New(`(?m)^\[sops\][ \t]*$`)
	iniMAC     = lazyregexp.New(`(?m)^mac[ \t]*=[ \t]*["']?ENC\[`)

	// orphanValue detects encrypted values in a file that has lost its sops metadata. A value
	// matches if it is outside a comment, and either has a 32-byte IV or is cut off by the end of
	// the file.
	orphanValue = lazyregexp.New(`(?m)^[ \t]*(?:["']|[^#;\s].*?(?:[:=][ \t]*["']?|["'])|(?:- +)*)` +
		`ENC\[AES256_GCM,data:[A-Za-z0-9+/=]*(?:,iv:[A-Za-z0-9+/]{43}=|(?:,[a-zA-Z0-9+/:]*)?\s*\z)`)
	// embeddedFile matches plain YAML that embeds a complete sops file for an application to
	// decrypt.
	embeddedFile = lazyregexp.New(`(?ms): *[|>][-+0-9]*$.*^[ \t]+sops:[ \t]*$.*^[ \t]+mac:[ \t]*["']?ENC\[`)
)

func formatOf(name string, data []byte) format {
	if bytes.HasPrefix(data, ageHeader) {
		return formatAge
	}
	text := data
	if !bytes.Contains(data, valueMark) { // in UTF-16, the marker is visible only after decoding
		if text = plainText(data); bytes.HasPrefix(bytes.TrimSpace(text), ageArmor) {
			return formatAge
		}
		if !bytes.Contains(text, valueMark) {
			return formatNone
		}
	}
	text = plainText(text)
	switch {
	case bytes.HasPrefix(bytes.TrimSpace(text), []byte{'{'}) && jsonMark.Match(text) && jsonMAC.Match(text):
		if strings.EqualFold(path.Ext(name), ".json") {
			return formatJSON
		}
		return formatBinary
	case yamlMark.Match(text) && yamlMAC.Match(text):
		return formatYAML
	case dotenvMark.Match(text):
		return formatDotenv
	case iniMark.Match(text) && iniMAC.Match(text):
		return formatINI
	case orphanValue.Match(text) && !embeddedFile.Match(text):
		return formatNoMetadata
	}
	return formatNone
}

// plainText converts text to UTF-8 with LF line endings. Binary data is returned unchanged.
func plainText(data []byte) []byte {
	if text, err := textfile.Decode(data); err == nil {
		return text
	}
	return data
}
