package router

import (
	"reflect"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

const ambiguousPathReason = "the path is ambiguous and could match different routes; " +
	"remove .., repeated slashes, unneeded escapes such as %2F, and anything after a semicolon"

// hasAmbiguousPath reports whether the upstream could interpret the request path in a way that
// bypasses another route or leaves the paths that x.route exposes.
func (x *exchange) hasAmbiguousPath(routes *routeIndex) bool {
	if isPlainPath(x.path) || !routes.dependsOnPath(x.hostName) {
		return false
	}
	paths, ok := interpretations(x.path)
	if !ok {
		return true
	}
	traverses := slices.ContainsFunc(paths, func(p string) bool { return strings.Contains(p+"/", "/../") })
	probe := exchange{Head: x.Head, conn: x.conn, hostName: x.hostName, query: x.query, client: x.client, secure: x.secure}
	for _, probe.matchPath = range paths {
		switch other := routes.find(&probe); {
		case other == x.route:
		case other == nil:
			if traverses {
				return true
			}
		case other.pool == x.route.pool && x.route.enforces(other, func(swarm.RouteStep) bool { return true }):
			// The other route would deliver the request too.
		case !traverses && other.matches(x) && x.route.enforces(other, restrictsAccess):
			// The other route is only a fallback, as / is for //api.
		default:
			return true
		}
	}
	return false
}

// enforces reports whether other is open and r has all of its selected middleware.
func (r *route) enforces(other *route, selected func(swarm.RouteStep) bool) bool {
	for _, step := range other.Steps {
		same := func(own swarm.RouteStep) bool { return reflect.DeepEqual(own, step) }
		if selected(step) && !slices.ContainsFunc(r.Steps, same) {
			return false
		}
	}
	return other.closedReason == "" && !other.Maintenance.Enabled
}

func restrictsAccess(step swarm.RouteStep) bool {
	return step.Auth != nil || step.Ask != nil || step.Rate != nil || len(step.Allow) > 0
}

// isPlainPath reports whether path has nothing that pathTransforms could change.
func isPlainPath(path string) bool {
	for i := range len(path) {
		switch path[i] {
		case '%', ';', '\\', '#':
			return false
		case '/', '.':
			if i > 0 && path[i-1] == '/' {
				return false
			}
		}
	}
	return true
}

// pathTransforms lists what servers do to a path before they route it. Each server applies some of
// these steps; steps are repeated because servers also differ in their order.
var pathTransforms = []func(string) string{
	cutFragment, stripParameters, replaceBackslashes, mergeSlashes, resolveDots,
	decodeForMatch, resolveDots,
	decodeAll, replaceBackslashes, stripParameters, mergeSlashes, resolveDots, mergeSlashes,
}

// These limits bound the work for one request. Ordinary paths have fewer than 10 interpretations.
const (
	maxInterpretations     = 128
	maxInterpretationBytes = 256 << 10
)

// interpretations returns the results of applying every subset of pathTransforms to a validly
// encoded path. It returns false if there are too many.
func interpretations(path string) (paths []string, ok bool) {
	// Characters such as é can only be sent encoded, so their two forms are not an ambiguity.
	path, _ = percentDecode(path, func(c byte) bool { return !isUnreserved(c) && !isReserved(c) && c != '\\' })
	paths = []string{path}
	for _, transform := range pathTransforms {
		for _, p := range paths {
			if next := transform(p); !slices.Contains(paths, next) {
				paths = append(paths, next)
			}
		}
		if len(paths) > maxInterpretations || len(paths)*len(path) > maxInterpretationBytes {
			return nil, false
		}
	}
	return paths, true
}

func cutFragment(path string) string {
	path, _, _ = strings.Cut(path, "#")
	return path
}

// stripParameters removes path parameters (RFC 3986, section 3.3), and ends each segment at the
// other characters that servers treat as terminators.
func stripParameters(path string) string {
	const terminators = ";?#\x00"
	if !strings.ContainsAny(path, terminators) {
		return path
	}
	parts := strings.Split(path, "/")
	for i, part := range parts {
		if end := strings.IndexAny(part, terminators); end >= 0 {
			parts[i] = part[:end]
		}
	}
	return strings.Join(parts, "/")
}

func replaceBackslashes(path string) string { return strings.ReplaceAll(path, `\`, "/") }

func decodeAll(path string) string {
	decoded, _ := percentDecode(path, func(byte) bool { return true })
	return decoded
}

// mayLeaveRoot reports whether an upstream could resolve path to something above its root.
func mayLeaveRoot(path string) bool {
	if isPlainPath(path) || !strings.Contains(decodeAll(path), "..") {
		return false
	}
	paths, ok := interpretations(path)
	return !ok || slices.ContainsFunc(paths, func(p string) bool {
		depth := 0
		for segment := range strings.SplitSeq(p, "/") {
			switch segment {
			case "", ".":
			case "..":
				if depth--; depth < 0 {
					return true
				}
			default:
				depth++
			}
		}
		return false
	})
}
