package differential

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// The outcomes of a trial, from the client's point of view.
const (
	relayed   = "relayed"   // the upstream's response arrived completely
	corrupted = "corrupted" // it looks complete, but is not what the upstream sent
	rejected  = "rejected"  // the proxy refused a questionable request
	failed    = "failed"    // a gateway error or a visibly incomplete response; timing decides which
)

func (t *trial) fromUpstream() bool {
	return t.received != nil && t.received.fields.get(trialField) == t.id
}

func (t *trial) outcome() string {
	switch {
	case t.fromUpstream() && t.clientErr == nil:
		hasBody := allowsBody(t.request.method, t.received.status)
		if t.upstreamFault.cutsResponse() || hasBody && !intact(t.received, &t.response) {
			return corrupted
		}
		return relayed
	case t.received != nil && t.received.status == 502:
		return failed
	case t.questionable && t.response.defect.name == "" && t.delivered() == nil:
		return rejected
	}
	return failed
}

// intact reports whether got has the body of sent. If sent has a Content-Length that is too small,
// the body may end there.
func intact(got, sent *message) bool {
	return bytes.Equal(got.body, sent.body) || sent.defect.lengthError == -1 && bytes.Equal(got.body, sent.body[:len(sent.body)-1])
}

// delivered returns the last request that the upstream read as far as it wanted, or nil.
func (t *trial) delivered() *message {
	for _, m := range slices.Backward(t.deliveries) {
		if m.complete || t.early {
			return m
		}
	}
	return nil
}

// aspects maps the name of each observation to its value. An absent field has no entry.
type aspects map[string]string

// views each return one group of aspects, or nil if the trial did not get that far.
var views = []func(*trial) aspects{(*trial).outcomeAspects, (*trial).requestAspects, (*trial).responseAspects}

func (t *trial) outcomeAspects() aspects {
	if t.racy() {
		return nil
	}
	return aspects{"outcome": fmt.Sprintf("%s, delivered %d", t.outcome(), len(t.deliveries)-t.abandoned)}
}

// racy reports whether timing decides between success and failure. The invariants still apply.
func (e *exchange) racy() bool {
	f := e.upstreamFault
	switch {
	case f.stage == whileIdle: // the request can cross the close, and then cannot always be retried
		return !e.idempotent() || !e.buffered()
	case f.stage == afterResponse: // a reset discards data in flight, and unread HTTP/2 frames turn FIN into one
		return f.action == resetConn || e.upstream.version == h2 && f.endsConn()
	case f.cutsResponse(): // the head can be lost too, which allows a retry
		return e.idempotent() && !e.lockstep
	}
	return e.request.defect.lengthError == -1 || e.response.defect.lengthError == -1 // the excess can come too late to matter
}

func (t *trial) requestAspects() aspects {
	m := t.delivered()
	if m == nil {
		return nil
	}
	a := aspects{"method": m.method, "target": m.target}
	a.addFields("request header ", m.fields)
	if !t.early {
		a.addBody("request ", m)
	}
	if t.request.framing == chunked {
		delete(a, "request header content-length") // a proxy may add it if the body has already arrived
	}
	return a
}

func (t *trial) responseAspects() aspects {
	if t.outcome() != relayed {
		return nil
	}
	a := aspects{"status": strconv.Itoa(t.received.status)}
	a.addFields("response header ", t.received.fields)
	a.addBody("response ", t.received)
	if date := t.received.fields.get("Date"); date != "" && date != upstreamDate {
		a["response header date"] = "now"
	}
	if oneOf(t.response.framing, chunked, untilClose) {
		delete(a, "response header content-length")
	}
	return a
}

func (a aspects) addFields(prefix string, fs fields) {
	for _, f := range fs {
		name := strings.ToLower(f.name)
		if !oneOf(name, "connection", "transfer-encoding", "x-trial") { // these belong to one hop or one trial
			a[prefix+name] += "[" + strings.Trim(f.value, " \t") + "]"
		}
	}
}

func (a aspects) addBody(prefix string, m *message) {
	a[prefix+"body"] = fmt.Sprintf("%d bytes, CRC %08x", len(m.body), crc32.ChecksumIEEE(m.body))
	a.addFields(prefix+"trailer ", m.trailers)
}

// difference is an aspect on which the references agree and the router does not.
type difference struct{ aspect, got, want string }

// compare returns the router's differences from two trials of the references.
func compare(router, first, second *trial) (differences []difference) {
	if first.hung != "" || second.hung != "" {
		return nil
	}
	for _, view := range views {
		got, want, other := view(router), view(first), view(second)
		if got == nil || want == nil || other == nil {
			continue
		}
		all := maps.Clone(got)
		maps.Copy(all, want)
		for _, name := range slices.Sorted(maps.Keys(all)) {
			if want[name] == other[name] && got[name] != want[name] {
				differences = append(differences, difference{name, got[name], want[name]})
			}
		}
	}
	return differences
}
