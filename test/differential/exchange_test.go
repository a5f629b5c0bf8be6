package differential

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// exchange scripts what a client and an upstream do. It is a function of its seed.
type exchange struct {
	seed             uint64
	scenario         string
	client, upstream protocol
	request          message
	interim          []message // 1xx responses other than 100 and 101
	response         message

	clientFault, upstreamFault fault

	reused        bool   // an earlier request leaves connections open on both sides
	followUp      bool   // a later request checks that the connections are still in step
	pipelined     bool   // the client sends that request before it reads the response
	streamsUpload bool   // the client's fault waits until the upstream has the request head
	needsSNI      bool   // the upstream refuses a TLS handshake without the request's host
	waitsFor100   bool   // the client sends the body only after 100 Continue
	early         bool   // the upstream responds without reading the body
	lockstep      bool   // the upstream waits until the client has half of the response
	duplex        bool   // the client sends the second half of the request only then
	connAuth      bool   // the request authenticates its connection
	questionable  bool   // a proxy may reject the request or the response
	tunnel        []byte // sent in both directions after a 101 response
}

type protocol struct {
	version string
	tls     bool
}

const (
	h10 = "HTTP/1.0"
	h11 = "HTTP/1.1"
	h2  = "HTTP/2"
)

func (p protocol) String() string {
	if p.tls {
		return p.version + "+TLS"
	}
	return p.version
}

func (p protocol) scheme() string {
	if p.tls {
		return "https"
	}
	return "http"
}

// fault interrupts an exchange. The zero value is no fault.
type fault struct {
	action  action
	stage   stage
	repeats bool // also applies to retries
}

type action string

const (
	closeConn     action = "FIN"
	resetConn     action = "RST"
	resetStream   action = "RST_STREAM(INTERNAL_ERROR)"
	protocolError action = "RST_STREAM(PROTOCOL_ERROR)"
	stopStream    action = "RST_STREAM(NO_ERROR)"
	refuseStream  action = "RST_STREAM(REFUSED_STREAM)"
	goAwayRefuse  action = "GOAWAY that refuses the request"
	goAwayFinish  action = "graceful GOAWAY"
	goAwayClose   action = "GOAWAY and FIN"
)

type stage string

const (
	whileIdle         stage = "before the request"
	inRequestHead     stage = "in the request head"
	afterRequestHead  stage = "after the request head"
	inRequestBody     stage = "in the request body"
	beforeRequestEnd  stage = "before the end of the request"
	afterRequest      stage = "after the request"
	inResponseHead    stage = "in the response head"
	afterResponseHead stage = "after the response head"
	inResponseBody    stage = "in the response body"
	beforeResponseEnd stage = "before the end of the response"
	afterResponse     stage = "after the response"
)

// refuses reports whether the fault promises that the request was not processed (RFC 9113, section 8.7).
func (f fault) refuses() bool { return oneOf(f.action, refuseStream, goAwayRefuse) }

func (f fault) endsConn() bool { return oneOf(f.action, closeConn, resetConn, goAwayClose) }

// losesRequest reports whether an upstream's fault leaves the proxy without a response head.
func (f fault) losesRequest() bool {
	return f.action != goAwayFinish && oneOf(f.stage, afterRequestHead, inRequestBody, afterRequest, inResponseHead)
}

// cutsResponse reports whether an upstream's fault truncates the response body.
func (f fault) cutsResponse() bool {
	return f.action != goAwayFinish && oneOf(f.stage, afterResponseHead, inResponseBody, beforeResponseEnd)
}

// idempotent follows RFC 9110, section 9.2.2.
func (e *exchange) idempotent() bool {
	return oneOf(e.request.method, "GET", "HEAD", "OPTIONS", "PUT", "DELETE")
}

// routerBuffer is the size up to which the router buffers a request body.
const routerBuffer = 16 << 10

// buffered reports whether the router is certain to have the whole request for a retry.
func (e *exchange) buffered() bool {
	return e.request.framing != chunked && len(e.request.body) <= routerBuffer
}

func (e *exchange) defect() string { return cmp.Or(e.request.defect.name, e.response.defect.name) }

func (e *exchange) String() string {
	var traits []string
	for name, set := range map[string]bool{
		"reused": e.reused, "follow-up": e.followUp, "needs SNI": e.needsSNI, "waits for 100": e.waitsFor100,
		"early": e.early, "lockstep": e.lockstep, "duplex": e.duplex, "1xx": e.interim != nil, e.defect(): e.defect() != "",
		fmt.Sprintf("client fault %+v", e.clientFault):     e.clientFault != fault{},
		fmt.Sprintf("upstream fault %+v", e.upstreamFault): e.upstreamFault != fault{},
	} {
		if set {
			traits = append(traits, name)
		}
	}
	slices.Sort(traits)
	return fmt.Sprintf("SEED=%d %s, %v to %v: %s\n  request  %v\n  response %v",
		e.seed, e.scenario, e.client, e.upstream, strings.Join(traits, ", "), e.request, e.response)
}

func oneOf[T comparable](value T, set ...T) bool { return slices.Contains(set, value) }
