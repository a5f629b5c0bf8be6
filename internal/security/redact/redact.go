// Package redact removes a task's secrets from the output of its programs and from errors that quote
// its commands. It recognizes the ways in which programs print a value by accident: quoted, escaped,
// URL-encoded, wrapped or cut short. It cannot stop a program that is written to reveal one.
package redact

import (
	"encoding/binary"
	"encoding/json"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/internal/security/secretspec"
)

const (
	// Shorter values are often ordinary words, and are redacted only if they are quoted.
	minSecretLen  = 4
	minPrivateLen = 8

	fragmentLen = 8        // of the shortest part of a secret that is recognized; the size of a uint64
	maxIndexed  = 16 << 10 // bytes at the start of a secret whose parts are recognized
)

// A Redactor replaces values in text. It is immutable, and nil redacts nothing.
type Redactor struct {
	whole     []string // sorted
	fragments []uint64 // sorted; each run of fragmentLen bytes of the secrets

	// words match the secrets that could be a word, where they stand as a value. Hiding one in a
	// sentence or a path would garble the message, and tell its reader the secret.
	words []*regexp.Regexp
}

// Values lists what to redact.
type Values struct {
	// Secret values are known to be credentials. Their parts are redacted too.
	Secret []string
	// Private values may be or contain a credential, as a command line does. Their parts are
	// mostly harmless, and messages would be unreadable without them.
	Private []string
}

var urlPassword = regexp.MustCompile(`://[^/@:\s]*:([^@\s]+)@`)

var (
	plainWord = regexp.MustCompile(`^([A-Z]?[a-z]{1,13}|[A-Z]{1,13})$`)

	// ordinary matches the arguments and settings that are no credential: a word or a flag, a short number, an IPv4
	// address, or a path of words.
	ordinary = regexp.MustCompile(`^(-{0,2}[A-Z]?[a-z]{1,13}(-[a-z]{1,13})?|[A-Z]{1,13}|CMD-SHELL|\d{1,5}|(\d{1,3}\.){3}\d{1,3}(:\d+)?|(/[a-z]{1,13}([._-][a-z]{1,13})*)+/?)$`)
)

// A word is a value if it is assigned, quoted, alone on its line, or follows a flag or a name for a credential.
const (
	beforeValue = `(?m)(?:^|[="'` + "`" + `]|:\s?|\s-[a-zA-Z]\s?|(?i:pass|password|secret|token|key|auth)\s)`
	afterValue  = `(?:\r?$|[@&;,)"'` + "`" + `]|\s+(?:-|\w+=))`
)

// With returns a Redactor for the values of r and the given ones. It never returns nil.
func (r *Redactor) With(values Values) *Redactor {
	next := new(Redactor)
	if r != nil {
		next.whole, next.fragments, next.words = slices.Clone(r.whole), slices.Clone(r.fragments), slices.Clone(r.words)
	}
	for _, value := range values.Private {
		if !ordinary.MatchString(strings.TrimSpace(value)) {
			next.add(value, minPrivateLen)
		}
	}
	for _, value := range slices.Compact(slices.Sorted(slices.Values(values.Credentials().Secret))) {
		if value := strings.TrimSpace(value); len(value) >= minSecretLen && plainWord.MatchString(value) {
			next.words = append(next.words, regexp.MustCompile(beforeValue+"("+value+")"+afterValue))
			continue
		}
		next.add(value, minSecretLen)
		for _, form := range encodings(value[:min(len(value), maxIndexed)]) {
			form = withoutLineBreaks.Replace(form)
			for i := 0; i+fragmentLen <= len(form); i++ {
				next.fragments = append(next.fragments, fragmentAt(form, i))
			}
		}
	}
	slices.Sort(next.whole)
	slices.Sort(next.fragments)
	next.whole, next.fragments = slices.Compact(next.whole), slices.Clone(slices.Compact(next.fragments))
	return next
}

// add records a value and each of its lines, because programs trim, indent and prefix lines.
func (r *Redactor) add(value string, minLen int) {
	switch value = strings.TrimSpace(value); {
	case value == "":
	case len(value) < minLen:
		r.whole = append(r.whole, `"`+value+`"`, "`"+value+"`", "'"+value+"'")
	default:
		for _, form := range encodings(value) {
			r.whole = append(r.whole, withoutLineBreaks.Replace(form))
		}
		for line := range strings.Lines(value) {
			if line = strings.TrimSpace(line); len(line) >= minPrivateLen {
				r.whole = append(r.whole, withoutLineBreaks.Replace(line))
			}
		}
	}
}

var (
	withoutLineBreaks = strings.NewReplacer("\n", "", "\r", "")
	percentEscape     = regexp.MustCompile(`%[0-9A-F]{2}`)
	shellSpecial      = regexp.MustCompile("[] !\"#$&'()*,;<>?[\\\\^`{|}]")
)

// encodings returns a value as Go, JSON, URLs, shells and SQL write it, without the enclosing quotes.
func encodings(value string) []string {
	quoted, query := strconv.Quote(value), url.QueryEscape(value)
	asJSON, _ := json.Marshal(value) // cannot fail for a string
	forms := []string{
		value, quoted[1 : len(quoted)-1], string(asJSON[1 : len(asJSON)-1]),
		query, strings.ReplaceAll(query, "+", "%20"), percentEscape.ReplaceAllStringFunc(query, strings.ToLower),
		url.PathEscape(value), url.User(value).String(),
		shellSpecial.ReplaceAllString(value, `\$0`),
		strings.ReplaceAll(value, "'", `'\''`), strings.ReplaceAll(value, "'", `'"'"'`), strings.ReplaceAll(value, "'", "''"),
	}
	slices.Sort(forms)
	return slices.Compact(forms)
}

func fragmentAt(s string, i int) uint64 { return binary.BigEndian.Uint64([]byte(s[i : i+fragmentLen])) }

// String returns text with a placeholder for each value. Line breaks are ignored and kept, so a
// value that a program has wrapped is found too. Text must be redacted before it is shortened.
func (r *Redactor) String(text string) string {
	if r == nil {
		return text
	}
	for _, word := range r.words {
		for _, match := range slices.Backward(word.FindAllStringSubmatchIndex(text, -1)) {
			text = text[:match[2]] + secretspec.Redacted + text[match[3]:]
		}
	}
	if len(r.whole) == 0 || text == "" {
		return text
	}
	hidden := r.find(withoutLineBreaks.Replace(text))
	var out strings.Builder
	hiding := false
	for _, c := range []byte(text) {
		hide := false
		if c != '\n' && c != '\r' {
			hide, hidden = hidden[0], hidden[1:]
		}
		if !hide {
			out.WriteByte(c)
		} else if !hiding {
			out.WriteString(secretspec.Redacted)
		}
		hiding = hide
	}
	return out.String()
}

// word matches a part of a secret that a message may have by itself. Redacting "password" would
// garble the message, and tell its reader that the secret contains that word.
var word = regexp.MustCompile(`^[ ./:_-]*([A-Z]?[a-z]{0,13}|[A-Z]{0,13})[ ./:_=-]*$`)

// find reports for each byte of text whether it belongs to a value.
func (r *Redactor) find(text string) []bool {
	hidden := make([]bool, len(text))
	hide := func(from, to int) {
		for i := from; i < to; i++ {
			hidden[i] = true
		}
	}
	for _, value := range r.whole {
		for end := 0; ; {
			i := strings.Index(text[end:], value)
			if i < 0 {
				break
			}
			end += i + len(value)
			hide(end-len(value), end)
		}
	}
	for i := 0; i < len(text); i++ {
		start := i
		for r.hasFragment(text, i) {
			i++
		}
		if end := i - 1 + fragmentLen; i > start && !word.MatchString(text[start:end]) {
			hide(start, end)
		}
	}
	return hidden
}

func (r *Redactor) hasFragment(text string, i int) (found bool) {
	if i+fragmentLen <= len(text) {
		_, found = slices.BinarySearch(r.fragments, fragmentAt(text, i))
	}
	return found
}

// Credentials returns the values without the private ones, apart from the passwords in their URLs.
func (values Values) Credentials() Values {
	secrets := slices.Clone(values.Secret)
	for _, value := range slices.Concat(values.Secret, values.Private) {
		for _, match := range urlPassword.FindAllStringSubmatch(value, -1) {
			decoded, _ := url.PathUnescape(match[1]) // empty if it is not encoded
			secrets = append(secrets, match[1], decoded)
		}
	}
	return Values{Secret: secrets}
}
