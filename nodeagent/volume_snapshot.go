package nodeagent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/nodeagent/archive"
	"github.com/gitswarm/gitswarm/nodeagent/internal/volumesync"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxSnapshotPause limits how long containers are frozen for a backup. It is shorter than the limit of a standby
// copy, because the user did not request this pause.
const maxSnapshotPause = 3 * time.Second

// packLive writes an archive of a volume as it was at one instant, without stopping its containers.
func (a *Agent) packLive(ctx context.Context, volume swarm.VolumeID, to io.Writer) (swarm.Digest, error) {
	if a.runtime.copies == nil {
		return "", errUnsupported
	}
	if err := a.checkVolume(volume); err != nil { // other files must not pass for a backup
		return "", err
	}
	scratch, err := a.runtime.ScratchDir()
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(scratch)
	source := a.syncSource(swarm.VolumeSync{Volumes: []swarm.VolumeID{volume}, MaxPause: maxSnapshotPause})
	dir, err := volumesync.Snapshot(ctx, scratch, a.runtime.copies, volume, source.WhileFrozen)
	if errors.Is(err, runtime.ErrPauseTooLong) {
		return "", fmt.Errorf("its files change too quickly to be copied in a pause of %s; set command: or schedule: in x-gitswarm.backup", maxSnapshotPause)
	} else if err != nil {
		return "", fmt.Errorf("take a snapshot: %w", err)
	}
	name := "."
	if hostdir.IsVolume(volume) {
		name = runtime.DataDir
	}
	sum, err := archive.PackAs(ctx, dir, name, to, nil)
	return sum.Digest, err
}

// hasFiles reports whether a volume has anything but directories and the node's own files about it.
func (a *Agent) hasFiles(volume swarm.VolumeID) (found bool, err error) {
	if a.runtime.copies == nil {
		return false, nil
	}
	root, err := a.runtime.copies.VolumePath(volume)
	if err != nil {
		return false, err
	}
	err = filepath.WalkDir(root, func(name string, entry fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist): // the volume is in use
			return nil
		case err == nil && entry.Type().IsRegular() && (filepath.Dir(name) != root || hostdir.IsVolume(volume)):
			found = true
			return fs.SkipAll
		}
		return err
	})
	return found, err
}
