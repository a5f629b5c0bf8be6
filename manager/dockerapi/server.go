// Package dockerapi answers the read commands of Docker Swarm's API, so that the docker
// command line, Traefik, Prometheus and others go on working. What a cluster runs is in
// git: a write is refused with the path or command that does it. It has no way of its own
// to change anything or to read logs, but asks the control API in the name of its caller.
package dockerapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/sleep"
	"github.com/gitswarm/gitswarm/manager/api"
)

// The versions of Docker's API that are answered: from Docker 1.12, the first with Swarm
// mode, to that of the types that this package is built with.
const (
	oldest = 24 // 1.24
	newest = 57 // 1.57
)

// Config is what the API shows.
type Config struct {
	Manager  func() *LocalManager // of this machine; nil while it is none, or does not know yet what the cluster runs
	Standing func() api.Standing  // of this machine
	Version  api.Version
	Log      *slog.Logger
}

// Server answers Docker's API.
type Server struct {
	Config
	mux      *http.ServeMux
	patterns []string // of the mux, which can't list them: a test holds each against Docker's description
	pages    pages
}

// New returns a server.
func New(config Config) *Server {
	s := &Server{Config: config, mux: http.NewServeMux()}
	s.systemRoutes()
	s.swarmRoutes()
	s.emptyRoutes()
	s.logRoutes()
	s.writeRoutes()
	return s
}

// answer is what a route gives: a value to be written as JSON, or an error.
type answer func(r *request) (any, error)

// request is one request, of a client that speaks some version of the API.
type request struct {
	*http.Request
	w       http.ResponseWriter
	version int           // 41 is 1.41
	filters filters       // of its query
	manager *LocalManager // of this machine; nil unless the route needs it
}

// written is the answer of a route that has written it itself.
type written struct{}

// get adds a route that any machine answers.
func (s *Server) get(path string, from int, handle answer) { s.add("GET "+path, from, handle) }

// add adds a route that is there from a version of the API on.
func (s *Server) add(pattern string, from int, handle answer) {
	s.patterns = append(s.patterns, pattern)
	s.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		req := r.Context().Value(requestKey{}).(*request)
		req.Request, req.w = r, w // r has the values of the path's parts
		if err := s.serve(req, from, handle); err != nil {
			refuse(w, err)
		}
	})
}

// getFromManager adds a route that managers alone answer.
func (s *Server) getFromManager(path string, from int, handle answer) {
	s.get(path, from, s.onManager(handle))
}

func (s *Server) onManager(handle answer) answer {
	return func(r *request) (any, error) {
		if r.manager = s.local(r.Context()); r.manager == nil {
			return nil, notManager(s.Standing())
		}
		return handle(r)
	}
}

// A manager that starts knows after a second or two what the cluster runs. Without a leader
// it can't know, and who asks is to hear of that.
const (
	startPatience = 10 * time.Second
	startAgain    = 50 * time.Millisecond
)

// local is this machine's manager, or nil if it is none. One that starts is waited for:
// tools take a refusal, and more so an answer of a moment ago, for a cluster that has changed.
func (s *Server) local(ctx context.Context) *LocalManager {
	ctx, cancel := context.WithTimeout(ctx, startPatience)
	defer cancel()
	for {
		if m := s.Manager(); m != nil || !hasManager(s.Standing()) || sleep.For(ctx, startAgain) != nil {
			return m
		}
	}
}

// hasManager reports whether a machine has a manager, also one that is starting.
func hasManager(standing api.Standing) bool {
	return standing.Membership == api.IsManager || standing.Membership == api.IsJoining
}

func (s *Server) serve(r *request, from int, handle answer) (err error) {
	if r.version < from {
		return fail(http.StatusBadRequest, "%s %s requires API version 1.%d, but the client asked for 1.%d", r.Method, r.URL.Path, from, r.version)
	}
	if r.filters, err = parseFilters(r.URL.Query().Get("filters")); err != nil {
		return err
	}
	value, err := handle(r)
	if _, done := value.(written); done || err != nil {
		return err
	}
	r.w.Header().Set("Content-Type", "application/json")
	if list, ok := value.(rawList); ok {
		list.write(r.w)
		return nil
	}
	encoder := json.NewEncoder(r.w)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // a client that is gone needs no answer
	return nil
}

type requestKey struct{}

// versioned splits the version off a path: "/v1.41/services".
var versioned = regexp.MustCompile(`^/v(\d{1,3})\.(\d{1,3})(/.*)$`)

// ServeHTTP answers an operator of this machine.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	header := w.Header()
	header.Set("Server", fmt.Sprintf("Docker/%s (linux)", s.Version.Version))
	header.Set("Api-Version", versionText(newest))
	header.Set("Ostype", "linux")
	header.Set("Docker-Experimental", "false")

	asked := &request{version: newest}
	if parts := versioned.FindStringSubmatch(r.URL.Path); parts != nil {
		major, _ := strconv.Atoi(parts[1])
		asked.version, _ = strconv.Atoi(parts[2])
		if err := speaks(major, asked.version); err != nil {
			refuse(w, err)
			return
		}
		r = withPath(r, parts[3])
	}
	s.route(w, r.WithContext(context.WithValue(r.Context(), requestKey{}, asked)))
}

func (s *Server) route(w http.ResponseWriter, r *http.Request) {
	_, pattern := s.mux.Handler(r)
	switch {
	case pattern != "":
		s.mux.ServeHTTP(w, r)
	case r.Method == http.MethodGet || r.Method == http.MethodHead:
		refuse(w, fail(http.StatusNotFound, "page not found"))
	default:
		refuse(w, refusal(r))
	}
}

// withPath is the request for another path.
func withPath(r *http.Request, path string) *http.Request {
	changed := r.Clone(r.Context())
	changed.URL.Path, changed.URL.RawPath = path, ""
	return changed
}

func versionText(minor int) string { return "1." + strconv.Itoa(minor) }

func speaks(major, minor int) error {
	asked := fmt.Sprintf("%d.%d", major, minor)
	switch {
	case major < 1 || major == 1 && minor < oldest:
		return fail(http.StatusBadRequest, "client version %s is too old. Minimum supported API version is %s, please upgrade your client to a newer version", asked, versionText(oldest))
	case major > 1 || minor > newest:
		return fail(http.StatusBadRequest, "client version %s is too new. Maximum supported API version is %s", asked, versionText(newest))
	}
	return nil
}

// failure is an error with its HTTP status.
type failure struct {
	status int
	text   string
}

func (f *failure) Error() string { return f.text }

func fail(status int, format string, args ...any) error {
	return &failure{status: status, text: fmt.Sprintf(format, args...)}
}

// refuse writes an error as Docker does.
func refuse(w http.ResponseWriter, err error) {
	status := http.StatusInternalServerError
	if failed := new(failure); errors.As(err, &failed) {
		status = failed.status
	}
	text, _ := json.Marshal(map[string]string{"message": err.Error()}) // never fails
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(text, '\n'))
}

// notManager is what Docker says on a machine that can't tell what the cluster runs.
func notManager(standing api.Standing) error {
	switch {
	case standing.Membership == api.IsLocked:
		return fail(http.StatusServiceUnavailable, "Swarm is encrypted and needs to be unlocked before it can be used. Please use \"gitswarm unlock\" to unlock it.")
	case standing.Membership == api.InNone:
		return fail(http.StatusServiceUnavailable, "This node is not a swarm manager. Use \"gitswarm init\" or \"gitswarm join\" to connect this node to a cluster and try again.")
	case standing.Why != "":
		return fail(http.StatusServiceUnavailable, "This node knows nothing of the swarm yet: %s", standing.Why)
	case hasManager(standing):
		return fail(http.StatusServiceUnavailable, "The swarm does not have a leader. It's possible that too few managers are online. Make sure more than half of the managers are online.")
	}
	return fail(http.StatusServiceUnavailable, "This node is not a swarm manager. Worker nodes can't be used to view or modify cluster state. "+
		"Please run this command on a manager node or promote the current node to a manager.")
}

// rawList is a list whose members are JSON already.
type rawList [][]byte

func (l rawList) write(w io.Writer) {
	size := 3
	for _, each := range l {
		size += len(each) + 1
	}
	var text strings.Builder
	text.Grow(size)
	text.WriteByte('[')
	for i, each := range l {
		if i > 0 {
			text.WriteByte(',')
		}
		text.Write(each)
	}
	text.WriteString("]\n")
	_, _ = io.WriteString(w, text.String()) // a client that is gone needs no answer
}
