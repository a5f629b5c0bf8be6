package server_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/internal/kv/consul"
	"github.com/gitswarm/gitswarm/internal/kv/server"
	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// The tasks of the test cluster. Web and API share a network.
const (
	web     swarm.TaskID = "shop/web.1.a"
	api     swarm.TaskID = "billing/api.1.a"
	blog    swarm.TaskID = "blog/web.1.a"
	preview swarm.TaskID = "pr-1/web.1.a"
)

// cluster is one manager with a real Raft log, in virtual time. Tests talk HTTP to it.
type cluster struct {
	t      *testing.T
	store  *store.Store
	server *server.Server
}

func withCluster(t *testing.T, test func(*testing.T, *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		keyring, err := seal.Create(filepath.Join(t.TempDir(), "keys"))
		must(t, err)
		st, err := store.Open(store.Config{Dir: t.TempDir(), Node: "n1", Keyring: keyring})
		must(t, err)
		c := &cluster{t, st, server.New(st, slog.New(slog.DiscardHandler))}
		ctx, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { _ = c.server.Run(ctx) })
		defer func() {
			stop()
			wg.Wait()
			must(t, st.Close())
		}()
		c.propose(store.Command{PutNode: &swarm.Node{ID: "n1", State: swarm.NodeReady, Description: swarm.NodeDescription{Hostname: "m1", Address: "192.0.2.1:2377"}}})
		for task, network := range map[swarm.TaskID]swarm.NetworkID{web: "shared", api: "shared", blog: "blog/default", preview: "pr-1/default"} {
			c.deploy(task, network)
		}
		test(t, c)
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (c *cluster) propose(command store.Command) {
	c.t.Helper()
	_, err := c.store.Propose(c.t.Context(), command)
	must(c.t, err)
}

func (c *cluster) deploy(id swarm.TaskID, network swarm.NetworkID) {
	name, _, _ := strings.Cut(string(id), ".")
	service := swarm.ServiceID(name)
	stack := store.AcceptStack{Name: service.Stack(), Head: swarm.Rendered{Content: "sha256:1"}}
	if id == preview {
		stack.Preview = new(swarm.Preview)
	}
	c.propose(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{stack}}})
	record, _ := c.store.View().Stack(stack.Name)
	addresses := []swarm.Address{{Network: network, IP: "10.0.0.2"}}
	c.propose(store.Command{Decide: &store.Decide{
		Decision: swarm.Decision{Stack: stack.Name, Version: record.Version, Create: []swarm.Task{{
			ID: id, Service: service, Slot: 1, Node: "n1", Desired: swarm.DesiredRun, Addresses: addresses, Status: swarm.TaskStatus{State: swarm.TaskStarting},
		}}},
		Endpoints: []swarm.Endpoint{{Service: service, VIPs: addresses, Ports: []swarm.Port{{Target: 80}}}},
	}})
}

func (c *cluster) report(id swarm.TaskID, state swarm.TaskState) {
	c.propose(store.Command{ReportStatus: &store.ReportStatus{Tasks: []store.TaskReport{{Task: id, Status: swarm.TaskStatus{State: state}}}}})
}

func (c *cluster) grant(grants ...swarm.Grant) {
	c.propose(store.Command{PutGrants: &store.PutGrants{Grants: grants}})
}

func (c *cluster) limit(limits swarm.KVLimits) {
	current, _ := c.store.View().Cluster()
	current.Settings.KV = limits
	c.propose(store.Command{PutCluster: &current})
}

// do sends a request such as "PUT /v1/kv/a value".
func (c *cluster) do(from swarm.TaskID, request string) *httptest.ResponseRecorder {
	parts := strings.SplitN(request+"  ", " ", 3)
	w := httptest.NewRecorder()
	consul.Handler(c.server.ForNode("n1"), from).ServeHTTP(w, httptest.NewRequestWithContext(c.t.Context(), parts[0], parts[1], strings.NewReader(strings.TrimSpace(parts[2]))))
	return w
}

// want checks a response's status and that its body contains a text.
func (c *cluster) want(from swarm.TaskID, request string, status int, text string) *httptest.ResponseRecorder {
	c.t.Helper()
	w := c.do(from, request)
	if w.Code != status || !strings.Contains(w.Body.String(), text) {
		c.t.Errorf("%.80s: got %d %.300q, want %d %q", request, w.Code, w.Body, status, text)
	}
	return w
}

func (c *cluster) session(from swarm.TaskID, options string) string {
	c.t.Helper()
	var created struct{ ID string }
	must(c.t, json.Unmarshal(c.want(from, "PUT /v1/session/create "+options, 200, "ID").Body.Bytes(), &created))
	return created.ID
}

// watch starts a blocking query for the next change of what url returns now.
func (c *cluster) watch(from swarm.TaskID, url string) <-chan *httptest.ResponseRecorder {
	index := c.do(from, "GET "+url).Header().Get("X-Consul-Index")
	result := make(chan *httptest.ResponseRecorder, 1)
	go func() { result <- c.do(from, "GET "+url+"&wait=1m&index="+index) }()
	synctest.Wait()
	return result
}

func TestRequestsGetTheResponsesThatConsulDocuments(t *testing.T) {
	withCluster(t, func(_ *testing.T, c *cluster) {
		for _, step := range []struct {
			request string
			status  int
			text    string
		}{
			{"GET /v1/kv/?keys", 200, "[]"},
			{"PUT /v1/kv/a/b?flags=18446744073709551615 one", 200, "true"},
			{"GET /v1/kv/a/b", 200, `"Key":"a/b","Flags":18446744073709551615,"Value":"b25l","CreateIndex"`},
			{"GET /v1/kv//a/b?raw&consistent", 200, "one"},
			{"PUT /v1/kv/a/b?cas=0 two", 200, "false"},
			{"PUT /v1/kv/a//../c%20d%3F", 200, "true"},
			{"GET /v1/kv/a?recurse&stale", 200, `"Key":"a//../c d?","Flags":0,"Value":null`},
			{"GET /v1/kv?keys&separator=/", 200, `["a/"]`},
			{"GET /v1/kv/a", 404, ""},
			{"GET /v1/kv/b?keys", 404, ""},
			{`PUT /v1/txn [{"KV":{"Verb":"set","Key":"t","Value":"eA=="}},{"KV":{"Verb":"get","Key":"t"}}]`, 200, `"Value":"eA=="`},
			{`PUT /v1/txn [{"KV":{"Verb":"delete","Key":"t"}},{"KV":{"Verb":"get","Key":"t"}}]`, 409, `{"Results":null,"Errors":[{"OpIndex":1,`},
			{"DELETE /v1/kv/a?recurse", 200, "true"},
			{"GET /v1/kv/?keys", 200, `["t"]`},
			{"GET /v1/session/info/unknown", 200, "[]"},
			{"PUT /v1/session/renew/unknown", 404, "not found"},
			{"PUT /v1/session/destroy/unknown", 200, "true"},
			{"PUT /v1/kv/a?acquire=unknown", 500, "invalid session"},
			{`PUT /v1/session/create {"ttl":"5s"}`, 500, "Invalid Session TTL"},

			{"PUT /v1/kv/", 400, "Missing key name"},
			{"DELETE /v1/kv/", 400, "Missing key name"},
			{"PUT /v1/kv/%ff", 400, "UTF-8"},
			{"PUT /v1/kv/a?acquire=%ff", 400, "session"},
			{"PUT /v1/kv/a?cas=", 400, "Invalid cas"},
			{"PUT /v1/kv/a?cas=1&acquire=s", 400, "Conflicting"},
			{"PUT /v1/kv/a " + strings.Repeat("x", swarm.MaxKVValueSize+1), 413, "too large"},
			{"GET /v1/kv/a?index=1&wait=10", 400, "Invalid wait"},
			{"GET /v1/kv/a?stale&consistent", 400, "conflicting"},
			{"GET /v1/kv/a?ns=blog", 400, "?dc="},
			{"POST /v1/kv/a", 405, "not allowed"},
			{`PUT /v1/txn [{"Node":{}}]`, 400, "only KV"},
			{`PUT /v1/txn [{"KV":{"Verb":"copy","Key":"a"}}]`, 400, "unknown KV verb"},
			{`PUT /v1/session/create {"Checks":["service:web"]}`, 400, "use a TTL"},
			{"PUT /v1/agent/service/register", 501, "does not implement"},
		} {
			c.want(web, step.request, step.status, step.text)
		}
		for options, want := range map[string]string{
			``: `"Node":"m1","LockDelay":15000000000,"Behavior":"release","TTL":"","NodeChecks":["serfHealth"]`,
			`{"lockdelay":"0.001s","ttl":"90.0s","checks":[]}`: `"LockDelay":1000000,"Behavior":"release","TTL":"90s","NodeChecks":[]`,
			`{"LockDelay":5,"Behavior":"delete"}`:              `"LockDelay":5000000000,"Behavior":"delete"`,
			`{"LockDelay":"1h"}`:                               `"LockDelay":60000000000,`,
		} {
			c.want(web, "GET /v1/session/info/"+c.session(web, options), 200, want)
		}
	})
}

func TestABlockingQueryReturnsOnlyForItsKeysOrAfterItsWait(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.want(web, "PUT /v1/kv/a/1", 200, "true")
		start := time.Now()
		key, prefix, other := c.watch(web, "/v1/kv/a/2?raw"), c.watch(web, "/v1/kv/a/?keys"), c.watch(blog, "/v1/kv/?keys")
		c.want(web, "PUT /v1/kv/b", 200, "true")
		c.want(web, "DELETE /v1/kv/b", 200, "true")
		if synctest.Wait(); len(key)+len(prefix) > 0 {
			t.Error("an unrelated key ended a watch")
		}
		c.want(web, "PUT /v1/kv/a/2 new", 200, "true")
		if got := (<-key).Body.String() + (<-prefix).Body.String(); got != `new["a/1","a/2"]` || time.Since(start) > time.Second {
			t.Errorf("got %s after %v", got, time.Since(start))
		}
		if got := (<-other).Body.String(); got != "[]" || time.Since(start) < time.Minute || time.Since(start) > 65*time.Second {
			t.Errorf("another stack got %s after %v", got, time.Since(start))
		}
	})
}

func TestASessionExpiresTwoTTLsAfterItsLastRenewal(t *testing.T) {
	withCluster(t, func(_ *testing.T, c *cluster) {
		id := c.session(web, `{"TTL":"10s","Behavior":"delete"}`)
		c.want(web, "PUT /v1/kv/leader?acquire="+id, 200, "true")
		for range 3 {
			time.Sleep(20*time.Second - time.Millisecond)
			c.want(web, "PUT /v1/session/renew/"+id, 200, id)
		}
		time.Sleep(20*time.Second + 500*time.Millisecond)
		c.want(web, "GET /v1/kv/leader", 404, "")
		c.want(web, "PUT /v1/session/renew/"+id, 404, "")
	})
}

func TestASessionWithoutTTLEndsAfterItsContainer(t *testing.T) {
	withCluster(t, func(_ *testing.T, c *cluster) {
		checked, unchecked := c.session(web, ""), c.session(web, `{"NodeChecks":[]}`)
		time.Sleep(5 * time.Minute)
		c.report(web, swarm.TaskFailed)
		time.Sleep(59 * time.Second)
		c.want(web, "GET /v1/session/info/"+checked, 200, checked)
		time.Sleep(2 * time.Second)
		c.want(web, "PUT /v1/session/renew/"+checked, 404, "")
		c.want(web, "GET /v1/session/info/"+unchecked, 200, unchecked)
	})
}

func TestASessionWithoutTTLEndsAfterItsNodeReboots(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		create := func(boot string) string {
			response, err := c.server.ForNode("n1").Do(t.Context(), kv.Request{Method: kv.CreateSession, Task: web, Session: kv.Session{NodeCheck: true, Boot: boot}})
			must(t, err)
			return response.Sessions[0].ID
		}
		boot := func(instance string) {
			c.propose(store.Command{PutNode: &swarm.Node{ID: "n1", State: swarm.NodeReady, Description: swarm.NodeDescription{Instance: instance}}})
		}
		boot("first")
		before := create("first")
		time.Sleep(5 * time.Minute)
		after := create("second") // the container is faster than the node's report
		time.Sleep(10 * time.Second)
		boot("second")
		time.Sleep(59 * time.Second)
		c.want(web, "GET /v1/session/info/"+before, 200, before)
		time.Sleep(2 * time.Second)
		c.want(web, "PUT /v1/session/renew/"+before, 404, "")
		c.want(web, "GET /v1/session/info/"+after, 200, after)
	})
}

func TestOnlyAGrantOpensAnotherKeyspace(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.want(web, "PUT /v1/kv/a?dc=dc1 secret", 200, "true")
		id := c.session(web, "")
		c.want(blog, "GET /v1/kv/a", 404, "")
		c.want(blog, "PUT /v1/session/renew/"+id, 404, "")
		c.want("shop/web.1.unknown", "GET /v1/kv/a", 403, "no longer")
		c.grant(swarm.Grant{Stack: "blog", Rule: swarm.GrantKVRead}, swarm.Grant{Stack: "blog", Service: "db", Rule: swarm.GrantKVWrite, Value: "shop"})
		c.want(blog, "GET /v1/kv/a?dc=shop&stale", 403, "gitswarm policy grant blog kv-read shop")

		c.grant(swarm.Grant{Stack: "blog", Rule: swarm.GrantKVRead, Value: "shop"}, swarm.Grant{Stack: "pr-1", Rule: swarm.GrantKVWrite, Value: "shop"})
		c.want(blog, "GET /v1/kv/a?dc=shop&raw", 200, "secret")
		for _, request := range []string{"PUT /v1/kv/a", "DELETE /v1/kv/a", "PUT /v1/session/create", "PUT /v1/session/renew/" + id, "PUT /v1/session/destroy/" + id} {
			c.want(blog, request+"?dc=shop", 403, "kv-write")
		}
		c.want(blog, "GET /v1/catalog/services?dc=shop", 403, "not shared")
		c.want(preview, "GET /v1/kv/a?dc=shop", 403, "preview")

		c.grant(swarm.Grant{Stack: "blog", Service: "web", Rule: swarm.GrantKVWrite, Value: "shop"})
		c.want(blog, "PUT /v1/kv/a?dc=shop shared", 200, "true")
		watch := c.watch(blog, "/v1/kv/a?dc=shop")
		c.grant()
		if w := <-watch; w.Code != http.StatusForbidden {
			t.Errorf("after the grant was revoked, the watch returned %d %s", w.Code, w.Body)
		}
	})
}

func TestANodeSpeaksOnlyForItsOwnTasks(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		for _, task := range []swarm.TaskID{web, ""} {
			w := httptest.NewRecorder()
			consul.Handler(c.server.ForNode("n2"), task).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), "GET", "/v1/kv/?keys&dc=shop", nil))
			if w.Code != http.StatusForbidden {
				t.Errorf("as %q: got %d %s", task, w.Code, w.Body)
			}
		}
	})
}

func TestAStackAtItsLimitsKeepsItsSessionsAndDelaysNoOther(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.limit(swarm.KVLimits{WriteRate: 10, Watches: 1})
		id, start := c.session(web, `{"TTL":"10s"}`), time.Now()
		for i := range 100 {
			c.want(web, fmt.Sprint("PUT /v1/kv/", i), 200, "true")
		}
		if took := time.Since(start); took < 4900*time.Millisecond || took > 5500*time.Millisecond {
			t.Errorf("100 writes at 10 per second with a burst of 50 took %v", took)
		}
		c.want(web, "PUT /v1/kv/large "+strings.Repeat("x", 400<<10), 200, "true")
		start = time.Now()
		c.want(web, "PUT /v1/kv/a", 429, "--kv-write-rate")
		c.want(web, "PUT /v1/session/renew/"+id, 200, id)
		c.want(web, "PUT /v1/session/destroy/"+id, 200, "true")
		if c.want(blog, "PUT /v1/kv/a", 200, "true"); time.Since(start) > 50*time.Millisecond {
			t.Errorf("requests that are not limited took %v", time.Since(start))
		}

		watch := c.watch(web, "/v1/kv/a?raw")
		c.want(web, "GET /v1/kv/b?index=1", 429, "--kv-watches")
		<-watch
		c.want(web, "GET /v1/kv/b?index=1&wait=1s", 404, "")

		start = time.Now()
		for range 100 {
			c.want(web, "GET /v1/kv/large?raw", 200, "xxx")
		}
		if stats := c.server.Stats()["shop"]; time.Since(start) < 4*time.Second || stats.Rejected != 2 || stats.Watches != 0 {
			t.Errorf("100 large reads took %v; stats: %+v", time.Since(start), stats)
		}
	})
}

func TestTheCatalogShowsReplicasOnSharedNetworks(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.want(web, "GET /v1/catalog/services", 200, `{"billing_api":[],"web":[]}`)
		c.want(web, "GET /v1/catalog/service/blog_web", 200, "[]")
		c.want(web, "GET /v1/catalog/service/billing_api", 200, `"ServiceAddress":"10.0.0.2"`)
		c.want(web, "GET /v1/catalog/nodes", 200, `[{"ID":"n1","Node":"m1","Address":"192.0.2.1"`)
		c.want(web, "GET /v1/catalog/node/m1", 200, `"shop_web.1.a":{`)
		c.want(web, "GET /v1/health/service/web", 200, `"Status":"critical"`)
		c.want(web, "GET /v1/health/service/web?passing=1", 200, "[]")

		watch := c.watch(web, "/v1/health/service/web?passing")
		c.report(blog, swarm.TaskHealthy)
		if time.Sleep(time.Second); len(watch) > 0 {
			t.Fatal("another service ended the watch")
		}
		start := time.Now()
		c.report(web, swarm.TaskHealthy)
		if got := (<-watch).Body.String(); !strings.Contains(got, `"Port":80`) || time.Since(start) > time.Second {
			t.Errorf("got %s after %v", got, time.Since(start))
		}
	})
}
