package backupkey

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/gitswarm/gitswarm/swarm"
)

func keyOf(secret string) Key {
	key, _ := Of(swarm.Cluster{SecretName: []byte(secret)})
	return key
}

// The expected keys were computed with Python's hmac module, and the public one with age-keygen -y.
func TestDerivationNeverChanges(t *testing.T) {
	key := keyOf("secret")
	for got, want := range map[string]string{
		key.Secret():             "AGE-SECRET-KEY-17P9XR863NNAKZDGKC6DV2ESU83UXJPD09WA0K5XFP9HJ3GGUKS9QV75WN5",
		key.Recipient():          "age10q6utnyuuj2ruv0px2zup9tvrw4dd3m60c0tg8wf98e2z2nu4a7qutgmmp",
		key.Spare("w1").Secret(): "AGE-SECRET-KEY-1UM7YHTL6LD96C2KUFRP5YSP2AC3LVSQALMMLD6DZD3H0QMZMYY8S7KJXC9",
	} {
		if got != want {
			t.Errorf("key = %s, want %s", got, want)
		}
	}
}

func TestOpenTellsCorruptionFromFailuresAndForeignFiles(t *testing.T) {
	key, rows := keyOf("secret"), strings.Repeat("row\n", 50_000)
	encrypt := func(key Key, others ...string) []byte {
		var file bytes.Buffer
		if err := key.Encrypt(&file, others, func(to io.Writer) error { _, err := io.WriteString(to, rows); return err }); err != nil {
			t.Fatal(err)
		}
		return file.Bytes()
	}
	file, foreign := encrypt(key), encrypt(keyOf("other"))
	flipped := bytes.Clone(file)
	flipped[len(file)/2]++
	failsAfter := func(n int) io.Reader {
		return io.MultiReader(bytes.NewReader(file[:n]), iotest.ErrReader(io.ErrUnexpectedEOF))
	}
	for name, c := range map[string]struct {
		file io.Reader
		want string
		err  error
	}{
		"encrypted":            {file: bytes.NewReader(file), want: rows},
		"a second recipient":   {file: bytes.NewReader(encrypt(keyOf("other"), key.Recipient())), want: rows},
		"unencrypted":          {file: strings.NewReader(rows), want: rows},
		"a command's age file": {file: bytes.NewReader(foreign), want: string(foreign)},
		"modified":             {file: bytes.NewReader(flipped), err: ErrCorrupt},
		"truncated":            {file: bytes.NewReader(file[:len(file)-1]), err: ErrCorrupt},
		"outage in the header": {file: failsAfter(50), err: io.ErrUnexpectedEOF},
		"outage in the data":   {file: failsAfter(len(file) / 2), err: io.ErrUnexpectedEOF},
	} {
		var got []byte
		contents, _, err := key.Open(c.file)
		if err == nil {
			got, err = io.ReadAll(contents)
		}
		if !errors.Is(err, c.err) || err == nil && string(got) != c.want {
			t.Errorf("%s: read %d bytes with error %v, want %d bytes with error %v", name, len(got), err, len(c.want), c.err)
		}
	}
}
