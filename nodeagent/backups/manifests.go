package backups

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/gitswarm/gitswarm/internal/fsutil/atomicfile"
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

// ReadManifests writes the manifest of each backup that exists, one per line, and returns the digest
// of the output.
func (f Files) ReadManifests(to io.Writer) (swarm.Digest, error) {
	sum := sha256.New()
	names, _ := fs.Glob(os.DirFS(f.Dir), "[^.]*/*/*") // the pattern is valid
	for _, name := range names {
		manifest, err := os.ReadFile(filepath.Join(f.manifests().Dir, name))
		if err != nil { // the backup is incomplete, was just removed, or was made by an older build
			continue
		}
		if _, err := fmt.Fprintf(io.MultiWriter(to, sum), "%s\n", bytes.TrimSpace(manifest)); err != nil {
			return "", err
		}
	}
	return digestOf(sum), nil
}
