package api

import (
	"net/http"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// versioned is a small cluster that can change, and counts how often its stacks are copied.
type versioned struct {
	small
	index  uint64
	now    time.Time
	path   string // of every stack
	copies int
}

func (v *versioned) Index() uint64  { return v.index }
func (v *versioned) Now() time.Time { return v.now }

func (v *versioned) Stacks() []swarm.StackRecord {
	v.copies++
	records := v.small.Stacks()
	for i := range records {
		records[i].Path = v.path
	}
	return records
}

// newVersioned returns a function that requests a path with a token. No garbage collection empties the cache.
func newVersioned(t *testing.T) (*versioned, func(token, path string) string) {
	percent := debug.SetGCPercent(-1)
	t.Cleanup(func() { debug.SetGCPercent(percent) })
	v := &versioned{index: 1, path: "first"}
	server := New(Config{View: func() View { return v }})
	return v, func(token, path string) string {
		t.Helper()
		response := askAs(server, token, http.MethodGet, path)
		if response.Code != http.StatusOK {
			t.Fatalf("GET %s: %d %s", path, response.Code, response.Body)
		}
		return response.Body.String()
	}
}

func TestTheRequestsOfStatusCopyTheStacksOnce(t *testing.T) {
	cluster, get := newVersioned(t)
	token := cluster.user("ann", swarm.UserAdmin, "", time.Now().Add(time.Hour))
	for _, path := range []string{"/v1/status?stack=shop", "/v1/stacks/shop", "/v1/tasks?target=shop"} {
		get(token, path)
	}
	if cluster.copies != 1 {
		t.Errorf("the stacks were copied %d times, want once", cluster.copies)
	}
}

func TestASharedSnapshotIsNeverStale(t *testing.T) {
	cluster, get := newVersioned(t)
	token := cluster.user("ann", swarm.UserAdmin, "", time.Now().Add(time.Hour))
	for _, change := range []func(){
		func() {},
		func() { cluster.index, cluster.path = 2, "next-index" },
		func() { cluster.now, cluster.path = time.Unix(1, 0), "other-cluster" },
	} {
		change()
		if got := get(token, "/v1/stacks/shop"); !strings.Contains(got, cluster.path) {
			t.Errorf("got %s, want the path %s", got, cluster.path)
		}
	}
}

func TestCallersShareASnapshotButNotWhatTheyMaySee(t *testing.T) {
	cluster, get := newVersioned(t)
	admin := cluster.user("ann", swarm.UserAdmin, "", time.Now().Add(time.Hour))
	bound := cluster.user("bob", swarm.UserViewer, "apps", time.Now().Add(time.Hour))
	for _, token := range []string{bound, admin, bound, admin} {
		page := get(token, "/v1/status")
		if !strings.Contains(page, `"shop"`) || strings.Contains(page, `"dns"`) != (token == admin) {
			t.Errorf("admin: %t, but the page is %s", token == admin, page)
		}
	}
}
