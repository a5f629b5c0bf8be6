package runtime

import (
	"context"
	"errors"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	specs "github.com/opencontainers/runtime-spec/specs-go"

	"github.com/gitswarm/gitswarm/nodeagent/internal/checkout"
	"github.com/gitswarm/gitswarm/nodeagent/internal/unwritten"
	"github.com/gitswarm/gitswarm/swarm"
)

// A container that was created before its paths of the repository had volumes writes into an overlay or a tmpfs
// of its own. That is so for the containers of release 0.5.0, which an upgrade does not restart. Their files are
// carried over into the volume while they run, and once more when they have ended.

const (
	carryOverInterval = 30 * time.Second
	// replaceableFile is in the layers that this release creates. Their containers may be replaced to get the volume.
	replaceableFile = "replaceable"
)

// privateLayer is where such a container writes.
type privateLayer struct {
	Path     string                       `json:"path"`               // the overlay's layer, or the single file
	Predates bool                         `json:"predates,omitempty"` // see swarm.Writes
	Carried  map[string]unwritten.Version `json:"carried,omitempty"`  // by name in the volume
}

// claimPrivateLayers gives claims to a container that was created without them.
func (v *volumeStore) claimPrivateLayers(ctx context.Context, id swarm.TaskID, implicit []swarm.Mount, files []swarm.File) error {
	cid := containerID(id)
	if v.trees == nil || !pathExists(v.dir(cid)) || pathExists(filepath.Join(v.dir(cid), claimsFile)) {
		return nil
	}
	mounts, err := v.mountsOf(ctx, id)
	if err != nil {
		return err
	}
	var claims []claim
	var volumes []string
	for _, m := range implicit {
		at := slices.IndexFunc(mounts, func(o specs.Mount) bool { return o.Destination == m.Target })
		if !m.Repository || at < 0 {
			continue
		}
		c := claim{Volume: swarm.VolumeID(m.Source), Target: m.Target, Part: checkout.Part{Subpath: filepath.Clean(m.Subpath)}}
		layer, overlay := v.overlayOf(cid, swarm.File{Target: m.Target, Writable: !m.ReadOnly})
		c.Layer = &privateLayer{Path: layer, Predates: !pathExists(filepath.Join(layer, replaceableFile))}
		if c.Part.IsFile = mounts[at].Source != overlay; c.Part.IsFile {
			c.Layer.Path = mounts[at].Source
			if i := slices.IndexFunc(files, func(f swarm.File) bool { return f.Target == m.Target }); i >= 0 {
				c.Part.Content = files[i].Content
			}
		}
		claims, volumes = append(claims, c), append(volumes, m.Source)
	}
	if len(claims) == 0 {
		return nil
	}
	return errors.Join(v.addVolumeUse(cid, volumes), v.writeClaims(cid, claims))
}

// writtenFiles returns the paths of the files that a container has written into a private layer, by their names
// in the volume, and the revision that it started from.
func (v *volumeStore) writtenFiles(u user) (files map[string]string, base checkout.Part, err error) {
	files, base = map[string]string{}, u.Part
	if base.IsFile {
		info, err := os.Stat(u.Layer.Path)
		if err == nil && !u.Started.IsZero() && info.ModTime().After(u.Started.Add(-clockTick)) && !checkout.IsContent(u.Layer.Path, base.Content) {
			files[base.Subpath] = u.Layer.Path
		}
		return files, base, nil // a reboot has emptied the tmpfs
	}
	trees, err := readTrees(u.Layer.Path)
	if err != nil || len(trees) == 0 {
		return nil, base, err
	}
	upper, err := os.OpenRoot(filepath.Join(u.Layer.Path, "upper"))
	if err != nil {
		return nil, base, err
	}
	defer upper.Close()
	for name := range v.trees.Written(upper, trees, math.MaxInt) {
		files[filepath.Join(base.Subpath, name)] = filepath.Join(upper.Name(), name)
	}
	base.Content = trees[len(trees)-1]
	base.Source = v.trees.Path(base.Content)
	return files, base, nil
}

// clockTick is how far the times of files may lag behind the clock.
const clockTick = 10 * time.Millisecond

// carryOver adds the files of a private layer that have changed since the last call to the volume. The caller must
// hold the volume's lock.
func (v *volumeStore) carryOver(u user) error {
	if u.State == StateRunning && v.carryingOver.CompareAndSwap(false, true) {
		time.AfterFunc(carryOverInterval, func() {
			v.carryingOver.Store(false)
			v.noteFirstWrite("")
		})
	}
	files, base, err := v.writtenFiles(u)
	if errors.Is(err, fs.ErrNotExist) { // the container is being removed
		return nil
	} else if err != nil {
		return err
	}
	dir, carried, changed := v.volumeDirOf(u.Volume), map[string]unwritten.Version{}, map[string]string{}
	for name, path := range files {
		if carried[name] = unwritten.VersionOf(path); carried[name] != u.Layer.Carried[name] {
			changed[name] = path
		}
	}
	deleted := map[string]unwritten.Version{}
	for name, version := range u.Layer.Carried {
		if files[name] == "" && !base.IsFile {
			deleted[name] = version
		}
	}
	if len(changed)+len(deleted) == 0 {
		return nil
	}
	if _, err := v.CreateVolume(u.Volume); err != nil {
		return err
	}
	if base.IsFile {
		err = checkout.NoteBase(dir, base.Subpath, strings.TrimPrefix(string(base.Content), "sha256:"))
	} else if !checkout.HasGitFiles(dir) {
		_, err = checkout.Update(dir, base, nil)
	}
	if err == nil {
		err = errors.Join(checkout.Add(dir, u.cid, changed, u.Layer.Carried), checkout.Withdraw(dir, deleted))
	}
	if err != nil {
		return err
	}
	claims, err := v.claimsOf(u.cid)
	for _, c := range claims {
		if c.Layer != nil && c.Target == u.Target {
			c.Layer.Carried = carried
		}
	}
	if err != nil {
		return err
	}
	return v.writeClaims(u.cid, claims)
}
