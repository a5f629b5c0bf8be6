package router

import (
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/http1"
)

// parseTarget splits a request target in origin form ("/a?b"), asterisk form ("*") or absolute form
// ("http://shop.example.org/a?b"). See RFC 9112, section 3.2. The path is returned as sent.
func parseTarget(target string) (host, path, query string, ok bool) {
	if !strings.HasPrefix(target, "/") && target != "*" {
		_, rest, absolute := strings.Cut(target, "://")
		end := strings.IndexAny(rest, "/?")
		if end < 0 {
			end = len(rest)
		}
		if host, target = rest[:end], rest[end:]; !absolute || host == "" || strings.Contains(host, "@") || !http1.ValidHost(host) {
			return "", "", "", false
		}
		if target == "" || target[0] == '?' {
			target = "/" + target
		}
	}
	if i := strings.IndexByte(target, '?'); i >= 0 {
		target, query = target[:i], target[i:]
	}
	return host, target, query, true
}

// normalizePath decodes unreserved characters and resolves dot segments, as upstream servers do.
// Otherwise /public/../admin would match the route for /public but be served as /admin. It
// returns false if an escape is malformed.
func normalizePath(path string) (string, bool) {
	for i := range len(path) {
		if path[i] == '%' || path[i] == '/' && i+1 < len(path) && (path[i+1] == '/' || path[i+1] == '.') {
			decoded, ok := percentDecode(path, isUnreserved)
			return resolveDots(mergeSlashes(decoded)), ok
		}
	}
	return path, true
}

// decodeForMatch returns the form of path that rules are matched against. Only "%" and reserved
// characters remain percent-encoded.
func decodeForMatch(path string) string {
	if strings.IndexByte(path, '%') < 0 {
		return path
	}
	decoded, _ := percentDecode(path, func(c byte) bool { return !isReserved(c) })
	return decoded
}

// percentDecode decodes the %XX escapes selected by shouldDecode. In the remaining escapes, it
// converts the hex digits to upper case.
func percentDecode(path string, shouldDecode func(c byte) bool) (decoded string, ok bool) {
	b := make([]byte, 0, len(path))
	for i := 0; i < len(path); i++ {
		if path[i] != '%' {
			b = append(b, path[i])
			continue
		}
		if i+2 >= len(path) {
			return "", false
		}
		high, low := unhex(path[i+1]), unhex(path[i+2])
		if high < 0 || low < 0 {
			return "", false
		}
		if c := byte(high<<4 | low); shouldDecode(c) {
			b = append(b, c)
		} else {
			b = append(b, '%', hexDigits[high], hexDigits[low])
		}
		i += 2
	}
	return string(b), true
}

const hexDigits = "0123456789ABCDEF"

func unhex(c byte) int {
	if c >= 'a' {
		c -= 'a' - 'A'
	}
	return strings.IndexByte(hexDigits, c)
}

func isUnreserved(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || strings.IndexByte("-._~", c) >= 0
}

// isReserved reports whether decoding c could change the meaning of a URL (RFC 3986, section 2.2).
func isReserved(c byte) bool { return strings.IndexByte("%:/?#[]@!$&'()*+,;=", c) >= 0 }

func mergeSlashes(path string) string {
	for strings.Contains(path, "//") {
		path = strings.ReplaceAll(path, "//", "/")
	}
	return path
}

// resolveDots resolves "/./" and "/../" (RFC 3986, section 5.2.4).
func resolveDots(path string) string {
	if !strings.Contains(path, "/.") || path[0] != '/' {
		return path
	}
	parts := strings.Split(path[1:], "/")
	kept, last := parts[:0], parts[len(parts)-1]
	for _, part := range parts {
		switch part {
		case ".":
		case "..":
			kept = kept[:max(0, len(kept)-1)]
		default:
			kept = append(kept, part)
		}
	}
	if last == "." || last == ".." {
		kept = append(kept, "")
	}
	return "/" + strings.Join(kept, "/")
}

// normalizedPath returns the normalized form of x.path, which middleware may have rewritten.
func (x *exchange) normalizedPath() string {
	if path, ok := normalizePath(x.path); ok {
		return path
	}
	return x.path
}

// normalizeHost returns the host of authority in lower case, without the port or a trailing dot.
func normalizeHost(authority string) string {
	host, _ := splitPort(authority)
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

// splitPort splits authority into its host and its port, which may be empty.
func splitPort(authority string) (host, port string) {
	if i := strings.LastIndexByte(authority, ':'); i >= 0 && strings.IndexByte(authority[i:], ']') < 0 {
		return authority[:i], authority[i+1:]
	}
	return authority, ""
}
