package http1

import (
	"errors"
	"strconv"
	"strings"
)

// UnknownLength is the Length of a body whose size is not known in advance.
const UnknownLength = -1

// Head is the start line and header of a request or response. Hop-by-hop and framing headers are
// parsed into the struct's other fields and omitted from Fields.
type Head struct {
	Method, Target string // requests only
	Host           string // requests only; includes the port, if any
	Status         int    // responses only
	Reason         string // responses only

	Fields Fields
	Length int64 // Content-Length, or -1 if unknown

	ExplicitLength bool // requests only: the client sent Content-Length, which it may have signed even if it is 0

	Chunked  bool   // Transfer-Encoding: chunked
	HTTP10   bool   // HTTP/1.0
	Close    bool   // the connection is closed after this message
	Upgrade  string // protocol to switch to, from the Upgrade header
	Continue bool   // Expect: 100-continue
	Trailers bool   // TE: trailers
}

// RequestError is the error for an invalid request. It holds the status code and reason to send to the
// client.
type RequestError struct {
	Status int
	Reason string
}

func (r *RequestError) Error() string { return r.Reason }

func reject(status int, reason string) error { return &RequestError{status, reason} }

// ReadRequest reads a request head into h, reusing the storage of h.Fields. If the request is
// invalid, the error carries the status code that the caller should respond with.
func (in *Reader) ReadRequest(h *Head) error {
	text, err := in.readHead()
	switch {
	case errors.Is(err, ErrHeaderTooLarge):
		return reject(431, "request header too large")
	case errors.Is(err, ErrMalformed):
		return reject(400, "malformed HTTP/1.1 request")
	case err != nil:
		return err
	}
	*h = Head{Fields: h.Fields[:0], Length: UnknownLength}
	if strings.IndexByte(text, '\r') < 0 {
		// Scripts end every line with a bare LF (section 2.2). Closing the connection afterwards
		// ensures that a proxy that splits lines differently cannot be desynchronized.
		text, h.Close = strings.ReplaceAll(text, "\n", "\r\n"), true
	}
	if !strings.HasSuffix(text, "\r\n\r\n") {
		return reject(400, "lines end with a mix of LF and CRLF")
	}
	line, rest, _ := strings.Cut(text[:len(text)-2], "\r\n")
	if err := h.parseRequestLine(line); err != nil {
		return err
	}
	if err := h.parseFields(rest); errors.Is(err, errTransferEncoding) {
		return reject(501, err.Error())
	} else if err != nil {
		return reject(400, err.Error())
	}
	return h.validateRequest()
}

func (h *Head) parseRequestLine(line string) error {
	method, rest, _ := strings.Cut(line, " ")
	target, version, _ := strings.Cut(rest, " ")
	if err := ValidateRequest(method, target, ""); err != nil {
		return err
	}
	minor, ok := strings.CutPrefix(version, "HTTP/1.") // later minor versions are compatible (RFC 9110, section 2.5)
	if !ok || len(minor) != 1 || minor < "0" || minor > "9" {
		return reject(505, "only HTTP/1.1 and HTTP/2 are supported")
	}
	h.HTTP10 = minor == "0"
	h.Method, h.Target = method, target
	return nil
}

// validateRequest enforces the server requirements in RFC 9112, sections 3.2 and 6.1 to 6.3.
func (h *Head) validateRequest() error {
	hosts := 0
	for _, f := range h.Fields {
		if len(f.Name) == len("Host") && EqualFold(f.Name, "Host") {
			h.Host = f.Value
			hosts++
		}
	}
	switch {
	case hosts > 1 || hosts == 0 && !h.HTTP10:
		return reject(400, "exactly one Host header is required")
	case !ValidHost(h.Host):
		return reject(400, "malformed Host header")
	case h.Chunked && h.Length != UnknownLength:
		return reject(400, "Content-Length and Transfer-Encoding cannot both be set")
	case h.Chunked && h.HTTP10:
		return reject(400, "Transfer-Encoding is not supported in HTTP/1.0")
	}
	if hosts > 0 {
		h.Fields.Remove("Host")
	}
	if h.ExplicitLength = h.Length != UnknownLength; !h.ExplicitLength && !h.Chunked {
		h.Length = 0
	}
	return nil
}

// ValidHost reports whether host contains only bytes that are valid in a host name or IP address with
// an optional port.
func ValidHost(host string) bool {
	for i := range len(host) {
		if !hostByte[host[i]] {
			return false
		}
	}
	return true
}

// ReadResponse reads a response head into h. Common mistakes are repaired, which is safe because
// the head is serialized again before it is forwarded.
func (in *Reader) ReadResponse(h *Head) error {
	text, err := in.readHead()
	if err != nil {
		return err
	}
	line, rest, _ := strings.Cut(strings.TrimSuffix(text[:len(text)-1], "\r"), "\n")
	version, line, _ := strings.Cut(strings.TrimSuffix(line, "\r"), " ")
	code, reason, _ := strings.Cut(strings.TrimLeft(line, " "), " ")
	code, _, _ = strings.Cut(code, ".") // IIS sends substatus codes such as 403.1
	status, err := strconv.Atoi(code)
	if err != nil || len(code) != 3 || status < 100 || !strings.HasPrefix(version, "HTTP/1.") {
		return malformedError("status line")
	}
	*h = Head{Fields: h.Fields[:0], Length: UnknownLength, Status: status, Reason: reason, HTTP10: version == "HTTP/1.0"}
	if h.parseFields(rest) != nil {
		rest, dropped := repairResponseFields(rest)
		h.Fields, h.Length, h.Chunked, h.Close = h.Fields[:0], UnknownLength, false, dropped
		if err := h.parseFields(rest); err != nil {
			return err
		}
	}
	if h.Chunked {
		h.Length = UnknownLength // chunked overrides Content-Length (section 6.3)
	}
	return nil
}

// parseFields parses header lines, each of which includes its line ending.
func (h *Head) parseFields(text string) error {
	keepAlive, connection := false, ""
	for text != "" {
		line, rest, _ := strings.Cut(text, "\n")
		text = rest
		if trimmed, hasCR := strings.CutSuffix(line, "\r"); hasCR || h.Status != 0 {
			line = trimmed
		} else {
			return malformedError("header line")
		}
		if strings.IndexByte(line, '\r') >= 0 || strings.IndexByte(line, 0) >= 0 {
			return malformedError("header line")
		}
		colon := strings.IndexByte(line, ':')
		if colon <= 0 || !isToken(line[:colon]) || len(h.Fields) == maxFields {
			return malformedError("header field")
		}
		f := Field{line[:colon], trim(line[colon+1:])}
		if EqualFold(f.Name, "Connection") {
			h.Close = h.Close || HasToken(f.Value, "close")
			keepAlive = keepAlive || HasToken(f.Value, "keep-alive")
			if connection != "" {
				f.Value = connection + "," + f.Value
			}
			connection = f.Value
			continue
		}
		if framing, err := h.parseFraming(f); err != nil {
			return err
		} else if !framing {
			h.Fields = append(h.Fields, f)
		}
	}

	if !HasToken(connection, "upgrade") && h.Status != 101 {
		h.Upgrade = ""
	}
	if len(connection) > maxConnectionLen {
		return malformedError("Connection header")
	}
	if connection != "" && !EqualFold(connection, "keep-alive") && !EqualFold(connection, "close") {
		h.removeHopByHop(connection)
	}
	h.Close = h.Close || h.HTTP10 && !keepAlive
	return nil
}

// parseFraming reports whether f is a hop-by-hop or framing header and, if so, records its value in
// h.
func (h *Head) parseFraming(f Field) (framing bool, err error) {
	switch len(f.Name) {
	case len("TE"):
		if framing = EqualFold(f.Name, "TE"); framing {
			h.Trailers = h.Trailers || HasToken(f.Value, "trailers")
		}
	case len("Expect"):
		if framing = h.Status == 0 && EqualFold(f.Name, "Expect"); framing {
			h.Continue = !h.HTTP10 && EqualFold(f.Value, "100-continue")
		}
	case len("Upgrade"):
		if framing = EqualFold(f.Name, "Upgrade"); framing {
			h.Upgrade = f.Value
		}
	case len("Keep-Alive"):
		framing = EqualFold(f.Name, "Keep-Alive")
	case len("Content-Length"):
		if framing = EqualFold(f.Name, "Content-Length"); framing {
			err = h.parseLength(f.Value)
		}
	case len("Proxy-Connection"):
		framing = EqualFold(f.Name, "Proxy-Connection")
	case len("Transfer-Encoding"):
		if framing = EqualFold(f.Name, "Transfer-Encoding"); framing {
			if h.Chunked || !EqualFold(f.Value, "chunked") {
				return true, errTransferEncoding
			}
			h.Chunked = true
		}
	}
	return framing, err
}

// These limits bound the cost of comparing field names. Real traffic stays far below them.
const (
	maxFields        = 1000
	maxConnectionLen = 1000 // combined length of the Connection headers, in bytes
)

// removeHopByHop removes the fields named in the Connection header (RFC 9110, section 7.6.1). Host
// is never removed, even if it is listed.
func (h *Head) removeHopByHop(connection string) {
	EachToken(connection, func(name string) {
		if !EqualFold(name, "close") && !EqualFold(name, "keep-alive") && !EqualFold(name, "upgrade") && !EqualFold(name, "host") {
			h.Fields.Remove(name)
		}
	})
}

func (h *Head) parseLength(value string) error {
	length := int64(0)
	for i := range len(value) {
		if value[i] < '0' || value[i] > '9' {
			return errContentLength
		}
		length = length*10 + int64(value[i]-'0')
	}
	duplicate := h.Length != UnknownLength // allowed only in responses, and only with the same value
	if value == "" || len(value) > 18 || duplicate && (h.Status == 0 || h.Length != length) {
		return errContentLength
	}
	h.Length = length
	return nil
}

const (
	errTransferEncoding malformedError = "Transfer-Encoding header"
	errContentLength    malformedError = "Content-Length header"
)

type malformedError string

func (m malformedError) Error() string { return string(m) + " is malformed" }

func (m malformedError) Is(target error) bool { return target == ErrMalformed } //nolint:errorlint // Is must compare the target directly

// ValidateRequest returns an error unless method, target and host can be written to an HTTP/1.1
// request without ambiguity.
func ValidateRequest(method, target, host string) error {
	if !isToken(method) || target == "" {
		return reject(400, "malformed request line")
	}
	for i := range len(target) {
		if target[i] <= ' ' || target[i] == 0x7f {
			return reject(400, "malformed request target")
		}
	}
	if !ValidHost(host) {
		return reject(400, "malformed Host header")
	}
	return nil
}

// IsFraming reports whether name is Host, a hop-by-hop header or a header that controls message
// framing.
func IsFraming(name string) bool {
	for _, framing := range []string{"Host", "Connection", "Content-Length", "Transfer-Encoding", "TE", "Expect", "Upgrade", "Keep-Alive", "Proxy-Connection", "Trailer"} {
		if EqualFold(name, framing) {
			return true
		}
	}
	return false
}
