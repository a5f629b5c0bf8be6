package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/build"
	"github.com/gitswarm/gitswarm/manager/api/failure"
)

func TestNewerClientNamesBothVersions(t *testing.T) {
	same, old := build.Version(), control.Version{Version: "a90fb87", Level: 1}
	for _, tt := range []struct {
		daemon              control.Version
		leader, route, want string
	}{
		{old, "", "/v1/new", "the daemon (v0.1.0), which does not support this command"},
		{old, "", "/v1/post", "the daemon (v0.1.0), which does not support this command"},
		{old, "", "/v1/field", `the daemon (v0.1.0), which does not support the option "purge"`},
		{same, "a90fb87", "/v1/new", "the leader m2 (v0.1.0)"},
		{same, same.Version, "/v1/new", ""},
		{old, "", "/v1/stacks/shop", ""},
		{old, "", "/v1/stacks/", ""},
	} {
		mux := http.NewServeMux()
		mux.Handle("POST /v1/post", http.NotFoundHandler())
		mux.HandleFunc("/v1/version", func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(tt.daemon) })
		mux.HandleFunc("/v1/nodes", func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `[{"hostname": "m2", "leader": true, "build": %q}]`, tt.leader)
		})
		mux.HandleFunc("/v1/stacks/shop", func(w http.ResponseWriter, _ *http.Request) { failure.Refuse(w, failure.NotFound("no stack", "")) })
		mux.HandleFunc("/v1/field", func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, `{"status": 422, "errors": [{"message": "unexpected property", "location": "body.purge"}]}`, http.StatusUnprocessableEntity)
		})
		server := httptest.NewServer(mux)
		client := &Client{app: &App{}, base: &url.URL{Scheme: "http", Host: server.Listener.Addr().String()}, http: server.Client()}
		err := client.Get(t.Context(), tt.route, nil, new(any))
		server.Close()
		if _, ok := errors.AsType[*failure.Failure](err); !ok || errors.Is(err, ErrOlderDaemon) != (tt.want != "") ||
			tt.want != "" && !strings.HasPrefix(err.Error(), "this client ("+same.Version+") is newer than "+tt.want) {
			t.Errorf("%s on %s: got %v, want %q", tt.route, tt.daemon.Version, err, tt.want)
		}
	}
}
