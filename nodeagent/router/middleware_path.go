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

func (s pathRewrite) onRequest(x *exchange) *response {
	for _, prefix := range s.Strip {
		if rest, ok := strings.CutPrefix(x.path, prefix); ok {
			x.stripPrefix(prefix, rest)
			break
		}
	}
	for _, pattern := range s.stripPatterns {
		if loc := pattern.FindStringIndex(x.path); loc != nil && loc[0] == 0 && loc[1] > 0 {
			x.stripPrefix(x.path[:loc[1]], x.path[loc[1]:])
			break
		}
	}
	switch {
	case s.replacePattern != nil && s.replacePattern.MatchString(x.path):
		x.replacePath(stripControl(s.replacePattern.ReplaceAllString(x.path, s.Replace)))
	case s.replacePattern == nil && s.Replace != "":
		x.replacePath(s.Replace)
	}
	if s.Add != "" {
		x.path = strings.TrimSuffix(s.Add, "/") + x.path
	}
	return nil
}

func (x *exchange) stripPrefix(prefix, rest string) {
	x.path = "/" + strings.TrimPrefix(rest, "/")
	x.Fields.Add("X-Forwarded-Prefix", strings.TrimSuffix(prefix, "/"))
}

func (x *exchange) replacePath(to string) {
	x.Fields.Set("X-Replaced-Path", x.path)
	x.path = "/" + strings.ReplaceAll(strings.TrimPrefix(to, "/"), " ", "%20")
}
