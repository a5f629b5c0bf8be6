package compose

import (
	"archive/tar"
	"bytes"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// images have the same files, and differ in their configuration.
var images = map[string]lab.ImageConfig{
	"plain":    {Cmd: []string{"/probe", "from-image"}},
	"database": {Entrypoint: []string{"/probe"}, Cmd: []string{"from-image"}, Volumes: map[string]struct{}{"/srv/state/db": {}}},
	"app":      {Entrypoint: []string{"/probe", "entry"}, User: "app", WorkingDir: "/srv/site", Volumes: map[string]struct{}{"/srv/state": {}}},
}

// scratchDir is a directory of the image that everybody may write to, and that no mount covers.
const scratchDir = "/srv/scratch"

var imageFiles = map[string]file{
	"etc":                   directory(0o755, 0),
	"etc/passwd":            {mode: 0o644, text: "root:x:0:0::/root:/probe\napp:x:1000:1000::/home/app:/probe\n"},
	"etc/group":             {mode: 0o644, text: "root:x:0:\napp:x:1000:\nstaff:x:50:app\naudio:x:29:\n"},
	"run":                   directory(0o755, 0),
	"srv":                   directory(0o755, 0),
	"srv/conf":              directory(0o755, 0),
	"srv/conf/.hidden":      {mode: 0o600, text: "image\n"},
	"srv/conf/default.conf": {mode: 0o644, text: "image\n"},
	"srv/conf/sub":          directory(0o755, 0),
	"srv/conf/sub/current":  {link: "../default.conf"},
	"srv/scratch":           directory(0o777, 0),
	"srv/site":              directory(0o775, 1000),
	"srv/site/index.html":   {mode: 0o664, owner: 1000, text: "image\n"},
	"srv/site/start":        {mode: 0o755, text: "image\n"},
	"srv/state":             directory(0o755, 1000),
	"srv/state/db":          directory(0o700, 1000),
	"srv/state/db/seed":     {mode: 0o600, owner: 1000, text: "image\n"},
}

// pushImages builds the probe in dir and pushes the images.
func pushImages(c *lab.Cluster, dir string) {
	binary := filepath.Join(dir, "probe")
	build := exec.Command("go", "build", "-trimpath", "-ldflags", "-s -w", "-o", binary, "./probe")
	build.Env, build.Stderr = append(os.Environ(), "CGO_ENABLED=0"), os.Stderr
	must(build.Run())
	program, err := os.ReadFile(binary)
	must(err)
	files := maps.Clone(imageFiles)
	files["probe"] = file{mode: 0o755, text: string(program)}

	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		f := files[name]
		header := tar.Header{Name: name, Mode: int64(f.mode.Perm()), Uid: f.owner, Gid: f.owner, Size: int64(len(f.text)), Linkname: f.link}
		if f.mode.IsDir() {
			header.Typeflag = tar.TypeDir
		} else if f.link != "" {
			header.Typeflag = tar.TypeSymlink
		}
		must(w.WriteHeader(&header))
		_, err := w.Write([]byte(f.text))
		must(err)
	}
	must(w.Close())
	for name, config := range images {
		config.Env = []string{"PATH=/", "ALPHA=from-image", "BETA=from-image"}
		must(c.PushArchive(name+":1", config, archive.Bytes()))
	}
}
