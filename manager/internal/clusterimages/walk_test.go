package clusterimages

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"

	"github.com/opencontainers/go-digest"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestOnlyARegistryImageMayLackPlatforms(t *testing.T) {
	disk := make(map[swarm.Digest][]byte)
	put := func(format string, args ...any) swarm.Digest {
		data := fmt.Appendf(nil, format, args...)
		disk[swarm.Digest(digest.FromBytes(data))] = data
		return swarm.Digest(digest.FromBytes(data))
	}
	amd64 := put(`{"config":{"digest":"config"},"layers":[{"digest":"layer"}]}`)
	index := put(`{"manifests":[{"digest":"arm64"},{"digest":%q}]}`, amd64)
	corrupt := func(_ swarm.ImageBlob, to io.Writer) error { _, err := io.WriteString(to, "{}"); return err }
	node := func(blob swarm.ImageBlob, to io.Writer) error {
		_, err := to.Write(disk[blob.Digest])
		return errors.Join(err, io.ErrUnexpectedEOF) // it has fewer bytes than were asked for
	}
	sources := []blobSource{corrupt, node}

	blobs, err := listBlobs("postgres:17", index, sources)
	want := []swarm.Digest{"layer", "config", amd64, index}
	if err != nil || !slices.EqualFunc(blobs, want, func(b swarm.ImageBlob, d swarm.Digest) bool { return b.Digest == d }) {
		t.Errorf("got %v, %v; want %v", blobs, err, want)
	}
	if _, err := listBlobs(repository, index, sources); err == nil {
		t.Error("a built image counts as complete without one of its platforms")
	}
	delete(disk, amd64)
	if _, err := listBlobs("postgres:17", index, sources); err == nil {
		t.Error("an index counts as complete without any platform")
	}
}
