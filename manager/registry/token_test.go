package registry

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestExpiredTokenIsRenewed(t *testing.T) {
	s := newServer(t)
	push(t, s.host()+"/web:1", image(t, "amd64", `{}`))
	for _, status := range []int{http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden} {
		var day, issued atomic.Int64
		front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch auth := r.Header.Get("Authorization"); {
			case r.URL.Path == "/token":
				issued.Add(1)
				fmt.Fprintf(w, `{"token": "day%d"}`, day.Load())
			case auth == "":
				w.Header().Set("WWW-Authenticate", `Bearer realm="http://`+r.Host+`/token",service="front"`)
				w.WriteHeader(http.StatusUnauthorized)
			case auth != fmt.Sprint("Bearer day", day.Load()) || strings.Contains(r.URL.Path, "/denied/"):
				w.WriteHeader(status)
			default:
				s.Config.Handler.ServeHTTP(w, r)
			}
		}))
		defer front.Close()
		host, c := strings.TrimPrefix(front.URL, "http://"), newClient(t, Config{})
		for _, today := range []int64{0, 0, 1, 2} {
			day.Store(today)
			c.ForgetAll()
			if _, err := c.Resolve(t.Context(), host+"/web:1", "linux/amd64"); err != nil {
				t.Errorf("status %d, day %d: %v", status, today, err)
			}
		}
		if issued.Load() != 3 {
			t.Errorf("status %d: fetched %d tokens in 3 days, want 3", status, issued.Load())
		}
		if _, err := c.Resolve(t.Context(), host+"/denied:1", "linux/amd64"); err == nil || !strings.Contains(err.Error(), fmt.Sprint(status)) {
			t.Errorf("status %d with a fresh token: got error %v", status, err)
		}
	}
}

func TestCredentialHelper(t *testing.T) {
	s, dir := newServer(t), t.TempDir()
	push(t, s.host()+"/web:1", image(t, "amd64", `{}`))
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "AWS" || password != "s3cret" {
			w.Header().Set("WWW-Authenticate", `Basic realm="x"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		s.Config.Handler.ServeHTTP(w, r)
	}))
	defer front.Close()
	const script = "#!/bin/sh\necho '{\"Username\": \"AWS\", \"Secret\": \"s3cret\"}'\n"
	if err := os.WriteFile(filepath.Join(dir, "docker-credential-test"), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	var stored swarm.RegistryAccess
	resolve := func(helper, host string) error {
		c := newClient(t, Config{Known: knows(host, stored), CredentialsFile: configFile(t, fmt.Sprintf(`{"credHelpers": {%q: %q}}`, host, helper))})
		_, err := c.Resolve(t.Context(), host+"/web:1", "linux/amd64")
		return err
	}
	private := strings.TrimPrefix(front.URL, "http://")
	if err := resolve("test", private); err != nil {
		t.Error(err)
	}
	if err := resolve("absent", private); !errors.Is(err, ErrUnauthorized) || !strings.Contains(err.Error(), "docker-credential-absent") {
		t.Errorf("missing helper: got error %v, want ErrUnauthorized naming the helper", err)
	}
	if err := resolve("absent", s.host()); err != nil {
		t.Errorf("public image with a missing helper: %v", err)
	}
	for helper, password := range map[string]string{"test": "expired", "absent": "s3cret"} {
		stored = swarm.RegistryAccess{Username: "AWS", Password: password}
		if err := resolve(helper, private); err != nil {
			t.Errorf("helper %s and stored password %s: %v", helper, password, err)
		}
	}
}

func TestIndexEntryWithoutPlatformUsesConfig(t *testing.T) {
	s := newServer(t)
	bare := func(add mutate.Appendable) mutate.IndexAddendum { return mutate.IndexAddendum{Add: add} }
	labelled := func(arch string) mutate.IndexAddendum {
		return mutate.IndexAddendum{Add: image(t, arch, `{"StopSignal": "labelled"}`), Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}}}
	}
	amd64 := bare(image(t, "amd64", `{"StopSignal": "bare"}`))
	for tag, test := range map[string]struct {
		entries []mutate.IndexAddendum
		want    string
	}{
		"alone":     {[]mutate.IndexAddendum{amd64}, "[linux/amd64] bare"},
		"with-arm":  {[]mutate.IndexAddendum{labelled("arm64"), amd64}, "[linux/amd64 linux/arm64] bare"},
		"with-same": {[]mutate.IndexAddendum{amd64, labelled("amd64")}, "[linux/amd64] labelled"},
		"nested":    {[]mutate.IndexAddendum{bare(mutate.AppendManifests(empty.Index, labelled("arm64"), labelled("amd64")))}, "[linux/amd64 linux/arm64] labelled"},
	} {
		digest := push(t, s.host()+"/web:"+tag, mutate.AppendManifests(empty.Index, test.entries...))
		got, err := newClient(t, Config{}).Resolve(t.Context(), s.host()+"/web:"+tag, "linux/amd64")
		if err != nil || fmt.Sprintf("%v %s", got.Platforms, got.StopSignal) != test.want || string(got.Manifest) != digest.String() {
			t.Errorf("%s: got %+v, %v; want %s", tag, got, err, test.want)
		}
	}
}

func TestAdviceForECRIsACredentialHelper(t *testing.T) {
	c := newClient(t, Config{transport: challengeTransport{`Basic realm="x"`}})
	if _, err := c.Resolve(t.Context(), "1.dkr.ecr.example/web:1", "linux/amd64"); !strings.Contains(fmt.Sprint(err), "ecr-login") {
		t.Errorf("got %v, want the helper's name", err)
	}
}

func TestResolveKeepsIndexAndManifest(t *testing.T) {
	s, c := newServer(t), newClient(t, Config{})
	push(t, s.host()+"/web:1", mutate.AppendManifests(empty.Index, mutate.IndexAddendum{
		Add: image(t, "amd64", `{}`), Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: "amd64"}},
	}))
	found, err := c.Resolve(t.Context(), s.host()+"/web:1", "linux/amd64")
	if got := len(c.Manifests(found.Manifest)); err != nil || got != 2 {
		t.Errorf("got %d manifests, err = %v; want 2", got, err)
	}
}
