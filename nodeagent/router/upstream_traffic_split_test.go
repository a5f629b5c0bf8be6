package router

import (
	"io"
	"net/http"
	"testing"

	"github.com/gitswarm/gitswarm/nodeagent/internal/testutil"
	"github.com/gitswarm/gitswarm/swarm"
)

// newSplitHarness routes shop.test to an old and a new replica.
func newSplitHarness(t *testing.T, split swarm.TrafficSplit, configure func(*swarm.Route), older, newer string) *harness {
	h := newHarness(t)
	h.addRoute("shop.test", configure, older, newer)
	for task := range tasks(newer) {
		split.New = append(split.New, task)
	}
	h.table.Targets[0].Split = &split
	h.apply()
	return h
}

// splitTraffic sends one request and returns the counts after its connection has closed.
func (h *harness) splitTraffic(fields string) swarm.Traffic {
	h.sendRaw("GET / HTTP/1.1\r\nHost: shop.test\r\nConnection: close\r\n" + fields + "\r\n")
	return h.trafficReports()[0].Traffic
}

func TestSplitIgnoresLoadAndFollowsWeight(t *testing.T) {
	for weight, want := range map[int]uint64{0: 500, 10: 100} {
		older := startUpstream(t, respondWith("old"))
		newer := startUpstream(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) })
		h := newSplitHarness(t, swarm.TrafficSplit{Weight: weight}, nil, older, newer)
		h.inFlight(older).Add(100) // least connections would never choose it
		client, failed := h.client(false), uint64(0)
		for range 1000 {
			if status, _ := h.get(client, "http://shop.test/"); status == 500 {
				failed++
			}
		}
		if failed < want-85 || failed > want+85 {
			t.Errorf("weight %d: the new replica got %d of 1000 requests", weight, failed)
		}
		counted := swarm.Traffic{
			New: swarm.RequestCounts{Requests: failed, Failed: failed}, Old: swarm.RequestCounts{Requests: 1000 - failed},
			Expected: failed * want * swarm.ShareScale / 1000,
		}
		if h.apply(); h.trafficReports()[0].Traffic != counted {
			t.Errorf("weight %d: got %#v, want %#v", weight, h.trafficReports(), counted)
		}
		h.table.Targets[0].Split.Analysis++
		if h.apply(); h.trafficReports()[0].Traffic != (swarm.Traffic{}) {
			t.Error("a new analysis inherited the counts")
		}
	}
}

func TestSplitCountsOnlyFaultsOfTheReplica(t *testing.T) {
	const grpc = "Content-Type: application/grpc\r\nTE: trailers\r\n"
	status := func(code int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) }
	}
	trailer := func(code string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Trailer", "Grpc-Status")
			io.WriteString(w, "message")
			w.Header().Set("Grpc-Status", code)
		}
	}
	for name, tt := range map[string]struct {
		handler http.HandlerFunc
		fields  string
		failed  uint64
	}{
		"404":                {status(404), "", 0},
		"504":                {status(504), "", 1},
		"closed and retried": {func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, "", 1},
		"gRPC NOT_FOUND":     {trailer("5"), grpc, 0},
		"gRPC INTERNAL":      {trailer("13"), grpc, 1},
		"gRPC trailers-only": {func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Grpc-Status", "14") }, grpc, 1},
	} {
		h := newSplitHarness(t, swarm.TrafficSplit{Weight: 100}, nil, startUpstream(t, status(200)), startUpstream(t, tt.handler))
		want := swarm.Traffic{New: swarm.RequestCounts{Requests: 1, Failed: tt.failed}, Expected: tt.failed * swarm.ShareScale}
		if got := h.splitTraffic(tt.fields); got != want {
			t.Errorf("%s: got %#v", name, got)
		}
	}
	x := &exchange{route: new(route), replica: new(replica)}
	for _, err := range []error{errClientGone, errBodyIncomplete, errBodyTooLarge, errDialFailed, &connLostError{unprocessed: true}} {
		if x.isReplicaFault(err, true) {
			t.Errorf("%#v counts against the replica", err)
		}
	}
}

func TestRefusedConnectionsCountOnlyAfterHealthCheck(t *testing.T) {
	for checked, want := range map[bool]uint64{true: 3, false: 0} {
		h := newSplitHarness(t, swarm.TrafficSplit{Weight: 100, Checked: checked}, nil, startUpstream(t, respondWith("old")), testutil.ReservePort(t).String())
		for range 3 {
			if _, body := h.get(h.client(false), "http://shop.test/"); body != "old" {
				t.Errorf("got %q, want a retry on the old replica", body)
			}
		}
		if got := h.trafficReports()[0].Traffic; got.New.Failed != want {
			t.Errorf("checked=%t: %s", checked, got)
		}
	}
}

func TestPinnedClientCannotFailRelease(t *testing.T) {
	broken := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) }
	sticky := func(r *swarm.Route) { r.Sticky = &swarm.StickyCookie{Name: "replica"} }
	h := newSplitHarness(t, swarm.TrafficSplit{}, sticky, startUpstream(t, broken), startUpstream(t, broken))
	cookie := "Cookie: replica=" + opaqueID(string(h.table.Targets[0].Split.New[0])) + "\r\n"
	if got := h.splitTraffic(cookie); got != (swarm.Traffic{Skipped: 1}) {
		t.Errorf("got %#v", got)
	}
}
