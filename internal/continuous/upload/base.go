package upload

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
	"sync"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/continuous/archive"
	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	baseName    = "gitswarm-base" // the application name
	isArchiving = `current_setting('archive_mode') <> 'off'`

	checkReplication = `psql --no-psqlrc --no-password --dbname replication=true -c IDENTIFY_SYSTEM >/dev/null || {
		echo 'base backups need a replication connection; add "local replication all trust" to pg_hba.conf' >&2
		exit 1
	}`

	// Unless a base backup includes its log, the server waits for its own archive_command, which may never succeed.
	baseBackup = checkReplication + `
	log=$(` + psql + ` -c "SELECT CASE WHEN ` + isArchiving + ` THEN 'fetch' ELSE 'none' END") || exit
	PGAPPNAME=` + baseName + ` exec pg_basebackup --no-password -D - -Ft -X "$log" --checkpoint=fast`
)

// Base takes and uploads the window's last base backup, of which only the ID is set. It returns the complete
// record and the size of the object. sizeHint is the expected size, or 0.
func (u Uploader) Base(ctx context.Context, sizeHint int64) (base continuous.Base, stored int64, err error) {
	if len(u.Window.Bases) == 0 {
		return base, 0, errors.New("the request names no base backup")
	}
	base.ID = u.Window.Bases[len(u.Window.Bases)-1].ID
	if _, err := u.markForBase(ctx); err != nil {
		return base, 0, err
	}
	options := offsite.PutOptions{Compress: true, SizeHint: sizeHint}
	stored, err = u.Target.Put(ctx, archive.BaseKey(u.Window, base.ID), options, func(to io.Writer) (err error) {
		sum, head := sha256.New(), &tarHead{}
		if err := u.writeBase(ctx, io.MultiWriter(sum, head, to)); err != nil {
			return fmt.Errorf("take a base backup: %w", err)
		}
		base.Size, base.Digest = head.size, swarm.Digest(fmt.Sprintf("sha256:%x", sum.Sum(nil)))
		if base.Start, err = head.start(); err == nil {
			base.End, err = u.markForBase(ctx)
		}
		return err
	})
	return base, stored, err
}

// writeBase writes a base backup without any log, which the window has already.
func (u Uploader) writeBase(ctx context.Context, to io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	from, output := io.Pipe()
	var running sync.WaitGroup
	running.Go(func() { output.CloseWithError(u.Run(ctx, baseBackup, nil, output)) })
	defer func() { cancel(); from.Close(); running.Wait() }()
	if err := copyWithoutLog(tar.NewWriter(to), tar.NewReader(from)); err != nil {
		return err
	}
	_, err := io.Copy(io.Discard, from) // pg_basebackup can still fail after the end of the archive
	return err
}

func copyWithoutLog(to *tar.Writer, from *tar.Reader) error {
	buffer := make([]byte, 32<<10)
	for {
		header, err := from.Next()
		if errors.Is(err, io.EOF) {
			return to.Close()
		} else if err != nil {
			return err
		}
		if header.Typeflag == tar.TypeReg && strings.HasPrefix(path.Clean(header.Name), "pg_wal/") {
			continue
		}
		header.Format = tar.FormatGNU // which has large IDs and sizes without extended headers
		if err := to.WriteHeader(header); err != nil {
			return err
		}
		if _, err := io.CopyBuffer(to, from, buffer); err != nil {
			return err
		}
	}
}

// markForBase checks that a base backup of the server fits the window, and returns the current mark. It then
// writes to the log, so that even an idle server uploads a later mark within seconds.
func (u Uploader) markForBase(ctx context.Context) (mark continuous.Mark, err error) {
	s, err := u.connect(ctx)
	if err != nil {
		return mark, err
	}
	defer s.close()
	server, err := s.identify()
	if err != nil {
		return mark, err
	} else if server != u.Window.Server {
		return mark, errOtherServer
	}
	if err := s.require(baseRequirement); err != nil {
		return mark, err
	}
	now, err := s.sample()
	if err != nil {
		return mark, err
	}
	return now.mark(server), s.flush()
}

// tarHead measures the archive and keeps its first file, which is backup_label.
type tarHead struct {
	head []byte
	size int64
}

// Write implements io.Writer.
func (t *tarHead) Write(p []byte) (int, error) {
	const headSize = 1024
	t.head = append(t.head, p[:min(len(p), headSize-len(t.head))]...)
	t.size += int64(len(p))
	return len(p), nil
}

// start returns the position at which recovery begins.
func (t *tarHead) start() (continuous.LSN, error) {
	var high, low continuous.LSN
	_, label, _ := bytes.Cut(t.head, []byte("START WAL LOCATION: "))
	if _, err := fmt.Sscanf(string(label), "%X/%X", &high, &low); err != nil {
		return 0, fmt.Errorf("read the base backup's label: %w", err)
	}
	return high<<32 | low, nil
}
