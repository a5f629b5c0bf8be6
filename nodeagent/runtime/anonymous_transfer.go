package runtime

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/archive"
	"github.com/gitswarm/gitswarm/nodeagent/runtime/copytree"
	"github.com/gitswarm/gitswarm/swarm"
)

// A lineage moves to another node as one directory, which is synced like a volume: see swarm.LineageVolume.

// movedFile marks a lineage that another node has taken over. Its modification time records when.
const movedFile = "moved"

// ErrNoLineage means that no container has started with the anonymous volumes of a lineage. Its first
// container may have the data in its writable layer: see SaveAnonymousVolumes.
var ErrNoLineage = errors.New("the node has no anonymous volumes of the replica")

// MeasureLineage returns the disk usage of a lineage in bytes. It is zero if and only if the volumes that
// may hold data have no files.
func (v *volumeStore) MeasureLineage(ctx context.Context, id swarm.TaskID) (int64, error) {
	home := v.lineageDir(id)
	known, err := readLineage(home)
	if err != nil {
		return 0, err
	}
	if known.ID == "" {
		return 0, ErrNoLineage
	}
	for _, volume := range known.Volumes {
		if !holdsData(volume.Target) {
			continue
		}
		if found, err := treeHasFiles(filepath.Join(home, volume.Dir, dataDir)); err != nil {
			return 0, err
		} else if found {
			size, err := archive.Size(ctx, home)
			return max(size, 1), err
		}
	}
	return 0, nil
}

// holdsData reports whether an anonymous volume at a path is for data, see swarm.Service.AnonymousData.
func holdsData(target string) bool {
	service := swarm.Service{Image: swarm.ImageFacts{Volumes: []string{target}}}
	_, found := service.AnonymousData()
	return found
}

// treeHasFiles reports whether a tree has anything but directories, sockets and pipes.
func treeHasFiles(dir string) (found bool, err error) {
	err = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) { // a container has just removed it
			return nil
		}
		if found = err == nil && entry.Type()&(fs.ModeDir|fs.ModeSocket|fs.ModeNamedPipe) == 0; found {
			return fs.SkipAll
		}
		return err
	})
	return found, err
}

// checkLineageUnused returns ErrVolumeUsed if a container runs on the volumes of a lineage.
func (v *volumeStore) checkLineageUnused(ctx context.Context, id swarm.TaskID) error {
	containers, err := v.list(ctx)
	if err != nil {
		return err
	}
	for _, c := range slices.DeleteFunc(containers, func(c Observed) bool { return c.Started.IsZero() || c.State == StateExited }) {
		claim, err := readLineage(v.dir(containerID(c.ID)))
		if err != nil {
			return err
		}
		if c.ID == id || claim.ID == id {
			return fmt.Errorf("%w by %s", ErrVolumeUsed, c.ID)
		}
	}
	return nil
}

// replaceLineage makes dir the directory of a lineage. Containers that were created before must not start.
func (v *volumeStore) replaceLineage(ctx context.Context, id swarm.TaskID, dir string) error {
	home := v.lineageDir(id)
	defer v.lockVolume(home)()
	if err := v.checkLineageUnused(ctx, id); err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(home), os.RemoveAll(filepath.Join(dir, movedFile))); err != nil {
		return err
	}
	if err := moveDir(dir, home, 0o700); !errors.Is(err, unix.EXDEV) {
		return err
	}
	// The named volumes have a disk of their own. As long as dir exists, the call is repeated.
	if err := copytree.Copy(ctx, dir, home); err != nil {
		return err
	}
	unix.Sync()
	copied := dir + ".copied"
	return errors.Join(os.RemoveAll(copied), os.Rename(dir, copied), os.RemoveAll(copied))
}

// RetireLineage has PruneAnonymousVolumes delete a lineage after swarm.MovedKept, however long its tasks stay
// in the history. A container that starts with its volumes cancels that.
func (v *volumeStore) RetireLineage(ctx context.Context, id swarm.TaskID) error {
	home := v.lineageDir(id)
	defer v.lockVolume(home)()
	if err := v.checkLineageUnused(ctx, id); err != nil || !pathExists(home) {
		return err
	}
	return os.WriteFile(filepath.Join(home, movedFile), nil, 0o600)
}

// expireLineage deletes a retired lineage that is old enough, and reports whether it was retired.
func (v *volumeStore) expireLineage(home string, now time.Time) (retired bool, err error) {
	defer v.lockVolume(home)()
	mark, err := os.Lstat(filepath.Join(home, movedFile))
	switch {
	case errors.Is(err, os.ErrNotExist):
		return false, nil
	case err != nil || now.Sub(mark.ModTime()) < swarm.MovedKept:
		return true, err
	}
	return true, os.RemoveAll(home)
}
