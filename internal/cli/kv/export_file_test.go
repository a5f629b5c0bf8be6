package kv

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
)

func TestExportIsReadAsWindowsAndConsulWriteIt(t *testing.T) {
	const export = "[\n{\"key\": \"a\", \"flags\": 18446744073709551615, \"value\": \"AP8=\"},\n\n{\"key\": \"b/\", \"value\": \"\"}\n]\n"
	crlf := strings.ReplaceAll(export, "\n", "\r\n")
	for name, text := range map[string]string{
		"plain": export, "BOM and CRLF": "\ufeff" + crlf, "UTF-16": "\xff\xfe" + strings.Join(strings.Split(crlf, ""), "\x00") + "\x00",
		"HTTP API": strings.NewReplacer(`"key"`, `"LockIndex": 0, "Key"`, `"value": ""`, `"Value": null`).Replace(export),
	} {
		pairs, err := parseExport([]byte(text))
		if got, want := fmt.Sprint(pairs), "[{{a 18446744073709551615 [0 255]} 2} {{b/ 0 []} 4}]"; got != want {
			t.Errorf("%s: got %s, %v; want %s", name, got, err, want)
		}
	}
}

func TestInvalidExportIsReportedWithItsLine(t *testing.T) {
	for second, want := range map[string]string{
		`{"key": "a", "value": ""}]`:                   `line 2: key "a" is also on line 1`,
		`{"key": "b", "value": "hunter2"}]`:            `line 2: the value of key "b" is not base64`,
		`{"key": "b", "val": "hunter2"}]`:              `line 2: unknown field "val"`,
		`{"key": "b"}]`:                                `line 2: the field "value" is missing`,
		`{"key": "b", "key": "c", "value": ""}]`:       `line 2: the field "key" appears twice`,
		`{"key": "b", "flags": 3.3e+18, "value": ""}]`: `line 2: the field "flags" must be a whole number`,
		`{"key": "/b", "value": ""}]`:                  `line 2: invalid key "/b": must not begin with a slash`,
		`{"key": "", "value": ""}]`:                    `line 2: the key is empty`,
		`null]`:                                        `line 2: not a JSON object`,
		"\n]":                                          `line 3: invalid JSON`,
		`{"key": "b", "value": "hunter2`:               `line 2: invalid JSON`,
		"{\"key\": \"b\", \"value\": \"\"}]\n[]":       `line 3: invalid JSON`,
	} {
		_, err := parseExport([]byte(`[{"key": "a", "value": ""},` + "\n" + second))
		if got := fmt.Sprint(err); !strings.HasPrefix(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%s: got %q, want %q", second, got, want)
		}
	}
}

func TestImportShrinksKeysBeforeItGrowsOthers(t *testing.T) {
	full := control.KVKeys{
		Keys:  []control.KVKey{{Key: "z", Size: 871}},
		Usage: status.Keyspace{Size: 1000, Limits: status.KeyspaceLimits{ValueSize: 900, TotalSize: 1000}},
	}
	for size, want := range map[int]string{742: "z a", 743: "--kv-total-size 1m", 901: "line 7: the value of key \"a\" has 901 bytes"} {
		ordered, _, err := planImport([]filePair{{control.KVPair{Key: "a", Value: make([]byte, size)}, 7}, {control.KVPair{Key: "z"}, 8}}, full)
		got := fmt.Sprint(err)
		if err == nil {
			got = ordered[0].Key + " " + ordered[1].Key
		}
		if !strings.Contains(got, want) {
			t.Errorf("%d bytes: got %q, want %q", size, got, want)
		}
	}
}
