package redact

import "strings"

const (
	tailSize   = 32 << 10
	tailMargin = 64 << 10 // kept in front of the tail, so that a value is whole when it is redacted
)

// A Tail collects the end of a stream of any length. The zero value is empty.
type Tail struct {
	data []byte
}

// Add appends to the stream.
func (t *Tail) Add(p []byte) {
	if t.data = append(t.data, p...); len(t.data) > 2*(tailSize+tailMargin) {
		t.data = append(t.data[:0], t.data[len(t.data)-tailSize-tailMargin:]...)
	}
}

// Redacted returns up to 32 KiB from the end of the stream, without the values of r.
func (t *Tail) Redacted(r *Redactor) string {
	text := r.String(string(t.data))
	if len(t.data) >= tailSize+tailMargin { // it may begin with the rest of a value
		text = text[min(len(text)/2, tailMargin):]
	}
	return strings.Clone(text[max(0, len(text)-tailSize):])
}
