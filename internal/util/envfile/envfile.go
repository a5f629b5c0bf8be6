// Package envfile parses .env files for the CLI and guesses which variables are credentials. It
// never reads the process's environment, and its errors never quote the file.
package envfile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/sirupsen/logrus"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/textfile"
	"github.com/gitswarm/gitswarm/internal/util/interpolate"
)

// MaxBytes limits a file, and the names and values of one stack together.
const MaxBytes = 256 << 10

var (
	errorLine = regexp.MustCompile(`^line (\d+):`)
	reference = regexp.MustCompile(`\$(?:([A-Za-z_]\w*)|\{([A-Za-z_]\w*)\})`)
	encrypted = regexp.MustCompile(`\Aage-encryption\.org/|\A-----BEGIN AGE |(?m:^sops_mac=)`)
)

// Parse reads KEY=VALUE lines as Compose does. Unlike Compose, it rejects a reference to an unset
// variable, which would silently truncate a password that contains $.
func Parse(name string, data []byte) (map[string]string, error) {
	return ParseWith(name, data, nil, nil)
}

// ParseWith is like Parse, but also looks references up in outer and earlier; see Expand.
func ParseWith(name string, data []byte, outer, earlier map[string]string) (map[string]string, error) {
	expand := func(data []byte) (map[string]string, error) { return Expand(data, lookupIn(outer), lookupIn(earlier)) }
	if len(data) > MaxBytes {
		return nil, fmt.Errorf("%s is larger than %d KiB; store large values with `gitswarm secret set`", name, MaxBytes>>10)
	}
	if encrypted.Match(data) {
		return nil, fmt.Errorf("%s is encrypted; commit it as it is, or decrypt it first", name)
	}
	data, err := textfile.Decode(data)
	if problem, ok := errors.AsType[*textfile.Problem](err); ok {
		return nil, fmt.Errorf("%s:%d: %s", name, max(problem.Line, 1), problem.WithoutLine())
	}
	data = bytes.ReplaceAll(data, []byte("\n\ufeff"), []byte("\n")) // the byte-order marks of concatenated files
	data = append(data, '\n')                                       // otherwise a name alone on the last line parses as a value

	logrus.SetOutput(io.Discard) // the parser's warnings quote values
	values, err := expand(data)
	const quoteDollar = "put a value that contains $ in single quotes"
	if err != nil {
		if match := errorLine.FindStringSubmatch(err.Error()); match != nil {
			line, _ := strconv.Atoi(match[1])
			line = min(line, bytes.Count(bytes.TrimRight(data, "\n"), []byte("\n"))+1)
			return nil, fmt.Errorf("%s:%d: expected NAME=VALUE; check this line, and that all quotes up to here are closed", name, line)
		}
		before, _, _ := bytes.Cut(data, []byte("${"))
		return nil, fmt.Errorf("%s:%d: invalid ${...} here or below; %s", name, bytes.Count(before, []byte("\n"))+1, quoteDollar)
	}
	if line := unsetReference(data, expand); line != "" {
		return nil, fmt.Errorf("%s:%s: the value refers to a variable that the file does not set before this line; set it above, or %s", name, line, quoteDollar)
	}
	return values, nil
}

// Expand returns the variables that data sets. A reference is looked up in outer, then in the lines above
// it, and last in earlier, the files that this one overrides. Its errors may quote data.
func Expand(data []byte, outer, earlier interpolate.Lookup) (map[string]string, error) {
	values := map[string]string{} // the parser adds each line before it reads the next
	err := dotenv.ParseWithFormat(bytes.NewReader(data), "", values, func(name string) (string, bool) {
		if value, set := outer(name); set {
			return value, true
		}
		if value, set := values[name]; set {
			return value, true
		}
		return earlier(name)
	}, dotenv.DotEnv)
	return values, cmp.Or(errors.Unwrap(err), err) // without the file name
}

func lookupIn(values map[string]string) interpolate.Lookup {
	return func(name string) (value string, set bool) {
		value, set = values[name]
		return value, set
	}
}

// unsetReference returns the number of the first line that expands a variable that is not set yet, or
// "". It turns each $NAME into ${NAME?LINE}, so that the parser decides what is quoted or a comment.
func unsetReference(data []byte, expand func([]byte) (map[string]string, error)) (line string) {
	var strict bytes.Buffer
	for i, text := range bytes.SplitAfter(data, []byte("\n")) {
		strict.Write(reference.ReplaceAll(text, fmt.Appendf(nil, "$${${1}${2}?%d}", i+1)))
	}
	_, err := expand(strict.Bytes())
	if missing, ok := errors.AsType[*template.MissingRequiredError](err); ok {
		return missing.Reason
	}
	return ""
}

// BareReference is the first line, from 1, that refers to the variable and
// gives no default for it; 0 if there is none.
func BareReference(data []byte, key string) int {
	number := 0
	for text := range strings.Lines(string(data)) {
		number++
		if strings.HasPrefix(strings.TrimSpace(text), "#") {
			continue
		}
		for rest := text; ; {
			_, after, found := strings.Cut(rest, "$")
			if !found {
				break
			}
			rest = after
			inner := strings.TrimPrefix(after, "{")
			if interpolate.Name(inner) == key && (inner == after || strings.HasPrefix(inner[len(key):], "}")) {
				return number
			}
		}
	}
	return 0
}
