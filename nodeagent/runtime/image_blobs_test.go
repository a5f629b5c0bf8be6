package runtime

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/gitswarm/gitswarm/nodeagent/internal/imagetransfer"
	"github.com/gitswarm/gitswarm/swarm"
)

func blobOf(content string) swarm.ImageBlob {
	return swarm.ImageBlob{Digest: swarm.Digest(digest.FromString(content)), Size: int64(len(content))}
}

func TestImportedImageIsVerifiedAndServesOnlyItsOwnBlobs(t *testing.T) {
	r, ctx := shared.open(t), t.Context()
	check := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	noAccess := func(context.Context) swarm.RegistryAccess { return swarm.RegistryAccess{} }
	base, manifest := unique(t, "fetched:v1")
	check(r.FetchImage(ctx, noAccess, base, manifest))
	blobs, err := r.ImageBlobs(ctx, manifest)
	check(err)

	const name = swarm.ClusterRegistry + "/shop/web"
	extra := "an attachment of " + string(manifest) // blobs stay in the shared runtime
	index := fmt.Sprintf(`{"schemaVersion":2,"manifests":[{"mediaType":%q,"digest":%q,"size":%d,"platform":{"os":"linux","architecture":%q}},
		{"mediaType":"text/plain","digest":%q,"size":%d,"platform":{"os":"unknown","architecture":"unknown"}}]}`,
		ocispec.MediaTypeImageManifest, manifest, blobs[0].Size, runtime.GOARCH, blobOf(extra).Digest, len(extra))
	root := blobOf(index).Digest
	if err := r.Pull(ctx, name, root, nil); !errors.Is(err, imagetransfer.ErrNoPeer) || !strings.HasPrefix(err.Error(), "no reachable node") {
		t.Errorf("pull of a missing cluster image: %v", err)
	}
	check(r.WriteBlob(ctx, blobOf(index), strings.NewReader(index)))
	if r.WriteBlob(ctx, blobOf(extra), strings.NewReader(strings.ToUpper(extra))) == nil || r.HasBlob(ctx, blobOf(extra).Digest) {
		t.Error("a blob with the wrong content was stored")
	}
	if r.ImportImage(ctx, name, root) == nil {
		t.Error("an incomplete image was imported")
	}
	check(r.WriteBlob(ctx, blobOf(extra), strings.NewReader(extra)))
	check(r.collectLayers(r.namespaced(ctx)))
	check(r.ImportImage(ctx, name, root))
	check(r.Pull(ctx, name, root, nil))

	blob, err := r.ServeBlob(ctx, root, blobOf(extra).Digest, 3)
	check(err)
	defer blob.Close()
	if got, err := io.ReadAll(blob); string(got) != extra[3:] || err != nil {
		t.Errorf("served %q, %v", got, err)
	}
	if _, err := r.ServeBlob(ctx, manifest, blobOf(extra).Digest, 0); err == nil {
		t.Error("a blob of another image was served")
	}
}
