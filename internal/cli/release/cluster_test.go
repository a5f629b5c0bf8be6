package release

import (
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/imageedit"
	"github.com/gitswarm/gitswarm/manager/api"
)

func TestAHealthyStackWithAnotherImageIsNoSuccess(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	daemon := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		json.NewEncoder(w).Encode(healthyStack("shop", "p", "1"))
	}))
	daemon.Listener.Close()
	var err error
	if daemon.Listener, err = net.Listen("unix", socket); err != nil {
		t.Fatal(err)
	}
	daemon.Start()
	defer daemon.Close()

	r := &release{app: &cli.App{Host: "unix://" + socket}, targets: []imageedit.Target{{Stack: "shop", Service: "web", Image: "app:v1"}}}
	if err := r.checkRunning(t.Context()); err != nil {
		t.Errorf("the image that runs: %v", err)
	}
	r.targets[0].Image = "app:v2"
	if exit, ok := errors.AsType[*cli.ExitError](r.checkRunning(t.Context())); !ok || exit.Code != api.CodeSuperseded {
		t.Errorf("another image: got %v, want exit code %d", exit, api.CodeSuperseded)
	}
}
