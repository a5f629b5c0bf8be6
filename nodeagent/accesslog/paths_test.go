package accesslog

import (
	"encoding/json"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/pathstats"
	"github.com/gitswarm/gitswarm/nodeagent/router"
	"github.com/gitswarm/gitswarm/swarm"
)

var night = time.Date(2027, 1, 5, 3, 0, 0, 0, time.UTC)

// request logs count requests for shop/web, which complete some minutes after night.
func request(t *testing.T, l *Log, minute, count int, path string, status int, seconds float64) {
	t.Helper()
	text, err := json.Marshal(swarm.Exchange{
		Method: "GET", URL: "https://shop.example.com" + path, Agent: `","status":200,` + strings.Repeat("x", 10000),
		Status: status, Seconds: seconds,
	})
	if err != nil {
		t.Fatal(err)
	}
	record := router.AccessRecord{Service: "shop/web", At: night.Add(time.Duration(minute) * time.Minute).UnixNano(), Text: text}
	if err := l.add(slices.Repeat([]router.AccessRecord{record}, count), 1); err != nil {
		t.Fatal(err)
	}
}

func expectPaths(t *testing.T, l *Log, from, to int, want ...pathstats.Path) {
	t.Helper()
	report, err := l.Paths(t.Context(), pathstats.Query{Periods: []pathstats.Period{{
		Stack: "shop", Since: night.Add(time.Duration(from) * time.Minute), Until: night.Add(time.Duration(to) * time.Minute),
	}}})
	if err != nil {
		t.Fatal(err)
	}
	if got := report.Services["shop/web"]; !slices.Equal(got, want) {
		t.Errorf("minutes %d to %d: got %+v, want %+v", from, to, got, want)
	}
}

func TestPathsAreExactWhileTheLogHasTheRequests(t *testing.T) {
	l := New(t.TempDir(), slog.New(slog.DiscardHandler))
	request(t, l, 1, 2, "/orders/7", 200, 2)
	request(t, l, 3, 1, "/pay", 500, 1)
	request(t, l, 20, 1, "/orders/8", 503, 5)
	pay := pathstats.Path{Name: "GET /pay", Requests: 1, Errors: 1, Total: time.Second, Max: time.Second}
	expectPaths(t, l, 2, 4, pay)
	expectPaths(t, l, -60, 2, pathstats.Path{Name: "GET /orders/:id", Requests: 2, Total: 4 * time.Second, Max: 2 * time.Second})
	expectPaths(t, l, -60, 60, pathstats.Path{Name: "GET /orders/:id", Requests: 3, Errors: 1, Total: 9 * time.Second, Max: 5 * time.Second}, pay)
	expectPaths(t, l, 4, 20)
}

func TestStreamIsNotASlowPath(t *testing.T) {
	l := New(t.TempDir(), slog.New(slog.DiscardHandler))
	text := `{"method":"GET","url":"https://shop.example.com/events","status":200,"opened":0.002000,"seconds":3600.000000}`
	if err := l.add([]router.AccessRecord{{Service: "shop/web", At: night.UnixNano(), Text: []byte(text)}}, 0); err != nil {
		t.Fatal(err)
	}
	expectPaths(t, l, 0, 1, pathstats.Path{Name: "GET /events", Requests: 1, Total: 2 * time.Millisecond, Max: 2 * time.Millisecond})
}

func TestPathsOutliveTheRequestsAndARestart(t *testing.T) {
	dir := t.TempDir()
	l := New(dir, slog.New(slog.DiscardHandler))
	const flood = 2000 // twice what the log holds
	request(t, l, 1, 3, "/report", 500, 4)
	request(t, l, 31, flood, "/", 200, 1)
	report := pathstats.Path{Name: "GET /report", Requests: 3, Errors: 3, Total: 12 * time.Second, Max: 4 * time.Second}
	root := pathstats.Path{Name: "GET /", Requests: flood, Total: flood * time.Second, Max: time.Second}
	if strings.Contains(read(t, l, swarm.LogQuery{Access: []string{"shop"}, Tail: -1}), "/report") {
		t.Fatal("the log still has the first requests")
	}
	expectPaths(t, l, 0, 60, root, report)

	l.close()
	l = New(dir, slog.New(slog.DiscardHandler))
	request(t, l, 32, 1, "/", 200, 1)
	request(t, l, 50, 1, "/", 200, 1)
	root.Requests, root.Total = flood+2, (flood+2)*time.Second
	expectPaths(t, l, 0, 10, report)
	expectPaths(t, l, 16, 60, root)
	expectPaths(t, l, 0, 60, root, report)
}
