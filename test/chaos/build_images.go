package main

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

func (n *node) containerdDir() string { return filepath.Join(n.Dir, "data", "containerd") }

func (n *node) contentDir() string {
	return filepath.Join(n.containerdDir(), "io.containerd.content.v1.content")
}

func (n *node) blobFile(hex string) string {
	return filepath.Join(n.contentDir(), "blobs", "sha256", hex)
}

// holders returns the nodes with power that have each version's image on their disks. If a version
// was built more than once, the image with the most copies counts.
func (b *buildRun) holders() map[string][]*node {
	byVersion, byManifest := map[string][]*node{}, map[string][]*node{}
	for _, n := range b.nodesWhere((*node).Booted) {
		blobs, _ := os.ReadDir(n.blobFile("")) // absent until the first pull
		for _, blob := range blobs {
			if version := n.imageVersion(blob.Name()); version != "" {
				byManifest[blob.Name()] = append(byManifest[blob.Name()], n)
				if nodes := byManifest[blob.Name()]; len(nodes) > len(byVersion[version]) {
					byVersion[version] = nodes
				}
			}
		}
	}
	return byVersion
}

// imageVersion returns "" unless a blob is the manifest of a built image whose blobs are all intact.
func (n *node) imageVersion(hex string) string {
	file, err := os.Open(n.blobFile(hex))
	if err != nil {
		return ""
	}
	defer file.Close()
	var manifest ocispec.Manifest
	err = json.NewDecoder(file).Decode(&manifest)
	if err != nil || len(manifest.Layers) == 0 || n.lacks(manifest.Config) || slices.ContainsFunc(manifest.Layers, n.lacks) {
		return ""
	}
	return versionInLayer(n.blobFile(manifest.Layers[len(manifest.Layers)-1].Digest.Encoded()))
}

func (n *node) lacks(blob ocispec.Descriptor) bool {
	file, err := os.Open(n.blobFile(blob.Digest.Encoded()))
	if err != nil {
		return true
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return true
	}
	if verified, _ := n.intactBlobs.Load(blob.Digest); verified == info.ModTime().UnixNano() {
		return false
	}
	if sum, err := digest.FromReader(file); err != nil || sum != blob.Digest {
		return true
	}
	n.intactBlobs.Store(blob.Digest, info.ModTime().UnixNano())
	return false
}

func versionInLayer(file string) string {
	if info, err := os.Stat(file); err != nil || info.Size() > 64<<10 { // a layer of the base image
		return ""
	}
	layer, err := os.ReadFile(file)
	if err != nil {
		return ""
	}
	content, err := zstd.NewReader(bytes.NewReader(layer))
	if err != nil {
		return ""
	}
	defer content.Close()
	archive := tar.NewReader(content)
	if header, err := archive.Next(); err != nil || header.Name != "version" {
		return ""
	}
	version, _ := io.ReadAll(archive) // the layer's digest was verified
	return string(version)
}

// transferring returns a node that has begun to download a payload layer after since, followed by
// the nodes that have that layer.
func (b *buildRun) transferring(since time.Time) []*node {
	for _, n := range b.nodes {
		downloads, _ := filepath.Glob(filepath.Join(n.contentDir(), "ingest", "*"))
		for _, dir := range downloads {
			ref, _ := os.ReadFile(filepath.Join(dir, "ref")) // the download may have ended
			total, _ := os.ReadFile(filepath.Join(dir, "total"))
			size, _ := strconv.Atoi(string(total))
			_, hex, isLayer := strings.Cut(string(ref), "layer-sha256:")
			if info, err := os.Stat(dir); err != nil || info.ModTime().Before(since) || !isLayer || size < payloadSize {
				continue
			}
			return append([]*node{n}, b.nodesWhere(func(other *node) bool {
				_, err := os.Stat(other.blobFile(hex))
				return err == nil
			})...)
		}
	}
	return nil
}
