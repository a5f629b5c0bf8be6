package release

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/imageedit"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/status"
)

// serve returns the address of a daemon that responds with handler.
func serve(t *testing.T, handler http.HandlerFunc) string {
	socket := filepath.Join(t.TempDir(), "s")
	daemon := httptest.NewUnstartedServer(handler)
	daemon.Listener.Close()
	var err error
	if daemon.Listener, err = net.Listen("unix", socket); err != nil {
		t.Fatal(err)
	}
	daemon.Start()
	t.Cleanup(daemon.Close)
	return "unix://" + socket
}

func TestAnOlderManagerListsVariables(t *testing.T) {
	for _, exposed := range []bool{false, true} {
		host := serve(t, func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Query().Has("public"):
				w.WriteHeader(http.StatusUnprocessableEntity)
				json.NewEncoder(w).Encode(failure.Failure{Status: http.StatusUnprocessableEntity, Detail: "unknown query parameter"})
			case r.URL.Path == "/v1/variables":
				json.NewEncoder(w).Encode([]control.Variable{{Stack: "shop", Name: "TAG", Exposed: exposed}})
			default:
				json.NewEncoder(w).Encode(status.Status{})
			}
		})
		r := &release{app: &cli.App{Host: host}}
		r.readCluster(t.Context())
		if _, known := r.cluster.variables["shop"]["TAG"]; known == exposed || strings.Contains(fmt.Sprint(r.cluster.failure), "gitswarm cluster upgrade") != exposed {
			t.Errorf("exposed = %t: got the variables %v and the failure %v", exposed, r.cluster.variables, r.cluster.failure)
		}
	}
}

func TestAHealthyStackWithAnotherImageIsNoSuccess(t *testing.T) {
	host := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		json.NewEncoder(w).Encode(healthyStack("shop", "p", "1"))
	})
	r := &release{app: &cli.App{Host: host}, targets: []imageedit.Target{{Stack: "shop", Service: "web", Image: "app:v1"}}}
	if err := r.checkRunning(t.Context()); err != nil {
		t.Errorf("the image that runs: %v", err)
	}
	r.targets[0].Image = "app:v2"
	if exit, ok := errors.AsType[*cli.ExitError](r.checkRunning(t.Context())); !ok || exit.Code != status.CodeSuperseded {
		t.Errorf("another image: got %v, want exit code %d", exit, status.CodeSuperseded)
	}
}
