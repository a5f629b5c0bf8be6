// Package imagearchive reads a container image from the output of `docker save`, an OCI archive or
// an OCI layout. It extracts nothing and keeps no layer in memory. It does not recompress layers, so
// the same input always has the same digests, and it leaves their verification to the receiver.
package imagearchive

import (
	_ "crypto/sha256" // for package digest
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
)

const (
	maxDocumentSize = 4 << 20 // bytes of a manifest or configuration
	maxManifests    = 256
)

var errSeveral = errors.New("it contains several images; save only the one to push")

// Image is an image for one or more platforms.
type Image struct {
	Manifests [][]byte        // one manifest, or an index followed by its manifests
	Blobs     map[string]Blob // configurations and layers, by digest
}

// Blob is a configuration or a layer.
type Blob struct{ content *io.SectionReader }

// Open returns a new reader of the blob's content.
func (b Blob) Open() *io.SectionReader { return io.NewSectionReader(b.content, 0, b.content.Size()) }

// Compressed reports whether the content is compressed already.
func (b Blob) Compressed() bool { return b.layerType() != oci.MediaTypeImageLayer }

func (b Blob) layerType() string {
	switch {
	case hasPrefix(b.content, gzipMagic):
		return oci.MediaTypeImageLayerGzip
	case hasPrefix(b.content, zstdMagic):
		return oci.MediaTypeImageLayerZstd
	}
	return oci.MediaTypeImageLayer
}

// reader collects the parts of an archive's image.
type reader struct {
	*Archive
	image     Image
	platforms []oci.Descriptor // of image.Manifests
	visited   map[digest.Digest]bool
	missing   error // why the last incomplete platform was left out
}

// Image returns the archive's only image, with those Linux platforms whose layers it has.
func (a *Archive) Image() (Image, error) {
	r := &reader{Archive: a, image: Image{Blobs: map[string]Blob{}}, visited: map[digest.Digest]bool{}}
	var index oci.Index
	_, err := r.decode(oci.ImageIndexFile, &index)
	if errors.Is(err, fs.ErrNotExist) {
		err = r.readDockerFormat()
	} else if err == nil {
		err = r.readIndex(index.Manifests)
	}
	switch {
	case err != nil:
		return Image{}, err
	case len(r.platforms) == 0:
		return Image{}, errors.Join(errors.New("it contains no complete image for Linux"), r.missing)
	case len(r.platforms) == 1:
		return r.image, nil
	}
	root, err := json.Marshal(oci.Index{Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: oci.MediaTypeImageIndex, Manifests: r.platforms})
	r.image.Manifests = slices.Insert(r.image.Manifests, 0, root)
	return r.image, err
}

func (r *reader) decode(name string, into any) ([]byte, error) {
	content, err := r.file(name)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(io.NewSectionReader(content, 0, maxDocumentSize))
	if err == nil {
		err = json.Unmarshal(data, into)
	}
	if err != nil {
		return nil, fmt.Errorf("%.200q: %w", name, err)
	}
	return data, nil
}

func blobPath(d oci.Descriptor) string {
	return "blobs/" + strings.Replace(string(d.Digest), ":", "/", 1)
}

func (r *reader) readIndex(entries []oci.Descriptor) error {
	for _, entry := range entries {
		if r.visited[entry.Digest] { // an image is listed once for each tag
			continue
		}
		if r.visited[entry.Digest] = true; len(r.visited) > maxManifests {
			return errSeveral
		}
		// Docker saves the whole index of a pulled image, but only the local platform's layers.
		if err := r.readManifest(entry); errors.Is(err, fs.ErrNotExist) {
			r.missing = err
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (r *reader) readManifest(entry oci.Descriptor) error {
	var document struct {
		oci.Manifest
		Manifests []oci.Descriptor `json:"manifests"`
	}
	data, err := r.decode(blobPath(entry), &document)
	if err != nil {
		return err
	}
	if document.Config.Digest == "" {
		return r.readIndex(document.Manifests)
	}
	for _, blob := range append(document.Layers, document.Config) {
		content, err := r.file(blobPath(blob))
		if err != nil {
			return err
		}
		r.image.Blobs[string(blob.Digest)] = Blob{content}
	}
	return r.addPlatform(entry.MediaType, data, blobPath(document.Config))
}

func (r *reader) addPlatform(mediaType string, manifest []byte, configPath string) error {
	var platform oci.Platform
	if _, err := r.decode(configPath, &platform); err != nil || platform.OS != "linux" { // attestations have the OS "unknown"
		return err
	}
	for _, other := range r.platforms {
		if other.Platform.Architecture == platform.Architecture && other.Platform.Variant == platform.Variant {
			return errSeveral
		}
	}
	r.image.Manifests = append(r.image.Manifests, manifest)
	r.platforms = append(r.platforms, oci.Descriptor{
		MediaType: mediaType, Digest: digest.FromBytes(manifest), Size: int64(len(manifest)), Platform: &platform,
	})
	return nil
}

// readDockerFormat creates a manifest for an archive of Podman, or of Docker before version 25.
func (r *reader) readDockerFormat() error {
	var images []struct {
		Config string
		Layers []string
	}
	switch _, err := r.decode("manifest.json", &images); {
	case errors.Is(err, fs.ErrNotExist):
		return errors.New("it has neither index.json nor manifest.json; use the output of `docker save`, or an OCI archive or layout")
	case err != nil || len(images) == 0:
		return err
	case len(images) > 1:
		return errSeveral
	}
	var parts []oci.Descriptor
	for _, name := range append([]string{images[0].Config}, images[0].Layers...) {
		content, err := r.file(name)
		if err != nil {
			return err
		}
		blob := Blob{content}
		id, err := digest.FromReader(blob.Open())
		if err != nil {
			return err
		}
		r.image.Blobs[string(id)] = blob
		parts = append(parts, oci.Descriptor{MediaType: blob.layerType(), Digest: id, Size: content.Size()})
	}
	parts[0].MediaType = oci.MediaTypeImageConfig
	manifest, err := json.Marshal(oci.Manifest{
		Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: oci.MediaTypeImageManifest, Config: parts[0], Layers: parts[1:],
	})
	if err != nil {
		return err
	}
	return r.addPlatform(oci.MediaTypeImageManifest, manifest, images[0].Config)
}
