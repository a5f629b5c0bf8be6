package runtime

import (
	"os"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// requireFiles refuses host directories that are missing or empty. A directory that has files is taken
// to be a shared mount, or a copy that an operator made.
func requireFiles(mounts []swarm.Mount) error {
	for _, mount := range mounts {
		if !hasFiles(mount.Source) {
			return environmentError("host directory %s is missing or empty here, and the replica's data is on the node where it last ran; "+
				"`gitswarm status` shows what to do", mount.Source)
		}
	}
	return nil
}

func hasFiles(path string) bool {
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return err == nil
	}
	dir, err := os.Open(path)
	if err != nil {
		return false
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(2) // an empty directory gives io.EOF
	return slices.ContainsFunc(names, func(name string) bool { return name != "lost+found" })
}
