package pathstats

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestRequestsForOneEndpointShareAName(t *testing.T) {
	for url, want := range map[string]string{
		"https://shop.example.com/":                                        "GET /",
		"https://shop.example.com":                                         "GET /",
		"http://shop.example.com:8080/orders/17/items?token=a/b":           "GET /orders/:id/items",
		"https://shop.example.com/u/3f2b8c1e-77aa-4e0c-9d11-0a1b2c3d4e5f/": "GET /u/:id/",
		"https://shop.example.com/v2/feed":                                 "GET /v2/feed",
		"https://shop.example.com/go?to=https://other.example.com/x":       "GET /go",
		"https://shop.example.com/" + strings.Repeat("x", 2000):            "GET /" + strings.Repeat("x", maxName-8) + "...",
	} {
		if got := string(appendName(nil, []byte("GET"), []byte(url))); got != want {
			t.Errorf("%s: got %q, want %q", url, got, want)
		}
	}
}

func TestAScannerDoesNotDisplaceSlowOrFailingPaths(t *testing.T) {
	table := Table{}
	observe := func(path string, status int, took time.Duration) {
		table.Observe([]byte("GET"), []byte("https://shop.example.com"+path), status, took)
	}
	for i := range 10 * maxPaths {
		observe(fmt.Sprint("/scan-", i), 404, time.Millisecond)
		if i%maxPaths == 0 {
			observe("/report", 200, time.Duration(1+i/maxPaths)*time.Second)
			observe("/pay", 502, time.Microsecond)
			observe("/socket", 101, time.Hour)
		}
	}
	if len(table) > maxPaths {
		t.Errorf("the table has %d paths, want at most %d", len(table), maxPaths)
	}
	want := []Path{
		{Name: "GET /pay", Requests: 10, Errors: 10, Total: 10 * time.Microsecond, Max: time.Microsecond},
		{Name: "GET /report", Requests: 10, Total: 55 * time.Second, Max: 10 * time.Second},
	}
	if got := table.Notable(1); !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
