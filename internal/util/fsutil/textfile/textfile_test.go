package textfile

import (
	"encoding/binary"
	"errors"
	"strings"
	"testing"
	"unicode/utf16"

	"pgregory.net/rapid"
)

func utf16Bytes(text string, order binary.AppendByteOrder) []byte {
	var data []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		data = order.AppendUint16(data, unit)
	}
	return data
}

func TestTheSameTextIsReadFromEachEncoding(t *testing.T) {
	const want = "OWNER=Müller 😀\nB=2\n"
	windows := strings.ReplaceAll(want, "\n", "\r\n")
	for name, data := range map[string][]byte{
		"UTF-8":                      []byte(want),
		"with a byte-order mark":     []byte("\ufeff" + want),
		"of Windows":                 []byte("\ufeff" + windows),
		"of old Macs":                []byte(strings.ReplaceAll(want, "\n", "\r")),
		"UTF-16 little":              utf16Bytes("\ufeff"+windows, binary.LittleEndian),
		"UTF-16 big":                 utf16Bytes("\ufeff"+want, binary.BigEndian),
		"UTF-16 little without mark": utf16Bytes(want, binary.LittleEndian),
		"UTF-16 big without mark":    utf16Bytes(want, binary.BigEndian),
	} {
		if got, err := Decode(data); err != nil || string(got) != want {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
}

func TestWhatIsNotTextIsNamedWithItsPlace(t *testing.T) {
	for data, want := range map[string]Problem{
		"A=1\nNAME=é M\xfcller\n":   {2, 9, "the file is not UTF-8: invalid byte 0xFC, which is ü in Latin-1; save it as UTF-8"},
		"PRICE=5\x80":               {1, 8, "the file is not UTF-8: invalid byte 0x80; save it as UTF-8"},
		"A=1\r\nB=\x00":             {2, 3, "the file contains a NUL byte; expected a text file"},
		"\xff\xfe\x00\x00A\x00\x00": {1, 1, "the file is UTF-32; save it as UTF-8"},
		"\xff\xfeA\x00B":            {1, 1, "the file is UTF-16 and its last character is truncated; save it as UTF-8"},
	} {
		_, err := Decode([]byte(data))
		var got *Problem
		if !errors.As(err, &got) || *got != want {
			t.Errorf("%q: got %v, want %v", data, err, &want)
		}
	}
}

func TestDecodedTextDecodesToItself(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		once, err := Decode(rapid.SliceOf(rapid.Byte()).Draw(t, "data"))
		if err != nil || strings.HasPrefix(string(once), "\ufeff") {
			return
		}
		if twice, err := Decode(once); err != nil || string(twice) != string(once) {
			t.Fatalf("%q becomes %q, %v", once, twice, err)
		}
	})
}
