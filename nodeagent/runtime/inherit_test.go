package runtime

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/gitswarm/gitswarm/swarm"
)

// writer is a service whose first container wrote into its own layer.
type writer struct {
	*testing.T
	image  string
	digest swarm.Digest
	stack  swarm.StackName
}

func newWriter(t *testing.T) writer {
	shared.open(t)
	image, digest := push(t, "writer:v1", v1.Config{Env: []string{"PATH=/bin"}}, entry{path: "store/", mode: 0o700, uid: 7})
	if err := shared.runtime.Pull(t.Context(), image, digest, nil); err != nil {
		t.Fatal(err)
	}
	w := writer{t, image, digest, named(t, "db").Service.Stack()}
	t.Cleanup(func() { dropVolumes(t, w.stack, "data") })
	return w
}

// next is a container of the service that runs a script, with mounts.
func (w writer) next(spec swarm.Digest, script string, mounts ...swarm.Mount) Container {
	c := named(w.T, "db")
	c.SpecDigest = spec
	c.Spec = swarm.TaskSpec{Image: w.image, Manifest: w.digest, Command: []string{"/bin/sh", "-c", script}, Mounts: mounts}
	return c
}

const oldSpec, newSpec swarm.Digest = "sha256:0a", "sha256:0b"

func TestAVolumeBeginsWithWhatTheServiceHadWrittenIntoItsContainer(t *testing.T) {
	w := newWriter(t)
	old := w.next(oldSpec, `cd /store; mkdir sub; echo row > sub/rows; chown 7:8 sub/rows; chmod 640 sub/rows; ln sub/rows same; ln -s sub/rows link
		dd if=/dev/zero of=holes bs=1 count=1 seek=64M 2>/dev/null; trap exit TERM; echo ready; while :; do sleep 0.1; done`)
	old.Spec.Files = []swarm.File{{Kind: swarm.FileRepo, Name: "data/.gitkeep", Target: "/store/.gitkeep", Content: "sha256:00"}}
	old.Files = map[swarm.Digest][]byte{"sha256:00": nil}
	start(t, old)
	if err := eventually(func() error {
		_, err := os.Stat("/dev/null")
		if err == nil && !strings.Contains(logOf(t, old.ID), "ready") {
			return os.ErrNotExist
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}

	// The new one is prepared while the old one still writes.
	volume := swarm.Mount{Kind: swarm.MountVolume, Source: "data", Target: "/store"}
	next := w.next(newSpec, `cd /store; ls -A; cat link; stat -c '%a %u %g %h' sub/rows; stat -c '%a %u' .; [ $(stat -c %b holes) -lt 2000 ] && stat -c %s holes; echo more >> same`, volume)
	if err := shared.runtime.Create(t.Context(), next); err != nil {
		t.Fatal(err)
	}
	inside(t, old.ID, "echo last >> /store/sub/rows")
	if err := shared.runtime.Stop(t.Context(), old.ID, "TERM", 5*time.Second); err != nil {
		t.Fatal(err)
	}
	ended(t, old.ID)
	if _, err := shared.runtime.Start(t.Context(), next.ID); err != nil {
		t.Fatal(err)
	}
	ended(t, next.ID)
	want(t, logOf(t, next.ID), "holes", "link", "same", "sub", "row", "last", "640 7 8 2", "700 7", "67108865")

	// Whoever comes later finds what is in the volume, the old content as well.
	later := w.next(newSpec, "cat /store/same", volume)
	start(t, later)
	ended(t, later.ID)
	want(t, logOf(t, later.ID), "row", "last", "more")
	back := w.next(oldSpec, "cat /store/same")
	start(t, back)
	ended(t, back.ID)
	want(t, logOf(t, back.ID), "row", "last", "more")
}

// TestFoldersThatWereMadeInAVolumeAreNoData: another service may mount it first.
func TestFoldersThatWereMadeInAVolumeAreNoData(t *testing.T) {
	w := newWriter(t)
	old := w.next(oldSpec, "echo row > /store/rows; chown 7 /store/rows")
	start(t, old)
	ended(t, old.ID)

	volume := swarm.Mount{Kind: swarm.MountVolume, Source: "data", Target: "/store", Folders: []string{"cache/views"}}
	reader := named(t, "web")
	reader.Spec = shell(t, "ls -R /store")
	reader.Spec.Mounts = []swarm.Mount{volume}
	start(t, reader)
	ended(t, reader.ID)
	want(t, logOf(t, reader.ID), "/store:", "cache", "", "/store/cache:", "views", "", "/store/cache/views:")

	next := w.next(newSpec, "cd /store; cat rows; stat -c '%a %u %n' . cache cache/views", volume)
	start(t, next)
	ended(t, next.ID)
	want(t, logOf(t, next.ID), "row", "700 7 .", "700 7 cache", "700 7 cache/views")
}

func TestAVolumeBeginsWithWhatWasInOneWithoutAName(t *testing.T) {
	w := newWriter(t)
	old := w.next(oldSpec, "echo row > /store/rows", swarm.Mount{Kind: swarm.MountVolume, Target: "/store"})
	start(t, old)
	ended(t, old.ID)
	next := w.next(newSpec, "cat /store/rows; echo more >> /store/rows", swarm.Mount{Kind: swarm.MountVolume, Source: "data", Target: "/store"})
	start(t, next)
	ended(t, next.ID)
	want(t, logOf(t, next.ID), "row")
	back := w.next(oldSpec, "cat /store/rows", swarm.Mount{Kind: swarm.MountVolume, Target: "/store"})
	start(t, back)
	ended(t, back.ID)
	want(t, logOf(t, back.ID), "row", "more")
}

func TestAVolumeBeginsWithTheDataFromBeforeItsStackWasRenamed(t *testing.T) {
	w := newWriter(t)
	old := w.next(oldSpec, "echo row > /store/rows", swarm.Mount{Kind: swarm.MountVolume, Target: "/store"})
	old.Service = swarm.NewServiceID("former-name", old.Service.Name())
	start(t, old)
	ended(t, old.ID)
	next := w.next(newSpec, "cat /store/rows", swarm.Mount{Kind: swarm.MountVolume, Source: "data", Target: "/store"})
	next.Renamed = []swarm.TaskID{"former-name/removed.1.abcdefgh", old.ID}
	start(t, next)
	ended(t, next.ID)
	want(t, logOf(t, next.ID), "row")
}

// Redis saves its first file when it stops, which is after its successor was created.
func TestAnEmptyVolumeKeepsTheOwnerThatItsServerGaveIt(t *testing.T) {
	w := newWriter(t)
	w.image, w.digest = push(t, "server:v1", v1.Config{Env: []string{"PATH=/bin"}}, entry{path: "store/", mode: 0o755})
	if err := shared.runtime.Pull(t.Context(), w.image, w.digest, nil); err != nil {
		t.Fatal(err)
	}
	volume := swarm.Mount{Kind: swarm.MountVolume, Source: "data", Target: "/store"}
	old := w.next(oldSpec, "sleep 1000", volume)
	start(t, old)
	inside(t, old.ID, "chown 999 /store")
	next := w.next(newSpec, "stat -c %u /store", volume)
	start(t, next)
	ended(t, next.ID)
	want(t, logOf(t, next.ID), "999")
}

func TestACopyThatWasCutShortBeginsAnew(t *testing.T) {
	w := newWriter(t)
	old := w.next(oldSpec, "echo row > /store/rows")
	start(t, old)
	ended(t, old.ID)

	volume := swarm.Mount{Kind: swarm.MountVolume, Source: "data", Target: "/store"}
	first := w.next(newSpec, "cat /store/rows", volume)
	if err := shared.runtime.Create(t.Context(), first); err != nil {
		t.Fatal(err)
	}
	path, err := shared.runtime.CreateVolume(swarm.NewVolumeID(w.stack, "data"))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(path, "half"), []byte("ro"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := shared.runtime.Remove(t.Context(), first.ID); err != nil { // it never started
		t.Fatal(err)
	}
	second := w.next(newSpec, "ls -A /store; cat /store/rows", volume)
	start(t, second)
	ended(t, second.ID)
	want(t, logOf(t, second.ID), "rows", "row")
}

func TestAServiceThatHadAVolumeLeavesNothingToTheNext(t *testing.T) {
	w := newWriter(t)
	t.Cleanup(func() { dropVolumes(t, w.stack, "other") })
	old := w.next(oldSpec, "echo row > /store/rows", swarm.Mount{Kind: swarm.MountVolume, Source: "other", Target: "/store"})
	start(t, old)
	ended(t, old.ID)
	next := w.next(newSpec, "ls -A /store | grep . || echo empty", swarm.Mount{Kind: swarm.MountVolume, Source: "data", Target: "/store"})
	start(t, next)
	ended(t, next.ID)
	want(t, logOf(t, next.ID), "empty")
}

func TestWhereACopyNeverEndedTheOldContentFindsItsData(t *testing.T) {
	w := newWriter(t)
	old := w.next(oldSpec, "echo row > /store/rows")
	start(t, old)
	ended(t, old.ID)

	volume := swarm.Mount{Kind: swarm.MountVolume, Source: "data", Target: "/store"}
	for range 2 {
		next := w.next(newSpec, "echo new > /store/rows", volume)
		if err := shared.runtime.Create(t.Context(), next); err != nil {
			t.Fatal(err)
		}
		off, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := shared.runtime.Start(off, next.ID); err == nil {
			t.Fatal("it runs without the data")
		}
	}
	back := w.next(oldSpec, "cat /store/rows")
	start(t, back)
	ended(t, back.ID)
	want(t, logOf(t, back.ID), "row")
}

func TestWhatOthersWriteInAVolumeStaysWhenDataIsCopiedThere(t *testing.T) {
	w := newWriter(t)
	old := w.next(oldSpec, "mkdir /store/sub; echo row > /store/sub/rows; echo old > /store/same")
	start(t, old)
	ended(t, old.ID)

	volume := swarm.Mount{Kind: swarm.MountVolume, Source: "data", Target: "/store"}
	next := w.next(newSpec, "cat /store/sub/rows /store/sub/page /store/same", volume)
	if err := shared.runtime.Create(t.Context(), next); err != nil {
		t.Fatal(err)
	}
	other := w.next(newSpec, "mkdir /store/sub; echo page > /store/sub/page; sleep 0.1; echo newer > /store/same", volume)
	other.Service = swarm.NewServiceID(w.stack, "web")
	start(t, other)
	ended(t, other.ID)
	if _, err := shared.runtime.Start(t.Context(), next.ID); err != nil {
		t.Fatal(err)
	}
	ended(t, next.ID)
	want(t, logOf(t, next.ID), "row", "page", "newer")
}

func TestWhoHadAnEmptyVolumeBeforeKeepsWhatItWrites(t *testing.T) {
	w := newWriter(t)
	old := w.next(oldSpec, "echo row > /store/rows")
	start(t, old)
	ended(t, old.ID)

	volume := swarm.Mount{Kind: swarm.MountVolume, Source: "data", Target: "/store"}
	other := w.next(newSpec, "trap exit TERM; while :; do sleep 0.1; done", volume)
	other.Service = swarm.NewServiceID(w.stack, "web")
	start(t, other)
	next := w.next(newSpec, "cat /store/rows /store/page", volume)
	if err := shared.runtime.Create(t.Context(), next); err != nil {
		t.Fatal(err)
	}
	inside(t, other.ID, "echo page > /store/page")
	if _, err := shared.runtime.Start(t.Context(), next.ID); err != nil {
		t.Fatal(err)
	}
	ended(t, next.ID)
	want(t, logOf(t, next.ID), "row", "page")
}

func TestANewReplicaWaitsForNoOthersData(t *testing.T) {
	w := newWriter(t)
	first := w.next(oldSpec, "echo row > /store/rows; trap exit TERM; while :; do sleep 0.1; done")
	first.Slot = 1
	start(t, first)

	volume := swarm.Mount{Kind: swarm.MountVolume, Source: "data", Target: "/store"}
	second := w.next(newSpec, "echo page > /store/page", volume)
	second.Slot = 2
	start(t, second)
	ended(t, second.ID)

	if err := shared.runtime.Stop(t.Context(), first.ID, "TERM", 5*time.Second); err != nil {
		t.Fatal(err)
	}
	ended(t, first.ID)
	next := w.next(newSpec, "cat /store/rows /store/page", volume)
	next.Slot = 1
	start(t, next)
	ended(t, next.ID)
	want(t, logOf(t, next.ID), "row", "page")
}

func TestAContainerThatIsRemovedMeanwhileHasWrittenNothing(t *testing.T) {
	w := newWriter(t)
	last := w.next(oldSpec, "echo row > /store/rows")
	start(t, last)
	ended(t, last.ID)

	gone := Observed{ID: named(t, "db").ID, Service: last.Service, Slot: last.Slot, Started: time.Now()}
	all := shared.runtime.volumeStore
	listed := &volumeStore{paths: all.paths, client: all.client, list: func(ctx context.Context) ([]Observed, error) {
		there, err := all.list(ctx)
		return append(there, gone), err
	}}
	former, err := listed.former(t.Context(), gone.ID+"x", last.Service, last.Slot, "/store", false)
	if err != nil || former == nil || former.ID != last.ID {
		t.Errorf("found %v, %v; want what %s wrote", former, err, last.ID)
	}
}
