package http1

import (
	"bytes"
	"errors"
	"io"
	"sync"
)

// MaxHeaderBytes is the maximum size of a message head, in bytes.
const MaxHeaderBytes = 64 << 10

// bufferSize is the size of a pooled read buffer. Most messages fit in one.
const bufferSize = 16 << 10

var bufferPool = sync.Pool{New: func() any { return new([bufferSize]byte) }}

// Reader is a buffered reader for HTTP messages. Its buffer is pooled and can be released whenever
// it is empty, so idle connections hold no memory.
type Reader struct {
	From io.Reader // required

	pooled *[bufferSize]byte
	b      []byte // the pooled buffer, or a larger one for a long head
	r, w   int    // b[r:w] is unread
}

// Buffered returns the unread bytes in the buffer without consuming them.
func (in *Reader) Buffered() []byte { return in.b[in.r:in.w] }

// Take consumes and returns up to n buffered bytes. The slice is valid until the next read.
func (in *Reader) Take(n int64) []byte {
	b := in.b[in.r : in.r+int(min(n, int64(in.w-in.r)))]
	in.r += len(b)
	return b
}

// Unread prepends b to the buffered data. It is for bytes that the caller has already read from the
// connection.
func (in *Reader) Unread(b []byte) {
	if len(b) > 0 {
		in.b, in.r, in.w = append(bytes.Clone(b), in.Buffered()...), 0, len(b)+in.w-in.r
	}
}

// FreeSpace returns the unused part of the buffer, allocating or growing the buffer if needed.
// After reading into it, the caller must call Commit with the number of bytes read.
func (in *Reader) FreeSpace() []byte {
	if in.b == nil {
		in.pooled = bufferPool.Get().(*[bufferSize]byte)
		in.b = in.pooled[:]
	}
	switch {
	case in.r == in.w:
		in.r, in.w = 0, 0
	case in.w == len(in.b) && in.r > 0:
		in.w = copy(in.b, in.b[in.r:in.w])
		in.r = 0
	case in.w == len(in.b):
		in.b = append(in.b, make([]byte, len(in.b))...)
	}
	return in.b[in.w:]
}

// Commit marks the first n bytes of the buffer's free space as buffered data.
func (in *Reader) Commit(n int) { in.w += n }

// Release returns the buffer to the pool if it has no unread data.
func (in *Reader) Release() {
	if in.r < in.w {
		return
	}
	if in.pooled != nil {
		bufferPool.Put(in.pooled)
	}
	in.pooled, in.b, in.r, in.w = nil, nil, 0, 0
}

func (in *Reader) fill() error {
	n, err := in.From.Read(in.FreeSpace())
	in.w += n
	if n > 0 {
		return nil
	}
	if err == nil {
		return io.ErrNoProgress
	}
	return err
}

// Read implements io.Reader. It reads from the connection only if the buffer is empty.
func (in *Reader) Read(p []byte) (int, error) {
	if in.r == in.w {
		return in.From.Read(p)
	}
	n := copy(p, in.b[in.r:in.w])
	in.r += n
	return n, nil
}

// Errors returned for messages that cannot be parsed.
var (
	ErrHeaderTooLarge = errors.New("header too large")
	ErrMalformed      = errors.New("malformed HTTP/1.1 message")
)

// readHead returns the next message head, including the empty line that ends it. It returns io.EOF
// if the connection is closed before the first byte.
func (in *Reader) readHead() (string, error) {
	for scanned := 0; ; {
		for in.w-in.r >= 2 && in.b[in.r] == '\r' && in.b[in.r+1] == '\n' {
			in.r, scanned = in.r+2, 0 // some clients send an extra CRLF after a body (section 2.2)
		}
		data := in.b[in.r:in.w]
		n := headLength(data, scanned)
		if n > MaxHeaderBytes+len("\r\n") || n == 0 && len(data) > MaxHeaderBytes {
			return "", ErrHeaderTooLarge
		}
		if n > 0 {
			in.r += n
			return string(data[:n]), nil
		}
		if !validStart(data) {
			return "", ErrMalformed
		}
		scanned = len(data)
		if err := in.fill(); err != nil {
			if errors.Is(err, io.EOF) && scanned > 0 {
				err = io.ErrUnexpectedEOF
			}
			return "", err
		}
	}
}

// headLength returns the length of data up to and including its first empty line, or 0 if there is
// none. No empty line ends within the first scanned bytes.
func headLength(data []byte, scanned int) int {
	for at := max(0, scanned-2); ; {
		i := bytes.IndexByte(data[at:], '\n')
		if i < 0 {
			return 0
		}
		if at += i + 1; at < len(data) && data[at] == '\r' {
			at++
		}
		if at < len(data) && data[at] == '\n' {
			return at + 1
		}
	}
}

// validStart reports whether data can be the start of a head. Other protocols, such as TLS, are
// rejected immediately instead of timing out.
func validStart(data []byte) bool { return len(data) == 0 || token[data[0]] || data[0] == '\r' }

// readLine returns the next line without its ending. The slice is valid until the next read.
func (in *Reader) readLine(limit int, allowLF bool) ([]byte, error) {
	for scanned := 0; ; {
		data := in.b[in.r:in.w]
		if i := bytes.IndexByte(data[scanned:], '\n'); i >= 0 {
			line, hasCR := bytes.CutSuffix(data[:scanned+i], []byte{'\r'})
			if !hasCR && !allowLF || len(line) > limit {
				return nil, ErrMalformed
			}
			in.r += scanned + i + 1
			return line, nil
		}
		if scanned = len(data); scanned > limit+1 {
			return nil, ErrMalformed
		}
		if err := in.fill(); err != nil {
			return nil, unexpectedEOF(err)
		}
	}
}
