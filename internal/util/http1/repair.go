package http1

import (
	"regexp"
	"strings"
)

// repairResponseFields rewrites the header lines of a response so that the strict parser accepts
// mistakes whose meaning is clear. Clients never see the original lines. It reports whether it
// dropped a line or a framing value, in which case the connection should not be reused.
func repairResponseFields(text string) (repaired string, dropped bool) {
	var out strings.Builder
	var lengths, codings []string
	for line := range strings.Lines(lineFold.ReplaceAllString(text, " ")) {
		name, value, ok := strings.Cut(sanitizer.Replace(line), ":")
		switch name = trim(name); { // RFC 9112, section 5.1
		case !ok || !isToken(name):
			dropped = true
		case EqualFold(name, "Content-Length"):
			EachToken(value, func(length string) { lengths = append(lengths, length) })
		case EqualFold(name, "Transfer-Encoding"):
			EachToken(value, func(coding string) { codings = append(codings, coding) })
		default:
			out.WriteString(name + ":" + value + "\r\n")
		}
	}
	dropped = dropped || len(lengths)+len(codings) > 1
	chunked := false
	for _, coding := range codings {
		if EqualFold(coding, "chunked") {
			chunked = true
		} else if !EqualFold(coding, "identity") && !EqualFold(coding, "binary") {
			out.WriteString("Transfer-Encoding:" + coding + "\r\n") // cannot be decoded, so the parser rejects it
		}
	}
	if chunked {
		return out.String() + "Transfer-Encoding:chunked\r\n", dropped
	}
	for _, length := range lengths {
		out.WriteString("Content-Length:" + length + "\r\n")
	}
	return out.String(), dropped
}

var (
	// lineFold matches the start of a continuation line (obs-fold, RFC 9112, section 5.2).
	lineFold = regexp.MustCompile(`[ \t]*\r?\n[ \t]+`)

	// sanitizer replaces the bytes that a field must not contain (RFC 9110, section 5.5).
	sanitizer = strings.NewReplacer("\r", " ", "\n", " ", "\x00", " ")
)
