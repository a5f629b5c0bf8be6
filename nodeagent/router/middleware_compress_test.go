package router

import (
	"bytes"
	"compress/gzip"
	"io"
	"os"
	"testing"
	"testing/iotest"
)

func TestCompressedMessageThatFillsTheBufferIsFlushed(t *testing.T) {
	message := make([]byte, len(buffer{}))
	src := io.MultiReader(bytes.NewReader(message), iotest.ErrReader(os.ErrDeadlineExceeded))
	zr, err := gzip.NewReader(&gzipReader{src: src})
	if err != nil {
		t.Fatal(err)
	}
	if n, err := io.ReadFull(zr, make([]byte, len(message))); err != nil {
		t.Errorf("got %d of %d bytes before the upstream paused: %v", n, len(message), err)
	}
}
