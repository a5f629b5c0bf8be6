package cutover

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/contexts"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/failure"
)

func TestFailureToReadStoredVariablesIsReportedIfTheStackNeedsThem(t *testing.T) {
	for name, c := range map[string]struct {
		response failure.Failure
		want     string // substring of the error
	}{
		"worker":              {failure.Failure{Status: http.StatusConflict, Code: control.CodeWorker}, ""},
		"no route":            {failure.Failure{Status: http.StatusNotFound}, ""},
		"no public parameter": {failure.Failure{Status: http.StatusUnprocessableEntity}, ""},
		"locked manager":      {failure.Failure{Status: http.StatusConflict, Code: control.CodeLocked, Detail: "locked"}, "read stored variables: locked"},
		"server error":        {failure.Failure{Status: http.StatusInternalServerError, Detail: "broken"}, "read stored variables: broken"},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(c.response.Status)
				json.NewEncoder(w).Encode(c.response)
			}))
			defer server.Close()
			dial := func(context.Context) (net.Conn, error) { return net.Dial("tcp", server.Listener.Addr().String()) }
			client, err := cli.NewClient(&cli.App{Stderr: io.Discard, Dial: dial}, contexts.Context{Host: filepath.Join(t.TempDir(), "sock")})
			if err != nil {
				t.Fatal(err)
			}
			m := migration{stack: "shop", dir: t.TempDir()}
			m.stored, m.storedErr = storedVariables(t.Context(), client, m.stack)
			checkError(t, m.storedErr, c.want)

			file := filepath.Join(m.dir, "shop/compose.yaml")
			writeFile(t, file, "services: {web: {image: nginx}}\n")
			_, err = m.load(t.Context(), m.dir, nil)
			checkError(t, err, "")
			if c.want != "" {
				writeFile(t, file, "services: {web: {image: 'nginx:${TAG:?}'}}\n")
				_, err = m.load(t.Context(), m.dir, nil)
				checkError(t, err, c.want)
			}
		})
	}
}
