package main

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/containerd/containerd/v2/pkg/archive/compression"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/gitswarm/gitswarm/builder/internal/buildproto"
)

const roleVariable = "BUILDER_TEST_ROLE"

// isolate runs the tests with a network and mounts of their own. crun 1.8 refuses hosts that have
// controllers in both cgroup versions.
const isolate = `set -e
ip link set lo up
unified=/sys/fs/cgroup/unified/cgroup.controllers
[ ! -e $unified ] || mount --bind /dev/null $unified
exec "$@"`

func TestMain(m *testing.M) {
	switch role := os.Getenv(roleVariable); {
	case role == "builder":
		if err := syscall.Mount("proc", "/proc", "proc", 0, ""); err != nil {
			log.Fatal(err)
		}
		main()
	case role == "" && exec.Command("../../../scripts/probe", "containers").Run() == nil:
		args := append([]string{"env", roleVariable + "=test", "unshare", "--net", "--mount", "sh", "-c", isolate, "sh"}, os.Args...)
		log.Fatal(syscall.Exec("/usr/bin/env", args, os.Environ()))
	default:
		syscall.Umask(0o022)
		m.Run()
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func run(t testing.TB, name string, args ...string) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.Command(name, args...)
	cmd.Stderr = &stderr
	output, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %v: %v\n%s%s", name, args, err, output, &stderr)
	}
	return string(output)
}

// node starts builders as a node does, and has an image store with the image "base".
type node struct {
	buildproto.Request
	t      testing.TB
	blobs  blobDir
	images map[string]string
	onLog  func(text string)

	// Of the latest build:
	process   *os.Process
	cancel    func()
	log       string
	steps     map[string]buildproto.StepState
	requested []string
	reported  time.Duration // until the result
}

const baseName = "docker.io/library/base:latest"

func newNode(t testing.TB) *node {
	if os.Getenv(roleVariable) == "" || testing.Short() {
		t.Skip("needs root with namespaces, and no -short")
	}
	n := &node{t: t, blobs: blobDir(t.TempDir()), Request: buildproto.Request{
		StateDir: t.TempDir(), Context: t.TempDir(), Runtime: "crun", Cgroup: newCgroup(t), Name: "shop/web",
	}}
	layer := n.put(ocispec.MediaTypeImageLayer, baseLayer(t))
	config, _ := json.Marshal(ocispec.Image{
		Platform: nativePlatform(), RootFS: ocispec.RootFS{Type: "layers", DiffIDs: []digest.Digest{layer.Digest}},
		History: []ocispec.History{{CreatedBy: "base", Created: new(time.Unix(1e9, 0))}},
		Config:  ocispec.ImageConfig{Env: []string{"PATH=/bin"}, Cmd: []string{"id"}, Labels: map[string]string{"base": "1"}},
	})
	manifest, _ := json.Marshal(ocispec.Manifest{
		MediaType: ocispec.MediaTypeImageManifest, Config: n.put(ocispec.MediaTypeImageConfig, config), Layers: []ocispec.Descriptor{layer},
	})
	// As after a pull, the index lists a platform whose blobs are absent.
	native := n.put(ocispec.MediaTypeImageManifest, manifest)
	native.Platform = new(nativePlatform())
	absent := native
	absent.Digest, absent.Platform = digest.FromString("absent"), &ocispec.Platform{OS: "linux", Architecture: "s390x"}
	index, _ := json.Marshal(ocispec.Index{MediaType: ocispec.MediaTypeImageIndex, Manifests: []ocispec.Descriptor{absent, native}})
	n.images = map[string]string{baseName: n.put("", index).Digest.String()}
	return n
}

func newCgroup(t testing.TB) string {
	name := "/builder-test-" + rand.Text()
	t.Cleanup(func() {
		run(t, "sh", "-ec", `for dir in /sys/fs/cgroup$0 /sys/fs/cgroup/*$0; do [ ! -d $dir ] || find $dir -type d -delete; done`, name)
	})
	return name
}

func baseLayer(t testing.TB) []byte {
	return []byte(run(t, "sh", "-ec", `cd "$0"; mkdir bin etc root; mkdir -m 1777 tmp
cp "$(command -v busybox)" bin/; chroot . /bin/busybox --install -s /bin
printf 'root:x:0:0::/root:/bin/sh\napp:x:1000:1000::/home/app:/bin/sh\n' >etc/passwd
printf 'root:x:0:\napp:x:1000:\nstaff:x:50:app\n' >etc/group
tar -c --sort=name --mtime=@1000000000 *`, t.TempDir()))
}

func (n *node) put(mediaType string, data []byte) ocispec.Descriptor {
	id := digest.FromBytes(data)
	writeFile(n.t, n.blobs.path(id), string(data))
	return ocispec.Descriptor{MediaType: mediaType, Digest: id, Size: int64(len(data))}
}

// writeFile gives every file the same time, as an archive from git does.
func writeFile(t testing.TB, path, text string) {
	t.Helper()
	must(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644),
		os.Chtimes(path, time.Unix(1, 0), time.Unix(1, 0))))
}

func (n *node) write(name, text string) { writeFile(n.t, filepath.Join(n.Context, name), text) }

// try builds, and waits until the builder has exited.
func (n *node) try() (*buildproto.Result, error) {
	ctx, cancel := context.WithCancel(n.t.Context())
	defer cancel()
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = []string{roleVariable + "=builder", "PATH=" + os.Getenv("PATH"), "TMPDIR=" + n.t.TempDir()}
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNS}
	cmd.Stderr = n.t.Output()
	stdin, _ := cmd.StdinPipe()
	stdout, _ := cmd.StdoutPipe()
	start := time.Now()
	must(n.t, cmd.Start())
	n.process, n.cancel, n.OutputDir = cmd.Process, cancel, n.t.TempDir()
	n.log, n.steps, n.requested = "", map[string]buildproto.StepState{}, nil
	result, err := buildproto.Run(ctx, stdin, stdout, n.Request, n.handler())
	n.reported = time.Since(start)
	if exit := cmd.Wait(); exit != nil && cmd.ProcessState.Exited() {
		n.t.Errorf("the builder: %v", exit)
	}
	return result, err
}

func (n *node) handler() buildproto.Handler {
	var mu sync.Mutex
	return buildproto.Handler{
		Image: func(_ context.Context, req buildproto.ImageRequest) (buildproto.Image, error) {
			mu.Lock()
			defer mu.Unlock()
			if n.requested = append(n.requested, req.Reference); n.images[req.Reference] == "" {
				return buildproto.Image{}, errors.New("not in the registry")
			}
			return buildproto.Image{Digest: n.images[req.Reference], BlobDir: string(n.blobs)}, nil
		},
		Step: func(s buildproto.Step) { n.steps[s.Name] = s.State },
		Log: func(l buildproto.Log) {
			if n.log += l.Text; n.onLog != nil {
				n.onLog(l.Text)
			}
		},
	}
}

// build expects success, and imports the image.
func (n *node) build() *buildproto.Result {
	n.t.Helper()
	result, err := n.try()
	if err != nil {
		n.t.Fatalf("%v\n%s", err, n.log)
	}
	run(n.t, "cp", "-rT", filepath.Join(n.OutputDir, "blobs"), string(n.blobs))
	return result
}

func (n *node) expectFailure(code buildproto.FailureCode, parts ...string) {
	n.t.Helper()
	_, err := n.try()
	if f, ok := errors.AsType[*buildproto.Failure](err); !ok || f.Code != code {
		n.t.Fatalf("got %#v, want a failure with code %s", err, code)
	}
	n.t.Log(err)
	contains(n.t, err.Error(), parts...)
}

func contains(t testing.TB, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}

func equal(t testing.TB, what string, got, want any) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// read returns an image's configuration and uncompressed layers.
func (n *node) read(id string) (config []byte, layers [][]byte) {
	image, err := readImage(n.t.Context(), buildproto.Image{Digest: id, BlobDir: string(n.blobs)}, nativePlatform())
	must(n.t, err)
	for _, layer := range image.layers {
		data, err := os.ReadFile(n.blobs.path(layer.Digest))
		must(n.t, err)
		stream, err := compression.DecompressStream(bytes.NewReader(data))
		must(n.t, err)
		data, err = io.ReadAll(stream)
		must(n.t, errors.Join(err, stream.Close()))
		layers = append(layers, data)
	}
	return image.config, layers
}

type file struct {
	tar.Header
	text string
}

func (n *node) files(result *buildproto.Result) map[string]file {
	_, layers := n.read(result.Digest)
	return untar(n.t, layers...)
}

func untar(t testing.TB, archives ...[]byte) map[string]file {
	files := map[string]file{}
	for _, archive := range archives {
		for r := tar.NewReader(bytes.NewReader(archive)); ; {
			header, err := r.Next()
			if err == io.EOF {
				break
			}
			must(t, err)
			text, err := io.ReadAll(r)
			must(t, err)
			files[header.Name] = file{*header, string(text)}
		}
	}
	return files
}
