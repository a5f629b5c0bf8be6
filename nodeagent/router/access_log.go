package router

import (
	"strconv"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// AccessRecord is an access log entry for one request.
type AccessRecord struct {
	Service swarm.ServiceID `cbor:"1,keyasint,omitempty"` // service of the matched route; empty if no route matched
	At      int64           `cbor:"2,keyasint,omitempty"` // when the response completed, in Unix nanoseconds
	Text    []byte          `cbor:"3,keyasint,omitempty"` // a swarm.Exchange as JSON, in printable ASCII only
}

// Limits on the records buffered for the daemon. When either is reached, the older half is dropped.
const (
	maxRecords     = 20000
	maxRecordBytes = 16 << 20 // total size of AccessRecord.Text
)

// accessLog buffers records until the daemon collects them.
type accessLog struct {
	mu      sync.Mutex
	records []AccessRecord
	size    int // total size of AccessRecord.Text, in bytes
	lost    int
}

func (l *accessLog) add(r AccessRecord) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.records) >= maxRecords || l.size+len(r.Text) > maxRecordBytes {
		dropped := (len(l.records) + 1) / 2
		for _, rec := range l.records[:dropped] {
			l.size -= len(rec.Text)
		}
		kept := copy(l.records, l.records[dropped:])
		clear(l.records[kept:])
		l.records, l.lost = l.records[:kept], l.lost+dropped
	}
	l.records, l.size = append(l.records, r), l.size+len(r.Text)
}

func (l *accessLog) drain() (records []AccessRecord, lost int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	records, lost = l.records, l.lost
	l.records, l.size, l.lost = nil, 0, 0
	return records, lost
}

// record updates the route's metrics for a completed request and adds it to the access log, if
// enabled.
func (s *Server) record(x *exchange) {
	now := time.Now()
	elapsed := now.Sub(x.start)
	if x.route != nil {
		x.route.metrics.observe(x, elapsed)
	}
	if !s.current.Load().Access || x.route.toManagers() { // the URLs of webhooks and logins contain secrets
		return
	}
	r := AccessRecord{At: now.UnixNano(), Text: x.logEntry(elapsed)}
	if x.route != nil {
		r.Service = x.route.Service
	}
	s.accessLog.add(r)
}

// Client-controlled values are truncated to these lengths, in bytes.
const (
	maxLoggedURL   = 2000
	maxLoggedField = 250
)

// logEntry encodes the request as a swarm.Exchange in JSON. It avoids encoding/json, which is three
// times slower and would need a second pass over client-controlled values.
func (x *exchange) logEntry(elapsed time.Duration) []byte {
	agent := x.Fields.Get("User-Agent")
	b := make([]byte, 0, 300+min(len(x.Target), maxLoggedURL)+min(len(agent), maxLoggedField))
	b = x.start.UTC().AppendFormat(append(b, `{"at":"`...), time.RFC3339Nano)
	b = x.client.AppendTo(append(b, `","client":"`...))
	b = appendEscaped(append(b, `","method":"`...), x.Method, maxLoggedField)
	b = append(b, `","url":"`...)
	if len(x.Target) > 0 && x.Target[0] == '/' { // otherwise the target is an absolute URL or "*"
		b = append(b, "http"...)
		if x.secure {
			b = append(b, 's')
		}
		b = appendEscaped(append(b, "://"...), x.Host, maxLoggedField)
	}
	b = appendEscaped(b, x.Target, maxLoggedURL)
	if agent != "" {
		b = appendEscaped(append(b, `","agent":"`...), agent, maxLoggedField)
	}
	if x.route != nil {
		b = appendEscaped(append(b, `","service":"`...), string(x.route.Service), maxLoggedURL)
		b = appendEscaped(append(b, `","route":"`...), x.route.Name, maxLoggedURL)
	}
	if x.replica != nil {
		b = appendEscaped(append(b, `","task":"`...), string(x.replica.task), maxLoggedURL)
	}
	b = strconv.AppendInt(append(b, `","status":`...), int64(x.status), 10)
	b = strconv.AppendInt(append(b, `,"received":`...), x.received, 10)
	b = strconv.AppendInt(append(b, `,"sent":`...), x.sent, 10)
	if !x.streamOpened.IsZero() { // only for the ranking of slow paths, so swarm.Exchange lacks it
		b = strconv.AppendFloat(append(b, `,"opened":`...), x.streamOpened.Sub(x.start).Seconds(), 'f', 6, 64)
	}
	b = strconv.AppendFloat(append(b, `,"seconds":`...), elapsed.Seconds(), 'f', 6, 64)
	return append(b, '}')
}

// appendEscaped appends up to limit bytes of text, escaped for use inside a JSON string. Bytes
// other than printable ASCII are percent-encoded to prevent terminal escape and log injection.
func appendEscaped(b []byte, text string, limit int) []byte {
	for i := range min(len(text), limit) {
		switch c := text[i]; {
		case c == '"' || c == '\\':
			b = append(b, '\\', c)
		case c < ' ' || c > '~':
			b = append(b, '%', hexDigits[c>>4], hexDigits[c&15])
		default:
			b = append(b, c)
		}
	}
	if len(text) > limit {
		b = append(b, "..."...)
	}
	return b
}
