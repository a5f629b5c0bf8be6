package sops

import (
	"bytes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"hash"
	"maps"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/textfile"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
)

// plainValue is everything that a ciphertext depends on, apart from the key and the nonce.
type plainValue struct{ text, kind, additionalData string }

// writer encrypts one version of a document. Values must be passed in file order.
type writer struct {
	metadata
	doc  *Document
	flat map[string]string
	aead cipher.AEAD
	sum  hash.Hash

	unused map[plainValue][]string // ciphertexts of the opened version

	encrypted, skipped int // values
	size               int // estimated bytes of output, which bounds the expansion of YAML aliases
}

func newWriter(d *Document) (w *writer, err error) {
	w = &writer{doc: d, flat: maps.Clone(d.meta), unused: maps.Clone(d.ciphertexts)}
	w.flat["lastmodified"] = time.Now().UTC().Format(time.RFC3339)
	if d.binary { // see hasRule
		maps.DeleteFunc(w.flat, func(name, _ string) bool { return isRuleSetting(name) })
	}
	if w.metadata, err = parseMetadata(w.flat); err != nil {
		return nil, fmt.Errorf("cannot be encrypted: %w", err)
	}
	if w.rule == nil {
		return nil, errCommentRule
	}
	v, err := newDecrypter(d.key, w.metadata)
	if err != nil {
		return nil, err
	}
	w.sum = v.sum
	w.aead, err = cipher.NewGCMWithNonceSize(v.block, 32)
	return w, err
}

func (w *writer) file(plaintext []byte) ([]byte, error) {
	if w.doc.binary {
		data := w.value([]string{"data"}, string(plaintext), typeString)
		if w.doc.kind == formatDotenv {
			return w.finishDotenv([]dotenvLine{{"data", data}})
		}
		return w.finishTree(&yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{stringNode("data"), stringNode(data)}})
	}
	text, err := textfile.Decode(plaintext)
	if err != nil {
		return nil, &SyntaxError{Problem: "it is not UTF-8 or UTF-16 text"}
	}
	switch w.doc.kind {
	case formatDotenv:
		return w.dotenv(string(text))
	case formatINI:
		return w.ini(text)
	case formatYAML:
		return w.yaml(text)
	}
	return w.json(text)
}

// value adds a value to the MAC, and encrypts it if the file's rule selects it.
func (w *writer) value(path []string, text, kind string) string {
	selected := w.rule(path)
	if selected || !w.macOnlyEncrypted {
		w.sum.Write([]byte(text))
	}
	if !selected {
		w.skipped++
		return text
	}
	w.encrypted++
	return w.seal(plainValue{text, kind, strings.Join(path, ":") + ":"})
}

func (w *writer) comment(path []string, text string) string {
	if !w.rule(path) || encrypted.MatchString(text) { // the decrypter passes on comments that it cannot place
		return text
	}
	return w.seal(plainValue{text, typeComment, strings.Join(path, ":") + ":"})
}

func (w *writer) seal(value plainValue) string {
	if value.text == "" { // sops does not encrypt empty strings
		return ""
	}
	if known := w.unused[value]; len(known) > 0 {
		w.unused[value] = known[1:]
		return known[0]
	}
	nonce := make([]byte, w.aead.NonceSize())
	_, _ = rand.Read(nonce) // crypto/rand.Read never returns an error
	out := w.aead.Seal(nil, nonce, []byte(value.text), []byte(value.additionalData))
	encode, tag := base64.StdEncoding.EncodeToString, len(value.text)
	return fmt.Sprintf("ENC[AES256_GCM,data:%s,iv:%s,tag:%s,type:%s]", encode(out[:tag]), encode(nonce), encode(out[tag:]), value.kind)
}

// sealMAC completes the metadata and returns its names in order.
func (w *writer) sealMAC() []string {
	w.flat["mac"] = w.seal(plainValue{fmt.Sprintf("%X", w.sum.Sum(nil)), typeString, w.modified})
	return slices.Sorted(maps.Keys(w.flat))
}

var (
	dotenvName = lazyregexp.New(`^(export\s+)?[\pL\pN_.\[\]-]+\s*$`)
	// In a value that continues on the next line, text before an = would pass for a name and stay
	// in plaintext.
	openQuote = lazyregexp.New(`^\s*("([^"\\]|\\.)*|'([^'\\]|\\.)*)\\?$`)
)

func (w *writer) dotenv(text string) ([]byte, error) {
	var lines []dotenvLine
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimLeft(line, " \t")
		switch name, value, ok := strings.Cut(line, "="); {
		case line == "":
		case line[0] == '#':
			lines = append(lines, dotenvLine{value: w.comment(nil, line[1:])})
		case !ok || !dotenvName.MatchString(name):
			return nil, &SyntaxError{i + 1, "expected NAME=VALUE"}
		case openQuote.MatchString(value):
			return nil, &SyntaxError{i + 1, `the quoted value does not end on this line (write line breaks as \n)`}
		case strings.HasPrefix(name, metadataKey+"_"):
			return nil, &SyntaxError{i + 1, "names that start with sops_ are reserved"}
		default:
			lines = append(lines, dotenvLine{name, w.value([]string{name}, strings.ReplaceAll(value, `\n`, "\n"), typeString)})
		}
	}
	return w.finishDotenv(lines)
}

func (w *writer) finishDotenv(lines []dotenvLine) ([]byte, error) {
	for _, name := range w.sealMAC() {
		lines = append(lines, dotenvLine{metadataKey + "_" + name, w.flat[name]})
	}
	return (&dotenvFile{lines: lines}).bytes()
}

func (w *writer) ini(text []byte) ([]byte, error) {
	f, err := parseINI(text)
	if err != nil {
		return nil, &SyntaxError{Problem: err.Error()}
	}
	parsed := f.(iniFile).parsed
	for _, section := range parsed.Sections() {
		path := []string{section.Name()}
		section.Comment = w.comment(path, strings.TrimLeft(section.Comment, ";# "))
		for _, key := range section.Keys() {
			key.SetValue(w.value([]string{section.Name(), key.Name()}, key.Value(), typeString))
			key.Comment = w.comment(path, strings.TrimLeft(key.Comment, ";# "))
		}
	}
	for _, name := range w.sealMAC() {
		parsed.Section(metadataKey).Key(name).SetValue(w.flat[name])
	}
	return f.bytes()
}

// iniSettings returns the lines of an INI file without comment lines and spaces. INI dialects
// differ, and the library drops quotes, repeated keys and anything after a # in a value.
func iniSettings(text []byte) (lines []string) {
	for line := range bytes.Lines(plainText(text)) {
		if line = bytes.Join(bytes.Fields(line), nil); len(line) > 0 && line[0] != '#' && line[0] != ';' {
			lines = append(lines, string(line))
		}
	}
	return lines
}
