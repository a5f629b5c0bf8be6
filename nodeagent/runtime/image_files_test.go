package runtime

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/gitswarm/gitswarm/nodeagent/internal/unwritten"
	"github.com/gitswarm/gitswarm/swarm"
)

// site runs versions of an application that shares /public with a web server through a volume.
type site struct {
	*testing.T
	server swarm.TaskID
	volume swarm.VolumeID
	dir    string
}

func newSite(t *testing.T) (s site, first swarm.TaskID) {
	shared.open(t)
	s = site{T: t, volume: swarm.NewVolumeID(named(t, "app").Service.Stack(), "static")}
	s.dir = filepath.Join(shared.runtime.config.Dir, "volumes", string(s.volume))
	t.Cleanup(func() { dropVolumes(t, swarm.ServiceID(s.volume).Stack(), "static") })
	first = s.release("1")
	server := named(t, "server")
	server.Spec = shell(t, "exec sleep 1000")
	server.Spec.Mounts = []swarm.Mount{{Kind: swarm.MountVolume, Source: "static", Target: "/www", ReadOnly: true}}
	start(t, server)
	s.server = server.ID
	return s, first
}

func (s site) release(version string) swarm.TaskID {
	s.Helper()
	files := []entry{{path: "public/", mode: 0o755}, {path: "public/site.css", mode: 0o644, data: version + "\n"},
		{path: "public/only" + version + "/", mode: 0o755}, {path: "public/only" + version + "/file", mode: 0o644}}
	if version == "1" {
		files = append(files, entry{path: "public/kind", mode: 0o644})
	} else {
		files = append(files, entry{path: "public/kind/", mode: 0o755}, entry{path: "public/kind/file", mode: 0o644})
	}
	image, digest := push(s.T, "site:v"+version, v1.Config{Env: []string{"PATH=/bin"}}, files...)
	if err := shared.runtime.Pull(s.Context(), image, digest, nil); err != nil {
		s.Fatal(err)
	}
	c := named(s.T, "app")
	c.Spec = swarm.TaskSpec{Image: image, Manifest: digest, Command: []string{"sleep", "1000"}}
	c.Spec.Mounts = []swarm.Mount{{Kind: swarm.MountVolume, Source: "static", Target: "/public"}}
	c.Spec.Files = []swarm.File{{Kind: swarm.FileConfig, Target: "/public/config", Content: "config"}}
	c.Files = map[swarm.Digest][]byte{"config": []byte("mounted\n")}
	start(s.T, c)
	return c.ID
}

func (s site) serves(want string) {
	s.Helper()
	if got := strings.Join(strings.Fields(inside(s.T, s.server, "cd /www; cat site.css; echo only* kind/*")), " "); got != want {
		s.Errorf("the server has %q, want %q", got, want)
	}
}

func TestAnUnwrittenVolumeFollowsItsImage(t *testing.T) {
	s, first := newSite(t)
	s.serves("1 only1 kind/*")
	second := s.release("2")
	s.serves("2 only2 kind/file")
	if got := inside(t, first, "cat /public/config"); !strings.Contains(got, "mounted") {
		t.Errorf("the old container's config is %q", got)
	}

	if err := shared.runtime.Remove(t.Context(), second); err != nil { // the update is rolled back
		t.Fatal(err)
	}
	s.serves("1 only1 kind/*")
	if !unwritten.Is(s.dir) {
		t.Error("the volume counts as written")
	}
}

func TestAVolumeThatAnEarlierReleaseFilledFollowsItsImage(t *testing.T) {
	s, _ := newSite(t)
	for _, file := range []string{imageSourceFile, imageManifestFile, "unwritten", dataDir + "/config"} {
		if err := os.Remove(filepath.Join(s.dir, file)); err != nil {
			t.Fatal(err)
		}
	}
	s.release("2")
	s.serves("2 only2 kind/file")
}

func TestAWrittenVolumeKeepsItsFilesAndNamesWhatItHides(t *testing.T) {
	s, first := newSite(t)
	inside(t, first, "echo picture >/public/upload")
	second := s.release("2")
	s.serves("1 only1 kind/*")
	if got, want := shared.runtime.HiddenFile(second), (swarm.HiddenFile{Volume: s.volume, Name: "site.css"}); got != want {
		t.Errorf("the hidden file is %+v, want %+v", got, want)
	}
	inside(t, second, "echo 2 >/public/site.css")
	if got := shared.runtime.HiddenFile(second); got.Volume != "" {
		t.Errorf("after the container has updated it, %+v is hidden", got)
	}
}

func TestADatabaseHidesNothing(t *testing.T) {
	s, first := newSite(t)
	inside(t, first, "echo 18 >/public/PG_VERSION")
	if got := shared.runtime.HiddenFile(s.release("2")); got.Volume != "" {
		t.Errorf("%+v is hidden", got)
	}
}
