package sops

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
)

// yamlFile is a stream of YAML documents. sops adds its metadata to each document and computes one
// MAC over all of them. Decrypted values are substituted into the original text, so that findings
// about a Compose file have the correct line numbers.
type yamlFile struct {
	text      []byte
	documents []*yaml.Node
	changes   []string // ciphertext and plaintext pairs for strings.NewReplacer
}

func parseYAML(text []byte) (file, error) {
	f := &yamlFile{text: text}
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			return f, nil
		}
		if err != nil {
			return nil, errors.New("invalid YAML") // the parser's error may quote the content
		}
		f.documents = append(f.documents, &document)
	}
}

func (f *yamlFile) metadata() map[string]string { return metadataOf(f.documents[0].Content[0]) }

func (f *yamlFile) open(v *decrypter) error {
	lines := bytes.SplitAfter(f.text, []byte("\n"))
	for _, document := range f.documents {
		for _, root := range document.Content {
			blankMetadata(lines, root)
			dropMetadata(root)
			w := walker{decrypter: v, onDecrypt: func(encrypted, plaintext, kind string) {
				f.changes = append(f.changes, f.replacements(encrypted, plaintext, kind)...)
			}}
			if err := w.node(root, nil, nil, 0); err != nil {
				return err
			}
		}
	}
	f.text = bytes.Join(lines, nil)
	return nil
}

// blankMetadata replaces the sops metadata of a document with empty lines.
func blankMetadata(lines [][]byte, root *yaml.Node) {
	for i := 0; i+1 < len(root.Content); i += 2 {
		if root.Content[i].Value != metadataKey {
			continue
		}
		end := len(lines)
		if i+2 < len(root.Content) {
			end = root.Content[i+2].Line - 1
		}
		for line := root.Content[i].Line - 1; line < end && !bytes.HasPrefix(lines[line], []byte("---")); line++ {
			lines[line] = []byte("\n")
		}
	}
}

// replacements returns the (old, new) string pairs that replace one encrypted value with its
// plaintext. The pairs also cover ciphertext that a formatter has put in quotes.
func (f *yamlFile) replacements(encrypted, plaintext, kind string) []string {
	switch kind {
	case typeComment: // sops stores the comments of a list as list items
		return []string{"- " + encrypted, "#" + plaintext, "#" + encrypted, "#" + plaintext}
	case typeEmptyList:
		return []string{"- " + encrypted, " []"}
	case typeBool:
		plaintext = strings.ToLower(plaintext)
	case typeFloat:
		plaintext = yamlFloat(plaintext)
	case typeInt, typeTime:
	default:
		plaintext = yamlString(plaintext)
	}
	return []string{`"` + encrypted + `"`, plaintext, `'` + encrypted + `'`, plaintext, encrypted, plaintext}
}

// yamlFloat formats a float as `sops decrypt` prints it. The input is the form used for the MAC,
// which has no exponent. It is returned unchanged if both forms parse to the same value.
func yamlFloat(text string) string {
	value, err := strconv.ParseFloat(text, 64)
	switch {
	case err != nil || strings.Contains(text, "."):
		return text
	case math.IsNaN(value):
		return ".nan"
	case math.IsInf(value, 1):
		return ".inf"
	case math.IsInf(value, -1):
		return "-.inf"
	}
	return strconv.FormatFloat(value, 'g', -1, 64)
}

// yamlString encodes text as a YAML scalar. Text that contains a template, such as {{secret
// "key"}}, is single-quoted so that the template's quotes are not escaped.
func yamlString(text string) string {
	if !utf8.ValidString(text) {
		return "!!binary " + base64.StdEncoding.EncodeToString([]byte(text))
	}
	if strings.Contains(text, "{{") && !strings.ContainsFunc(text, func(c rune) bool { return !unicode.IsPrint(c) }) {
		return "'" + strings.ReplaceAll(text, "'", "''") + "'"
	}
	return rawOnlyInJSON.ReplaceAllStringFunc(jsonString(text), func(c string) string { return fmt.Sprintf(`\u%04X`, []rune(c)[0]) })
}

// rawOnlyInJSON matches characters that YAML forbids or folds unless they are escaped (YAML 1.2, section 5.1).
var rawOnlyInJSON = lazyregexp.New(`[\x{7F}-\x{9F}\x{FEFF}\x{FFFE}\x{FFFF}]`)

// jsonString encodes text as a double-quoted string that is valid in both JSON and YAML.
func jsonString(text string) string {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(text) // encoding a string cannot fail
	return strings.TrimSuffix(out.String(), "\n")
}

func (f *yamlFile) bytes() ([]byte, error) {
	text := strings.NewReplacer(f.changes...).Replace(string(f.text))
	return []byte(strings.TrimRight(text, "\n") + "\n"), nil
}
