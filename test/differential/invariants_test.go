package differential

import (
	"slices"
	"strings"
)

// invariants hold for the router whatever the references do. No decision excuses a violation.
var invariants = []struct {
	violation string
	violated  func(*trial) bool
}{
	{"the exchange hangs", func(t *trial) bool { return t.hung != "" }},
	{"the router sends malformed HTTP", func(t *trial) bool { return t.malformed != nil }},
	{"a non-idempotent request is delivered twice", func(t *trial) bool { return !t.idempotent() && len(t.deliveries) > 1 }},
	{"a truncated or altered response looks complete", func(t *trial) bool { return t.outcome() == corrupted }},
	{"a truncated or altered request looks complete", corruptsRequest},
	{"the path or query is altered", func(t *trial) bool {
		sent := t.request.target
		return t.delivered() != nil && sent[0] == '/' && !strings.Contains(sent, "#") && t.delivered().target != sent
	}},
	{"the request's Content-Length is dropped", func(t *trial) bool {
		return t.delivered() != nil && t.request.framing == withLength && t.delivered().fields.get("Content-Length") == ""
	}},
	{"two clients share an authenticated connection", func(t *trial) bool { return t.sharedAuth }},
	{"the request before or after the exchange fails", func(t *trial) bool { return t.probeErr != nil }},
	{"a valid exchange fails", func(t *trial) bool {
		return t.mustSucceed() && (t.outcome() != relayed || t.received.status != t.response.status)
	}},
	{"a tunnel loses data", func(t *trial) bool { return t.tunnel != nil && t.outcome() == relayed && !t.tunnelWorked }},
	{"an HTTP/1.0 client gets a 1xx response or chunks", func(t *trial) bool {
		return t.client.version == h10 && (t.receivedInterim != nil || t.received != nil && t.received.framing == chunked)
	}},
	{"1xx responses are lost or altered", altersInterim},
	{"request trailers are lost or altered", func(t *trial) bool {
		return t.delivered() != nil && altersTrailers(t.delivered(), &t.request, t.upstream)
	}},
	{"response trailers are lost or altered", func(t *trial) bool {
		return t.outcome() == relayed && altersTrailers(t.received, &t.response, t.client)
	}},
	{"a trailers-only gRPC response is split", func(t *trial) bool {
		return t.response.fields.get("Grpc-Status") != "" && t.fromUpstream() && t.received.framing != noBody
	}},
}

// mustSucceed reports whether the exchange is valid and has no fault that could excuse a failure.
func (e *exchange) mustSucceed() bool {
	f := e.upstreamFault
	if f.refuses() {
		return true
	}
	return !e.questionable && !e.racy() && e.clientFault == fault{} && !f.losesRequest() && !f.cutsResponse()
}

func corruptsRequest(t *trial) bool {
	return slices.ContainsFunc(t.deliveries, func(m *message) bool {
		return m.complete && (!intact(m, &t.request) || t.clientFault.stage == beforeRequestEnd)
	})
}

func altersInterim(t *trial) bool {
	got := slices.DeleteFunc(slices.Clone(t.receivedInterim), func(m message) bool { return m.status == 100 })
	same := func(a, b message) bool { return a.status == b.status && a.fields.get("Link") == b.fields.get("Link") }
	return t.client.version != h10 && t.fromUpstream() && !slices.EqualFunc(got, t.interim, same)
}

func altersTrailers(got, sent *message, receiver protocol) bool {
	canCarry := receiver.version == h2 || receiver.version == h11 && sent.framing == chunked
	differs := func(f field) bool { return got.trailers.get(f.name) != sent.trailers.get(f.name) }
	return canCarry && slices.ContainsFunc(sent.trailers, differs)
}
