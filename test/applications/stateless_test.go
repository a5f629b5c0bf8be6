//go:build applications

package applications

import (
	"archive/tar"
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"testing"
	"testing/fstest"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

const statelessReleases = 20

// nginxRelease is an image of nginx with one site.
type nginxRelease struct {
	tag   string
	site  string // its configuration
	delay time.Duration
}

// goodRelease responds with its number. Every fourth one takes 20 seconds to listen.
func goodRelease(n int) nginxRelease {
	r := nginxRelease{tag: fmt.Sprint("r", n)}
	r.site = fmt.Sprintf("server { listen 80; return 200 %q; }", r.page())
	if n%4 == 2 {
		r.delay = 20 * time.Second
	}
	return r
}

func (r nginxRelease) page() string { return "[" + r.tag + "]" }
func (r nginxRelease) edit() edit   { return edit{"nginx:r0", "nginx:" + r.tag} }

var badReleases = []nginxRelease{
	{tag: "exits", site: "server { listen 80 }"},
	{tag: "never-listens"}, // is rolled back after the default progress_deadline
}

// The Compose file has only an image, and a port or a domain. A release changes only the image.
func TestNoRequestFailsInReleasesOfAStatelessServer(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	must(t, c.PushSoftware(t.Context(), "nginx"))
	for n := range statelessReleases + 1 {
		c.pushNginx(t, goodRelease(n))
	}
	for _, r := range badReleases {
		c.pushNginx(t, r)
	}
	published := &site{stack: "nginx-published", port: "8080"}
	routed := &site{stack: "nginx-routed"}
	routed.edits = []edit{{`ports: ["8080:80"]`, "x-gitswarm: {http: {host: " + routed.domain() + ", redirect: false}}"}}
	for _, s := range []*site{published, routed} {
		s.cluster, s.app, s.requestTimeout = c, application{name: "nginx"}, 5*time.Second
		t.Run(s.stack, func(t *testing.T) {
			t.Parallel()
			s.releaseUnderLoad(t)
		})
	}
}

func (s *site) releaseUnderLoad(t *testing.T) {
	s.deploy(t)
	s.app.content = goodRelease(0).page()
	s.expectServes(t, 1)
	client := *s // is not changed while it is in use
	statuses := client.keepRequesting(t, 50*time.Millisecond, func(n int) (int, string) { return n % visitors, "/" })

	for n := 1; n <= statelessReleases; n++ {
		t.Run(fmt.Sprint("good/", n), func(t *testing.T) {
			s.deploy(t, goodRelease(n).edit())
			s.app.content = goodRelease(n).page()
			s.expectServes(t, 1)
		})
	}
	for _, r := range badReleases {
		t.Run("mistake/"+r.tag, func(t *testing.T) {
			output, exit := s.wait(t, s.commit(t, r.edit()))
			t.Log(output)
			if exit != exitRolledBack {
				t.Errorf("--wait exited with %d, want a rollback", exit)
			}
			s.expectServes(t, 1)
		})
	}
	counts := statuses()
	t.Logf("requests by status: %v", counts)
	if len(counts) != 1 || counts[http.StatusOK] == 0 {
		t.Error("not all requests succeeded")
	}
}

// pushNginx builds a release from nginx:debian.
func (c *cluster) pushNginx(t *testing.T, r nginxRelease) {
	// The registry is the cluster's own, and only its hosts trust its certificate.
	transport := &http.Transport{DialContext: c.Dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	defer transport.CloseIdleConnections()
	options := []remote.Option{remote.WithContext(t.Context()), remote.WithTransport(transport)}
	repository, err := name.NewRepository(c.Registry + "/nginx")
	must(t, err)
	image, err := remote.Image(repository.Tag("debian"), options...)
	must(t, err)

	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	must(t, w.AddFS(fstest.MapFS{"etc/nginx/conf.d/site.conf": {Data: []byte(r.site), Mode: 0o644}}))
	must(t, w.Close())
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(archive.Bytes())), nil }
	layer, err := tarball.LayerFromOpener(open, tarball.WithMediaType(types.OCILayer))
	must(t, err)
	image, err = mutate.AppendLayers(image, layer)
	must(t, err)

	file, err := image.ConfigFile()
	must(t, err)
	config := file.Config
	if r.delay > 0 {
		config.Entrypoint = []string{"sh", "-c", fmt.Sprintf(`sleep %.0f; exec "$@"`, r.delay.Seconds()), "sh"}
	}
	image, err = mutate.Config(image, config)
	must(t, err)
	must(t, remote.Write(repository.Tag(r.tag), image, options...))
}
