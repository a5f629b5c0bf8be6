package volumebackup

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"

	"github.com/gitswarm/gitswarm/internal/backupkey"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// This file encrypts and decrypts the files that nodes store. The leader does both. See DESIGN.md.

// writeKey returns the key for new files. There is none while a manager could not read them.
func (m *Controller) writeKey(view *store.View) (backupkey.Key, bool) {
	cluster, _ := view.Cluster()
	key, ok := backupkey.Of(cluster)
	return key, ok && m.Store.Speaks(swarm.DefaultsLevel)
}

// store sends the output of produce to backup.Node. If that succeeds, it sets the backup's Size, Digest and
// Encrypted. It returns once produce has returned.
func (t *term) store(ctx context.Context, backup *swarm.Backup, produce func(context.Context, io.Writer) error) (nodeFailed bool, err error) {
	view := t.Store.View()
	key, encrypts := t.writeKey(view)
	sum, contents := sha256.New(), &countingWriter{}
	write := produce
	if encrypts {
		others := slices.Concat(targetRecipients(view), t.leaveSpareKeys(ctx, view, key, *backup))
		write = func(ctx context.Context, file io.Writer) error {
			return key.Encrypt(file, others, func(to io.Writer) error {
				contents.to = io.MultiWriter(sum, to)
				return produce(ctx, contents)
			})
		}
	}

	producing, stop := context.WithCancel(ctx)
	file, output := io.Pipe()
	produced := make(chan error, 1)
	go func() {
		err := write(producing, output)
		output.CloseWithError(err)
		produced <- err
	}()
	size, digest, err := t.Nodes.KeepBackup(ctx, *backup, file)
	stop()
	if sourceErr := <-produced; err != nil {
		return ctx.Err() == nil && !errors.Is(err, sourceErr), err
	}
	if encrypts {
		size, digest = contents.bytes, digestOf(sum)
	}
	backup.Size, backup.Digest, backup.Encrypted = size, digest, encrypts
	return false, nil
}

func digestOf(sum hash.Hash) swarm.Digest {
	return swarm.Digest(fmt.Sprintf("sha256:%x", sum.Sum(nil)))
}

// targetRecipients returns the public keys of the cluster's own targets. Their secret keys open the cluster's
// state anyway, and an operator then needs only one key.
func targetRecipients(view *store.View) (recipients []string) {
	for _, target := range view.BackupTargets() {
		if !target.ReadOnly && target.Recipient != "" {
			recipients = append(recipients, target.Recipient)
		}
	}
	return recipients
}

// fetchFile writes the contents of a backup's file. It goes by the file and not by Backup.Encrypted, because
// the two are not replaced atomically.
func (m *Controller) fetchFile(ctx context.Context, backup swarm.Backup, to io.Writer) error {
	cluster, _ := m.Store.View().Cluster()
	key, ok := backupkey.Of(cluster)
	if !ok {
		return m.Nodes.ReadBackup(ctx, backup, to)
	}
	ctx, cancel := context.WithCancel(ctx)
	file, output := io.Pipe()
	done := make(chan struct{})
	var mismatch error // between the file and the digest of its contents, which is normal if it is encrypted
	go func() {
		defer close(done)
		err := m.Nodes.ReadBackup(ctx, backup, output)
		if errors.Is(err, control.ErrCorruptBackup) {
			mismatch, err = err, nil
		}
		output.CloseWithError(err)
	}()
	defer func() { cancel(); file.Close(); <-done }()

	contents, encrypted, err := key.Open(file)
	if err != nil {
		return err
	}
	if encrypted {
		return copyVerified(to, contents, backup)
	}
	if _, err := io.Copy(to, contents); err != nil {
		return err
	}
	<-done
	return mismatch
}

// copyVerified copies the decrypted contents of a backup. It compares their digest, because age does not
// authenticate the sender: a node could have swapped two files.
func copyVerified(to io.Writer, contents io.Reader, backup swarm.Backup) error {
	sum := sha256.New()
	_, err := io.CopyBuffer(io.MultiWriter(sum, to), contents, make([]byte, wire.ChunkSize))
	switch {
	case errors.Is(err, backupkey.ErrCorrupt):
		return fmt.Errorf("node %q: backup %s is %w: %w", backup.Node, backup.ID, control.ErrCorruptBackup, err)
	case err == nil && digestOf(sum) != backup.Digest:
		return fmt.Errorf("node %q: backup %s is %w: expected digest %s, got %s", backup.Node, backup.ID, control.ErrCorruptBackup, backup.Digest, digestOf(sum))
	}
	return err
}

// startEncryption starts the background work on encrypted files. It does not block.
func (t *term) startEncryption(ctx context.Context) {
	if _, encrypts := t.writeKey(t.Store.View()); encrypts {
		t.jobs.Start(ctx, "unencrypted backups", t.encryptStored)
		t.startSpareKeyRemoval(ctx)
	}
}
