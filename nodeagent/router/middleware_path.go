package router

import (
	"net/url"
	"regexp"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// pathRewrite is the middleware that strips, replaces or prefixes the path sent to the upstream.
type pathRewrite struct {
	requestOnly
	swarm.PathStep
	replacePattern *regexp.Regexp
	stripPatterns  []*regexp.Regexp
}

func newPathRewrite(cfg *swarm.PathStep) (middleware, error) {
	s := pathRewrite{PathStep: *cfg}
	s.Strip = nil
	for _, prefix := range cfg.Strip {
		s.Strip = append(s.Strip, escapePath(prefix))
	}
	s.Add = escapePath(cfg.Add)
	if s.Pattern == "" {
		s.Replace = escapePath(cfg.Replace)
	} else {
		pattern, err := regexp.Compile(s.Pattern)
		if err != nil {
			return nil, err
		}
		s.replacePattern = pattern
	}
	for _, expr := range s.StripRE {
		pattern, err := regexp.Compile(expr)
		if err != nil {
			return nil, err
		}
		s.stripPatterns = append(s.stripPatterns, pattern)
	}
	return s, nil
}

// escapePath percent-encodes path as it would appear in a request.
func escapePath(p string) string { return (&url.URL{Path: p}).EscapedPath() }

// onRequest matches against the normalized path, as rules do, but keeps the client's spelling of
// the part of the path that remains.
func (s pathRewrite) onRequest(x *exchange) *response {
	for _, prefix := range s.Strip {
		if rest, ok := strings.CutPrefix(x.normalizedPath(), prefix); ok {
			x.stripPrefix(prefix, rest)
			break
		}
	}
	for _, pattern := range s.stripPatterns {
		path := x.normalizedPath()
		if loc := pattern.FindStringIndex(path); loc != nil && loc[0] == 0 && loc[1] > 0 {
			x.stripPrefix(path[:loc[1]], path[loc[1]:])
			break
		}
	}
	if s.replacePattern != nil {
		if to, ok := rewriteURL(s.replacePattern, s.Replace, x.path, x.normalizedPath()); ok {
			x.replacePath(stripControl(to))
		}
	} else if s.Replace != "" {
		x.replacePath(s.Replace)
	}
	if s.Add != "" {
		if mayLeaveRoot(x.path) {
			return textResponse(400, "Request rejected: the path leads outside the route; remove .. from it.")
		}
		x.path = strings.TrimSuffix(s.Add, "/") + x.path
	}
	return nil
}

// stripPrefix removes a prefix from the path, whose normalized form is prefix+rest.
func (x *exchange) stripPrefix(prefix, rest string) {
	original := "/" + strings.TrimPrefix(skipPrefix(x.path, strings.TrimSuffix(prefix, "/")), "/")
	x.path = "/" + strings.TrimPrefix(rest, "/")
	if equivalentURLs(original, x.path) && !mayLeaveRoot(original) { // not so if dot segments cross the prefix
		x.path = original
	}
	outer := strings.TrimSuffix(x.Fields.Get("X-Forwarded-Prefix"), "/")
	x.Fields.Set("X-Forwarded-Prefix", outer+strings.TrimSuffix(prefix, "/"))
}

// skipPrefix returns what follows a normalized prefix in path, where the prefix may be spelled with
// more escapes and slashes.
func skipPrefix(path, prefix string) string {
	for i := 0; i < len(prefix) && path != ""; i++ {
		switch {
		case prefix[i] == '/':
			path = strings.TrimLeft(path, "/")
		case path[0] == '%' && prefix[i] != '%':
			path = path[min(3, len(path)):]
		default:
			path = path[1:]
		}
	}
	return path
}

// rewriteURL rewrites a URL or path if its normalized form matches pattern. The result keeps the
// original spelling unless that would change where it leads.
func rewriteURL(pattern *regexp.Regexp, replacement, original, normalized string) (to string, matched bool) {
	if !pattern.MatchString(normalized) {
		return "", false
	}
	to = pattern.ReplaceAllString(normalized, replacement)
	if original != normalized {
		// In a Location header, two leading slashes would introduce a host name.
		if kept := pattern.ReplaceAllString(original, replacement); equivalentURLs(kept, to) && !strings.HasPrefix(kept, "//") {
			return kept, true
		}
	}
	return to, true
}

// equivalentURLs reports whether two URLs or paths differ only in the spelling of their paths.
func equivalentURLs(a, b string) bool {
	if a == b {
		return true
	}
	hostA, pathA, queryA, okA := parseTarget(a)
	hostB, pathB, queryB, okB := parseTarget(b)
	pathA, validA := normalizePath(pathA)
	pathB, validB := normalizePath(pathB)
	return okA && okB && validA && validB && hostA == hostB && pathA == pathB && queryA == queryB
}

func (x *exchange) replacePath(to string) {
	x.Fields.Set("X-Replaced-Path", x.path)
	x.path = "/" + strings.ReplaceAll(strings.TrimPrefix(to, "/"), " ", "%20")
}
