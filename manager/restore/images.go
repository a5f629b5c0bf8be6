package restore

import (
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/manager/backup"
	"github.com/gitswarm/gitswarm/swarm"
)

// ImagesDir (inside BlobsDir) holds the blobs of pushed images until the leader has loaded them onto
// a node. Like a node's images, they are not encrypted.
const ImagesDir = "restored-images"

var _ backup.ImageReceiver = (*builder)(nil)

// ImageBlob implements backup.ImageReceiver.
func (b *builder) ImageBlob(digest swarm.Digest, from io.Reader) error {
	dir := filepath.Join(b.dir, BlobsDir, ImagesDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	file, err := os.OpenFile(filepath.Join(dir, filepath.Base(string(digest))), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, from)
	return errors.Join(err, file.Sync(), file.Close(), atomicfile.SyncFolder(dir))
}
