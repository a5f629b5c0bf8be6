package imagearchive

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"io"
	"io/fs"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
)

type layout fstest.MapFS

func (l layout) blob(value any) oci.Descriptor {
	data, _ := json.Marshal(value)
	d := oci.Descriptor{Digest: digest.FromBytes(data), Size: int64(len(data))}
	l["blobs/sha256/"+d.Digest.Encoded()] = &fstest.MapFile{Data: data}
	return d
}

func (l layout) image(os, arch string, layer oci.Descriptor) oci.Descriptor {
	return l.blob(oci.Manifest{Config: l.blob(oci.Platform{OS: os, Architecture: arch}), Layers: []oci.Descriptor{layer}})
}

func (l layout) tar(images ...oci.Descriptor) []byte {
	if len(images) > 0 {
		data, _ := json.Marshal(oci.Index{Manifests: images})
		l["index.json"] = &fstest.MapFile{Data: data}
	}
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	w.AddFS(fstest.MapFS(l))
	w.Close()
	return out.Bytes()
}

func read(t *testing.T, path string, data []byte) (Image, error) {
	if path == "" {
		path = t.TempDir() + "/image"
		os.WriteFile(path, data, 0o600)
	}
	archive, err := Open(path)
	if err != nil {
		return Image{}, err
	}
	t.Cleanup(archive.Close)
	image, err := archive.Image()
	for want, blob := range image.Blobs {
		if data, _ := io.ReadAll(blob.Open()); digest.FromBytes(data).String() != want {
			t.Errorf("blob %s has the content %q", want, data)
		}
	}
	return image, err
}

func TestAnIndexKeepsOnlyCompleteLinuxPlatforms(t *testing.T) {
	l, absent := layout{}, layout{}.blob("absent")
	amd, arm := l.image("linux", "amd64", l.blob("a")), l.image("linux", "arm64", l.blob("b"))
	all := l.blob(oci.Index{Manifests: []oci.Descriptor{amd, absent, l.image("linux", "s390x", absent), arm, l.image("unknown", "unknown", l.blob("c"))}})
	plain, dir := l.tar(all, all), t.TempDir()
	os.CopyFS(dir, fstest.MapFS(l))
	var zipped bytes.Buffer
	w := gzip.NewWriter(&zipped)
	w.Write(plain)
	w.Close()
	for i, data := range [][]byte{nil, plain, zipped.Bytes()} {
		image, err := read(t, []string{dir, "", ""}[i], data)
		if err != nil || len(image.Manifests) != 3 {
			t.Fatalf("got %s, %v", image.Manifests, err)
		}
		var index oci.Index
		json.Unmarshal(image.Manifests[0], &index)
		if m := index.Manifests; m[0].Digest != amd.Digest || m[1].Digest != arm.Digest || m[1].Platform.Architecture != "arm64" {
			t.Errorf("the index is %s", image.Manifests[0])
		}
	}
}

func TestDockerArchivesGetAManifest(t *testing.T) {
	image, err := read(t, "", layout{
		"manifest.json": {Data: []byte(`[{"Config": "c.json", "Layers": ["a/layer.tar", "b/layer.tar", "z"]}]`)},
		"c.json":        {Data: []byte(`{"os": "linux"}`)},
		"a/layer.tar":   {Data: []byte("layer")},
		"b/layer.tar":   {Data: []byte("../a/layer.tar"), Mode: fs.ModeSymlink},
		"z":             {Data: []byte("\x1f\x8b")},
	}.tar())
	if err != nil {
		t.Fatal(err)
	}
	var m oci.Manifest
	json.Unmarshal(image.Manifests[0], &m)
	if m.Layers[1].Digest != digest.FromString("layer") || m.Layers[1].MediaType != oci.MediaTypeImageLayer || m.Layers[2].MediaType != oci.MediaTypeImageLayerGzip {
		t.Errorf("the manifest is %s", image.Manifests[0])
	}
}

func TestUnusableArchivesAreExplained(t *testing.T) {
	l := layout{}
	for want, data := range map[string][]byte{
		"several images":     l.tar(l.image("linux", "amd64", l.blob("a")), l.image("linux", "amd64", l.blob("b"))),
		"no complete image":  l.tar(l.image("windows", "amd64", l.blob("a"))),
		"does not exist":     l.tar(l.image("linux", "amd64", layout{}.blob("absent"))),
		"neither index.json": layout{"bin/sh": {}}.tar(),
		"not a complete tar": l.tar()[:1100],
	} {
		if _, err := read(t, "", data); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
