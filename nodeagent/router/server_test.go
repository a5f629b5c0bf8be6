package router

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/http1"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestRequestsAreRoutedByHost(t *testing.T) {
	h := newHarness(t)
	h.table.Certificates = []Certificate{selfSignedCert(t, "*.example.org")}
	h.addRoute("a.example.org", nil, startUpstream(t, respondWith("a")))
	h.addRoute("b.example.org", nil, startUpstream(t, respondWith("b")))
	for _, http2 := range []bool{false, true} {
		c := h.client(http2)
		for range 3 {
			for _, host := range []string{"a", "b"} {
				for _, scheme := range []string{"https", "http"} {
					if scheme == "http" && http2 {
						continue
					}
					if status, body := h.get(c, scheme+"://"+host+".example.org/x?y"); status != 200 || body != host {
						t.Errorf("%s to %s, HTTP/2 %t: got %d %q", scheme, host, http2, status, body)
					}
				}
			}
		}
	}
	if status, body := h.get(h.client(false), "http://c.example.org/"); status != 404 {
		t.Errorf("unknown host: got %d %q, want 404", status, body)
	}
}

func TestACMEChallengesAreServed(t *testing.T) {
	h := newHarness(t)
	h.table.Certificates = []Certificate{selfSignedCert(t, host)}
	h.addRoute(host, nil, startUpstream(t, respondWith("shop")))
	h.table.Settings = &Settings{Challenges: map[string]string{"token": "token.key"}}
	h.apply()
	c := h.client(false)
	for url, want := range map[string]string{
		"http://" + host + "/.well-known/acme-challenge/token":   "200 token.key",
		"http://any.org/.well-known/acme-challenge/token":        "200 token.key",
		"http://" + host + "/.well-known/acme-challenge/unknown": "200 shop",
		"https://" + host + "/.well-known/acme-challenge/token":  "200 token.key", // CAs follow a load balancer's redirect to HTTPS
	} {
		if status, body := h.get(c, url); fmt.Sprint(status, " ", body) != want {
			t.Errorf("%s: got %d %q, want %s", url, status, body, want)
		}
	}
}

func TestRequestsUpdateMetricsAndAccessLog(t *testing.T) {
	h := newHarness(t)
	h.table.Settings = &Settings{Access: true}
	replica := startUpstream(t, func(w http.ResponseWriter, req *http.Request) {
		n, _ := io.Copy(io.Discard, req.Body)
		time.Sleep(2 * time.Millisecond)
		w.WriteHeader(int(n))
		_, _ = io.WriteString(w, "hello")
	})
	h.addRoute(host, nil, replica)
	c := h.client(false)
	for _, status := range []int{200, 404, 200} {
		req, err := http.NewRequest(http.MethodPost, "http://"+host+"/a?b=c", strings.NewReader(strings.Repeat("x", status)))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("User-Agent", "curl \"\\\u009b31m")
		resp, err := c.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.Copy(io.Discard, resp.Body)
		resp.Body.Close()
	}
	_, _ = h.get(c, "http://nowhere.org/")
	var records []AccessRecord
	for start := time.Now(); len(records) < 4; time.Sleep(time.Millisecond) { // a request is logged after its response is sent
		more, _ := h.accessLog.drain()
		if records = append(records, more...); time.Since(start) > time.Minute {
			t.Fatalf("got %d records, want 4", len(records))
		}
	}
	var got swarm.Exchange
	if err := json.Unmarshal(records[1].Text, &got); err != nil {
		t.Fatal(err)
	}
	if ended := time.Unix(0, records[1].At); got.Seconds < 0.002 || ended.Before(got.At) || time.Since(ended) > time.Minute {
		t.Errorf("implausible timing: start %v, duration %v s, end %v", got.At, got.Seconds, ended)
	}
	got.Seconds, got.At = 0, time.Time{}
	want := swarm.Exchange{
		Service: host, Route: host, Client: "127.0.0.1", Method: "POST", URL: "http://" + host + "/a?b=c", Agent: "curl \"\\%C2%9B31m",
		Status: 404, Received: 404, Sent: 5, Task: "task at " + taskID(replica),
	}
	if got != want {
		t.Errorf("got record\n%+v, want\n%+v", got, want)
	}
	metrics := collectMetrics(h.current.Load().routes)[0]
	if fmt.Sprint(metrics.Codes) != "[0 0 2 0 1 0]" || metrics.Received != 804 || metrics.Sent != 15 || metrics.Durations[0] != 0 {
		t.Errorf("unexpected metrics: %+v", metrics)
	}
}

// TestAccessLogBufferIsBounded adds records while no daemon collects them.
func TestAccessLogBufferIsBounded(t *testing.T) {
	var buf accessLog
	x := exchange{Head: http1.Head{Method: "GET", Host: host, Target: "/" + strings.Repeat("x", 60000)}}
	for range 2 * maxRecords {
		buf.add(AccessRecord{Text: x.logEntry(time.Second)})
	}
	records, lost := buf.drain()
	size := 0
	for _, r := range records {
		size += len(r.Text)
	}
	if size > maxRecordBytes || size < maxRecordBytes/4 || len(records)+lost != 2*maxRecords {
		t.Errorf("buffered %d bytes in %d records and dropped %d", size, len(records), lost)
	}
}
