package backups

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/swarm"
)

// manifests returns the tree of manifests. It is separate, so that a volume's directory lists only
// backups. No stack name begins with a dot.
func (f Files) manifests() Files { return Files{Dir: filepath.Join(f.Dir, ".manifests")} }

// WriteManifest stores the managers' description of a backup, which must be a single line.
func (f Files) WriteManifest(volume swarm.VolumeID, id string, manifest []byte) error {
	name, err := name(volume, id)
	if err != nil {
		return err
	}
	path := filepath.Join(f.manifests().Dir, name)
	if err = os.MkdirAll(filepath.Dir(path), 0o700); err == nil {
		err = atomicfile.WriteFile(path, manifest)
	}
	if err != nil {
		return fmt.Errorf("store backup manifest: %w", err)
	}
	return nil
}

// ReadManifests writes two lines for each backup that exists: its name, STACK/VOLUME/ID, and its
// manifest. It returns the digest of the output.
func (f Files) ReadManifests(to io.Writer) (swarm.Digest, error) {
	sum := sha256.New()
	names, _ := fs.Glob(os.DirFS(f.Dir), "[^.]*/*/*") // the pattern is valid
	for _, name := range names {
		// There is none if the backup is incomplete, was just removed, or was made by an older build.
		manifest, _ := os.ReadFile(filepath.Join(f.manifests().Dir, name))
		if _, err := fmt.Fprintf(io.MultiWriter(to, sum), "%s\n%s\n", name, bytes.TrimSpace(manifest)); err != nil {
			return "", err
		}
	}
	return digestOf(sum), nil
}
