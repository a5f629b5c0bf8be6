package sops

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
)

// ErrNotRecipient indicates that a file is not encrypted for any of the given keys.
var ErrNotRecipient = errors.New("is not encrypted for your key")

// notRecipientError is an ErrNotRecipient with advice for a cluster's operator.
type notRecipientError struct{ error }

func (notRecipientError) Is(target error) bool { return target == ErrNotRecipient }

// A Document is an encrypted file that is being created or changed. It keeps a sops file's data key,
// so every recipient can read the new version, including those with PGP or KMS keys.
type Document struct {
	Plaintext []byte // as it was opened

	original    []byte // nil once the recipients have changed
	kind        format
	binary      bool              // the content is a single value
	key         []byte            // data key
	meta        map[string]string // flattened
	ciphertexts map[plainValue][]string
}

// Options configures a new Document.
type Options struct {
	Recipients []string          // age public keys
	Binary     bool              // encrypt the content as a whole, whatever the file's extension
	Settings   map[string]string // of sops, such as encrypted_regex
}

// formatsByExtension matches the choice that sops makes, which is case-sensitive.
var formatsByExtension = map[string]format{
	".env": formatDotenv, ".yaml": formatYAML, ".yml": formatYAML, ".json": formatJSON, ".ini": formatINI, ".age": formatAge,
}

// New returns an empty document with a new data key, in the format that name's extension implies.
func New(name string, opts Options) (*Document, error) {
	d := &Document{kind: formatsByExtension[path.Ext(name)], key: make([]byte, 32), meta: map[string]string{"version": "3.9.0"}}
	_, _ = rand.Read(d.key) // crypto/rand.Read never returns an error
	if d.kind == formatNone || opts.Binary && d.kind != formatAge {
		d.kind, d.binary = formatBinary, true
	}
	if maps.Copy(d.meta, opts.Settings); !hasRule(d.meta) {
		d.meta["unencrypted_suffix"] = "_unencrypted"
	}
	if len(opts.Recipients) == 0 {
		return nil, errors.New("has no recipients")
	}
	return d, d.AddRecipients(opts.Recipients)
}

// Open decrypts a file for editing. Its errors read like those of Decrypt.
func Open(name string, data []byte, keys ...Key) (*Document, error) {
	opened, err := Decrypt(name, data, keys...)
	if errors.Is(err, ErrNotRecipient) || errors.Is(err, errNoKey) {
		return nil, ErrNotRecipient
	} else if err != nil {
		return nil, err
	}
	d := &Document{Plaintext: opened.Data, original: data, kind: formatOf(name, data), ciphertexts: map[plainValue][]string{}}
	if d.kind == formatAge {
		return d, nil
	}
	text := plainText(data)
	if d.kind == formatDotenv && bytes.HasPrefix(data, byteOrderMark) && bytes.HasPrefix(opened.Data, byteOrderMark) {
		text = slices.Concat(byteOrderMark, text) // see Decrypt
	}
	f, err := parse(d.kind, text)
	if err != nil {
		return nil, err
	}
	d.meta = f.metadata()
	meta, err := parseMetadata(d.meta)
	if err != nil {
		return nil, err
	}
	if meta.rule == nil {
		return nil, errCommentRule
	}
	if d.key, _, err = meta.dataKey(keys); err != nil {
		return nil, err
	}
	d.Plaintext, d.binary, err = d.decrypt(text)
	return d, err
}

var errCommentRule = errors.New("uses comments to select the values to encrypt, which only sops itself can do")

var encryptedComment = lazyregexp.New(`#ENC\[\S+\]`)

// decrypt returns the content of a version of the document, and whether it is a single value.
func (d *Document) decrypt(text []byte) (plaintext []byte, binary bool, err error) {
	f, err := parse(d.kind, text)
	if err != nil {
		return nil, false, err
	}
	meta, err := parseMetadata(f.metadata())
	if err != nil {
		return nil, false, err
	}
	v, err := newDecrypter(d.key, meta)
	if err != nil {
		return nil, false, err
	}
	v.ciphertexts = d.ciphertexts
	plaintext, err = v.file(f)
	if d.kind == formatYAML { // a comment at the end is attached to the metadata, which Decrypt skips
		plaintext = encryptedComment.ReplaceAllFunc(plaintext, func(comment []byte) []byte {
			if text, ok := v.comment(string(comment[1:]), nil); ok {
				return []byte("#" + text)
			}
			return comment
		})
	}
	return plaintext, v.onlyData() && v.data == string(plaintext), err
}

// Options returns the document's settings and age recipients. A file that was encrypted directly
// with age does not list its recipients.
func (d *Document) Options() Options {
	opts := Options{Binary: d.binary || d.kind == formatAge, Settings: maps.Clone(d.meta)}
	maps.DeleteFunc(opts.Settings, func(name, _ string) bool { return !isRuleSetting(name) && name != "mac_only_encrypted" })
	for i := 0; d.meta[ageField(i, "enc")] != ""; i++ {
		opts.Recipients = append(opts.Recipients, d.meta[ageField(i, "recipient")])
	}
	return opts
}

var errUnknownRecipients = errors.New("is an age file, which does not list its recipients; " +
	"pass --replace, with the --env and --recipient flags for everyone who should be able to read it")

// CheckEditable returns an error if the document was opened from an age file. New content could only
// reuse its header and file key, and so be readable by recipients that nobody can list or remove.
func (d *Document) CheckEditable() error {
	if d.kind == formatAge && d.original != nil {
		return errUnknownRecipients
	}
	return nil
}

func ageField(i int, name string) string { return fmt.Sprintf("age__list_%d__map_%s", i, name) }

func isRuleSetting(name string) bool {
	return strings.HasSuffix(name, "_suffix") || strings.HasSuffix(name, "_regex")
}

// AddRecipients gives more age public keys access to the document.
func (d *Document) AddRecipients(recipients []string) error {
	have := d.Options().Recipients
	for _, recipient := range recipients {
		switch {
		case d.meta == nil:
			return errUnknownRecipients
		case slices.Contains(have, recipient):
			continue
		case len(have) >= maxRecipients:
			return fmt.Errorf("has more than %d recipients", maxRecipients)
		}
		wrapped, err := ageEncrypt(d.key, recipient)
		if err != nil {
			return err
		}
		d.meta[ageField(len(have), "recipient")], d.meta[ageField(len(have), "enc")] = recipient, string(wrapped)
		have, d.original = append(have, recipient), nil
	}
	return nil
}

// Encrypt returns the file with new content. Unchanged values keep their ciphertext, and if nothing
// changed, the result is the file that was opened. Errors never quote the content.
func (d *Document) Encrypt(plaintext []byte) ([]byte, error) {
	switch {
	case d.original != nil && bytes.Equal(plaintext, d.Plaintext):
		return d.original, nil
	case d.kind == formatAge && d.original != nil:
		return nil, errUnknownRecipients
	case d.kind == formatAge:
		return ageEncrypt(plaintext, d.Options().Recipients...)
	}
	w, err := newWriter(d)
	if err != nil {
		return nil, err
	}
	data, err := w.file(plaintext)
	if err != nil {
		return nil, err
	}
	if checkValueCount(data) != nil {
		return nil, errTooManyValues
	}
	// The caller is about to overwrite the only copy of the content.
	decrypted, binary, err := d.decrypt(data)
	switch {
	case err != nil || binary != d.binary || !Recognise(data) || CheckMetadata(data) != nil:
		return nil, &SyntaxError{Problem: "its content would change if it were encrypted value by value"}
	case d.kind == formatINI && !slices.Equal(iniSettings(plaintext), iniSettings(decrypted)):
		return nil, &SyntaxError{Problem: "the INI format of sops would change quoted values, repeated keys, or values with # or ;"}
	case d.original != nil && bytes.Equal(decrypted, d.Plaintext):
		return d.original, nil
	case w.encrypted == 0 && w.skipped > 0:
		return nil, errNothingSelected
	}
	return data, nil
}

// A SyntaxError describes content that can be encrypted only with Options.Binary.
type SyntaxError struct {
	Line    int // 0 if unknown
	Problem string
}

func (e *SyntaxError) Error() string {
	if e.Line == 0 {
		return "cannot be encrypted: " + e.Problem
	}
	return fmt.Sprintf("cannot be encrypted: line %d: %s", e.Line, e.Problem)
}

var errTooManyValues = &SyntaxError{Problem: "it has too many values, or is nested too deeply"}

var errNothingSelected = errors.New("has no key that its encryption rule selects, so every value would stay in plaintext")
