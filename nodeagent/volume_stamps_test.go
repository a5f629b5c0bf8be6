package nodeagent

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testhook"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// newVolume is a stamped volume whose stamp the managers have not recorded yet.
type newVolume struct {
	*node
	assigned swarm.AssignedVolume
	path     string
}

// stampNewVolume creates a volume on a real disk, so soon after a node description that the next one is delayed.
func stampNewVolume(n *node) *newVolume {
	n.stop()
	disk := openVolumeDisk(n)
	n.copies = volumeDiskCopies{disk: disk}
	n.start()
	v := &newVolume{node: n, assigned: swarm.AssignedVolume{
		ID: "shop/data", Stamp: swarm.VolumeStamp{UID: "a", Generation: 1}, State: swarm.StampNew,
	}}
	for _, id := range []swarm.VolumeID{"shop/other", v.assigned.ID} {
		data, err := disk.CreateVolume(id)
		if err != nil {
			n.t.Fatal(err)
		}
		v.path = filepath.Dir(data)
		v.assign(swarm.Assignment{})
	}
	if _, found := n.manager.latest().said().described.Volumes.Find(v.assigned.ID); found {
		n.t.Fatal("the stamp was reported without delay")
	}
	return v
}

func (v *newVolume) assign(a swarm.Assignment) {
	a.Stamps = []swarm.AssignedVolume{v.assigned}
	v.manager.assign(a)
}

func (v *newVolume) startTask() {
	mounts := []swarm.Mount{{Kind: swarm.MountVolume, Source: "data", Target: "/data"}}
	v.assign(one(web, v.manager.spec(swarm.TaskSpec{Mounts: mounts}), swarm.DesiredRun))
}

func (v *newVolume) remove(name string) {
	if err := os.RemoveAll(filepath.Join(v.path, name)); err != nil {
		v.t.Fatal(err)
	}
}

func (v *newVolume) nextReport() (swarm.VolumeCopy, bool) {
	time.Sleep(describeSpacing)
	synctest.Wait()
	return v.manager.latest().said().described.Volumes.Find(v.assigned.ID)
}

func TestVolumeLostBeforeItsStampIsRecordedDoesNotStartEmpty(t *testing.T) {
	for fault, lost := range map[swarm.VolumeFault]string{swarm.VolumeMissing: ".", swarm.VolumeReplaced: "identity.json"} {
		t.Run(string(fault), func(t *testing.T) {
			bubble(t, func(n *node) {
				v := stampNewVolume(n)
				v.remove(lost)
				v.startTask()
				n.is(web, "rejected, volume shop/data "+fault.Describe())

				if disk, _ := v.nextReport(); disk.Stamp != v.assigned.Stamp {
					n.t.Errorf("reported %+v, want the stamp that was written", disk)
				}
				v.assigned.State = swarm.StampWritten
				v.assign(swarm.Assignment{})
				if got := v.assigned.Check(v.nextReport()); got != fault {
					n.t.Errorf("after the stamp was recorded, the report shows fault %q, want %q", got, fault)
				}
			})
		})
	}
}

func TestUnrecordedStampEndsWithItsVolume(t *testing.T) {
	for name, giveUp := range map[string]func(*newVolume){
		"removed":      func(v *newVolume) { v.assign(swarm.Assignment{Volumes: []swarm.VolumeID{v.assigned.ID}}) },
		"unassigned":   func(v *newVolume) { v.manager.assign(swarm.Assignment{}); time.Sleep(volumeScanInterval) },
		"new identity": func(v *newVolume) { v.assigned.Stamp.UID = "b"; v.assign(swarm.Assignment{}) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(n *node) {
				v := stampNewVolume(n)
				v.remove(".")
				giveUp(v)
				if disk, found := v.nextReport(); found {
					n.t.Errorf("still reported: %+v", disk)
				}
				v.startTask()
				n.is(web, "healthy")
			})
		})
	}
}

func TestNodeRefusesABackupOfAnUnfinishedFirstStart(t *testing.T) {
	bubble(t, func(n *node) {
		v := stampNewVolume(n)
		measure := func(stream swarm.TaskID) string {
			n.manager.send(wire.FromManager{Open: &wire.Open{
				Stream: string(stream), Backup: &swarm.BackupRequest{Volume: v.assigned.ID, Task: swarm.MeasureBackups},
			}})
			synctest.Wait()
			return n.manager.latest().state(stream)
		}
		if got := measure("before"); strings.Contains(got, "first start") {
			n.t.Errorf("without a mark: %s", got)
		}
		if err := unix.Setxattr(filepath.Join(v.path, "_data"), "user.gitswarm.first-start", []byte("{}"), 0); err != nil {
			n.t.Skip(err)
		}
		if got := measure("after"); !strings.Contains(got, "first start on volume shop/data") {
			n.t.Errorf("with a mark: %s", got)
		}
	})
}

// volumeDisk is the part of the runtime's volume store that handles stamps.
type volumeDisk interface {
	CreateVolume(swarm.VolumeID) (string, error)
	StampVolume(swarm.AssignedVolume) (swarm.VolumeCopy, bool, error)
	ReportVolumes() (swarm.VolumeReport, error)
	StandbyDir() string
	VolumePath(swarm.VolumeID) (string, error)
}

func openVolumeDisk(n *node) volumeDisk {
	open := testhook.OpenVolumeStore.(func(string, func(context.Context) ([]runtime.Observed, error)) (any, error))
	store, err := open(n.t.TempDir(), nil)
	if err != nil {
		n.t.Fatal(err)
	}
	return store.(volumeDisk)
}

// volumeDiskCopies has stamps but no standby copies.
type volumeDiskCopies struct {
	volumeCopies
	disk volumeDisk
}

func (c volumeDiskCopies) StampVolume(want swarm.AssignedVolume) (swarm.VolumeCopy, bool, error) {
	return c.disk.StampVolume(want)
}

func (c volumeDiskCopies) ReportVolumes() (swarm.VolumeReport, error) { return c.disk.ReportVolumes() }

func (volumeDiskCopies) FirstWrites() <-chan struct{} { return nil }

func (volumeDiskCopies) HiddenFile(swarm.TaskID) swarm.HiddenFile { return swarm.HiddenFile{} }

func (c volumeDiskCopies) StandbyDir() string { return c.disk.StandbyDir() }

func (c volumeDiskCopies) VolumePath(id swarm.VolumeID) (string, error) { return c.disk.VolumePath(id) }
