package routes

import (
	"errors"
	"fmt"
	"net/textproto"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

// matchAny matches every request.
var matchAny = swarm.RouteRule{Match: swarm.MatchPrefix, Values: []string{"/"}}

func (r ruleParser) host(names []string) (swarm.RouteRule, error) {
	rule := swarm.RouteRule{Match: swarm.MatchHost}
	for _, name := range names {
		if name == "*" {
			return matchAny, nil
		}
		host, err := normalizeHost(name)
		if err != nil {
			return rule, err
		}
		rule.Values = append(rule.Values, host)
	}
	return combine(swarm.MatchAny, rule), nil
}

var (
	hostPattern = lazyregexp.New(`^(\*\.)?[a-z0-9_]([a-z0-9_.-]*[a-z0-9_])?$`)
	portSuffix  = lazyregexp.New(`:\d+$`)
)

// normalizeHost validates a host name and returns it in the form used to match requests.
func normalizeHost(text string) (string, error) {
	host := strings.TrimSuffix(strings.ToLower(text), ".")
	switch {
	case strings.Contains(host, "://"):
		return "", fmt.Errorf("%q is a URL; write the host name alone", text)
	case strings.Contains(host, "/"):
		return "", fmt.Errorf("%q has a path, which a host name has not; write it by itself", text)
	case strings.ContainsAny(host, ", "):
		return "", fmt.Errorf("%q is more than one name; write each by itself", text)
	case portSuffix.MatchString(host):
		return "", fmt.Errorf("%q has a port; leave it out: browsers ask at 80 and 443", text)
	case strings.ContainsFunc(host, func(r rune) bool { return r > 0x7f }):
		return "", fmt.Errorf("%q has letters that browsers send in another form; write that one, which begins with xn--", text)
	case strings.Contains(strings.TrimPrefix(host, "*."), "*"):
		return "", fmt.Errorf("%q: a * stands for the first part of a name, as in *.example.org", text)
	case len(host) > 253 || !hostPattern.MatchString(host) || strings.Contains(host, ".."):
		return "", fmt.Errorf("%q is no host name such as shop.example.org", truncate(text))
	}
	return host, nil
}

func (r ruleParser) hostRegexp(patterns []string) (swarm.RouteRule, error) {
	rule := swarm.RouteRule{Match: swarm.MatchHostRE}
	v2 := r.v2 || len(patterns) > 1 || slices.ContainsFunc(patterns, hasVariable)
	for _, pattern := range patterns {
		if v2 {
			var err error
			if pattern, err = templateToRegexp("(?i)", pattern, `[^.]+`, true); err != nil {
				return rule, err
			}
		}
		if strings.HasPrefix(pattern, "*.") {
			return rule, fmt.Errorf("%q is no regular expression; write Host(`%s`)", pattern, pattern)
		}
		if err := checkRegexp(pattern); err != nil {
			return rule, err
		}
		rule.Values = append(rule.Values, pattern)
	}
	return combine(swarm.MatchAny, rule), nil
}

func (r ruleParser) path(paths []string) (swarm.RouteRule, error) {
	return r.paths(swarm.MatchPath, paths)
}

func (r ruleParser) pathPrefix(paths []string) (swarm.RouteRule, error) {
	return r.paths(swarm.MatchPrefix, paths)
}

func (r ruleParser) paths(match swarm.RouteMatch, paths []string) (swarm.RouteRule, error) {
	var rules []swarm.RouteRule
	for _, path := range paths {
		if !strings.HasPrefix(path, "/") {
			return swarm.RouteRule{}, fmt.Errorf("%q is no path; it begins with /", path)
		}
		rule := swarm.RouteRule{Match: match, Values: []string{path}}
		if hasVariable(path) {
			pattern, err := templateToRegexp("", path, `[^/]+`, match == swarm.MatchPath)
			if err == nil {
				err = checkRegexp(pattern)
			}
			if err != nil {
				return rule, err
			}
			rule = swarm.RouteRule{Match: swarm.MatchPathRE, Values: []string{pattern}}
		}
		rules = append(rules, rule)
	}
	return combine(swarm.MatchAny, rules...), nil
}

// query parses Query(`key`, `value`) from Traefik 3 and Query(`key=value`, …) from Traefik 2.
func (r ruleParser) query(texts []string) (swarm.RouteRule, error) {
	if !r.v2 && !strings.Contains(texts[0], "=") {
		if len(texts) > 2 {
			return swarm.RouteRule{}, errors.New("it takes a key and its value")
		}
		return swarm.RouteRule{Match: swarm.MatchQuery, Name: texts[0], Values: []string{strings.Join(texts[1:], "")}}, nil
	}
	var rules []swarm.RouteRule
	for _, text := range texts {
		key, value, _ := strings.Cut(text, "=")
		if key == "" {
			return swarm.RouteRule{}, fmt.Errorf("%q has no key before =", text)
		}
		rule := swarm.RouteRule{Match: swarm.MatchQuery, Name: key, Values: []string{value}}
		if value == "" || hasVariable(value) {
			pattern, err := templateToRegexp("", value, ".*", value != "")
			if err == nil {
				err = checkRegexp(pattern)
			}
			if err != nil {
				return rule, err
			}
			rule.Match, rule.Values = swarm.MatchQueryRE, []string{pattern}
		}
		rules = append(rules, rule)
	}
	return combine(swarm.MatchAll, rules...), nil
}

func (r ruleParser) queryRegexp(texts []string) (swarm.RouteRule, error) {
	if len(texts) == 1 {
		return r.query(texts)
	}
	if len(texts) > 2 {
		return swarm.RouteRule{}, errors.New("it takes a key and a regular expression")
	}
	return swarm.RouteRule{Match: swarm.MatchQueryRE, Name: texts[0], Values: texts[1:]}, checkRegexp(texts[1])
}

func headerName(text string) string { return textproto.CanonicalMIMEHeaderKey(text) }

var (
	variable = lazyregexp.New(`\{[A-Za-z_][A-Za-z0-9_-]*[:}]`)
	escaped  = lazyregexp.New(`\\[pPx]?\{`)
)

// hasVariable reports whether text contains a Traefik 2 placeholder, {name} or {name:pattern}.
// Braces in a regular expression are not mistaken for a placeholder, because they either contain
// numbers or follow \ or \p.
func hasVariable(text string) bool {
	return variable.MatchString(escaped.ReplaceAllString(text, ""))
}

// templateToRegexp converts a Traefik 2 template to a regular expression. {name} matches
// defaultPattern, and {name:pattern} matches pattern.
func templateToRegexp(flags, text, defaultPattern string, whole bool) (string, error) {
	var b strings.Builder
	b.WriteString(flags + "^")
	for text != "" {
		before, after, found := strings.Cut(text, "{")
		b.WriteString(regexp.QuoteMeta(before))
		if !found {
			break
		}
		end := closingBrace(after)
		if end < 0 {
			return "", fmt.Errorf("%q has a { without }", truncate(text))
		}
		name, pattern, given := strings.Cut(after[:end], ":")
		if !given {
			pattern = defaultPattern
		}
		if name == "" || pattern == "" {
			return "", fmt.Errorf("{%s} is no {name:pattern}", after[:end])
		}
		if err := checkRegexp(pattern); err != nil {
			return "", err
		}
		if hasVariable(pattern) { // the result must not look like a template
			if parsed, err := syntax.Parse(pattern, syntax.Perl); err == nil {
				pattern = parsed.String() // escapes braces
			}
		}
		b.WriteString("(?:" + pattern + ")")
		text = after[end+1:]
	}
	if whole {
		b.WriteString("$")
	}
	return b.String(), nil
}

// closingBrace takes the text that follows an opening brace and returns the index of the matching
// closing brace, or -1.
func closingBrace(text string) int {
	level := 1
	for i, c := range []byte(text) {
		switch c {
		case '{':
			level++
		case '}':
			if level--; level == 0 {
				return i
			}
		}
	}
	return -1
}
