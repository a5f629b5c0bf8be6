package compose

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/gitsync/compose/files"
	"github.com/gitswarm/gitswarm/gitsync/sops"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

// Messages about a stack are shown to users who may not be allowed to read its encrypted files.
// Searching a message for the exact secret is not enough, because messages often transform values:
// ports are split, capabilities are upper-cased and paths become volume names. Redaction therefore
// tracks which keys use each secret, and applies two rules:
//
//  1. If a key with a secret value is rejected, the whole message is replaced.
//  2. In other messages, every secret value is redacted. If a secret is used outside the
//     environment and commands, its individual words are also redacted, ignoring case.

// redacted is the placeholder that replaces a secret.
const redacted = "(encrypted)"

const (
	// minSecret is the minimum length of a string that is redacted everywhere. Redacting "1" or
	// "on" would make most messages unreadable.
	minSecret = 4
	// maxFragment is the number of leading characters used to match a long word. Matching a prefix
	// also catches a word that a message has truncated.
	maxFragment = 16
)

// secretUse describes a scalar in a Compose file that may depend on an encrypted file.
type secretUse struct {
	Rule      string   `cbor:"1,keyasint,omitempty"` // "services.web.ports[0]"
	File      string   `cbor:"2,keyasint,omitempty"`
	Line      int      `cbor:"3,keyasint,omitempty"`
	Variables []string `cbor:"4,keyasint,omitempty"` // secret values interpolated into the scalar
	Literal   string   `cbor:"5,keyasint,omitempty"` // the scalar's text, if File is fully or partly encrypted
	Invalid   bool     `cbor:"6,keyasint,omitempty"` // interpolation failed
	Opaque    bool     `cbor:"7,keyasint,omitempty"` // see isOpaque
}

// secrets returns the encrypted values in the scalar. Outlines caches the lines of encrypted files.
func (use secretUse) secrets(from *files.Confined, outlines map[string][][]byte) []string {
	secrets := use.Variables
	if use.Literal != "" {
		if _, read := outlines[use.File]; !read {
			outlines[use.File] = slices.Collect(bytes.Lines(from.Outline(use.File, maxFileBytes)))
		}
		// SOPS may encrypt only some values. The outline preserves line numbers.
		if lines := outlines[use.File]; use.Line < 1 || use.Line > len(lines) || bytes.Contains(lines[use.Line-1], []byte(sops.Placeholder)) {
			secrets = append(secrets, use.Literal)
		}
	}
	return secrets
}

// secretUses returns the scalars that may contain a secret, either through a variable or because
// their file is encrypted.
func (l *loading) secretUses() (uses []secretUse) {
	isSecret := make(map[string]bool) // keyed by value, to follow a secret through other variables
	secret := func(value string) bool {
		result, cached := isSecret[value]
		if !cached {
			result = value != "" && slices.ContainsFunc(l.secrets, func(s string) bool {
				return s == value || len(s) >= minSecret && strings.Contains(value, s)
			})
			isSecret[value] = result
		}
		return result
	}
	for _, doc := range l.docs {
		encrypted := wasEncrypted(l.from, doc.name)
		if !encrypted && len(l.secrets) == 0 {
			continue
		}
		walkKeys(doc.top, keyPath{}, func(at keyPath, node *yaml.Node) {
			rule := at.rule
			use := secretUse{Rule: rule, File: doc.name, Line: node.Line}
			text, err := expand(node.Value, func(name string) (string, bool) {
				value, set := doc.env(name)
				if secret(value) {
					use.Variables = append(use.Variables, value)
				}
				return value, set
			})
			if value, _ := doc.env(inheritedBuildArg(rule, node, text)); secret(value) {
				use.Variables = append(use.Variables, value)
			}
			use.Invalid, use.Opaque = err != nil, isOpaque(rule, node.Value) && !strings.Contains(text, "{{")
			if encrypted {
				use.Literal = cmp.Or(text, node.Value)
			}
			if strings.Contains(rule, ".label_file") && wasEncrypted(l.from, inside(doc.base, text)) {
				use.Variables = append(use.Variables, l.secrets...)
			}
			if use.Literal != "" || len(use.Variables) > 0 {
				uses = append(uses, use)
			}
		})
	}
	return uses
}

var opaqueKey = lazyregexp.New(`^(services\.[^.]+\.(environment|command|entrypoint|healthcheck\.test)\b|configs\.[^.]+\.content$|x-)`)

// isOpaque reports whether the loader passes a value through without parsing it, in which case no
// message can quote part of it. Extension fields are opaque. If an alias refers to one, the value
// is checked at the alias instead.
func isOpaque(rule, raw string) bool {
	if name, _, _ := strings.Cut(raw, "="); strings.Contains(rule, ".environment[") && strings.Contains(name, "$") {
		return false // the value becomes a variable name
	}
	return opaqueKey.MatchString(rule) && !strings.HasPrefix(rule, "x-gitswarm")
}

// redactor removes secrets from messages. A nil redactor is valid and redacts nothing.
type redactor struct {
	values    []string           // secret values, both verbatim and escaped by %q
	fragments map[string]bool    // see addFragments
	keys      map[place][]string // key paths with a secret value, without indexes
	parsed    []string           // the subset of those paths that is not opaque
}

// newRedactor returns a redactor for a rendered project, or nil if the project has no secrets.
func newRedactor(from *files.Confined, result rendered) *redactor {
	if !from.Opens() {
		result.SecretUses = nil // without a key the values are only placeholders
	}
	if len(result.Secrets)+len(result.SecretUses) == 0 {
		return nil
	}
	r := &redactor{fragments: map[string]bool{}, keys: map[place][]string{}}
	values, outlines := slices.Clone(result.Secrets), map[string][][]byte{}
	for _, use := range result.SecretUses {
		secrets := use.secrets(from, outlines)
		if len(secrets) == 0 {
			continue
		}
		values = append(values, secrets...)
		if at := (place{use.File, use.Line}); !use.Invalid {
			r.keys[at] = append(r.keys[at], keyPrefix(use.Rule))
		}
		if !use.Opaque {
			if !use.Invalid {
				r.parsed = append(r.parsed, keyPrefix(use.Rule))
			}
			for _, secret := range secrets {
				r.addFragments(secret)
			}
		}
	}
	for _, value := range values {
		if quoted := strconv.Quote(value); len(value) >= minSecret {
			r.values = append(r.values, value, quoted[1:len(quoted)-1])
		}
	}
	slices.Sort(r.values)
	r.values = slices.Compact(r.values)
	return r
}

// keyPrefix returns a key path without its list indexes, which change when files are merged, and
// with a trailing dot.
func keyPrefix(rule string) string { return withoutIndexes(rule) + "." }

// word is a run of letters and digits in a string.
type word struct {
	start, end int    // byte offsets
	folded     []rune // case-folded
}

func wordsOf(text string) (words []word) {
	for at, c := range text {
		if !unicode.IsLetter(c) && !unicode.IsDigit(c) {
			continue
		}
		if len(words) == 0 || words[len(words)-1].end != at {
			words = append(words, word{start: at})
		}
		last := &words[len(words)-1]
		last.end, last.folded = at+utf8.RuneLen(c), append(last.folded, unicode.ToLower(unicode.ToUpper(c)))
	}
	return words
}

// addFragments records each word of a secret for redaction. A word shorter than minSecret is
// recorded twice: joined with the following words, and joined with the preceding words. Substrings
// of a word are not recorded, because an attacker could then guess the secret one letter at a time
// by watching what gets redacted.
func (r *redactor) addFragments(secret string) {
	words := wordsOf(secret)
	for i := range words {
		var forward, backward []rune
		for j := i; j < len(words) && len(forward) < minSecret; j++ {
			forward = append(forward, words[j].folded...)
		}
		for j := i; j >= 0 && len(backward) < minSecret; j-- {
			backward = slices.Concat(words[j].folded, backward)
		}
		for _, fragment := range [][]rune{forward, backward} {
			if len(fragment) >= minSecret {
				r.fragments[string(fragment[:min(len(fragment), maxFragment)])] = true
			}
		}
	}
}

// contains reports whether text contains a complete secret value.
func (r *redactor) contains(text string) bool {
	return r != nil && slices.ContainsFunc(r.values, func(value string) bool { return strings.Contains(text, value) })
}

// text redacts a message. It is idempotent.
func (r *redactor) text(text string) string {
	if r == nil {
		return text
	}
	parts := strings.Split(text, redacted)
	for i, part := range parts {
		hidden := make([]bool, len(part))
		r.markValues(part, hidden)
		r.markFragments(part, hidden)
		var out strings.Builder
		for at := range len(part) {
			if !hidden[at] {
				out.WriteByte(part[at])
			} else if at == 0 || !hidden[at-1] {
				out.WriteString(redacted)
			}
		}
		parts[i] = out.String()
	}
	return strings.Join(parts, redacted)
}

func mark(hidden []bool) {
	for i := range hidden {
		hidden[i] = true
	}
}

func (r *redactor) markValues(text string, hidden []bool) {
	for _, value := range r.values {
		for at := 0; ; at += len(value) {
			found := strings.Index(text[at:], value)
			if found < 0 {
				break
			}
			at += found
			mark(hidden[at : at+len(value)])
		}
	}
}

// markFragments marks the words of a message that contain a recorded fragment of a secret. A
// fragment also matches if separators split it across several words.
func (r *redactor) markFragments(text string, hidden []bool) {
	if len(r.fragments) == 0 {
		return
	}
	words := wordsOf(text)
	var letters []rune
	var owner []*word
	for i := range words {
		for _, c := range words[i].folded {
			letters, owner = append(letters, c), append(owner, &words[i])
		}
	}
	for from := range letters {
		for to := from + minSecret; to <= min(from+maxFragment, len(letters)); to++ {
			if r.fragments[string(letters[from:to])] {
				mark(hidden[owner[from].start:owner[to-1].end])
			}
		}
	}
}

// error returns a redacted copy of err, or err itself if it contains no secret.
func (r *redactor) error(err error) error {
	if text := r.text(err.Error()); text != err.Error() {
		return errors.New(text)
	}
	return err
}

// findings redacts the given findings in place. It also redacts their file names, which may contain
// interpolated secrets.
func (r *redactor) findings(findings []swarm.Finding) {
	if r == nil {
		return
	}
	for i := range findings {
		f := &findings[i]
		if f.Text = r.text(f.Text); f.Line <= 1 { // a file that parsed is in the repository, so its name is public
			f.File = r.text(f.File)
		}
	}
}

// loaderFindings is like findings, but also replaces the whole message when a secret value is
// rejected.
func (r *redactor) loaderFindings(findings []swarm.Finding) {
	if r == nil {
		return
	}
	r.findings(findings)
	for i, f := range findings {
		rule := keyPrefix(f.Rule)
		about := func(key string) bool {
			return f.Rule == "" || strings.HasPrefix(key, rule) || strings.HasPrefix(rule, key)
		}
		keys := r.keys[place{f.File, f.Line}]
		if strings.Count(f.Rule, ".") >= 2 && !strings.Contains(f.Rule, "[") {
			keys = slices.Concat(keys, r.parsed) // the finding points at a parent key, so it may be about any nested value
		}
		if f.Class == swarm.Refused && slices.ContainsFunc(keys, about) {
			findings[i].Text = "the value " + redacted + " is invalid, and the reason is hidden because it could reveal the value; " + "run `gitswarm validate` on a decrypted copy to see it"
		}
	}
}

// Hide redacts the values of the project's encrypted files from a message. It also redacts parts of
// those values, ignoring case.
func (l Loaded) Hide(text string) string { return l.redactor.text(text) }

// HideFindings applies Hide to findings in place.
func (l Loaded) HideFindings(findings []swarm.Finding) { l.redactor.findings(findings) }

// HasSecret reports whether text contains a complete value from the project's encrypted files.
func (l Loaded) HasSecret(text string) bool { return l.redactor.contains(text) }
