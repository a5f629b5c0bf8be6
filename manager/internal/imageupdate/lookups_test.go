package imageupdate

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/manager/registry"
	"github.com/gitswarm/gitswarm/swarm"
)

// countingRegistry has the same tags in every repository.
type countingRegistry struct {
	tags         []string
	err          error
	created      map[swarm.Digest]time.Time
	lists, pulls int
}

func (r *countingRegistry) Tags(context.Context, string) ([]string, int, error) {
	r.lists++
	return r.tags, 1, r.err
}

func (r *countingRegistry) Digest(_ context.Context, image string) (swarm.Digest, error) {
	return digestOf(image), r.err
}

func (r *countingRegistry) Resolve(_ context.Context, image, _ string) (registry.Image, error) {
	r.pulls++
	_, digest, _ := strings.Cut(image, "@")
	return registry.Image{Manifest: swarm.Digest(digest), Created: r.created[swarm.Digest(digest)]}, r.err
}

func TestLookupsStopAtTheHourlyBudgetAndResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, since := &countingRegistry{}, time.Now()
		l := New(Config{Registry: r}).lookups
		for _, want := range [][2]int{{3000, 10}, {3100, 15}} {
			for i := range 3100 {
				l.releases(t.Context(), fmt.Sprint("example.org/app", i), since)
				l.inspect(t.Context(), fmt.Sprint("nginx:", i%15), "", since)
			}
			if got := [2]int{r.lists, r.pulls}; got != want {
				t.Errorf("got %v tag lists and Docker Hub pulls, want %v", got, want)
			}
			time.Sleep(time.Hour)
		}
	})
}

func TestLookupsBackOffFromAnUnavailableRegistry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, since := &countingRegistry{err: registry.ErrUnreachable}, time.Now()
		l := New(Config{Registry: r}).lookups
		for i := range 360 {
			l.releases(t.Context(), fmt.Sprint("app", i), since)
			time.Sleep(10 * time.Second)
		}
		if r.lists != 6 {
			t.Errorf("got %d requests in an hour, want 6", r.lists)
		}
		r.err = nil
		time.Sleep(time.Hour)
		_, err := l.releases(t.Context(), "app0", since)
		must(t, err)
	})
}

func serveTags(t *testing.T, list http.HandlerFunc) (*lookups, string) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v2/" {
			list(w, r)
		}
	}))
	t.Cleanup(server.Close)
	return New(Config{Registry: newClient(t)}).lookups, server.Listener.Addr().String() + "/app"
}

func newClient(t *testing.T) *registry.Client {
	client, err := registry.New(registry.Config{})
	must(t, err)
	t.Cleanup(client.Close)
	return client
}

func TestTagListsAreReadToTheLastPageButNotForever(t *testing.T) {
	for pages, want := range map[int64]int{3: 3, -1: 0} {
		var served atomic.Int64
		l, repository := serveTags(t, func(w http.ResponseWriter, _ *http.Request) {
			page := served.Add(1)
			if page != pages {
				w.Header().Set("Link", fmt.Sprintf(`</v2/app/tags/list?last=1.%d>; rel="next"`, page))
			}
			fmt.Fprintf(w, `{"tags": ["1.%d"]}`, page)
		})
		if releases, err := l.releases(t.Context(), repository, time.Now()); len(releases) != want || (err != nil) != (want == 0) {
			t.Errorf("%d pages: got %d releases and error %v", pages, len(releases), err)
		}
	}
}

func TestRefreshHonorsRetryAfter(t *testing.T) {
	var served atomic.Int64
	l, repository := serveTags(t, func(w http.ResponseWriter, _ *http.Request) {
		served.Add(1)
		w.Header().Set("Retry-After", "1800")
		w.WriteHeader(http.StatusTooManyRequests)
	})
	for range 3 {
		if _, err := l.releases(t.Context(), repository, time.Now()); err == nil || !strings.Contains(err.Error(), "rate limited") {
			t.Errorf("got %v", err)
		}
	}
	if served.Load() != 1 {
		t.Errorf("got %d requests, want 1", served.Load())
	}
}

func TestHigherTagOfAMuchOlderImageIsSkipped(t *testing.T) {
	for built, want := range map[string]string{"2022-01-01": "1.3.0", "2023-01-01": "1.8.1259", "1980-01-01": "1.8.1259"} {
		t.Run(built, func(t *testing.T) {
			h := newHarness(t)
			h.sh("echo app:1.2.2 >image && git commit -qam second")
			must(t, h.Sync(t.Context(), ""))
			h.deploy("shop", minor, "app:1.2.2")
			date, err := time.Parse(time.DateOnly, built)
			must(t, err)
			h.Registry = &countingRegistry{tags: []string{"1.3.0", "1.8.1259"}, created: map[swarm.Digest]time.Time{
				digestOf("app:1.2.2"): time.Date(2023, 3, 1, 0, 0, 0, 0, time.UTC), digestOf("app:1.8.1259"): date,
			}}
			New(h.Config).reconcileAll(t.Context(), nil)
			h.expectPulls(want)
		})
	}
}
