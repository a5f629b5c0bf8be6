package runtime

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// shop runs containers that mount ./uploads and ./db.json.
type shop struct {
	*testing.T
	r     *Runtime
	stack swarm.StackName
}

func newShop(t *testing.T) shop {
	s := shop{t, shared.open(t), named(t, "web").Service.Stack()}
	t.Cleanup(func() { dropVolumes(t, s.stack, "uploads", "db.json") })
	return s
}

func contentOf(content string) swarm.Digest {
	return swarm.Digest(fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(content))))
}

// directory returns a revision of ./uploads.
func (s shop) directory(revision string) swarm.File {
	file := swarm.File{Kind: swarm.FileDirectory, Name: "uploads", Target: "/uploads", Content: contentOf("tree " + revision), Writable: true}
	tree := s.r.trees.Path(file.Content)
	if out, err := exec.Command("sh", "-ec", "mkdir -p $0; cd $0; touch ../parts; echo $1 >logo; echo ciphertext >key", tree, revision).CombinedOutput(); err != nil {
		s.Fatalf("%v: %s", err, out)
	}
	return file
}

func (s shop) mounts() []swarm.Mount {
	return []swarm.Mount{
		{Kind: swarm.MountVolume, Source: string(s.stack) + "/uploads", Target: "/uploads", Repository: true},
		{Kind: swarm.MountVolume, Source: string(s.stack) + "/db.json", Subpath: "db.json", Target: "/db.json", Repository: true},
	}
}

func (s shop) container(revision string) Container {
	c := named(s.T, "web")
	c.Spec = shell(s.T, "trap : HUP; while :; do sleep 1; done")
	c.Spec.Mounts = s.mounts()
	c.Spec.Files = []swarm.File{
		s.directory(revision),
		{Kind: swarm.FileRepo, Name: "db.json", Target: "/db.json", Content: contentOf("empty\n"), Writable: true},
		{Kind: swarm.FileRepo, Name: "uploads/key", Target: "/uploads/key", Content: "sealed", Writable: true},
		{Kind: swarm.FileConfig, Target: "/uploads/config", Content: "sealed"},
	}
	c.Files = map[swarm.Digest][]byte{contentOf("empty\n"): []byte("empty\n"), "sealed": []byte("plaintext\n")}
	return c
}

func (s shop) start(revision string) Container {
	s.Helper()
	c := s.container(revision)
	start(s.T, c)
	return c
}

func (s shop) sees(c Container, files, want string) {
	s.Helper()
	if got := strings.Join(strings.Fields(inside(s.T, c.ID, "cd /uploads; cat "+files+" 2>&1; true")), " "); got != want {
		s.Errorf("%s has %q, want %q", files, got, want)
	}
}

func (s shop) reports(c Container, want swarm.Writes) {
	s.Helper()
	want.Examined = true
	if got, err := s.r.ExamineVolumes(s.Context(), c.ID, s.mounts(), c.Spec.Files); err != nil || got != want {
		s.Errorf("the writes are %+v (%v), want %+v", got, err, want)
	}
}

func (s shop) remove(c Container) {
	s.Helper()
	if err := s.r.Remove(s.Context(), c.ID); err != nil {
		s.Fatal(err)
	}
}

func TestUnwrittenPathsKeepTheirRevisionsAndLeaveNothing(t *testing.T) {
	s := newShop(t)
	old, next := s.start("1"), s.start("2")
	inside(t, old.ID, "mkdir /uploads/__pycache__; echo code >/uploads/__pycache__/m.pyc; chmod 777 /uploads")
	s.sees(old, "logo", "1")
	s.sees(next, "logo", "2")
	if err := s.r.Reload(t.Context(), next.ID, []swarm.File{s.directory("3")}, nil, "HUP"); err != nil {
		t.Fatal(err)
	}
	s.sees(old, "logo", "1")
	s.sees(next, "logo key config", "3 plaintext plaintext")
	s.reports(old, swarm.Writes{})
	s.reports(next, swarm.Writes{})
	s.remove(old)
	s.remove(next)
	gone(t, filepath.Join(s.r.config.Dir, "volumes", string(s.stack)))
	gone(t, filepath.Dir(s.r.checkoutsOf(swarm.NewVolumeID(s.stack, "uploads"))))
}

func TestWrittenPathsAreSharedAndGetChangesFromGit(t *testing.T) {
	s := newShop(t)
	first, replica := s.start("1"), s.start("1")
	s.reports(first, swarm.Writes{})
	for len(s.r.FirstWrites()) > 0 {
		<-s.r.FirstWrites()
	}
	inside(t, first.ID, "echo row >>/db.json")
	<-s.r.FirstWrites()
	s.reports(first, swarm.Writes{Written: 2})
	inside(t, first.ID, "echo invoice >/uploads/invoice")
	s.reports(replica, swarm.Writes{Written: 3})
	s.sees(replica, "invoice /db.json", "invoice empty row")

	next := s.start("2")
	s.sees(next, "logo invoice /db.json key", "2 invoice empty row plaintext")
	s.remove(next) // the update is rolled back
	s.sees(first, "logo invoice key", "1 invoice plaintext")
	if out, _ := exec.Command("grep", "-rl", "plaintext", filepath.Join(s.r.config.Dir, "volumes"), s.r.dir(containerID(first.ID))).Output(); len(out) > 0 {
		t.Errorf("a decrypted file is on the disk: %s", out)
	}

	s.remove(first)
	s.remove(replica)
	last := named(t, "web") // git has lost its last file
	last.Spec = shell(t, "exec sleep 1000")
	last.Spec.Mounts = []swarm.Mount{{Kind: swarm.MountVolume, Source: "uploads", Target: "/uploads"}}
	start(t, last)
	s.sees(last, "*", "invoice")
}

func TestAFirstWriteDuringAnUpdateIsKept(t *testing.T) {
	s := newShop(t)
	old, overlapping, prepared := s.start("1"), s.start("2"), s.container("2")
	if err := s.r.Create(t.Context(), prepared); err != nil {
		t.Fatal(err)
	}
	inside(t, old.ID, "echo a >/uploads/a")
	s.reports(old, swarm.Writes{Written: 1})
	s.reports(overlapping, swarm.Writes{Separate: true})
	inside(t, overlapping.ID, "echo b >/uploads/b")
	s.remove(old)
	if _, err := s.r.Start(t.Context(), prepared.ID); err != nil {
		t.Fatal(err)
	}
	s.sees(prepared, "logo a", "2 a")
	s.remove(overlapping)
	s.sees(prepared, "logo a b", "2 a b")
}

func TestTheWritesOfAnEarlierReleaseAreCarriedOver(t *testing.T) {
	s := newShop(t)
	old := s.container("1")
	old.Spec.Mounts = nil
	start(t, old)
	layer, _ := s.r.overlayOf(containerID(old.ID), old.Spec.Files[0])
	if err := os.Remove(filepath.Join(layer, replaceableFile)); err != nil {
		t.Fatal(err)
	}
	s.reports(old, swarm.Writes{Predates: true})
	inside(t, old.ID, "echo a >/uploads/a; echo gone >/uploads/gone; echo row >>/db.json")
	s.reports(old, swarm.Writes{Predates: true, Separate: true, Written: 3})
	inside(t, old.ID, "echo b >/uploads/b; rm /uploads/gone; echo last >>/db.json")

	next := s.container("2")
	if err := s.r.Create(t.Context(), next); err != nil {
		t.Fatal(err)
	}
	inside(t, old.ID, "echo stopping >>/db.json")
	if err := s.r.Stop(t.Context(), old.ID, "KILL", time.Second); err != nil {
		t.Fatal(err)
	}
	if _, err := s.r.Start(t.Context(), next.ID); err != nil {
		t.Fatal(err)
	}
	s.sees(next, "[abgl]* /db.json", "a b 2 empty row last stopping")
	inside(t, next.ID, "rm /uploads/a")
	s.remove(old)
	s.sees(next, "[ab]*", "b")
}
