package e2e

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
)

func TestAPasswordThatTheClusterWasGivenReachesTheNodeThatPulls(t *testing.T) {
	inner := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: shared.Registry})
	var pulls atomic.Int32 // as Docker Hub counts them
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "ana" || password != "s3cret" {
			w.Header().Set("WWW-Authenticate", `Basic realm="registry"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		if r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/manifests/") {
			pulls.Add(1)
		}
		inner.ServeHTTP(w, r)
	}))
	defer front.Close()
	host := strings.TrimPrefix(front.URL, "http://")
	w := begin(t, map[string]string{"shop/compose.yaml": "services: {web: {image: \"" + host + "/app:v1\", stop_grace_period: 1s, " + instant + "}}\n"})
	w.until("status says that a password is missing", func() bool { return strings.Contains(w.run(0, "status"), "gitswarm registry login "+host) })

	wrong, right := filepath.Join(w.Dir, "wrong"), filepath.Join(w.Dir, "right")
	must(t, os.WriteFile(wrong, []byte("s3cre"), 0o600))
	must(t, os.WriteFile(right, []byte("\ufeffs3cret\r\n"), 0o600))
	expect(t, "a wrong password", w.run(1, "registry", "login", host, "-u", "ana", "--password-file", wrong), "rejected the user name and password")
	expect(t, "a login with a path", w.run(0, "registry", "login", host+"/app", "-u", "ana", "--password-file", right), "for all images of "+host)
	w.wait(w.first, 0)
	if pulls.Load() != 1 {
		t.Errorf("the manifest was downloaded %d times, want once", pulls.Load())
	}
	if found := filesThatHold(t, filepath.Join(w.Dir, "data"), "s3cret"); len(found) > 0 {
		t.Errorf("the password is in clear on the disk: %v", found)
	}
}
