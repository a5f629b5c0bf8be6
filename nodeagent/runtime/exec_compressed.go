package runtime

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
)

// maxInputWindow limits the memory that compressed input can make the decoder allocate.
const maxInputWindow = 64 << 20

// decompressInto returns a writer for a zstd stream whose content goes to a command's input. Closing the writer
// closes that input. An invalid or truncated stream calls fail first, so that it does not pass for a complete one.
func decompressInto(stdin io.WriteCloser, fail context.CancelCauseFunc) io.WriteCloser {
	compressed, input := io.Pipe()
	go func() {
		defer compressed.Close()
		defer stdin.Close()
		decoder, err := zstd.NewReader(compressed, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxInputWindow))
		if err != nil {
			fail(err)
			return
		}
		defer decoder.Close()
		for buffer := make([]byte, 256<<10); err == nil; {
			var n int
			n, err = decoder.Read(buffer)
			if _, err := stdin.Write(buffer[:n]); err != nil {
				return // the command has closed its input, and its exit code says why
			}
		}
		if !errors.Is(err, io.EOF) {
			fail(fmt.Errorf("decompress the input: %w", err))
		}
	}()
	return input
}
