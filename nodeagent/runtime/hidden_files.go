package runtime

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/nodeagent/internal/unwritten"
	"github.com/gitswarm/gitswarm/nodeagent/runtime/internal/straydata"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// hiddenFilesFile is in a container's directory, and lists some hiddenFile values.
	hiddenFilesFile = "hidden.json"
	maxHiddenFiles  = 20 // of one volume
)

// hiddenFile is a file of a container's image or revision whose place in a written volume has other content.
type hiddenFile struct {
	Volume  string              `json:"volume"` // its directory
	Name    string              `json:"name"`
	Version unwritten.Version   `json:"version,omitempty"` // in the volume, when the container started; empty if it is missing
	Which   swarm.HiddenVersion `json:"which,omitempty"`
}

func (p paths) hiddenFilesOf(id swarm.TaskID) (files []hiddenFile) {
	_, _ = atomicfile.ReadJSON(filepath.Join(p.dir(containerID(id)), hiddenFilesFile), &files) // most containers have none
	return files
}

func (v *volumeStore) noteHiddenFiles(id swarm.TaskID, found []hiddenFile) {
	if len(found) == 0 {
		return
	}
	found = append(v.hiddenFilesOf(id), found[:min(len(found), maxHiddenFiles)]...)
	if err := atomicfile.WriteJSON(filepath.Join(v.dir(containerID(id)), hiddenFilesFile), found, atomicfile.Options{NoSync: true}); err != nil {
		v.log.Warn("failed to record the files that a volume hides", "task", id, "err", err)
	}
}

// findHiddenFiles notes the files that are new or changed in a container's image since a written volume was
// filled. It leaves out what is normal in a data directory: files that a container has changed or deleted, dot
// files, empty files, and everything next to a database.
func (v *volumeStore) findHiddenFiles(ctx context.Context, id swarm.TaskID, dir string, source imageSource) error {
	data := filepath.Join(dir, dataDir)
	first, err := unwritten.Load(filepath.Join(dir, imageManifestFile))
	if err != nil || straydata.HasDatabase(os.DirFS(data)) {
		return nil //nolint:nilerr // without the manifest, nothing is known to be hidden
	}
	return v.viewImageAt(ctx, &image{top: source.Layer}, source.Target, func(inImage string) error {
		files, err := unwritten.List(inImage)
		var found []hiddenFile
		for _, name := range sortedKeys(files.Files) {
			if len(found) == maxHiddenFiles || files.Files[name].IsEmptyFile() || strings.Contains("/"+name, "/.") {
				continue
			}
			current := unwritten.VersionOf(filepath.Join(data, name))
			if current == first.Files[name] && !sameContent(filepath.Join(inImage, name), filepath.Join(data, name)) {
				found = append(found, hiddenFile{Volume: dir, Name: name, Version: current})
			}
		}
		v.noteHiddenFiles(id, found)
		return err
	})
}

// sameContent compares two regular files, or the targets of two links.
func sameContent(a, b string) bool {
	if target, err := os.Readlink(a); err == nil {
		other, err := os.Readlink(b)
		return err == nil && target == other
	}
	var files [2]*os.File
	for i, path := range []string{a, b} {
		file, err := os.OpenFile(path, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
		if err != nil {
			return false
		}
		defer file.Close()
		files[i] = file
	}
	for left, right := make([]byte, 32<<10), make([]byte, 32<<10); ; {
		n, err := io.ReadFull(files[0], left)
		m, _ := io.ReadFull(files[1], right)
		if same := bytes.Equal(left[:n], right[:m]); !same || err != nil {
			return same
		}
	}
}

// HiddenFile returns a file of a container's image or revision that a volume still hides, or the zero value.
// Some entrypoints update such files themselves.
func (v *volumeStore) HiddenFile(id swarm.TaskID) swarm.HiddenFile {
	files := v.hiddenFilesOf(id)
	at := slices.IndexFunc(files, func(f hiddenFile) bool {
		return f.Which != swarm.HiddenImage || f.Version == unwritten.VersionOf(filepath.Join(f.Volume, dataDir, f.Name))
	})
	if at < 0 {
		return swarm.HiddenFile{}
	}
	volume := relativeTo(filepath.Join(v.config.Dir, "volumes"), files[at].Volume)
	return swarm.HiddenFile{Volume: swarm.VolumeID(volume), Name: files[at].Name, Which: files[at].Which}
}
