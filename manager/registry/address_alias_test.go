package registry

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// inMemory responds for every host, without a socket.
type inMemory http.HandlerFunc

func (serve inMemory) RoundTrip(request *http.Request) (*http.Response, error) {
	recorder := httptest.NewRecorder()
	serve(recorder, request)
	response := recorder.Result()
	response.Request = request
	return response, nil
}

func TestGuardDecidesAboutPrivateAddresses(t *testing.T) {
	s := newServer(t)
	push(t, s.host()+"/web:1", image(t, "amd64", `{}`))
	for _, c := range []struct {
		registry, tokens, storage string
		want                      error
	}{
		{"10.0.0.1:5050", "10.0.0.1", "10.0.0.2:9000", nil},
		{"10.0.0.1:5050", "10.0.0.3:8929", "10.0.0.1:9000", nil},
		{"10.0.0.1:5050", "[fd01::1]:8929", "[fd01::2]", nil},
		{"10.0.0.1:5050", "127.0.0.1", "10.0.0.2", errForeign},
		{"10.0.0.1:5050", "10.0.0.1", "[fe80::1]", errForeign},
		{"192.0.2.1", "10.0.0.1", "192.0.2.2", errInward},
		{"192.0.2.1", "10.0.0.1" + aliasSuffix, "192.0.2.2", errInward},
		{"192.0.2.1", "192.0.2.3", "10.0.0.2", errInward},
	} {
		for _, access := range []swarm.RegistryAccess{{}, {Username: "ana", Password: "s3cret"}} {
			hosts := inMemory(func(w http.ResponseWriter, r *http.Request) {
				_, password, _ := r.BasicAuth()
				switch auth := r.Header.Get("Authorization"); {
				case r.Host == c.tokens && password == access.Password:
					fmt.Fprint(w, `{"token": "t"}`)
				case r.Host == c.storage && auth == "":
					s.Config.Handler.ServeHTTP(w, r)
				case r.Host != c.registry:
					t.Errorf("%+v: unexpected request to %s with %q", c, r.URL, auth)
				case auth != "Bearer t":
					w.Header().Set("WWW-Authenticate", `Bearer realm="https://`+c.tokens+`/jwt/auth",service="x"`)
					w.WriteHeader(http.StatusUnauthorized)
				case strings.Contains(r.URL.Path, "/blobs/"):
					http.Redirect(w, r, "https://"+c.storage+r.URL.Path, http.StatusTemporaryRedirect)
				default:
					s.Config.Handler.ServeHTTP(w, r)
				}
			})
			client := newClient(t, Config{transport: hosts, Known: knows(c.registry, access)})
			_, err := client.Resolve(t.Context(), c.registry+"/web:1", "linux/amd64")
			if c.want == nil {
				_, _, listErr := client.Tags(t.Context(), c.registry+"/web:1")
				err = errors.Join(err, listErr, client.Check(t.Context(), c.registry, access))
			}
			if !errors.Is(err, c.want) || strings.Contains(fmt.Sprint(err), aliasSuffix) {
				t.Errorf("%+v as %q: got %v", c, access.Username, err)
			}
		}
	}
}
