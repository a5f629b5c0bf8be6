package router

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/http1"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestFullAccessLogDropsOlderHalf(t *testing.T) {
	for limit, text := range map[int][]byte{maxRecords: nil, 16: make([]byte, maxRecordBytes/16)} {
		var log accessLog
		for _, tt := range []struct{ added, lost int }{{limit, 0}, {limit + 2, limit / 2}, {limit, 0}} {
			for i := range tt.added {
				log.add(AccessRecord{At: int64(i), Text: text})
			}
			if records, lost := log.drain(); lost != tt.lost || len(records) != tt.added-lost || records[0].At != int64(lost) {
				t.Errorf("limit %d, %+v: kept %d records and lost %d", limit, tt, len(records), lost)
			}
		}
	}
}

func TestAccessLogEntryShowsURLAsRequested(t *testing.T) {
	start, long := time.Unix(1000, 5), "/"+strings.Repeat("x", maxLoggedURL-1)
	for target, want := range map[string]string{
		"/a ~\x1f\x7f": "https://h/a ~%1F%7F", "http://other/a": "http://other/a", "*": "*", "": "", long: "https://h" + long, long + "x": "https://h" + long + "...",
	} {
		x := exchange{Head: http1.Head{Host: "h", Target: target}, secure: true, start: start}
		var got swarm.Exchange
		if err := json.Unmarshal(x.logEntry(time.Second), &got); err != nil || got.URL != want || !got.At.Equal(start) {
			t.Errorf("target %.20q: got %+v, %v", target, got, err)
		}
	}
}

func TestBodyBytesAreRecordedForEveryFraming(t *testing.T) {
	const head = " / HTTP/1.1\r\nHost: " + host + "\r\nConnection: close\r\n"
	const chunked = "POST" + head + "Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n"
	for _, scheme := range []swarm.RouteScheme{swarm.SchemeHTTP, swarm.SchemeH2C} {
		for _, tt := range []struct {
			request        string
			sized          bool
			received, sent int64
		}{
			{chunked, false, 3, 5}, {chunked, true, 3, 4 * largeBodySize}, {"GET" + head + "\r\n", true, 0, largeBodySize / 2}, {"GET / HTTP/1.0\r\nHost: " + host + "\r\n\r\n", false, 0, 5},
		} {
			h := newHarness(t)
			h.table.Settings = &Settings{Access: true}
			h.addRoute(host, func(r *swarm.Route) { r.Scheme = scheme }, startTrackedUpstream(t, scheme, func(w http.ResponseWriter, req *http.Request) {
				_, _ = io.ReadAll(req.Body)
				if tt.sized {
					w.Header().Set("Content-Length", fmt.Sprint(tt.sent))
				}
				w.(http.Flusher).Flush()
				_, _ = w.Write(make([]byte, tt.sent))
			}).address)
			h.sendRaw(tt.request)
			h.addRoute(host+".other", nil) // metrics survive a table update
			records, _ := h.accessLog.drain()
			if m := collectMetrics(h.current.Load().routes)[0]; m.Received != tt.received || m.Sent != tt.sent || len(records) != 1 || records[0].Service != host {
				t.Errorf("%s, %+v: got %+v and %d records", scheme, tt, m, len(records))
			}
			if n := h.largeInUse.Load(); n != 0 {
				t.Errorf("%s, %+v: %d large buffers were not returned", scheme, tt, n)
			}
		}
	}
}

func TestDurationHistogramExcludesTunnels(t *testing.T) {
	r := &route{metrics: new(routeMetrics)}
	for elapsed, status := range map[time.Duration]int{time.Millisecond: 200, 2 * time.Millisecond: 999, time.Minute: 504, time.Hour: 101} {
		r.metrics.observe(&exchange{status: status}, elapsed)
	}
	m := collectMetrics([]*route{r})[0]
	if got, want := fmt.Sprint(m.Codes, m.Durations, m.Duration), "[0 1 1 0 0 2] [1 1 0 0 0 0 0 0 0 0 0 0 1] 1m0.003s"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestLifetimeOfAStreamIsNotLatency(t *testing.T) {
	const lifetime = 20 * time.Millisecond
	for contentType, isStream := range map[string]bool{
		"Text/Event-Stream; charset=utf-8": true, "application/grpc+proto": true, "text/html": false,
	} {
		h, opened := newHarness(t), make(chan struct{})
		h.table.Settings = &Settings{Access: true}
		h.addRoute(host, nil, startTrackedUpstream(t, swarm.SchemeHTTP, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", contentType)
			w.(http.Flusher).Flush()
			<-opened
			time.Sleep(lifetime)
		}).address)
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+host, nil)
		req.Close = true
		conn, err := net.Dial("tcp", h.plain)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if err = req.Write(conn); err == nil {
			_, err = conn.Read(make([]byte, 1))
		}
		close(opened)
		if _, rest := io.Copy(io.Discard, conn); err != nil || rest != nil {
			t.Fatal(err, rest)
		}
		records, _ := h.accessLog.drain()
		var logged struct{ Opened, Seconds float64 }
		if err := json.Unmarshal(records[0].Text, &logged); err != nil {
			t.Fatal(err)
		}
		latency := collectMetrics(h.current.Load().routes)[0].Duration.Seconds()
		if leftOut := logged.Seconds-latency > lifetime.Seconds()/2; leftOut != isStream || (logged.Opened > 0) != isStream {
			t.Errorf("%s: a latency of %f s for %s", contentType, latency, records[0].Text)
		}
	}
}

func TestMetricsLastAsLongAsTheirRoute(t *testing.T) {
	h := newHarness(t)
	h.addRoute(host, nil, startUpstream(t, respondWith("hello")))
	h.getAndRelease()
	h.table.Routes[0].Route.MaxBody = 1
	h.apply()
	if sent := collectMetrics(h.current.Load().routes)[0].Sent; sent != 5 {
		t.Errorf("sent %d bytes after the route changed, want 5", sent)
	}
	h.table = Table{}
	h.apply()
	if records, _ := h.accessLog.drain(); len(h.metrics.byRoute)+len(h.pools)+len(records) != 0 {
		t.Errorf("left over: metrics %v, pools %v, access records %v", h.metrics.byRoute, h.pools, records)
	}
}
