package http1

import "strconv"

// AppendRequest appends the request head h to b. The last argument is the value of the Connection
// header, or "" to omit the header.
func AppendRequest(b []byte, h *Head, connection string) []byte {
	b = append(b, h.Method...)
	b = append(b, ' ')
	b = append(b, h.Target...)
	b = append(b, " HTTP/1.1\r\nHost: "...)
	b = append(b, h.Host...)
	b = append(b, "\r\n"...)
	if h.Continue {
		b = append(b, "Expect: 100-continue\r\n"...)
	}
	b = appendConnection(b, h, connection)
	if h.Length > 0 || h.Length == 0 && (h.ExplicitLength || expectsBody(h.Method)) {
		b = AppendContentLength(b, h.Length)
	}
	return appendFields(b, h.Fields)
}

// expectsBody reports whether servers expect a body with method, in which case an empty body needs
// an explicit "Content-Length: 0" (RFC 9110, section 8.6).
func expectsBody(method string) bool { return method == "POST" || method == "PUT" || method == "PATCH" }

// AppendResponse appends the response head h to b.
func AppendResponse(b []byte, h *Head, connection string) []byte {
	b = append(b, "HTTP/1.1 "...)
	b = strconv.AppendInt(b, int64(h.Status), 10)
	b = append(b, ' ')
	if printable(h.Reason) {
		b = append(b, h.Reason...)
	}
	b = append(b, "\r\n"...)
	b = appendConnection(b, h, connection)
	if h.Length >= 0 {
		b = AppendContentLength(b, h.Length)
	}
	return appendFields(b, h.Fields)
}

func printable(s string) bool {
	for i := range len(s) {
		if s[i] < ' ' && s[i] != '\t' || s[i] == 0x7f {
			return false
		}
	}
	return true
}

func appendConnection(b []byte, h *Head, connection string) []byte {
	if h.Chunked {
		b = append(b, "Transfer-Encoding: chunked\r\n"...)
	}
	if connection != "" {
		b = appendField(b, "Connection", connection)
	}
	if h.Upgrade != "" {
		b = appendField(b, "Upgrade", h.Upgrade)
	}
	return b
}

// AppendContentLength appends a Content-Length header to b.
func AppendContentLength(b []byte, length int64) []byte {
	b = append(b, "Content-Length: "...)
	b = strconv.AppendInt(b, length, 10)
	return append(b, "\r\n"...)
}

func appendFields(b []byte, fields Fields) []byte {
	for i := range fields {
		b = appendField(b, fields[i].Name, fields[i].Value)
	}
	return append(b, "\r\n"...)
}

func appendField(b []byte, name, value string) []byte {
	b = append(b, name...)
	b = append(b, ": "...)
	b = append(b, value...)
	return append(b, "\r\n"...)
}

// Bytes to reserve before and after a chunk's data for its size line and trailing CRLF.
const (
	ChunkPrefixLen = 10 // eight hex digits for a 32-bit size, plus CRLF
	ChunkSuffixLen = 2
)

// FrameChunk adds the size line and trailing CRLF to a chunk in place, and returns the part of b
// that holds the result. b must consist of ChunkPrefixLen spare bytes, the data, and ChunkSuffixLen
// spare bytes.
func FrameChunk(b []byte) []byte {
	const digits = "0123456789abcdef"
	start := ChunkPrefixLen - 2
	b[start], b[start+1] = '\r', '\n'
	for n := len(b) - ChunkPrefixLen - ChunkSuffixLen; n > 0; n >>= 4 {
		start--
		b[start] = digits[n&15]
	}
	b[len(b)-2], b[len(b)-1] = '\r', '\n'
	return b[start:]
}

// AppendLastChunk appends the last chunk and the trailer, which may be empty, to b.
func AppendLastChunk(b []byte, trailer Fields) []byte {
	return appendFields(append(b, "0\r\n"...), trailer)
}
