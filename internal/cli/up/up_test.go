package up

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// The outcome of a wait depends on how far a concurrent `gitswarm down` has got.
func TestRemovalIsReportedWhateverTheWaitSaw(t *testing.T) {
	for _, tt := range []struct {
		wait   int
		stacks []string
		want   int
	}{
		{status.CodeHealthy, nil, status.CodeSuperseded},
		{1, nil, status.CodeSuperseded}, // stack not found
		{status.CodeTimeout, []string{"shop"}, status.CodeTimeout},
	} {
		responses := map[string]any{
			"/v1/wait":  control.WaitLine{Outcome: &status.Outcome{Code: tt.wait}},
			"/v1/local": control.LocalCluster{Stacks: tt.stacks},
		}
		socket := filepath.Join(t.TempDir(), "s")
		listener, err := net.Listen("unix", socket)
		if err != nil {
			t.Fatal(err)
		}
		handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { json.NewEncoder(w).Encode(responses[r.URL.Path]) })
		server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
		server.Start()
		t.Cleanup(server.Close)
		app := &cli.App{Host: "unix://" + socket, Stdout: io.Discard, Stderr: io.Discard}
		daemon, err := app.Client()
		if err != nil {
			t.Fatal(err)
		}
		d := deployer{host: &host{app: app, client: client{daemon, func(context.Context) bool { return true }}}}

		err = d.await(t.Context(), &snapshot{project: &project{Found: gitsync.Found{Name: "shop"}}}, control.UpResult{})
		if exit, ok := errors.AsType[*cli.ExitError](err); !ok || exit.Code != tt.want {
			t.Errorf("wait ended with %d, stacks %v: got %#v, want exit code %d", tt.wait, tt.stacks, err, tt.want)
		}
	}
}

func TestWaitingBuildFailsOnlyIfTheHostCannotBuild(t *testing.T) {
	waiting, noLoop := status.Build{State: swarm.BuildQueued, Error: "no node can build"}, errors.New("no loop devices")
	for _, tt := range []struct {
		build status.Build
		host  error
		fails bool
	}{
		{waiting, noLoop, true},
		{waiting, nil, false}, // just repaired
		{status.Build{State: swarm.BuildSucceeded}, noLoop, false},
	} {
		err := blockedBuild(status.Stack{Builds: []status.Build{tt.build}}, func() error { return tt.host })
		if (err != nil) != tt.fails {
			t.Errorf("%+v: got %v", tt, err)
		}
	}
}
