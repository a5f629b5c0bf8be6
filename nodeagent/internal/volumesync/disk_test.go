//go:build data

package volumesync

import (
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/swarm"
)

// See ioctl_xfs_goingdown(2). ext4 implements the same call.
const (
	ioctlShutdown      = 0x8004587d
	shutdownNoLogFlush = 2
)

// A loopDisk is a real file system that can lose its power.
type loopDisk struct {
	t          *testing.T
	image, dir string
}

func newLoopDisk(t *testing.T, fileSystem string) loopDisk {
	d := loopDisk{t, filepath.Join(t.TempDir(), "image"), t.TempDir()}
	d.run("truncate", "-s", "400M", d.image)
	d.run("mkfs."+fileSystem, "-q", d.image)
	d.run("mount", "-o", "loop", d.image, d.dir)
	t.Cleanup(func() { d.run("umount", d.dir) })
	return d
}

func (d loopDisk) run(name string, args ...string) {
	if text, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		d.t.Fatalf("%s: %v: %s", name, err, text)
	}
}

// cutPower drops everything that is not on the disk yet.
func (d loopDisk) cutPower() error {
	dir, err := os.Open(d.dir)
	if err != nil {
		return err
	}
	defer dir.Close()
	return unix.IoctlSetPointerInt(int(dir.Fd()), ioctlShutdown, shutdownNoLogFlush)
}

func (d loopDisk) reboot() {
	d.run("umount", d.dir)
	d.run("mount", "-o", "loop", d.image, d.dir)
}

func TestACopySurvivesPowerFailures(t *testing.T) {
	privileges.Require(t, privileges.Namespaces)
	// A mount namespace that another process creates would copy the mounts, and keep the failed file
	// system alive across a reboot.
	if variable := "IN_OWN_MOUNT_NAMESPACE"; os.Getenv(variable) == "" {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env, child.SysProcAttr = append(os.Environ(), variable+"=1"), &unix.SysProcAttr{Unshareflags: unix.CLONE_NEWNS}
		if output, err := child.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, output)
		}
		return
	}
	for _, fileSystem := range []string{"ext4", "xfs"} {
		t.Run(fileSystem, func(t *testing.T) {
			from, to := newLoopDisk(t, fileSystem), newLoopDisk(t, fileSystem)
			p := newPair(t, from.dir, to.dir, data, "_/shared")
			p.from.disk, p.to.disk = realDisk, realDisk
			states := make(map[time.Time]string)
			states[p.clock.Add(time.Minute)] = p.describeAll(p.from.path)
			began := time.Now()
			result := p.sync(swarm.SyncConsistent)
			if result.Snapshot != (fileSystem == "xfs") {
				t.Errorf("snapshot: %t", result.Snapshot)
			}
			must(t, errors.Join(writeAt(p.file("f"), 0, []byte{1}), writeAt(p.file("f"), 1<<20, []byte{1}), p.from.flush()))
			file, err := os.Open(p.file("f"))
			must(t, err)
			if extents := countExtents(file); extents != 2 || file.Close() != nil {
				t.Fatalf("a file with a hole has %d extents", extents)
			}
			confirmed, window := result.Taken, time.Since(began)

			r := rand.New(rand.NewPCG(rand.Uint64(), 0))
			for range 60 {
				for range 30 {
					mutate(p.from.path(p.volumes[r.IntN(2)]), r)
				}
				must(t, p.from.flush())
				victim, cut := []loopDisk{from, to, to}[r.IntN(3)], make(chan error)
				states[p.clock.Add(time.Minute)] = p.describeAll(p.from.path)
				time.AfterFunc(rand.N(window), func() { cut <- victim.cutPower() })
				if result, err, _ := p.trySync(swarm.SyncConsistent); err == nil { // keep about a third successful
					confirmed, window = result.Taken, window*5/6
				} else {
					window = window * 11 / 10
				}
				must(t, <-cut)
				victim.reboot()
				p.from.restart(t)
				p.to.restart(t)
				p.checkCopies(confirmed, states)
			}
			p.sync(swarm.SyncConsistent)
		})
	}
}
