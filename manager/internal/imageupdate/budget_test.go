//go:build builds

package imageupdate

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/swarm"
)

// startRegistry runs a real registry whose repositories app0, app1 and so on have the tags 1.0 and 1.1.
func startRegistry(t *testing.T, repositories int) *url.URL {
	dir := t.TempDir()
	address, err := lab.FreeAddress()
	must(t, err)
	settings := fmt.Sprintf("version: 0.1\nstorage: {filesystem: {rootdirectory: %s}}\nhttp: {addr: %q}\n", dir, address)
	must(t, os.WriteFile(filepath.Join(dir, "config.yml"), []byte(settings), 0o600))
	cmd := exec.CommandContext(t.Context(), "docker-registry", "serve", filepath.Join(dir, "config.yml"))
	must(t, cmd.Start())
	t.Cleanup(func() { cmd.Wait() })
	must(t, lab.Poll(t.Context(), time.Minute, "the registry responds", func() bool {
		_, err := lab.Get(t.Context(), http.DefaultClient, "http://"+address+"/v2/")
		return err == nil
	}))

	images := &lab.Lab{Registry: address, App: "/bin/true"} // the images never run
	must(t, images.PushApp("1.0"))
	must(t, images.PushApp("1.1"))
	app := filepath.Join(dir, "docker/registry/v2/repositories/app")
	for i := range repositories {
		must(t, os.Symlink(app, fmt.Sprint(app, i)))
	}
	return &url.URL{Scheme: "http", Host: address}
}

func TestThousandServicesStayWithinTheRequestBudget(t *testing.T) {
	for _, images := range []int{50, 1000} {
		t.Run(fmt.Sprint(images, " images"), func(t *testing.T) {
			h, mu, requests := newHarness(t), new(sync.Mutex), make(map[string]int)
			upstream := httputil.NewSingleHostReverseProxy(startRegistry(t, images))
			proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				mu.Lock()
				requests[r.Method+" "+strings.Split(r.URL.Path+"/ping", "/")[3]]++
				mu.Unlock()
				upstream.ServeHTTP(w, r)
			}))
			defer proxy.Close()
			expect := func(step string, want map[string]int) {
				mu.Lock()
				defer mu.Unlock()
				if t.Logf("%s: %v", step, requests); !maps.Equal(requests, want) {
					t.Errorf("want %v", want)
				}
				clear(requests)
			}
			for stack := range 100 {
				var names []string
				for service := range 10 {
					names = append(names, fmt.Sprintf("%s/app%d:1.0", proxy.Listener.Addr(), (10*stack+service)%images))
				}
				h.deploy(swarm.StackName(fmt.Sprint("stack", stack)), swarm.UpdatePolicy{Track: swarm.TrackMinor, MinAge: time.Hour}, names...)
			}
			h.Registry = newClient(t)
			c := New(h.Config)

			c.reconcileAll(t.Context(), nil)
			expect("first check", map[string]int{"GET ping": images, "GET tags": images})
			c.reconcileAll(t.Context(), nil)
			expect("within the interval", nil)
			outdated, err := c.Outdated(t.Context(), "", false)
			expect("image outdated", map[string]int{"HEAD manifests": images})
			if len(outdated) != 1000 {
				t.Fatalf("got %d services: %v", len(outdated), err)
			}
			for _, image := range outdated {
				if image.Minor != "1.1" || len(image.Updates) != 1 || image.Updates[0].State != "waiting" {
					t.Fatalf("got %+v", image)
				}
			}
			c.Outdated(t.Context(), "", true)
			left := min(images, (requestsPerHour-2*images)/2)
			expect("refresh, up to the budget", map[string]int{"GET tags": left, "HEAD manifests": left})
		})
	}
}
