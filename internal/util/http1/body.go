package http1

import (
	"bytes"
	"errors"
	"io"
	"strings"
)

// Body reads a message body. It stops at the end of the body, so the connection can be reused.
type Body struct {
	Trailer Fields // trailer of a chunked body; valid once Done reports true

	in         *Reader
	remaining  int64 // bytes left in the body or in the current chunk
	chunked    bool
	response   bool // mistakes in the chunked encoding are tolerated
	afterChunk bool // a chunk has been started, so a CRLF precedes the next size line
	untilClose bool // the body ends when the connection is closed
	err        error
}

// RequestBody returns the body of the request h.
func (in *Reader) RequestBody(h *Head) Body {
	if h.Chunked {
		return Body{in: in, chunked: true}
	}
	return Body{in: in, remaining: h.Length, err: eofIf(h.Length == 0)}
}

// ResponseBody returns the body that follows the response head h. The request method affects
// whether there is a body (RFC 9112, section 6.3).
func (in *Reader) ResponseBody(h *Head, method string) Body {
	switch {
	case !HasBody(h.Status, method):
		return Body{in: in, err: io.EOF}
	case h.Chunked:
		return Body{in: in, chunked: true, response: true}
	case h.Length == UnknownLength:
		return Body{in: in, untilClose: true}
	}
	return Body{in: in, remaining: h.Length, err: eofIf(h.Length == 0)}
}

// HasBody reports whether a response with the given status and request method can have a body.
func HasBody(status int, method string) bool {
	return method != "HEAD" && status >= 200 && status != 204 && status != 304
}

func eofIf(empty bool) error {
	if empty {
		return io.EOF
	}
	return nil
}

// Done reports whether the body has been fully read and another message can follow on the
// connection.
func (b *Body) Done() bool { return errors.Is(b.err, io.EOF) && !b.untilClose }

// Advance records that the caller read n bytes of the body directly from the connection.
func (b *Body) Advance(n int64) {
	b.remaining -= n
	b.err = eofIf(b.remaining == 0)
}

// TakeBuffered consumes and returns up to limit buffered bytes without blocking. It returns nil for a
// chunked body. The slice is valid until the next read.
func (b *Body) TakeBuffered(limit int) []byte {
	if b.err != nil || b.chunked {
		return nil
	}
	if b.untilClose {
		return b.in.Take(int64(limit))
	}
	data := b.in.Take(min(int64(limit), b.remaining))
	b.Advance(int64(len(data)))
	return data
}

// Read implements io.Reader. It blocks only if no data is available.
func (b *Body) Read(p []byte) (n int, err error) {
	if b.err != nil || len(p) == 0 {
		return 0, b.err
	}
	if b.chunked {
		return b.readChunks(p)
	}
	if !b.untilClose {
		p = p[:min(int64(len(p)), b.remaining)]
	}
	n, err = b.in.Read(p)
	if b.untilClose {
		b.err = err
		return n, err
	}
	b.remaining -= int64(n)
	b.err = unexpectedEOF(err)
	if b.remaining == 0 {
		b.err = io.EOF
	}
	if n > 0 {
		return n, nil
	}
	return 0, b.err
}

// unexpectedEOF converts io.EOF to io.ErrUnexpectedEOF.
func unexpectedEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// readChunks decodes as many buffered chunks as fit in p.
func (b *Body) readChunks(p []byte) (n int, err error) {
	for n < len(p) && b.err == nil {
		if b.remaining == 0 && (n == 0 || b.nextChunkBuffered()) {
			b.err = b.beginChunk()
			continue
		}
		if n > 0 && (b.remaining == 0 || len(b.in.Buffered()) == 0) {
			break
		}
		if len(b.in.Buffered()) == 0 && b.remaining < bufferSize { // buffer the next size line in the same read
			if b.err = unexpectedEOF(b.in.fill()); b.err != nil {
				continue
			}
		}
		copied, err := b.in.Read(p[n:min(int64(len(p)), int64(n)+b.remaining)])
		n, b.remaining = n+copied, b.remaining-int64(copied)
		if copied == 0 {
			b.err = unexpectedEOF(err)
		}
	}
	if n > 0 {
		return n, nil
	}
	return 0, b.err
}

// nextChunkBuffered reports whether the CRLF after the current chunk and the next size line are
// both buffered. It reports false for the last chunk, because reading the trailer could block.
func (b *Body) nextChunkBuffered() bool {
	line, ok := bytes.CutPrefix(b.in.Buffered(), []byte("\r\n"))
	return ok && len(line) > 0 && line[0] != '0' && bytes.IndexByte(line[:min(len(line), maxChunkLine)], '\n') > 0
}

// maxChunkLine is the maximum length of a chunk-size line. RFC 9112, section 7.1.1 recommends a
// limit.
const maxChunkLine = 256

// beginChunk parses the size line of the next chunk. At the last chunk it reads the trailer and
// returns io.EOF.
func (b *Body) beginChunk() error {
	if b.afterChunk {
		if _, err := b.in.readLine(0, b.response); err != nil {
			return err
		}
	}
	b.afterChunk = true
	line, err := b.in.readLine(maxChunkLine, b.response)
	if err != nil {
		return err
	}
	digits, _, _ := bytes.Cut(line, []byte{';'})
	digits = bytes.TrimRight(digits, " \t")
	if len(digits) == 0 || len(bytes.TrimLeft(digits, "0")) > 15 {
		return ErrMalformed
	}
	for _, c := range digits {
		digit := strings.IndexByte("0123456789abcdef", lower[c])
		if digit < 0 {
			return ErrMalformed
		}
		b.remaining = b.remaining<<4 + int64(digit)
	}
	if b.remaining > 0 {
		return nil
	}
	return b.readTrailer()
}

func (b *Body) readTrailer() error {
	var text strings.Builder
	for {
		line, err := b.in.readLine(MaxHeaderBytes-text.Len(), b.response)
		if err != nil {
			return err
		}
		if len(line) == 0 {
			break
		}
		text.Write(line)
		text.WriteString("\r\n")
	}
	h := Head{Length: UnknownLength}
	lines := text.String()
	if b.response && lines != "" {
		lines, _ = repairResponseFields(lines)
	}
	if err := h.parseFields(lines); err != nil {
		return err
	}
	h.Fields.RemoveIf(ForbiddenInTrailer)
	b.Trailer = h.Fields
	return io.EOF
}

// ForbiddenInTrailer reports whether a field must be sent before the body, because it affects
// routing, authentication or the content format (RFC 9110, section 6.5.1).
func ForbiddenInTrailer(name string) bool {
	for _, forbidden := range []string{"Host", "Authorization", "Cookie", "Set-Cookie", "Content-Encoding", "Content-Type", "Content-Range"} {
		if EqualFold(name, forbidden) {
			return true
		}
	}
	return false
}

// HasBuffered reports whether unread body data is buffered, in which case the next Read does not block.
func (b *Body) HasBuffered() bool { return b.err == nil && len(b.in.Buffered()) > 0 }
