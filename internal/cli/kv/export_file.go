package kv

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/textfile"
)

const exportFormat = `expected the output of kv export, such as [{"key": "a/b", "flags": 0, "value": "BASE64"}]`

// ignoredFields are what Consul Enterprise's exports and responses of /v1/kv?recurse have in addition.
var ignoredFields = []string{"namespace", "partition", "createindex", "modifyindex", "lockindex", "session"}

// filePair is a key with the line on which its object begins.
type filePair struct {
	control.KVPair
	line int
}

// parseExport reads the format of `consul kv export`. Its errors never quote a value.
func parseExport(data []byte) (pairs []filePair, _ error) {
	data, err := textfile.Decode(data)
	if err != nil {
		return nil, err
	}
	if len(bytes.TrimSpace(data)) == 0 {
		return nil, errors.New("the file is empty; " + exportFormat)
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(data, &struct{}{})); ok {
		line := 1 + bytes.Count(data[:max(syntax.Offset-1, 0)], []byte("\n"))
		return nil, fmt.Errorf("line %d: invalid JSON: %w; %s", line, syntax, exportFormat)
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	if token, _ := decoder.Token(); token != json.Delim('[') {
		return nil, errors.New("line 1: not a JSON array; " + exportFormat)
	}

	lines := map[string]int{} // by key
	for line, counted := 1, 0; decoder.More(); {
		start := len(data) - len(bytes.TrimLeft(data[decoder.InputOffset():], ", \t\r\n"))
		line, counted = line+bytes.Count(data[counted:start], []byte("\n")), start
		pair, err := parsePair(decoder)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", line, err)
		}
		if first, repeated := lines[pair.Key]; repeated {
			return nil, fmt.Errorf("line %d: key %q is also on line %d; remove one of them", line, pair.Key, first)
		}
		lines[pair.Key], pairs = line, append(pairs, filePair{pair, line})
	}
	return pairs, nil
}

// parsePair reads the next element of an array whose syntax is valid.
func parsePair(decoder *json.Decoder) (pair control.KVPair, _ error) {
	if token, _ := decoder.Token(); token != json.Delim('{') {
		return pair, errors.New("not a JSON object; " + exportFormat)
	}
	var value string
	var seen []string
	for decoder.More() {
		token, _ := decoder.Token()
		name := strings.ToLower(fmt.Sprint(token))
		into, want := any(new(json.RawMessage)), ""
		switch {
		case slices.Contains(seen, name):
			return pair, fmt.Errorf("the field %q appears twice; remove one of them", name)
		case name == "key":
			into, want = &pair.Key, "a string"
		case name == "flags":
			into, want = &pair.Flags, "a whole number from 0 to 2^64-1, without quotes"
		case name == "value":
			into, want = &value, "a base64 string"
		case !slices.Contains(ignoredFields, name):
			return pair, fmt.Errorf("unknown field %.60q; %s", token, exportFormat)
		}
		if seen = append(seen, name); decoder.Decode(into) != nil {
			return pair, fmt.Errorf("the field %q must be %s", name, want)
		}
	}
	_, _ = decoder.Token() // the closing brace

	for _, name := range []string{"key", "value"} {
		if !slices.Contains(seen, name) {
			return pair, fmt.Errorf("the field %q is missing; %s", name, exportFormat)
		}
	}
	var err error
	if pair.Value, err = base64.StdEncoding.DecodeString(value); err != nil {
		return pair, fmt.Errorf("the value of key %.200q is not base64; encode it, or write it with `gitswarm kv set`", pair.Key)
	}
	return pair, checkKey(pair.Key)
}
