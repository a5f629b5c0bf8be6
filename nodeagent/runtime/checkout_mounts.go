package runtime

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	specs "github.com/opencontainers/runtime-spec/specs-go"

	"github.com/gitswarm/gitswarm/nodeagent/internal/checkout"
	"github.com/gitswarm/gitswarm/swarm"
)

// takeCheckouts moves the mounts of paths of the repository from a new container's spec to its checkouts, and
// returns the file of each.
func (b *blueprint) takeCheckouts() (files []swarm.File) {
	for _, m := range b.Spec.RepositoryVolumes() {
		at := slices.IndexFunc(b.Spec.Files, func(f swarm.File) bool { return f.IsRepositoryPath() && f.Target == m.Target })
		if at >= 0 {
			b.checkouts, files = append(b.checkouts, m), append(files, b.Spec.Files[at])
		}
	}
	b.Spec = b.Spec.WithRepositoryVolumes(nil)
	return files
}

// hasCheckout reports whether a file of the spec is in a checkout.
func (b *blueprint) hasCheckout(f swarm.File) bool {
	return f.IsRepositoryPath() && slices.ContainsFunc(b.checkouts, func(m swarm.Mount) bool { return m.Target == f.Target })
}

// partOf returns the revision of a mounted path. It stores the content of a single file, which is not secret.
func (r *Runtime) partOf(cid, subpath string, file swarm.File, contents map[swarm.Digest][]byte) (checkout.Part, error) {
	part := checkout.Part{Subpath: filepath.Clean(subpath), Content: file.Content, Source: r.trees.Path(file.Content), IsFile: !isDirectory(file)}
	layer, _ := r.overlayOf(cid, file)
	if err := os.MkdirAll(layer, 0o700); err != nil {
		return part, err
	}
	if !part.IsFile {
		return part, writeTrees(layer, file.Content) // it keeps the tree from being swept
	}
	data, received := contents[file.Content]
	if !received {
		return part, environmentError("content %s of %s has not been received", file.Content, file.Target)
	}
	part.Source, part.Content = filepath.Join(layer, "file"), file.Content+swarm.Digest(file.Mode.String())
	return part, writeFile(part.Source, data, file)
}

// mountCheckouts adds the container's checkouts to its mounts.
func (r *Runtime) mountCheckouts(ctx context.Context, b *blueprint, files []swarm.File) error {
	if len(files) == 0 {
		return nil
	}
	targets := b.ownMounts()
	for _, file := range b.Spec.Files {
		targets = append(targets, specs.Mount{Destination: file.Target})
	}
	var volumes []string
	for i, m := range b.checkouts {
		part, err := r.partOf(b.id, m.Subpath, files[i], b.Files)
		c := claim{Volume: swarm.VolumeID(m.Source), Target: m.Target, Part: part}
		for _, other := range targets {
			if other.Destination != "" && within(other.Destination, m.Target) {
				c.MountPoints = append(c.MountPoints, filepath.Join(part.Subpath, relativeTo(m.Target, other.Destination)))
			}
		}
		var source string
		if err == nil {
			err = r.claimCheckout(ctx, b.id, c, func(data string) (err error) {
				source, err = r.pinSubpath(b, data, part.Subpath, len(b.Spec.Mounts)+i)
				return err
			})
		}
		if err != nil {
			return environmentError("mount %s: %w", files[i].Name, err)
		}
		b.mounts = append(b.mounts, specs.Mount{Type: "bind", Source: source, Destination: m.Target, Options: bindOptions(m)})
		volumes = append(volumes, m.Source)
	}
	return r.addVolumeUse(b.id, volumes)
}

// addVolumeUse records a container as a user of further volumes.
func (p paths) addVolumeUse(cid string, volumes []string) error {
	file := filepath.Join(p.dir(cid), volumesFile)
	known, _ := os.ReadFile(file) // it is missing only for a container without volumes
	volumes = append(strings.Fields(string(known)), volumes...)
	slices.Sort(volumes)
	return writeRecord(file, []byte(strings.Join(slices.Compact(volumes), "\n")))
}

// reloadCheckouts applies the files of a reload that are in checkouts, and returns the others.
func (r *Runtime) reloadCheckouts(ctx context.Context, t *task, files []swarm.File, contents map[swarm.Digest][]byte) (others []swarm.File, err error) {
	claims, err := r.claimsOf(t.cid)
	if err != nil {
		return nil, err
	}
	reloaded := map[string]bool{}
	for _, file := range files {
		at := slices.IndexFunc(claims, func(c claim) bool { return c.Layer == nil && c.Target == file.Target })
		if at < 0 {
			others = append(others, file)
			continue
		}
		if claims[at].Part, err = r.partOf(t.cid, claims[at].Part.Subpath, file, contents); err != nil {
			return nil, err
		}
		reloaded[file.Target] = true
	}
	if len(reloaded) == 0 {
		return others, nil
	}
	if err := r.writeClaims(t.cid, claims); err != nil {
		return nil, err
	}
	_ = os.Remove(filepath.Join(r.dir(t.cid), hiddenFilesFile)) // most containers have none
	return others, r.withClaims(ctx, t.cid, func(c claim, users []user) error {
		if c.Part.Running = true; !reloaded[c.Target] {
			return nil
		}
		return r.updateCheckout(t.id, c, users)
	})
}

// claimFormerCheckout makes a container remove git's files from a volume when it starts, if the volume was a
// path of the repository. Git no longer has files there, or the container would not mount it by name.
func (v *volumeStore) claimFormerCheckout(b *blueprint, m swarm.Mount, id swarm.VolumeID) error {
	ownReplica := b.Spec.Once == nil && swarm.ServiceID(id).Stack() == b.ID.VolumeStack(b.Service)
	if !ownReplica || m.Subpath != "" || !checkout.HasGitFiles(v.volumeDirOf(id)) {
		return nil
	}
	claims, err := v.claimsOf(b.id)
	if err != nil {
		return err
	}
	return v.writeClaims(b.id, append(claims, claim{Volume: id, Target: m.Target, Part: checkout.Nothing}))
}

// writtenPath returns the directory that a container had at a mount point, if that is a path of the repository
// with written files. Otherwise it returns "".
func (p paths) writtenPath(id swarm.TaskID, point, target string) string {
	claims, _ := p.claimsOf(containerID(id)) // a private layer may have no claim
	for _, c := range claims {
		if dir, isVolume := p.dirOf(c); c.Target == point && c.Layer == nil && !c.Part.IsFile && c.Part != checkout.Nothing {
			if !isVolume || !p.hasVolume(c.Volume) {
				return ""
			}
			return filepath.Join(dir, dataDir, c.Part.Subpath)
		}
	}
	return p.writtenOverlay(id, point, target)
}
