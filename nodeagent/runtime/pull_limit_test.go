package runtime

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/pulllimit"
	"github.com/gitswarm/gitswarm/nodeagent/internal/imagetransfer"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestLeadersManifestsAvoidTheRateLimit(t *testing.T) {
	back := newFront(t)
	r := shared.runtime
	limited := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/manifests/") {
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		back.Config.Handler.ServeHTTP(w, r)
	}))
	defer limited.Close()
	image, digest := unique(t, "limited:v1")
	image = (&front{Server: limited}).image(image)
	if err := r.Pull(t.Context(), image, digest, nil); pulllimit.Command(fmt.Sprint(err)) == "" {
		t.Errorf("got %v, want the advice to log in", err)
	}

	_, repository, _ := strings.Cut(strings.TrimSuffix(image, ":v1"), "/")
	manifest := httptest.NewRecorder()
	back.Config.Handler.ServeHTTP(manifest, httptest.NewRequest(http.MethodGet, "/v2/"+repository+"/manifests/v1", nil))
	defer r.transfers.connect.Store(r.transfers.connect.Load())
	r.SetImagePeers(func(context.Context, imagetransfer.Request) (*imagetransfer.Peer, error) {
		return nil, &imagetransfer.NoPeerError{Manifests: map[swarm.Digest][]byte{digest: manifest.Body.Bytes()}}
	})
	if err := r.Pull(t.Context(), image, digest, nil); err != nil {
		t.Error(err)
	}
}

func TestCredentialHelperReplacesShortLivedLogin(t *testing.T) {
	f, dir := newFront(t), t.TempDir()
	f.password = "fresh"
	for name, text := range map[string]string{
		"config.json":            `{"credsStore": "test"}`,
		"docker-credential-test": "#!/bin/sh\necho '{\"Username\": \"AWS\", \"Secret\": \"fresh\"}'\n",
	} {
		if err := os.WriteFile(dir+"/"+name, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	r := shared.runtime
	r.imageStore.config.CredentialsFile = dir + "/config.json"
	defer func() { r.imageStore.config.CredentialsFile = "" }()
	image, digest := unique(t, "renewed:v1")
	expired := func(context.Context) swarm.RegistryAccess {
		return swarm.RegistryAccess{Username: "AWS", Password: "expired"}
	}
	if err := r.PullBy(t.Context(), expired, f.image(image), digest, nil); err != nil {
		t.Error(err)
	}
}
