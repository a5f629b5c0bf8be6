package h2

import (
	"net/http"
	"net/textproto"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/gitswarm/gitswarm/internal/util/http1"
)

// Head is the header section of a request or response. Received field names are in canonical form,
// such as Content-Type, because some HTTP/1.1 peers depend on it.
type Head struct {
	http1.Head
	Scheme string // requests only
	End    bool   // neither a body nor a trailer follows
}

// maxFields bounds the cost of comparing field names, as in HTTP/1.1.
const maxFields = 1000

func tooLarge(f *http2.MetaHeadersFrame) bool {
	size := 0
	for _, field := range f.Fields {
		size += len(field.Name) + len(field.Value)
	}
	return f.Truncated || len(f.Fields) > maxFields || size > http1.MaxHeaderBytes
}

// parseRequest reports whether f is a well-formed request (RFC 9113, sections 8.2 and 8.3.1). The
// framer has checked the bytes of names and values, and the order of pseudo-headers.
func (h *Head) parseRequest(f *http2.MetaHeadersFrame) bool {
	h.Length, h.End = http1.UnknownLength, f.StreamEnded()
	for _, field := range f.PseudoFields() {
		switch field.Name {
		case ":method":
			h.Method = field.Value
		case ":scheme":
			h.Scheme = field.Value
		case ":authority":
			h.Host = field.Value
		case ":path":
			h.Target = field.Value
		default:
			return false
		}
	}
	if !h.parseRequestFields(f.RegularFields()) || h.End && h.Length > 0 {
		return false
	}
	if h.End {
		h.Length, h.Continue = 0, false
	}
	if h.Method == http.MethodConnect {
		return h.Scheme == "" && h.Target == ""
	}
	return h.Method != "" && (h.Scheme == "https" || h.Scheme == "http") && (strings.HasPrefix(h.Target, "/") || h.Target == "*")
}

func (h *Head) parseRequestFields(fields []hpack.HeaderField) bool {
	h.Fields = make(http1.Fields, 0, len(fields))
	var cookies []string
	for _, field := range fields {
		valid := true
		switch value := textproto.TrimString(field.Value); field.Name {
		case "cookie":
			cookies = append(cookies, value)
		case "content-length":
			valid = h.parseLength(value)
		case "expect":
			h.Continue = http1.EqualFold(value, "100-continue")
		case "te":
			h.Trailers = http1.EqualFold(value, "trailers")
			valid = h.Trailers || value == ""
		case "host":
			if h.Host == "" { // :authority takes precedence
				h.Host = value
			}
		default:
			valid = !isConnectionSpecific(field.Name)
			h.Fields.Add(canonicalName(field.Name), value)
		}
		if !valid {
			return false
		}
	}
	if len(cookies) > 0 {
		h.Fields.Add("Cookie", strings.Join(cookies, "; ")) // section 8.2.3
	}
	return true
}

// parseResponse reports whether f is a usable response. It drops connection-specific fields, and an
// invalid Content-Length, because the stream delimits the body.
func (h *Head) parseResponse(f *http2.MetaHeadersFrame, method string) bool {
	status, err := strconv.Atoi(f.PseudoValue("status"))
	if err != nil || status < 100 || status > 999 || status == http.StatusSwitchingProtocols {
		return false
	}
	h.Status, h.Reason, h.Length, h.End = status, http.StatusText(status), http1.UnknownLength, f.StreamEnded()
	h.Fields = make(http1.Fields, 0, len(f.Fields))
	for _, field := range f.RegularFields() {
		if field.Name == "content-length" {
			if !h.parseLength(textproto.TrimString(field.Value)) {
				h.Length = http1.UnknownLength
			}
		} else if !isConnectionSpecific(field.Name) {
			h.Fields.Add(canonicalName(field.Name), field.Value)
		}
	}
	return !h.End || status >= 200 && (h.Length <= 0 || !http1.HasBody(status, method))
}

func (h *Head) parseLength(value string) bool {
	length, err := strconv.ParseUint(value, 10, 63)
	if err != nil || h.ExplicitLength && h.Length != int64(length) {
		return false
	}
	h.Length, h.ExplicitLength = int64(length), true
	return true
}

// parseTrailer drops the fields of a request that belong in its header. A response keeps them,
// because gRPC metadata can have any name.
func parseTrailer(f *http2.MetaHeadersFrame, request bool) http1.Fields {
	trailer := make(http1.Fields, 0, len(f.Fields))
	for _, field := range f.Fields {
		if !http1.IsFraming(field.Name) && !(request && http1.ForbiddenInTrailer(field.Name)) {
			trailer.Add(canonicalName(field.Name), field.Value)
		}
	}
	return trailer
}

func isConnectionSpecific(name string) bool {
	switch name {
	case "connection", "keep-alive", "proxy-connection", "te", "transfer-encoding", "upgrade":
		return true
	}
	return false
}

func (s *Stream) queueRequest(h *Head) {
	c := s.conn
	c.encode(":method", h.Method)
	c.encode(":scheme", h.Scheme)
	c.encode(":authority", h.Host)
	c.encode(":path", h.Target)
	if h.Trailers {
		c.encode("te", "trailers")
	}
	if h.Continue {
		c.encode("expect", "100-continue")
	}
	length := h.Length
	if length == 0 && !h.ExplicitLength {
		length = http1.UnknownLength
	}
	s.queueFields(h.Fields, length, h.End)
}

// queueFields completes and queues a header block whose pseudo-headers have been encoded.
func (s *Stream) queueFields(fields http1.Fields, length int64, end bool) {
	c := s.conn
	for _, field := range fields {
		if c.server != nil && !httpguts.ValidHeaderFieldValue(field.Value) {
			continue // HTTP/2 clients reject a whole response for one control character
		}
		if name := lowerName(field.Name); !isConnectionSpecific(name) && name != "content-length" {
			c.encode(name, textproto.TrimString(field.Value))
		}
	}
	if length >= 0 {
		c.encode("content-length", strconv.FormatInt(length, 10))
	}
	c.queueHeaderBlock(s.id, end)
	if end {
		s.endSend()
	}
}

func (c *Conn) encode(name, value string) {
	_ = c.encoder.WriteField(hpack.HeaderField{Name: name, Value: value}) // writes to a bytes.Buffer
}

// Both spellings of common field names, so that converting them does not allocate.
var canonicalNames, lowerNames = nameTables(`accept accept-encoding accept-language accept-ranges
	access-control-allow-origin authorization cache-control content-encoding content-security-policy content-type
	cookie date etag expires grpc-accept-encoding grpc-encoding grpc-message grpc-status grpc-timeout
	if-modified-since if-none-match last-modified location origin priority range referer sec-ch-ua sec-ch-ua-mobile
	sec-ch-ua-platform sec-fetch-dest sec-fetch-mode sec-fetch-site server set-cookie strict-transport-security
	user-agent vary x-content-type-options x-forwarded-for x-forwarded-host x-forwarded-port x-forwarded-proto
	x-frame-options x-real-ip x-request-id`)

func nameTables(names string) (canonical, lower map[string]string) {
	canonical, lower = map[string]string{}, map[string]string{}
	for name := range strings.FieldsSeq(names) {
		key := http.CanonicalHeaderKey(name)
		canonical[name], lower[key] = key, name
	}
	return canonical, lower
}

func canonicalName(name string) string {
	if known, ok := canonicalNames[name]; ok {
		return known
	}
	return http.CanonicalHeaderKey(name)
}

func lowerName(name string) string {
	if known, ok := lowerNames[name]; ok {
		return known
	}
	return strings.ToLower(name)
}
