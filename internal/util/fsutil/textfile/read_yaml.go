package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"
)

// goType matches the Go type names that the YAML library includes in its errors.
var goType = regexp.MustCompile(` (?:in type|into) \w+\.\w+`)

// ReadYAML decodes the first document of a hand-written YAML file, and rejects unknown keys. It
// returns the line number at which a second document starts, or 0 if there is none.
func ReadYAML(data []byte, into any) (extraDocLine int, err error) {
	text, err := Decode(data)
	if err != nil {
		return 0, err
	}
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	err = decoder.Decode(into)
	if loadErrs, ok := errors.AsType[*yaml.LoadErrors](err); ok {
		messages := make([]string, len(loadErrs.Errors))
		for i, loadErr := range loadErrs.Errors {
			messages[i] = fmt.Sprintf("line %d: %s", loadErr.Mark.Line, goType.ReplaceAllString(loadErr.Message, ""))
		}
		return 0, errors.New(strings.Join(messages, "; "))
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, YAMLProblem(text, err)
	}
	var more yaml.Node
	if err := decoder.Decode(&more); !errors.Is(err, io.EOF) {
		extraDocLine = max(more.Line, 1)
	}
	return extraDocLine, nil
}
