package firststart

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/archive"
	"github.com/gitswarm/gitswarm/swarm"
)

// data is the data directory of a service.
type data struct {
	*testing.T
	dir     string
	running swarm.TaskID
}

func newData(t *testing.T) *data {
	d := &data{T: t, dir: t.TempDir()}
	if err := unix.Setxattr(d.dir, "user.test", nil, 0); errors.Is(err, unix.ENOTSUP) {
		t.Skip("the temporary directory has no extended attributes")
	}
	d.must(os.MkdirAll(filepath.Join(d.dir, "18", "docker"), 0o755)) // as an image may have it
	return d
}

func (d *data) must(err error) {
	d.Helper()
	if err != nil {
		d.Fatal(err)
	}
}

func (d *data) file() string { return filepath.Join(d.dir, "18", "docker", "PG_VERSION") }

func (d *data) write() { d.must(os.WriteFile(d.file(), nil, 0o644)) }

func (d *data) open(open func(Container) (*Start, error), task swarm.TaskID, generation uint64, pending, incomplete bool) *Start {
	d.Helper()
	start, err := open(Container{
		Task:   swarm.AssignedTask{ID: task, Service: "shop/db", Startup: swarm.Startup{DataDirs: []string{"/data"}, Generation: generation}},
		Mounts: map[string]string{"/data": d.dir}, Runs: func(id swarm.TaskID) bool { return id == d.running },
	})
	d.must(err)
	d.Cleanup(start.Close)
	if start.Pending() != pending || (start.Incomplete() != "") != incomplete {
		d.Fatalf("%s: pending %t and incomplete %q, want %t and %t", task, start.Pending(), start.Incomplete(), pending, incomplete)
	}
	return start
}

func TestFinishedFirstStartLeavesNoMark(t *testing.T) {
	d := newData(t)
	d.open(Begin, "a", 0, true, false)
	d.write()
	volume := filepath.Dir(d.dir)
	if !Unfinished(volume) {
		t.Error("a running first start counts as finished")
	}
	d.must(d.open(Resume, "a", 0, true, false).Finish())
	if Unfinished(volume) {
		t.Error("a finished first start counts as unfinished")
	}
	d.open(Begin, "b", 0, false, false)
}

func TestInterruptionIsReportedUntilALaterRestart(t *testing.T) {
	d := newData(t)
	d.open(Begin, "a", 0, true, false)
	d.write()
	d.open(Begin, "b", 1, false, true) // this restart is what cut it short
	d.open(Resume, "b", 1, false, true)
	sidecar := d.open(Begin, "c", 1, false, true)
	d.open(Begin, "d", 2, false, false)
	if sidecar.Incomplete() != "" {
		t.Error("another container still reports data that was accepted")
	}
}

func TestRebootDuringAFirstStartInterruptsIt(t *testing.T) {
	d := newData(t)
	d.open(Begin, "a", 0, true, false)
	d.write()
	d.running = "a"
	d.open(Begin, "a", 0, false, true)
}

func TestEmptiedDirectoryStartsOver(t *testing.T) {
	d := newData(t)
	d.open(Begin, "a", 0, true, false)
	d.write()
	d.open(Begin, "b", 0, false, true)
	d.must(os.Remove(d.file()))
	d.open(Begin, "c", 0, true, false)
}

func TestSecondContainerDoesNotInterruptTheFirst(t *testing.T) {
	d := newData(t)
	first := d.open(Begin, "a", 0, true, false)
	d.write()
	d.running = "a"
	d.open(Begin, "b", 0, false, false)
	d.must(first.Finish())
	d.running = ""
	d.open(Begin, "c", 0, false, false)
}

// copied returns a copy of the data, as a move or the restore of a file backup makes it.
func (d *data) copied() *data {
	d.Helper()
	var stream bytes.Buffer
	_, err := archive.Pack(d.Context(), d.dir, &stream, nil)
	d.must(err)
	other := &data{T: d.T, dir: filepath.Join(d.TempDir(), "copy")}
	d.must(archive.Unpack(d.Context(), &stream, other.dir))
	return other
}

func TestCopyIsIncompleteIfItsSourceWasAtThatTime(t *testing.T) {
	d := newData(t)
	first := d.open(Begin, "a", 0, true, false)
	d.write()
	halfway := d.copied()
	d.must(first.Finish())
	d.copied().open(Begin, "b", 0, false, false)
	halfway.open(Begin, "c", 0, false, true)
	halfway.copied().open(Begin, "d", 0, false, true)
}

func TestRestartDoesNotAcceptDataThatIsRestoredLater(t *testing.T) {
	d := newData(t)
	d.open(Begin, "a", 0, true, false)
	d.write()
	d.open(Begin, "b", 0, false, true)
	restored := d.copied()
	restored.open(Begin, "c", 1, false, true) // the service was restarted between the backup and the restore
	restored.open(Begin, "d", 2, false, false)
}
