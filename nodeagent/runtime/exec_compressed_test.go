package runtime

import (
	"bytes"
	"context"
	"io"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
)

func TestCompressedInputIsCompleteOrFailsTheCommand(t *testing.T) {
	encoder, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	first, second := strings.Repeat("a row\n", 100_000), "the end"
	stream := encoder.EncodeAll([]byte(second), encoder.EncodeAll([]byte(first), nil))
	for name, c := range map[string]struct {
		input []byte
		fails bool
	}{
		"two frames":     {stream, false},
		"truncated":      {stream[:len(stream)-3], true},
		"not compressed": {[]byte(second), true},
	} {
		ctx, cancel := context.WithCancelCause(t.Context())
		received, stdin := io.Pipe()
		input := decompressInto(stdin, cancel)
		go func() {
			_, _ = io.Copy(input, bytes.NewReader(c.input)) // fails if the decoder has given up
			input.Close()
		}()
		got, _ := io.ReadAll(received)
		if failed := ctx.Err() != nil; failed != c.fails || !failed && string(got) != first+second {
			t.Errorf("%s: got %d bytes and the error %v", name, len(got), context.Cause(ctx))
		}
		cancel(nil)
	}
}
