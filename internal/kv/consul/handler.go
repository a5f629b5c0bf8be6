// Package consul implements the part of Consul's HTTP API that the key-value store offers, following
// https://developer.hashicorp.com/consul/api-docs. It translates between HTTP and kv.Request.
//
// It keeps no state and makes no decisions about access: the managers identify the caller by its task.
package consul

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/internal/util/http1"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// ownDatacenter names the caller's own keyspace. Any other datacenter is a stack's name.
	ownDatacenter = "dc1"

	namespaceHeader = "X-Consul-Namespace"

	defaultWait = 5 * time.Minute
	maxJSONSize = 2 * swarm.MaxKVValueSize // values are encoded in base64
)

// route is an endpoint. A path that ends with a slash takes the rest of the URL's path as an argument.
type route struct {
	path   string
	method string
	serve  func(*exchange) error
}

// routes is matched by hand, because http.ServeMux would redirect keys that contain "//" or "..".
var routes = []route{
	{"/v1/kv/", "GET", (*exchange).getKey},
	{"/v1/kv/", "PUT", (*exchange).putKey},
	{"/v1/kv/", "DELETE", (*exchange).deleteKey},
	{"/v1/txn", "PUT", (*exchange).txn},
	{"/v1/session/create", "PUT", (*exchange).createSession},
	{"/v1/session/renew/", "PUT", (*exchange).renewSession},
	{"/v1/session/destroy/", "PUT", (*exchange).destroySession},
	{"/v1/session/info/", "GET", (*exchange).sessionInfo},
	{"/v1/session/node/", "GET", (*exchange).nodeSessions},
	{"/v1/session/list", "GET", (*exchange).listSessions},
	{"/v1/status/leader", "GET", (*exchange).leader},
	{"/v1/status/peers", "GET", (*exchange).peers},
	{"/v1/agent/self", "GET", (*exchange).agentSelf},
	{"/v1/catalog/datacenters", "GET", (*exchange).datacenters},
	{"/v1/catalog/services", "GET", (*exchange).services},
	{"/v1/catalog/service/", "GET", (*exchange).catalogService},
	{"/v1/catalog/nodes", "GET", (*exchange).nodes},
	{"/v1/catalog/node/", "GET", (*exchange).catalogNode},
	{"/v1/catalog/node-services/", "GET", (*exchange).nodeServices},
	{"/v1/health/service/", "GET", (*exchange).healthService},
}

// Handler returns the API as one task's container sees it, for callers in the same process.
func Handler(backend kv.Backend, task swarm.TaskID) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		x := &exchange{ctx: r.Context(), backend: backend, task: task, method: r.Method, target: r.URL.RequestURI(), namespace: r.Header.Get(namespaceHeader)}
		if r.Body != nil {
			x.content, x.contentErr = io.ReadAll(io.LimitReader(r.Body, maxJSONSize+1))
		}
		x.serve()
		for _, field := range x.head.Fields {
			w.Header()[field.Name] = []string{field.Value}
		}
		w.WriteHeader(x.head.Status)
		_, _ = w.Write(x.response) // the client is gone
	})
}

// exchange is one HTTP request and its response.
type exchange struct {
	ctx     context.Context
	backend kv.Backend
	task    swarm.TaskID

	method, target, namespace string
	content                   []byte // the request's body; incomplete if it is longer than maxJSONSize
	contentErr                error

	query    url.Values
	argument string // the end of the path, such as a key

	head     http1.Head // of the response
	response []byte
}

// serve executes the request and sets the response.
func (x *exchange) serve() {
	if err := x.dispatch(); err != nil {
		x.fail(err)
	}
}

func (x *exchange) dispatch() error {
	target, err := url.ParseRequestURI(x.target)
	if err != nil {
		return kv.Errorf(kv.Invalid, "invalid URL %.60q", x.target)
	}
	if x.query, err = url.ParseQuery(target.RawQuery); err != nil {
		return kv.Errorf(kv.Invalid, "invalid query string: %v", err)
	}
	path := target.Path
	if path == "/v1/kv" {
		path += "/"
	}
	var allowed []string
	for _, route := range routes {
		argument, matches := strings.CutPrefix(path, route.path)
		if !matches || argument != "" && !strings.HasSuffix(route.path, "/") {
			continue
		}
		if route.method == x.method {
			x.argument = argument
			return route.serve(x)
		}
		allowed = append(allowed, route.method)
	}
	if allowed != nil {
		x.head.Fields.Add("Allow", strings.Join(allowed, ","))
		x.text(http.StatusMethodNotAllowed, "method "+x.method+" not allowed")
		return nil
	}
	// Not 404, which clients take for an empty result.
	x.text(http.StatusNotImplemented, "gitswarm does not implement "+x.method+" "+strconv.Quote(path)+
		": it offers Consul's key-value store, sessions and transactions, and a read-only catalog of the services in Compose files")
	return nil
}

// do sends a request to the keyspace that the HTTP request selects.
func (x *exchange) do(r kv.Request) (kv.Response, error) {
	for _, parameter := range []string{"filter", "node-meta", "peer", "sameness-group"} {
		if x.query.Get(parameter) != "" {
			return kv.Response{}, kv.Errorf(kv.Invalid, "gitswarm does not support the parameter %q", parameter)
		}
	}
	for _, scope := range []string{x.query.Get("ns"), x.query.Get("partition"), x.namespace} {
		if scope != "" && scope != "default" {
			return kv.Response{}, kv.Errorf(kv.Invalid, "gitswarm has no namespaces or partitions: select another stack's keys with ?dc=STACK")
		}
	}
	if dc := x.query.Get("dc"); dc != ownDatacenter {
		r.Keyspace = swarm.StackName(dc)
	}
	r.Task = x.task
	return x.backend.Do(x.ctx, r)
}

// read is do for an endpoint with consistency modes and blocking queries.
func (x *exchange) read(r kv.Request) (_ kv.Response, err error) {
	switch stale, consistent := x.query.Has("stale"), x.query.Has("consistent"); {
	case stale && consistent:
		return kv.Response{}, kv.Errorf(kv.Invalid, "Cannot specify ?stale with ?consistent, conflicting semantics.")
	case stale:
		r.Consistency = kv.Stale
	case consistent:
		r.Consistency = kv.Consistent
	}
	if r.Index, err = x.number("index"); err != nil {
		return kv.Response{}, err
	}
	if r.Wait, err = x.wait(); err != nil {
		return kv.Response{}, err
	}
	if r.Index == 0 || r.Method == kv.Txn {
		r.Index, r.Wait = 0, 0
	}
	response, err := x.do(r)
	if err == nil {
		header := &x.head.Fields
		header.Add("X-Consul-Index", strconv.FormatUint(response.Index, 10))
		header.Add("X-Consul-KnownLeader", strconv.FormatBool(!response.NoLeader)) // in Consul's spelling, for scripts
		header.Add("X-Consul-LastContact", strconv.FormatInt(response.LastContact.Milliseconds(), 10))
		header.Add("X-Consul-Effective-Consistency", [...]string{kv.Default: "leader", kv.Consistent: "consistent", kv.Stale: "stale"}[r.Consistency])
	}
	return response, err
}

// wait returns how long a blocking query may take, with up to 1/16 of jitter as in Consul.
func (x *exchange) wait() (time.Duration, error) {
	wait, err := time.ParseDuration(cmp.Or(x.query.Get("wait"), "0s"))
	if err != nil || wait < 0 {
		return 0, kv.Errorf(kv.Invalid, "Invalid wait time %.40q: use a duration such as 30s or 5m", x.query.Get("wait"))
	}
	wait = min(cmp.Or(wait, defaultWait), kv.MaxWait)
	return wait + rand.N(wait/16+1), nil
}

// number returns a numeric parameter, or 0 if it is absent.
func (x *exchange) number(name string) (uint64, error) {
	if !x.query.Has(name) || name == "index" && x.query.Get(name) == "" {
		return 0, nil
	}
	n, err := strconv.ParseUint(x.query.Get(name), 10, 64)
	if err != nil {
		return 0, kv.Errorf(kv.Invalid, "Invalid %s %.40q: must be an unsigned 64-bit integer", name, x.query.Get(name))
	}
	return n, nil
}

func (x *exchange) body(limit int) ([]byte, error) {
	if len(x.content) > limit {
		return nil, kv.Errorf(kv.TooLarge, "Request body too large, max size: %d bytes", limit)
	}
	if x.contentErr != nil {
		return nil, kv.Errorf(kv.Invalid, "read request body: %v", x.contentErr)
	}
	return x.content, nil
}

// decode reads a JSON body into v. An empty body leaves v as it is.
func (x *exchange) decode(v any) error {
	data, err := x.body(maxJSONSize)
	if err != nil || strings.TrimSpace(string(data)) == "" {
		return err
	}
	if err := json.Unmarshal(data, v); err != nil {
		return kv.Errorf(kv.Invalid, "Request decode failed: %v", err)
	}
	return nil
}

func (x *exchange) json(status int, v any) error {
	data, err := json.Marshal(v)
	if x.query.Has("pretty") {
		data, err = json.MarshalIndent(v, "", "    ")
		data = append(data, '\n')
	}
	if err != nil {
		return kv.Errorf(kv.Unavailable, "encode response: %v", err)
	}
	x.write(status, "application/json", data)
	return nil
}

func (x *exchange) text(status int, text string) {
	x.write(status, "text/plain; charset=utf-8", []byte(text))
}

func (x *exchange) write(status int, contentType string, body []byte) {
	x.head.Fields.Add("Content-Type", contentType)
	x.head.Status, x.response = status, body
}

// fail responds with an error. Clients retry after status 500, and after no other.
func (x *exchange) fail(err error) {
	status := http.StatusInternalServerError
	switch kv.CodeOf(err) {
	case kv.Invalid:
		status = http.StatusBadRequest
	case kv.Denied:
		status = http.StatusForbidden
	case kv.NotFound:
		status = http.StatusNotFound
	case kv.TooLarge:
		status = http.StatusRequestEntityTooLarge
	case kv.Throttled:
		status = http.StatusTooManyRequests
		x.head.Fields.Add("Retry-After", "1")
	}
	x.text(status, err.Error())
}

// mapSlice converts a list, and returns an empty one instead of nil, which JSON would show as null.
func mapSlice[From, To any](from []From, convert func(From) To) []To {
	to := make([]To, len(from))
	for i, v := range from {
		to[i] = convert(v)
	}
	return to
}
