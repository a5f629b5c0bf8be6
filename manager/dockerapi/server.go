// Package dockerapi serves the read endpoints of the Docker Engine API in Swarm mode, so that the
// docker CLI, Traefik, Prometheus and similar tools keep working.
//
// Git is the source of truth, so most writes are rejected. The error names the file to edit or the
// command to run instead. The package never changes state or reads logs directly. For both, it
// calls the control API on behalf of the client.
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

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/api"
)

// The supported range of Docker API minor versions. The oldest is that of Docker 1.12, the first
// release with Swarm mode. The newest is that of the Docker API types that this package is built
// with.
const (
	minVersion = 24 // 1.24
	maxVersion = 57 // 1.57
)

// Config configures a Server.
type Config struct {
	Manager  func() *LocalManager // nil if this node is not a manager or has not loaded the cluster state yet
	Standing func() api.Standing  // this node's cluster membership
	Version  api.Version
	Log      *slog.Logger
}

// Server serves the Docker API.
type Server struct {
	Config
	mux      *http.ServeMux
	patterns []string // routes registered on mux, which cannot list them; tests check each against Docker's spec
	cache    stackCache
}

// New returns a Server.
func New(config Config) *Server {
	s := &Server{Config: config, mux: http.NewServeMux()}
	s.systemRoutes()
	s.swarmRoutes()
	s.containerRoutes()
	s.stubRoutes()
	s.logRoutes()
	s.writeRoutes()
	return s
}

// handlerFunc handles a request and returns either a value to encode as JSON or an error.
type handlerFunc func(r *request) (any, error)

// request is an HTTP request with the client's API version and parsed filters.
type request struct {
	*http.Request
	w       http.ResponseWriter
	version int           // minor version: 41 means 1.41
	filters filters       // from the query string
	manager *LocalManager // nil unless the route needs it
}

// responseWritten is returned by handlers that have written the response themselves.
type responseWritten struct{}

// get registers a GET route that is served on any node.
func (s *Server) get(path string, since int, handle handlerFunc) { s.add("GET "+path, since, handle) }

// add registers a route. The since argument is the first minor API version that has the route.
func (s *Server) add(pattern string, since int, handle handlerFunc) {
	s.patterns = append(s.patterns, pattern)
	s.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		req := r.Context().Value(requestKey{}).(*request)
		req.Request, req.w = r, w // r carries the path values
		if err := s.serve(req, since, handle); err != nil {
			writeError(w, err)
		}
	})
}

// getFromManager registers a GET route that is served only on managers.
func (s *Server) getFromManager(path string, since int, handle handlerFunc) {
	s.get(path, since, s.onManager(handle))
}

func (s *Server) onManager(handle handlerFunc) handlerFunc {
	return func(r *request) (any, error) {
		if r.manager = s.waitForManager(r.Context()); r.manager == nil {
			return nil, notManagerError(s.Standing())
		}
		return handle(r)
	}
}

// A starting manager normally loads the cluster state within a second or two. It cannot load the
// state while there is no leader. In that case the client gets an error after the timeout.
const (
	startupTimeout      = 10 * time.Second
	startupPollInterval = 50 * time.Millisecond
)

// waitForManager returns this node's manager, or nil if there is none. If the manager is still
// starting, it waits. Docker tools would mistake an error or a stale response during startup for a
// change in the cluster.
func (s *Server) waitForManager(ctx context.Context) *LocalManager {
	ctx, cancel := context.WithTimeout(ctx, startupTimeout)
	defer cancel()
	for {
		if m := s.Manager(); m != nil || !hasManager(s.Standing()) || sleep.For(ctx, startupPollInterval) != nil {
			return m
		}
	}
}

// hasManager reports whether the node runs a manager, including one that is still starting.
func hasManager(standing api.Standing) bool {
	return standing.Membership == api.IsManager || standing.Membership == api.IsJoining
}

func (s *Server) serve(r *request, since int, handle handlerFunc) (err error) {
	if r.version < since {
		return httpErrorf(http.StatusBadRequest, "%s %s requires API version 1.%d, but the client asked for 1.%d", r.Method, r.URL.Path, since, r.version)
	}
	if r.filters, err = parseFilters(r.URL.Query().Get("filters")); err != nil {
		return err
	}
	value, err := handle(r)
	if _, done := value.(responseWritten); done || err != nil {
		return err
	}
	r.w.Header().Set("Content-Type", "application/json")
	if list, ok := value.(rawList); ok {
		list.write(r.w)
		return nil
	}
	encoder := json.NewEncoder(r.w)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // fails only if the client has disconnected
	return nil
}

type requestKey struct{}

// versionedPath matches a path with a version prefix, such as "/v1.41/services".
var versionedPath = regexp.MustCompile(`^/v(\d{1,3})\.(\d{1,3})(/.*)$`)

// ServeHTTP serves a request with the privileges of an operator of this node.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	header := w.Header()
	header.Set("Server", fmt.Sprintf("Docker/%s (linux)", s.Version.Version))
	header.Set("Api-Version", versionText(maxVersion))
	header.Set("Ostype", "linux")
	header.Set("Docker-Experimental", "false")

	req := &request{version: maxVersion}
	if parts := versionedPath.FindStringSubmatch(r.URL.Path); parts != nil {
		major, _ := strconv.Atoi(parts[1])
		req.version, _ = strconv.Atoi(parts[2])
		if err := checkVersion(major, req.version); err != nil {
			writeError(w, err)
			return
		}
		r = withPath(r, parts[3])
	}
	s.route(w, r.WithContext(context.WithValue(r.Context(), requestKey{}, req)))
}

func (s *Server) route(w http.ResponseWriter, r *http.Request) {
	_, pattern := s.mux.Handler(r)
	switch {
	case pattern != "":
		s.mux.ServeHTTP(w, r)
	case r.Method == http.MethodGet || r.Method == http.MethodHead:
		writeError(w, httpErrorf(http.StatusNotFound, "page not found"))
	default:
		writeError(w, unsupportedWriteError(r))
	}
}

// withPath returns a copy of r with a different path.
func withPath(r *http.Request, path string) *http.Request {
	changed := r.Clone(r.Context())
	changed.URL.Path, changed.URL.RawPath = path, ""
	return changed
}

func versionText(minor int) string { return "1." + strconv.Itoa(minor) }

func checkVersion(major, minor int) error {
	version := fmt.Sprintf("%d.%d", major, minor)
	switch {
	case major < 1 || major == 1 && minor < minVersion:
		return httpErrorf(http.StatusBadRequest, "client version %s is too old. Minimum supported API version is %s, please upgrade your client to a newer version", version, versionText(minVersion))
	case major > 1 || minor > maxVersion:
		return httpErrorf(http.StatusBadRequest, "client version %s is too new. Maximum supported API version is %s", version, versionText(maxVersion))
	}
	return nil
}

// httpError is an error with an HTTP status code.
type httpError struct {
	status int
	text   string
}

func (f *httpError) Error() string { return f.text }

func httpErrorf(status int, format string, args ...any) error {
	return &httpError{status: status, text: fmt.Sprintf(format, args...)}
}

// writeError writes err in Docker's error format.
func writeError(w http.ResponseWriter, err error) {
	status := http.StatusInternalServerError
	if httpErr := new(httpError); errors.As(err, &httpErr) {
		status = httpErr.status
	}
	text, _ := json.Marshal(map[string]string{"message": err.Error()}) // cannot fail
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(text, '\n'))
}

// notManagerError returns Docker's error for a node that cannot serve cluster state.
func notManagerError(standing api.Standing) error {
	switch {
	case standing.Membership == api.IsLocked:
		return httpErrorf(http.StatusServiceUnavailable, "Swarm is encrypted and needs to be unlocked before it can be used. Please use \"gitswarm cluster unlock\" to unlock it.")
	case standing.Membership == api.InNone:
		return httpErrorf(http.StatusServiceUnavailable, "This node is not a swarm manager. Use \"gitswarm init\" or \"gitswarm join\" to connect this node to a cluster and try again.")
	case standing.Why != "":
		return httpErrorf(http.StatusServiceUnavailable, "This node has not loaded the swarm state yet: %s", standing.Why)
	case hasManager(standing):
		return httpErrorf(http.StatusServiceUnavailable, "The swarm does not have a leader. It's possible that too few managers are online. Make sure more than half of the managers are online.")
	}
	return httpErrorf(http.StatusServiceUnavailable, "This node is not a swarm manager. Worker nodes can't be used to view or modify cluster state. "+
		"Please run this command on a manager node or promote the current node to a manager.")
}

// rawList is a JSON array of elements that are already encoded.
type rawList [][]byte

func (l rawList) write(w io.Writer) {
	size := 3
	for _, item := range l {
		size += len(item) + 1
	}
	var text strings.Builder
	text.Grow(size)
	text.WriteByte('[')
	for i, item := range l {
		if i > 0 {
			text.WriteByte(',')
		}
		text.Write(item)
	}
	text.WriteString("]\n")
	_, _ = io.WriteString(w, text.String()) // fails only if the client has disconnected
}
