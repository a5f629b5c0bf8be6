package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestOnlyThePalettesControlCharactersArePrinted(t *testing.T) {
	const name = "a\x1b[2J\x1b[8m\r\u009b\u202e\tü\n"
	const escaped = `a\u001b[2J\u001b[8m\u000d\u009b\u202e` + "\tü\n"
	for paint, want := range map[Palette]string{true: "\x1b[31m" + escaped + "\x1b[0m", false: escaped} {
		var out strings.Builder
		fmt.Fprint(textWriter{&out, &paint}, paint.Red(name))
		if out.String() != want {
			t.Errorf("with colors %t: got %q, want %q", paint, out.String(), want)
		}
	}
}

func TestJSONKeepsItsValuesAndRawOutputItsBytes(t *testing.T) {
	const value = "\x1b\x7f\u009b\u202e"
	var out strings.Builder
	a := &App{Stdout: textWriter{&out, new(Palette)}}
	var got string
	if err := errors.Join(a.Encode(value, "json"), json.Unmarshal([]byte(out.String()), &got)); err != nil || got != value {
		t.Errorf("JSON output decodes to %q; error: %v", got, err)
	}
	out.Reset()
	if fmt.Fprint(Raw(a.Stdout), value); out.String() != value {
		t.Errorf("raw output is %q", out.String())
	}
}
