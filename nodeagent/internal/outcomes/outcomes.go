// Package outcomes keeps a fixed-size sample of a route's recent requests, and counts the failures that say
// something about the service rather than about a client. It stores only hashes, and sets no thresholds.
package outcomes

import (
	"hash/maphash"
	"math"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	maxSamples    = 256
	maxURLs       = 512 // per generation
	clientBuckets = 64
	maxPerSecond  = 20 // samples per bucket, so that one client cannot displace all others

	// minClients must fail on URLs that have never worked before those failures count.
	minClients = 3

	// A change in the error rate needs this many samples after it, and this log-likelihood ratio.
	minAfterChange = 4
	changeEvidence = 9
)

var seed = maphash.MakeSeed()

// Request is a request with its outcome.
type Request struct {
	Start             time.Time
	Client            netip.Addr
	Method, Host, URL string

	Status      int
	Took        time.Duration // until the response began
	Unreachable bool          // no replica could be asked, so the URL is not to blame
}

func (r Request) sample() sample {
	response := swarm.RootResponse{Status: r.Status}
	return sample{
		start: r.Start.UnixNano(), client: hashClient(r.Client),
		url:    uint32(maphash.Comparable(seed, [...]string{r.Method, r.Host, r.URL})),
		failed: response.Failed(), unavailable: response.Unavailable(),
	}
}

type sample struct {
	start       int64 // Unix nanoseconds
	client, url uint32
	failed      bool
	unavailable bool
	shouldWork  bool
}

// Recorder holds the sample of one route. The zero value is ready for use.
type Recorder struct {
	quota [clientBuckets]atomic.Int64 // Unix seconds times (maxPerSecond+1), plus the samples taken in that second

	mu      sync.Mutex
	samples []sample // a ring
	next    int

	waits     map[*Wait]bool
	abandoned time.Time // see Summary.LastAbandoned

	// The URLs that have worked, with the longest time that they took, in two generations. Those in use move on
	// to the newer one.
	worked, workedEarlier map[uint32]time.Duration
}

// Wants reports whether to Add a request. It does not depend on the outcome, so the sample is unbiased.
func (r *Recorder) Wants(client netip.Addr, start time.Time) bool {
	const perSecond, slowest = maxPerSecond + 1, 60 // seconds; a quota further ahead means that the clock was set back
	quota, first := &r.quota[hashClient(client)%clientBuckets], start.Unix()*perSecond
	used := quota.Load()
	if used < first || used > first+slowest*perSecond { // otherwise, a slow request uses the quota of a later second
		used = first
	}
	if used%perSecond == maxPerSecond {
		return false
	}
	quota.Store(used + 1) // a lost update only admits one more
	return true
}

// hashClient treats an IPv6 /64 as one client.
func hashClient(client netip.Addr) uint32 {
	address := client.As16()
	if client.Is6() && !client.Is4In6() {
		clear(address[8:])
	}
	return uint32(maphash.Comparable(seed, address))
}

// Add records a request, and reports whether it has failed. w is the result of Await, or nil.
func (r *Recorder) Add(request Request, w *Wait) bool {
	s := request.sample()
	r.mu.Lock()
	defer r.mu.Unlock()
	longest, known := r.longest(s.url)
	if request.Status < 400 {
		longest, known = max(longest, request.Took), true
	}
	if known {
		if r.worked == nil || len(r.worked) >= maxURLs {
			r.worked, r.workedEarlier = map[uint32]time.Duration{}, r.worked
		}
		r.worked[s.url] = longest
	}
	s.shouldWork = request.Unreachable || known || r.worked == nil && request.URL == "/"
	if w == nil || r.endWait(w) {
		r.push(s)
	} else if at := slices.Index(r.samples, w.failure); at >= 0 { // it has got a response after all
		r.samples[at] = s
	}
	return s.failed
}

// longest returns the longest time that a URL took to work, and whether it has. The caller holds mu.
func (r *Recorder) longest(url uint32) (time.Duration, bool) {
	if took, known := r.worked[url]; known {
		return took, true
	}
	took, known := r.workedEarlier[url]
	return took, known
}

// push adds a sample to the ring. The caller holds mu.
func (r *Recorder) push(s sample) {
	if len(r.samples) < maxSamples {
		r.samples = append(r.samples, s)
	} else {
		r.samples[r.next], r.next = s, (r.next+1)%maxSamples
	}
}

// Summary describes the requests to a route since its error rate last changed.
type Summary struct {
	Route  string               `cbor:"1,keyasint,omitempty"`
	Counts swarm.ResponseCounts `cbor:"2,keyasint,omitzero"`

	// Repeated are the failures of one client on one URL that never works, while other URLs do.
	Repeated int `cbor:"3,keyasint,omitempty"`

	FirstFailure time.Time `cbor:"4,keyasint,omitzero"`
	LastFailure  time.Time `cbor:"5,keyasint,omitzero"`
	HasWorked    bool      `cbor:"6,keyasint,omitempty"` // any request, at any time

	LastAbandoned time.Time `cbor:"7,keyasint,omitzero"`  // when a client last gave up after a long wait
	Overdue       bool      `cbor:"8,keyasint,omitempty"` // a request is waiting unusually long for its URL
}

// Summarize counts the requests that began after since.
func (r *Recorder) Summarize(since time.Time) Summary {
	r.mu.Lock()
	samples := slices.Concat(r.samples[r.next:], r.samples[:r.next])
	summary := Summary{HasWorked: r.worked != nil, LastAbandoned: r.abandoned, Overdue: r.hasOverdue(since)}
	r.mu.Unlock()

	samples = slices.DeleteFunc(samples, func(s sample) bool { return s.start < since.UnixNano() })
	samples = withoutClientFaults(samples)
	for at := lastChange(samples); at > 0; at = lastChange(samples) {
		samples = samples[at:]
	}
	summary.Counts.Requests, summary.Repeated = len(samples), repeated(samples)
	for _, s := range samples {
		if !s.failed {
			continue
		}
		summary.LastFailure = time.Unix(0, s.start)
		if summary.Counts.Failed++; summary.Counts.Failed == 1 {
			summary.FirstFailure = summary.LastFailure
		}
		if s.unavailable {
			summary.Counts.Unavailable++
		}
	}
	return summary
}

// withoutClientFaults leaves out what a scanner or a broken client causes: failures on URLs that have never
// worked, and the worst client's requests for URLs that others get.
func withoutClientFaults(samples []sample) []sample {
	failures, strangers := map[uint32]int{}, map[uint32]bool{}
	var worst uint32
	first := len(samples)
	for i, s := range samples {
		if !s.failed {
			continue
		}
		first = min(first, i)
		if failures[s.client]++; failures[s.client] > failures[worst] {
			worst = s.client
		}
		if !s.shouldWork {
			strangers[s.client] = true
		}
	}
	othersGet := map[uint32]bool{}
	for _, s := range samples[first:] {
		if s.client != worst {
			othersGet[s.url] = !s.failed
		}
	}
	return slices.DeleteFunc(samples, func(s sample) bool {
		if s.failed && !s.shouldWork {
			return s.client == worst || len(strangers) < minClients
		}
		return s.client == worst && othersGet[s.url]
	})
}

// lastChange returns the index at which the error rate has most likely changed, or 0 if it is steady. The time
// before an outage then does not dilute it, and a few successes show that it is over.
func lastChange(samples []sample) (at int) {
	logLikelihood := func(failed, n int) (sum float64) {
		for _, k := range [...]int{failed, n - failed} {
			if k > 0 {
				sum += float64(k) * math.Log(float64(k)/float64(n))
			}
		}
		return sum
	}
	n, failed := len(samples), make([]int, len(samples)+1) // before each index
	for i, s := range samples {
		if failed[i+1] = failed[i]; s.failed {
			failed[i+1]++
		}
	}
	best := logLikelihood(failed[n], n) + changeEvidence
	for i := 1; i <= n-minAfterChange; i++ {
		if split := logLikelihood(failed[i], i) + logLikelihood(failed[n]-failed[i], n-i); split > best {
			at, best = i, split
		}
	}
	return at
}

// repeated returns Summary.Repeated.
func repeated(samples []sample) (most int) {
	failures, works := map[[2]uint32]int{}, map[uint32]bool{}
	for _, s := range samples {
		if s.failed {
			failures[[2]uint32{s.client, s.url}]++
		} else if len(failures) > 0 {
			works[s.url] = true
		}
	}
	for pair, count := range failures {
		if len(works) > 0 && !works[pair[1]] {
			most = max(most, count)
		}
	}
	return most
}
