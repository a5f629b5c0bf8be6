//go:build typecheck

package typecheck

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/root"
	"github.com/gitswarm/gitswarm/internal/testutil/fakecluster"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

// button is an action of the web UI, as testdata/buttons.js prints it.
type button struct {
	Command     string
	Role        swarm.UserRole
	ClusterWide bool
	Request     request
}

type request struct {
	Method, URL string
	Body        map[string]any
}

// String omits the fields that are empty, which the API treats as absent.
func (r request) String() string {
	body := maps.Clone(r.Body)
	maps.DeleteFunc(body, func(_ string, value any) bool { return value == "" || fmt.Sprint(value) == "[]" })
	return fmt.Sprintf("%s %s %v", r.Method, r.URL, body)
}

func TestEachButtonSendsTheRequestOfItsCommand(t *testing.T) {
	operations := operationsOf(openAPI(t))
	received := serveCLI(t)
	for _, b := range buttons(t) {
		cmd := root.Command(&cli.App{Stdout: io.Discard, Stderr: io.Discard})
		cmd.SetArgs(strings.Fields(b.Command)[1:])
		err := cmd.ExecuteContext(t.Context())
		select {
		case want := <-received:
			if b.Request.String() != want.String() {
				t.Errorf("%s sends %+v, but its button sends %+v", b.Command, want, b.Request)
			}
		default:
			t.Errorf("%s changed nothing: %v", b.Command, err)
		}

		match := httptest.NewRecorder()
		operations.ServeHTTP(match, httptest.NewRequest(b.Request.Method, b.Request.URL, nil))
		required, known := access.RequirementsFor(match.Body.String())
		if !known || required.Role != b.Role || required.Bound == b.ClusterWide {
			t.Errorf("%s: its button is shown to %+v, but operation %q requires %+v", b.Command, b, match.Body, required)
		}
	}
}

func buttons(t *testing.T) (all []button) {
	t.Helper()
	cmd := exec.Command("node", "testdata/buttons.js")
	cmd.Stderr = os.Stderr
	output, err := cmd.Output()
	if err == nil {
		err = json.Unmarshal(output, &all)
	}
	if err != nil || len(all) == 0 {
		t.Fatalf("list the buttons: %v\n%s", err, output)
	}
	return all
}

// operationsOf returns a handler that responds with the ID of a request's operation.
func operationsOf(doc *document) http.Handler {
	mux := http.NewServeMux()
	for path, methods := range doc.Paths {
		for method, op := range methods {
			mux.HandleFunc(strings.ToUpper(method)+" "+path, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, op.OperationID) })
		}
	}
	return mux
}

// serveCLI points the CLI at a fake cluster that answers reads and dry runs. It reports and refuses each change.
func serveCLI(t *testing.T) <-chan request {
	t.Helper()
	received := make(chan request, 1)
	api := fakecluster.Example(t.Context()).Server(slog.New(slog.DiscardHandler)).Handler()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			api.ServeHTTP(w, r)
			return
		}
		got := request{Method: r.Method, URL: r.URL.RequestURI()}
		_ = json.NewDecoder(r.Body).Decode(&got.Body) // some requests have no body
		if got.Body["dry_run"] == true {
			fmt.Fprint(w, "{}")
			return
		}
		received <- got
		http.Error(w, "recorded", http.StatusBadRequest)
	}))
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server.Listener.Close()
	server.Listener = listener
	server.Start()
	t.Cleanup(server.Close)
	t.Setenv("GITSWARM_HOST", "unix://"+socket)
	return received
}
