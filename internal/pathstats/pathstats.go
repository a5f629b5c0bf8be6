// Package pathstats counts HTTP requests by path, and ranks the slowest and the most often failing paths.
// It neither reads the access log nor stores anything.
package pathstats

import (
	"bytes"
	"cmp"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Period selects the requests for a stack that completed in [Since, Until).
type Period struct {
	Stack swarm.StackName `cbor:"1,keyasint,omitempty"`
	Since time.Time       `cbor:"2,keyasint,omitzero"`
	Until time.Time       `cbor:"3,keyasint,omitzero"`
}

// Query asks a node for paths. A renamed stack has a period for each of its names.
type Query struct {
	Periods []Period `cbor:"1,keyasint,omitempty"`
}

// Report is a node's response to a Query.
type Report struct {
	Services map[swarm.ServiceID][]Path `cbor:"1,keyasint,omitempty"` // a path is listed once for each period
}

// Path sums up the requests with one method and path. Nodes store it, so its JSON names are a data format.
type Path struct {
	Name     string        `json:"p" cbor:"1,keyasint,omitempty"` // such as "GET /orders/:id"
	Requests uint64        `json:"n" cbor:"2,keyasint,omitempty"`
	Errors   uint64        `json:"e,omitzero" cbor:"3,keyasint,omitempty"` // responses with a 5xx status
	Total    time.Duration `json:"t" cbor:"4,keyasint,omitempty"`
	Max      time.Duration `json:"m" cbor:"5,keyasint,omitempty"`
}

// Mean returns the average duration of a request.
func (p Path) Mean() time.Duration { return p.Total / time.Duration(max(1, p.Requests)) }

// ByMean orders the slowest path first.
func ByMean(a, b Path) int { return cmp.Or(cmp.Compare(b.Mean(), a.Mean()), byName(a, b)) }

// ByErrors orders the path with the most errors first.
func ByErrors(a, b Path) int { return cmp.Or(cmp.Compare(b.Errors, a.Errors), byTotal(a, b)) }

func byTotal(a, b Path) int { return cmp.Or(cmp.Compare(b.Total, a.Total), byName(a, b)) }

func byName(a, b Path) int { return cmp.Compare(a.Name, b.Name) }

const (
	maxPaths  = 1000 // clients choose the paths, so a Table must forget some
	maxName   = 120  // bytes
	minHashID = 16   // length from which hexadecimal text is an ID
)

// Table holds the paths of one service. When it is full, it forgets those that are neither slow nor failing.
type Table map[string]*Path

// Observe counts a request. A WebSocket is left out, because it lasts as long as the visitor stays.
func (t Table) Observe(method, url []byte, status int, took time.Duration) {
	if status == http.StatusSwitchingProtocols {
		return
	}
	var buffer [maxName]byte
	name := appendName(buffer[:0], method, url)
	path := t[string(name)]
	if path == nil {
		path = t.insert(string(name))
	}
	request := Path{Requests: 1, Total: took, Max: took}
	if status/100 == 5 {
		request.Errors = 1
	}
	path.add(request)
}

// Merge adds paths that were counted elsewhere.
func (t Table) Merge(paths []Path) {
	for _, other := range paths {
		path := t[other.Name]
		if path == nil {
			path = t.insert(other.Name)
		}
		path.add(other)
	}
}

func (p *Path) add(other Path) {
	p.Requests, p.Errors = p.Requests+other.Requests, p.Errors+other.Errors
	p.Total, p.Max = p.Total+other.Total, max(p.Max, other.Max)
}

func (t Table) insert(name string) *Path {
	if len(t) >= maxPaths {
		kept := t.Notable(maxPaths / 10)
		clear(t)
		t.Merge(kept)
	}
	t[name] = &Path{Name: name}
	return t[name]
}

// Notable returns the n slowest paths, the n with the most errors and the n that took the most time in total,
// ordered by name. The last ones keep a busy path's average true through its fast periods.
func (t Table) Notable(n int) []Path {
	all := make([]Path, 0, len(t))
	for _, path := range t {
		all = append(all, *path)
	}
	notable := map[string]Path{}
	for _, order := range []func(a, b Path) int{ByMean, ByErrors, byTotal} {
		slices.SortFunc(all, order)
		for _, path := range all[:min(n, len(all))] {
			notable[path.Name] = path
		}
	}
	return slices.SortedFunc(maps.Values(notable), byName)
}

// appendName appends the method and the URL's path, with ":id" in place of each segment that identifies a record.
func appendName(name, method, url []byte) []byte {
	path, _, _ := bytes.Cut(url, []byte("?"))
	if _, rest, absolute := bytes.Cut(path, []byte("://")); absolute {
		path = rest
	}
	_, path, _ = bytes.Cut(path, []byte("/"))
	name = append(append(name, method...), ' ')
	for segment := range bytes.SplitSeq(path, []byte("/")) {
		if name = append(name, '/'); isID(segment) {
			name = append(name, ":id"...)
		} else {
			name = append(name, segment...)
		}
	}
	if len(name) > maxName {
		name = append(name[:maxName-3], "..."...)
	}
	return name
}

// isID reports whether a segment is a number, a UUID or a hash.
func isID(segment []byte) bool {
	characters := "0123456789"
	if len(segment) >= minHashID {
		characters = "0123456789abcdefABCDEF-"
	}
	return len(segment) > 0 && len(bytes.TrimLeft(segment, characters)) == 0
}
