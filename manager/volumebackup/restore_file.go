package volumebackup

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// This file restores a downloaded backup. All of the file is on the target node before a service stops: an
// archive as the staged copy, and a dump as a backup file that has the restore's ID and no record.

// restoreFile starts a restore, and passes request.File to it.
func (m *Controller) restoreFile(ctx context.Context, request control.RestoreRequest, by string) (swarm.Restore, error) {
	file := bufio.NewReaderSize(request.File, uploadHeadSize)
	head, err := file.Peek(uploadHeadSize)
	if err != nil && !errors.Is(err, io.EOF) {
		return swarm.Restore{}, fmt.Errorf("receive the file: %w", err)
	}
	format, err := identifyFile(head)
	if err != nil {
		return swarm.Restore{}, err
	}
	reader, writer := io.Pipe()
	chosen := make(chan loader, 1)
	r, err := m.beginPlanned(ctx, by, func(ctx context.Context, t *term) (restoreJob, error) {
		job, load, err := t.planFile(ctx, t.Store.View(), request, format)
		job.upload = reader
		chosen <- load
		return job, err
	})
	if err != nil {
		writer.CloseWithError(errors.New("the upload was interrupted"))
		return r, err
	}
	writer.CloseWithError(sendFile(writer, file, format, <-chosen)) // the restore's record reports any failure
	return r, nil
}

// sendFile writes a file in the form that its loader needs, and returns an error if it is incomplete.
func sendFile(to io.Writer, file io.Reader, format fileFormat, load loader) error {
	if load.directories != nil {
		if err := format.checkReplicas(io.TeeReader(file, to), load.directories); err != nil {
			return err
		}
	}
	if load.decoded {
		plain, err := format.decode(file)
		if err != nil {
			return fmt.Errorf("decompress the file: %w", err)
		}
		defer plain.Close()
		file = plain
	}
	tail := lastLine{limit: dbdump.TailSize}
	switch _, err := io.Copy(io.MultiWriter(to, &tail), file); {
	case err != nil:
		return incomplete(err)
	case (load.decoded || format.compressor == "") && dbdump.Truncated(format.head, tail.tail):
		return errors.New("the dump is truncated; download it again")
	}
	return nil
}

func incomplete(cause error) error {
	return fmt.Errorf("the upload was interrupted, or the file is truncated or corrupt: %w", cause)
}

// planFile is planFrom for a file that identifyFile has described.
func (t *term) planFile(ctx context.Context, view *store.View, request control.RestoreRequest, format fileFormat) (job restoreJob, load loader, err error) {
	file := format.backup
	file.Volume = request.Volume
	s, err := t.restoreTarget(ctx, view, request.Volume, file)
	if err != nil {
		return job, load, err
	}
	if load, err = format.loaderFor(s); err != nil {
		return job, load, err
	}
	file.Type, request.Copy = load.builtIn, copies.File
	list := copies.List{{Volume: file.Volume, ID: copies.File, Taken: view.Now(), Reachable: true, Backup: file}}
	if job, err = t.planFrom(ctx, view, request, list); err != nil {
		return job, load, err
	}
	l, err := t.layoutOf(ctx, view, request.Volume)
	if err != nil {
		return job, load, err
	}
	if fillsOne := !file.Files && l.directories(job.Slots) != nil; len(job.next) > 0 || fillsOne && len(job.Slots.List()) > 1 {
		return job, load, errors.New("its replicas have their own data, and a file does not say whose it has; pass --replica")
	}
	if file.Files && l.directories(job.Slots) != nil {
		load.directories = map[int][]string{}
		for _, slot := range job.Slots.List() {
			load.directories[slot] = l.directories(swarm.NewSlotSet(slot))
		}
	}
	return job, load, checkUpgraded(view, job.To)
}

// checkUploadArrived returns an error if a custom command has loaded a file, and the service's database
// still has no tables. The file may name another database, or the client may have ignored every error.
func (t *term) checkUploadArrived(ctx context.Context, job *restoreJob, task swarm.TaskID) error {
	find := dbdump.FindEmpty(job.database())
	if job.Staging.Copy != copies.File || job.backup.Type != "" || job.Staging.SkipVerify || find == nil {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	empty := lastLine{limit: 200}
	// A service with its own commands need not have variables that allow a login.
	if t.Nodes.Command(limited, swarm.ExecRequest{Task: task, Args: find}, nil, &empty) == nil && empty.String() != "" {
		return fmt.Errorf("the restore command succeeded, but database %s has no tables; "+
			"check that the file does not name another database, or pass --skip-verify if that is intended", empty.String())
	}
	return nil
}

// receiveUpload stores all of the job's file on its node.
func (t *term) receiveUpload(ctx context.Context, job *restoreJob) (err error) {
	if job.backup.Files {
		err = t.Nodes.UnpackVolume(ctx, job.To, job.StagedVolume(), job.upload, swarm.UploadedFiles)
		if err != nil && !errors.Is(err, errLacksReplica) {
			err = fmt.Errorf("%w; if the archive is truncated or corrupt, download it again", err)
		}
		return err
	}
	job.backup.ID, job.backup.Node = job.ID, job.To
	job.backup.Size, job.backup.Digest, err = t.Nodes.KeepBackup(ctx, job.backup, job.upload)
	return err
}

// removeUpload deletes the dump that receiveUpload or mask may have stored for a restore.
func (t *term) removeUpload(ctx context.Context, r swarm.Restore) error {
	if r.Staging.Copy != copies.File && !preparesSeed(r) {
		return nil
	}
	return t.Nodes.ServeBackup(ctx, r.To, swarm.BackupRequest{Volume: r.Volume, ID: r.ID, Task: swarm.RemoveBackup})
}
