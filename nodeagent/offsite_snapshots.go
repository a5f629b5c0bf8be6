package nodeagent

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/internal/restic"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/nodeagent/archive"
	"github.com/gitswarm/gitswarm/swarm"
)

// pingInterval is the time between checks of the target while restic runs.
const pingInterval = 15 * time.Second

// runRestic performs an operation on a volume's restic repository. restic retries a failed request
// for 15 minutes, during which a service may be stopped, so it is interrupted once the target has
// failed two checks in a row.
func (c *offsiteCall) runRestic(ctx context.Context) error {
	if err := restic.CheckInstalled(ctx); err != nil {
		return err
	}
	if err := c.target.Ping(ctx); err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	watching, stop := context.WithCancel(ctx)
	group.Go(func() error {
		defer stop()
		return c.resticTask(ctx)
	})
	group.Go(func() error {
		for failed := false; sleep.For(watching, pingInterval) == nil; {
			err := c.target.Ping(watching)
			if failed && offsite.IsStorageError(err) {
				return err
			}
			failed = err != nil
		}
		return nil
	})
	return group.Wait()
}

func (c *offsiteCall) resticTask(ctx context.Context) error {
	volumes := c.agent.runtime
	backup := c.request.Backup
	repository := restic.Repository{
		URL: c.target.RepositoryURL(backup.Volume), Password: c.request.Password, Access: c.request.Access,
		Dir: filepath.Join(c.agent.config.Backups, ".restic"),
	}
	switch c.request.Task {
	case swarm.CheckTarget:
		if err := c.prepareRepository(ctx, repository); err != nil {
			return err
		}
		if err := repository.RepairIndex(ctx); !errors.Is(err, restic.ErrLocked) { // a backup needs no exclusive lock
			return err
		}
		return nil
	case swarm.CreateSnapshot:
		dir, err := volumes.UnusedVolumeDir(ctx, backup.Volume)
		if err != nil {
			return err
		}
		summary, err := repository.Backup(ctx, dir, backup.ID)
		c.response = swarm.OffsiteResponse{Size: summary.Size, Stored: summary.Added, Snapshot: summary.Snapshot}
		return err
	case swarm.RestoreSnapshot:
		return c.extract(ctx, volumes, repository, func(dir string) error { return volumes.InstallVolume(c.request.Into, dir) })
	case swarm.PackSnapshot:
		return c.packSnapshot(ctx, volumes, repository)
	case swarm.PruneSnapshots:
		if err := c.prepareRepository(ctx, repository); err != nil {
			return err
		}
		return repository.Prune(ctx, c.request.Keep)
	}
	return fmt.Errorf("unknown off-site operation %q; run `gitswarm cluster upgrade`", c.request.Task)
}

// prepareRepository creates the repository, or removes its stale locks.
func (c *offsiteCall) prepareRepository(ctx context.Context, repository restic.Repository) error {
	volume := c.request.Backup.Volume
	if err := c.target.PutRepositoryPassword(ctx, volume, repository.Password); err != nil {
		return err
	}
	if err := c.target.RepairRepository(ctx, volume); err != nil {
		return err
	}
	dir := offsite.RepositoryKey(volume)
	if _, err := c.target.Stat(ctx, dir+"/config"); errors.Is(err, fs.ErrNotExist) {
		return c.initRepository(ctx, repository, dir)
	} else if err != nil {
		return err
	}
	if locks, err := c.target.ListCurrent(ctx, dir+"/locks/"); err != nil || len(locks) == 0 {
		return err
	}
	return repository.Unlock(ctx)
}

// initRepository creates a repository. An interrupted attempt leaves a key without a config, which
// would make restic refuse all later ones.
func (c *offsiteCall) initRepository(ctx context.Context, repository restic.Repository, dir string) error {
	index, err := c.target.ListCurrent(ctx, dir+"/index/")
	if err != nil {
		return err
	}
	if len(index) > 0 {
		return fmt.Errorf("the restic repository %s has lost its config object; restore that object, or delete the rest of the repository", repository.URL)
	}
	keys, err := c.target.ListCurrent(ctx, dir+"/keys/")
	for _, key := range keys {
		err = errors.Join(err, c.target.Delete(ctx, key.Key))
	}
	if err != nil {
		return err
	}
	return repository.Init(ctx)
}

// extract restores the snapshot into a temporary directory and passes that to use.
func (c *offsiteCall) extract(ctx context.Context, volumes volumeStore, repository restic.Repository, use func(dir string) error) error {
	scratch, err := volumes.ScratchDir()
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	dir, err := restoreSnapshot(ctx, c.target, repository, c.request.Backup, scratch)
	if err != nil {
		return err
	}
	return use(dir)
}

// restoreSnapshot extracts an incremental backup into the empty directory parent. restic sees only
// the bucket's current objects, so after a failure it gets the earlier versions too. If the snapshot
// is at fault, the error is a restic.ErrDamaged.
func restoreSnapshot(ctx context.Context, target *offsite.Target, repository restic.Repository, backup swarm.Backup, parent string) (string, error) {
	snapshot := backup.Offsite.Snapshot
	dir, failure := repository.Restore(ctx, snapshot, parent)
	if failure == nil || ctx.Err() != nil {
		return dir, failure
	}
	files, err := target.OpenRepository(ctx, backup.Volume, snapshot)
	if err != nil {
		return "", err
	}
	if files.HasEarlierVersions() {
		if err := errors.Join(os.RemoveAll(parent), os.Mkdir(parent, 0o700)); err != nil {
			return "", err
		}
		if dir, failure = repository.RestoreFrom(ctx, files, snapshot, parent); failure == nil || offsite.IsStorageError(failure) {
			return dir, failure
		}
	}
	return "", cmp.Or(repository.Verify(ctx, files, snapshot), failure)
}

// packSnapshot sends a snapshot as an archive. It goes through the disk, because the archives that
// `restic dump` writes lack hard links, holes and most extended attributes.
func (c *offsiteCall) packSnapshot(ctx context.Context, volumes volumeStore, repository restic.Repository) error {
	backup := c.request.Backup
	if _, free, err := volumes.MeasureVolume(ctx, backup.Volume); err == nil && free < backup.Size {
		return fmt.Errorf("unpacking the incremental backup needs %s of disk space, but only %s are free; free up space on the node, or read the repository in the bucket with restic",
			bytesize.Text(backup.Size), bytesize.Text(free))
	}
	send := func(frame swarm.VolumeFrame) error { return c.up.Send(&wire.UpFrame{Volume: &frame}) }
	return c.extract(ctx, volumes, repository, func(dir string) error {
		buffered := bufio.NewWriterSize(&frameWriter{send: send}, wire.ChunkSize)
		sum, err := archive.Pack(ctx, dir, buffered, nil)
		if err != nil {
			return err
		}
		c.response.Tree = sum.Digest
		return buffered.Flush()
	})
}
