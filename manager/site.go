package manager

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	sitebackup "github.com/gitswarm/gitswarm/internal/site"
	"github.com/gitswarm/gitswarm/internal/site/recovery"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/internal/backuptarget"
	"github.com/gitswarm/gitswarm/manager/volumebackup"
	"github.com/gitswarm/gitswarm/swarm"
)

// siteControl serves the API for state backups and site recovery.
type siteControl struct {
	site  *sitebackup.Controller
	fence *sitebackup.Fence
}

func (m *Manager) newSiteControl() siteControl {
	targets := backuptarget.Targets{Store: m.store, Blobs: m.blobs}
	fence := &sitebackup.Fence{Store: m.store, Claim: targets.Claim}
	return siteControl{fence: fence, site: sitebackup.New(sitebackup.Config{
		Store: m.store, Log: m.log, Open: targets.OpenForWriting,
		Export: func(ctx context.Context, to io.Writer, key string, now time.Time) (int, error) {
			return m.writeBackup(ctx, to, key, now, nil)
		},
		KeepBackup: m.keepBackup, Images: m.images, Image: m.recoveryImage, Content: m.content, Restore: m.restoreLostVolume,
		Import: func(ctx context.Context, target string) (warning string, err error) {
			_ = fence.Check(ctx) // after the claim, the old site adds no backups
			if _, err = targets.Import(ctx, target); errors.Is(err, backuptarget.ErrUnreadable) {
				return err.Error(), nil
			}
			return "", err
		},
	})}
}

// CheckCurrent returns an error if the cluster is a rehearsal, or has been restored elsewhere. It
// must then change nothing in its repositories and on their forges.
func (c siteControl) CheckCurrent(ctx context.Context) error { return c.fence.Check(ctx) }

// keepBackup stores a file on a node.
func (m *Manager) keepBackup(ctx context.Context, file swarm.Backup, content io.ReadCloser) (int64, swarm.Digest, error) {
	backups, ok := m.config.Backups.(*volumebackup.Controller)
	if !ok {
		return 0, "", errors.New("this manager does not store backups on nodes")
	}
	return backups.Nodes.KeepBackup(ctx, file, content)
}

// restoreLostVolume starts a restore for a site recovery. The service is not started on a file
// backup for verification: there is no data to protect, the files are checked against their digest,
// and its health check may need other services that are not back yet.
func (m *Manager) restoreLostVolume(ctx context.Context, backup swarm.Backup) error {
	restores, ok := m.config.Backups.(*volumebackup.Controller)
	if !ok {
		return errors.New("this manager does not restore volumes")
	}
	request := control.RestoreRequest{Volume: backup.Volume, Backup: backup.ID, Slots: backup.Slots, OnlyIfLost: true, SkipVerify: backup.Files}
	_, err := restores.BeginRestore(ctx, request, sitebackup.By)
	if errors.Is(err, volumebackup.ErrNoNode) {
		return sitebackup.NoNodeError{Err: err}
	}
	return err
}

// BackUpState backs up the cluster's state to a backup target, or to every writable one if name is
// empty. It returns the records of the targets for which that succeeded.
func (c siteControl) BackUpState(ctx context.Context, name string) ([]swarm.StateBackup, error) {
	if err := c.CheckCurrent(ctx); err != nil {
		return nil, failure.Conflict(err.Error(), "gitswarm status")
	}
	var records []swarm.StateBackup
	var errs []error
	for _, target := range c.site.Store.View().BackupTargets() {
		if target.Name != name && (name != "" || target.ReadOnly) {
			continue
		}
		if record, err := c.site.BackUp(ctx, target.Name); err != nil {
			errs = append(errs, err)
		} else {
			records = append(records, record)
		}
	}
	switch {
	case len(records)+len(errs) > 0:
		return records, errors.Join(errs...)
	case name != "":
		return nil, failure.NotFound(fmt.Sprintf("backup target %q not found", name), "gitswarm backup target ls")
	}
	return nil, failure.Conflict("the cluster has no writable backup target", "add one with gitswarm backup target add")
}

// Recovery reports the progress of the restore of this cluster from a backup target.
func (c siteControl) Recovery(ctx context.Context) (recovery.Progress, error) {
	progress, err := c.site.Progress(ctx)
	if errors.Is(err, sitebackup.ErrNoRecovery) {
		err = failure.NotFound(err.Error(), "for restores of single volumes, run gitswarm status")
	}
	return progress, err
}
