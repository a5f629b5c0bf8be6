package volumebackup

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/klauspost/compress/zstd"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// This file restores a downloaded backup. All of the file is on the target node before a service stops: an
// archive as the staged copy, and a dump as a backup file that has the restore's ID and no record.

const (
	uploadHeadSize  = 256 << 10 // holds the first block of a zstd stream, which has up to 128 KiB
	maxUploadWindow = 64 << 20  // limits the memory for decompressing that block
)

// restoreFile starts a restore, and passes request.File to it.
func (m *Controller) restoreFile(ctx context.Context, request control.RestoreRequest, by string) (swarm.Restore, error) {
	file := bufio.NewReaderSize(request.File, uploadHeadSize)
	head, err := file.Peek(uploadHeadSize)
	if err != nil && !errors.Is(err, io.EOF) {
		return swarm.Restore{}, fmt.Errorf("receive the file: %w", err)
	}
	backup, err := identifyFile(head)
	if err != nil {
		return swarm.Restore{}, err
	}
	reader, writer := io.Pipe()
	defer writer.CloseWithError(errors.New("the upload was interrupted")) // unless it is closed already
	r, err := m.beginPlanned(ctx, by, func(ctx context.Context, t *term) (restoreJob, error) {
		job, err := t.planFile(ctx, t.Store.View(), request, backup)
		job.upload = reader
		return job, err
	})
	if err != nil {
		return r, err
	}
	tail := lastLine{limit: dbdump.TailSize}
	if _, err := io.Copy(io.MultiWriter(writer, &tail), file); err == nil { // the restore's record reports any failure
		if dbdump.Truncated(backup.Type, tail.tail) {
			err = errors.New("the dump is truncated; download it again")
		}
		writer.CloseWithError(err)
	}
	return r, nil
}

// identifyFile describes a file by its first bytes.
func identifyFile(head []byte) (swarm.Backup, error) {
	switch {
	case len(head) == 0:
		return swarm.Backup{}, errors.New("the file is empty")
	case bytes.HasPrefix(head, []byte("age-encryption.org/")), bytes.HasPrefix(head, []byte("-----BEGIN AGE ENCRYPTED FILE-----")):
		return swarm.Backup{}, errors.New("the file is encrypted with age; decrypt it with `age -d -i KEY_FILE`, and decompress a dump with `zstd -d`, " +
			"or add its bucket with `gitswarm backup target add` and restore the backup by its ID")
	}
	return swarm.Backup{ID: copies.File, Files: isVolumeArchive(head), Type: dbdump.TypeOf(head)}, nil
}

// isVolumeArchive reports whether a file begins like a file backup: with the root, and then the data directory.
func isVolumeArchive(head []byte) bool {
	plain, err := zstd.NewReader(bytes.NewReader(head), zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxUploadWindow))
	if err != nil {
		return false
	}
	defer plain.Close()
	entries := tar.NewReader(io.LimitReader(plain, uploadHeadSize))
	for {
		entry, err := entries.Next()
		if err != nil {
			return false
		}
		if path.Clean(entry.Name) == "_data" {
			return true
		}
	}
}

// planFile is planRestore for a file that identifyFile has described.
func (t *term) planFile(ctx context.Context, view *store.View, request control.RestoreRequest, file swarm.Backup) (job restoreJob, err error) {
	file.Volume = request.Volume
	s, err := t.restoreTarget(ctx, view, request.Volume, file)
	if err != nil {
		return job, err
	}
	if file.Type, err = fileTypeFor(s, file); err != nil {
		return job, err
	}
	request.Copy = copies.File
	list := copies.List{{Volume: file.Volume, ID: copies.File, Taken: view.Now(), Reachable: true, Backup: file}}
	if job, err = t.planFrom(ctx, view, request, list); err != nil {
		return job, err
	}
	l, err := t.layoutOf(ctx, view, request.Volume)
	if err != nil {
		return job, err
	}
	if fillsOne := !file.Files && l.directories(job.Slots) != nil; len(job.next) > 0 || fillsOne && len(job.Slots.List()) > 1 {
		return job, errors.New("its replicas have their own data, and a file does not say whose it has; pass --replica")
	}
	return job, checkUpgraded(view, job.To)
}

// fileTypeFor returns the built-in command that loads a file, if any, or an error if the file is of another
// kind than the target's backups. A volume without backups takes an archive or any built-in dump.
func fileTypeFor(s target, file swarm.Backup) (swarm.DatabaseType, error) {
	is, policy := "not a backup from `gitswarm backup download`, or is truncated or compressed", s.policy
	if file.Files {
		is = "an archive of files"
	} else if file.Type != "" {
		is = fmt.Sprintf("a %s dump", file.Type)
	}
	var wanted string
	switch configured := s.spec.Backup != nil && swarm.NewVolumeID(s.service.Stack(), s.spec.Backup.Volume) == s.volume; {
	case policy.Type != "":
		if file.Type != "" && loads(policy.Type, file.Type) {
			return policy.Type, nil
		}
		wanted = fmt.Sprintf("a %s dump", policy.Type)
	case policy.Dumps():
		if file.Type == swarm.Redis { // its header is the server's, so any command may have written it
			return "", nil
		}
		if !file.Files {
			return file.Type, nil
		}
		wanted = "the output of its backup command"
	case file.Files, file.Type != "" && !configured:
		return file.Type, nil
	default:
		wanted = "an archive of files"
	}
	return "", fmt.Errorf("the file is %s, but %s needs %s; check the file and the volume, or change x-gitswarm.backup to match the file", is, s.service, wanted)
}

// receiveUpload stores all of the job's file on its node.
func (t *term) receiveUpload(ctx context.Context, job *restoreJob) (err error) {
	if job.backup.Files {
		if err = t.Nodes.UnpackVolume(ctx, job.To, job.StagedVolume(), job.upload, swarm.UploadedFiles); err != nil {
			err = fmt.Errorf("%w; if the archive is truncated or corrupt, download it again", err)
		}
		return err
	}
	job.backup.ID, job.backup.Node = job.ID, job.To
	job.backup.Size, job.backup.Digest, err = t.Nodes.KeepBackup(ctx, job.backup, job.upload)
	return err
}

// removeUpload deletes the dump that receiveUpload may have stored for a restore.
func (t *term) removeUpload(ctx context.Context, r swarm.Restore) error {
	if r.Staging.Copy != copies.File {
		return nil
	}
	return t.Nodes.ServeBackup(ctx, r.To, swarm.BackupRequest{Volume: r.Volume, ID: r.ID, Task: swarm.RemoveBackup})
}
