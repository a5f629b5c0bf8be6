package lab

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"debug/elf"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// PushApp builds an image of the examples' web server with the environment
// given ("APP_EXIT_AFTER=2s") and pushes it as app:TAG.
func (l *Lab) PushApp(tag string, env ...string) error {
	return l.Push("app:"+tag, webServer(tag, env))
}

// webServer is the configuration of an image of the examples' web server.
func webServer(tag string, env []string) v1.Config {
	return v1.Config{
		Entrypoint: []string{"/app"},
		Env:        append([]string{"PATH=/", "APP_VERSION=" + tag}, env...),
	}
}

// Push pushes an image that holds the web server as /app under the reference
// "NAME:TAG", with any configuration.
func (l *Lab) Push(reference string, config v1.Config) error {
	return push(l.App, l.Registry, remote.DefaultTransport, reference, config)
}

// push builds an image that holds the app and pushes it to a registry.
func push(app, registry string, transport http.RoundTripper, reference string, config v1.Config) error {
	layer, err := programLayer(app, "app")
	if err != nil {
		return fmt.Errorf("build image %s: %w", reference, err)
	}
	return send(registry, transport, reference, config, layer)
}

// PushProgram pushes an image that holds a program of this machine, as /NAME for a file that
// is called NAME, to the hosts' registry. The program must need no library.
// The programs in extra are added in the same way.
func (c *Cluster) PushProgram(file, reference string, config v1.Config, extra ...string) error {
	var layers []v1.Layer
	for _, file := range append([]string{file}, extra...) {
		layer, err := programLayer(file, filepath.Base(file))
		if err != nil {
			return fmt.Errorf("build image %s: %w", reference, err)
		}
		layers = append(layers, layer)
	}
	return send(c.Registry, c.pusher, reference, config, layers...)
}

// programLayer is a layer with a program, and with the loader that it names, if any.
func programLayer(file, name string) (v1.Layer, error) {
	return onceFor(file, func() (v1.Layer, error) {
		binary, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		files := map[string]string{
			name:         string(binary),
			"etc/passwd": "root:x:0:0:root:/:/app\nnobody:x:65534:65534:nobody:/:/app\n",
			"etc/group":  "root:x:0:\nnogroup:x:65534:\n",
		}
		program, err := elf.NewFile(bytes.NewReader(binary))
		if err != nil {
			return nil, err
		}
		if section := program.Section(".interp"); section != nil {
			loader, err := section.Data()
			if err != nil {
				return nil, err
			}
			path := string(bytes.TrimRight(loader, "\x00"))
			text, err := os.ReadFile(path)
			if err != nil {
				return nil, err
			}
			files[strings.TrimPrefix(path, "/")] = string(text)
		}
		return layerOf(files, nil)
	})
}

// send pushes an image of layers to a registry.
func send(registry string, transport http.RoundTripper, reference string, config v1.Config, layers ...v1.Layer) error {
	image := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	image, err := mutate.AppendLayers(image, layers...)
	if err != nil {
		return fmt.Errorf("build image %s: %w", reference, err)
	}
	file, err := image.ConfigFile()
	if err != nil {
		return fmt.Errorf("build image %s: %w", reference, err)
	}
	file = file.DeepCopy()
	file.OS, file.Architecture, file.Config = "linux", runtime.GOARCH, config
	if image, err = mutate.ConfigFile(image, file); err != nil {
		return fmt.Errorf("build image %s: %w", reference, err)
	}
	ref, err := name.ParseReference(registry + "/" + reference)
	if err != nil {
		return fmt.Errorf("push image %s: %w", reference, err)
	}
	if err := remote.Write(ref, image, remote.WithTransport(transport)); err != nil {
		return fmt.Errorf("push image %s: %w", reference, err)
	}
	return nil
}

// layerOf is a file system with /tmp, /etc, these files and symbolic links. Files that
// begin as programs do can be run.
func layerOf(files, links map[string]string) (v1.Layer, error) {
	var buffer bytes.Buffer
	w := tar.NewWriter(&buffer)
	for _, folder := range []tar.Header{{Name: "etc/", Mode: 0o755}, {Name: "tmp/", Mode: 0o1777}} {
		folder.Typeflag = tar.TypeDir
		if err := w.WriteHeader(&folder); err != nil {
			return nil, err
		}
	}
	for _, path := range slices.Sorted(maps.Keys(files)) {
		text, mode := files[path], int64(0o644)
		if strings.HasPrefix(text, "#!") || strings.HasPrefix(text, "\x7fELF") {
			mode = 0o755
		}
		if err := w.WriteHeader(&tar.Header{Name: path, Typeflag: tar.TypeReg, Mode: mode, Size: int64(len(text))}); err != nil {
			return nil, err
		}
		if _, err := io.WriteString(w, text); err != nil {
			return nil, err
		}
	}
	for _, path := range slices.Sorted(maps.Keys(links)) {
		if err := w.WriteHeader(&tar.Header{Name: path, Typeflag: tar.TypeSymlink, Linkname: links[path], Mode: 0o777}); err != nil {
			return nil, err
		}
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(buffer.Bytes())), nil
	}, tarball.WithMediaType(types.OCILayer), tarball.WithCompressionLevel(gzip.BestSpeed), tarball.WithCompressedCaching)
}

// layers are those made of a file, by its path: many images have the same, and to
// compress or digest one takes seconds.
var layers sync.Map

func onceFor(file string, read func() (v1.Layer, error)) (v1.Layer, error) {
	once, _ := layers.LoadOrStore(file, sync.OnceValues(read))
	return once.(func() (v1.Layer, error))()
}
