package runtime

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// maxProbedEntries bounds the search for a written file, which is repeated with each measurement.
	maxProbedEntries = 2000
	// setAsideFile marks a task's directory whose written files have been set aside.
	setAsideFile = "written-aside"
)

// eachWritten calls visit with the files that a container has written into an overlay, until it returns false.
func (r *Runtime) eachWritten(layer string, limit int, visit func(name string) bool) error {
	trees, err := readTrees(layer)
	if err != nil {
		return err
	}
	upper, err := os.OpenRoot(filepath.Join(layer, "upper"))
	if err != nil {
		return err
	}
	defer upper.Close()
	r.trees.Written(upper, trees, limit)(visit)
	return nil
}

// writtenFile returns swarm.Usage.Modified.
func (r *Runtime) writtenFile(cid string) (found string) {
	layers, _ := os.ReadDir(r.layersDir(cid)) // most tasks have none
	for i := 0; i < len(layers) && found == ""; i++ {
		_ = r.eachWritten(filepath.Join(r.layersDir(cid), layers[i].Name()), maxProbedEntries, func(name string) bool { // it may just have been removed
			found = name
			return false
		})
	}
	return found
}

// SetAsideWritten makes a set-aside copy of a volume from the files that a container, which has ended, wrote
// into its mounted directories. They have the paths that they had in the container. It returns the copy's
// directory, or "" if nothing was written or the copy was made before.
func (r *Runtime) SetAsideWritten(id swarm.TaskID, files []swarm.File, volume swarm.VolumeID) (string, error) {
	cid := containerID(id)
	marker := filepath.Join(r.dir(cid), setAsideFile)
	if !pathExists(r.layersDir(cid)) || pathExists(marker) {
		return "", nil
	}
	scratch, err := r.ScratchDir()
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(scratch)
	staged := filepath.Join(scratch, "copy")
	for _, dir := range files {
		if dir.Kind != swarm.FileDirectory || !dir.Writable {
			continue
		}
		layer, _ := r.overlayOf(cid, dir)
		var failed error
		err := r.eachWritten(layer, math.MaxInt, func(name string) bool {
			failed = linkOrCopy(filepath.Join(layer, "upper", name), filepath.Join(staged, dataDir, dir.Target, name))
			return failed == nil
		})
		if err = errors.Join(err, failed); err != nil {
			return "", fmt.Errorf("keep the files in %s: %w", dir.Target, err)
		}
	}
	if !pathExists(staged) {
		return "", nil
	}
	_, aside, err := asidePaths(volume, asideName(retiredPrefix))
	if err != nil {
		return "", err
	}
	aside = filepath.Join(r.config.Dir, "volumes", aside)
	if err := errors.Join(os.MkdirAll(filepath.Dir(aside), 0o700), os.Rename(staged, aside)); err != nil {
		return "", err
	}
	return filepath.Join(aside, dataDir), writeRecord(marker, nil)
}

// linkOrCopy leaves the source in place, because a volume that replaces the mount inherits its files.
func linkOrCopy(from, to string) error {
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil || os.Link(from, to) == nil {
		return err
	}
	source, err := os.Open(from) // volumes are on another file system
	if err != nil {
		return err
	}
	defer source.Close()
	info, err := source.Stat()
	if err != nil {
		return err
	}
	target, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, info.Mode().Perm())
	if err != nil {
		return err
	}
	_, err = io.Copy(target, source)
	owner := info.Sys().(*syscall.Stat_t)
	return errors.Join(err, target.Chown(int(owner.Uid), int(owner.Gid)), target.Close(), os.Chtimes(to, info.ModTime(), info.ModTime()))
}

// reportRank puts seeds and then written files last among set-aside copies. Each deployment may add some, and
// they must not push the copies of volumes out of a report.
func reportRank(c swarm.AsideCopy) int {
	if strings.HasSuffix(string(c.Volume), hostdir.WrittenSuffix) {
		return 2
	}
	if c.Reason == swarm.AsideSeed {
		return 1
	}
	return 0
}
