package clusterimages

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const repository = swarm.ClusterRegistry + "/shop/web"

var errFull = errors.New("disk full")

// world is a real store with nodes that keep their blobs in memory.
type world struct {
	*Controller
	t     *testing.T
	disks map[swarm.NodeID]map[swarm.Digest][]byte
	full  []swarm.NodeID
}

func newWorld(t *testing.T) *world {
	w, dir := &world{t: t, disks: map[swarm.NodeID]map[swarm.Digest][]byte{"a": {}, "b": {}, "c": {}}}, t.TempDir()
	keyring, err := seal.Create(filepath.Join(dir, "keyring"))
	w.must(err)
	state, err := store.Open(store.Config{Dir: filepath.Join(dir, "store"), Node: "a", Keyring: keyring})
	w.must(err)
	t.Cleanup(func() { state.Close() })
	w.Controller = New(Config{Store: state, Agents: w, Log: slog.New(slog.DiscardHandler)})
	for node := range w.disks {
		w.setState(node, swarm.NodeReady)
	}
	return w
}

func (w *world) must(err error) {
	if w.t.Helper(); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) propose(command store.Command) {
	_, err := w.Store.Propose(w.t.Context(), command)
	w.must(err)
}

func (w *world) setState(node swarm.NodeID, state swarm.NodeState) {
	w.propose(store.Command{PutNode: &swarm.Node{ID: node, State: state, Description: swarm.NodeDescription{Level: swarm.Level}}})
}

func (w *world) ImageCommand(_ context.Context, node swarm.NodeID, command wire.ImageCommand) (wire.ImageResult, error) {
	if slices.Contains(w.full, node) {
		return wire.ImageResult{}, errFull
	}
	if command.Action == wire.ImageCopy {
		maps.Copy(w.disks[node], w.disks[w.Store.View().ImageHolders(command.Manifest)[0]])
	}
	return wire.ImageResult{
		Blobs:   []swarm.ImageBlob{{Digest: command.Manifest, Size: int64(len(w.disks[node][command.Manifest]))}},
		Missing: slices.DeleteFunc(command.Digests, func(d swarm.Digest) bool { return w.disks[node][d] != nil }),
	}, nil
}

func (w *world) ReadImageBlob(_ context.Context, node swarm.NodeID, _ swarm.Digest, blob swarm.ImageBlob, to io.Writer) error {
	_, err := to.Write(w.disks[node][blob.Digest])
	return err
}

func (w *world) WriteImageBlob(_ context.Context, node swarm.NodeID, blob swarm.ImageBlob, from io.Reader) (err error) {
	w.disks[node][blob.Digest], err = io.ReadAll(from)
	return err
}

func (w *world) register(node swarm.NodeID, arch string, tags ...string) swarm.Digest {
	put := func(format string, args ...any) swarm.Digest {
		data := fmt.Appendf(nil, format, args...)
		w.disks[node][swarm.Digest(digest.FromBytes(data))] = data
		return swarm.Digest(digest.FromBytes(data))
	}
	manifest := put(`{"config":{"digest":%q}}`, put(`{"os":"linux","architecture":%q,"config":{"StopSignal":"SIGQUIT"}}`, arch))
	_, err := w.Register(w.t.Context(), node, swarm.ClusterImage{Manifest: manifest, Repository: repository, Tags: tags, Pushed: tags != nil})
	w.must(err)
	return manifest
}

func TestCopiesFollowTheNodesThatWork(t *testing.T) {
	w := newWorld(t)
	manifest := w.register("a", "amd64")
	replicate := func(wantErr error, want ...swarm.NodeID) {
		t.Helper()
		err := w.Replicate(t.Context(), manifest, "b")
		if image, _ := w.Store.View().ClusterImage(manifest); !errors.Is(err, wantErr) || !slices.Equal(image.Nodes, want) {
			t.Fatalf("on %v with error %v, want %v and %v", image.Nodes, err, want, wantErr)
		}
	}
	w.full = []swarm.NodeID{"b", "c"}
	replicate(errFull, "a")
	w.full = w.full[:1]
	replicate(nil, "a", "c")
	w.full = nil
	w.setState("a", swarm.NodeDown)
	replicate(nil, "b", "c")
	w.setState("b", swarm.NodeDown)
	w.setState("c", swarm.NodeDown)
	replicate(ErrLost, "b", "c")
	w.setState("a", swarm.NodeReady) // it still has its old copy
	replicate(nil, "a", "b", "c")
}

func TestJoinedImageHasEveryPlatform(t *testing.T) {
	w := newWorld(t)
	parts := []swarm.Digest{w.register("a", "amd64"), w.register("b", "arm64")}
	image, err := w.Join(t.Context(), repository, parts)
	w.must(err)
	if !slices.Equal(image.Facts.Platforms, []string{"linux/amd64", "linux/arm64"}) || image.Facts.StopSignal != "SIGQUIT" {
		t.Errorf("facts: %+v", image.Facts)
	}
	var index ocispec.Index
	w.must(json.Unmarshal(w.disks[image.Nodes[0]][image.Manifest], &index))
	if got := index.Manifests[1]; swarm.Digest(got.Digest) != parts[1] || got.Platform.Architecture != "arm64" || got.MediaType != ocispec.MediaTypeImageManifest {
		t.Errorf("second entry: %+v", got)
	}
	if _, found := w.Store.View().PushedImage(repository + "@" + string(image.Manifest)); found {
		t.Error("a Compose file can name a built image")
	}
}

func TestImageIsReleasedAfterItsLastRevision(t *testing.T) {
	w := newWorld(t)
	built, pushed := w.register("a", "amd64"), w.register("a", "arm64", repository+":1")
	revisions := []swarm.Digest{built, pushed}
	w.Revisions = func(swarm.StackRecord) []swarm.Digest { return revisions }
	w.Content = func(_ context.Context, content swarm.Digest) (*swarm.Stack, error) {
		return &swarm.Stack{Services: []swarm.Service{{Name: "web", Task: swarm.TaskSpec{Image: repository, Manifest: content}}}}, nil
	}
	leader := &term{Controller: w.Controller}
	after := func(d time.Duration, want int) {
		t.Helper()
		w.propose(store.Command{At: w.Store.Now().Add(d), AcceptStacks: &store.AcceptStacks{
			Stacks: []store.AcceptStack{{Name: "shop", Head: swarm.Rendered{Revision: "main@sha1:1", Content: "other"}}},
		}})
		w.must(leader.retain(t.Context()))
		if got := len(w.Store.View().ClusterImages()); got != want {
			t.Fatalf("%d images after another %s, want %d", got, d, want)
		}
	}
	after(0, 2)
	after(2*pushedRetention, 2)
	if err := w.Untag(t.Context(), repository+":1"); !errors.Is(err, ErrInUse) {
		t.Errorf("removing an image of an old revision: %v", err)
	}
	revisions = nil
	after(0, 2)
	after(builtRetention/2, 2)
	after(builtRetention, 1)
	after(pushedRetention, 0)
}

func TestBackupReadsTheOtherCopyOfACorruptBlob(t *testing.T) {
	w := newWorld(t)
	manifest := w.register("a", "amd64", repository+":1")
	w.must(w.Replicate(t.Context(), manifest, "b"))
	for want, node := range []swarm.NodeID{"a", "b"} {
		w.disks[node][manifest] = []byte("corrupt")
		missing, _ := w.Export(t.Context(), func(_ swarm.ImageBlob, write func(io.Writer) error) error { return write(io.Discard) })
		if len(missing) != want {
			t.Errorf("with %d corrupt copies, %v is missing", want+1, missing)
		}
	}
}
