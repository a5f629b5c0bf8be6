package runtime

import (
	"io/fs"
	"os"
	"path/filepath"

	"github.com/gitswarm/gitswarm/swarm"
)

// EachDataDir calls visit for the files of each volume, and for the set-aside copies of each volume.
func (v *volumeStore) EachDataDir(visit func(kind swarm.DataKind, id swarm.VolumeID, dir string)) {
	root := filepath.Join(v.config.Dir, "volumes")
	volumes, _ := fs.Glob(os.DirFS(root), "[^.]*/*/"+dataDir) // the patterns are valid
	for _, name := range volumes {
		visit(swarm.DataVolume, swarm.VolumeID(filepath.Dir(name)), filepath.Join(root, name))
	}
	aside, _ := fs.Glob(os.DirFS(filepath.Join(root, asideDir)), "*/*")
	for _, name := range aside {
		visit(swarm.DataAside, swarm.VolumeID(name), filepath.Join(root, asideDir, name))
	}
}
