package runtime

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	cfs "github.com/containerd/continuity/fs"

	"github.com/gitswarm/gitswarm/swarm"
)

// addImplicitMounts adds the mounts that a spec does not list: the volumes that a rollback finds its
// data in, and anonymous volumes for the image's VOLUMEs.
func (v *volumeStore) addImplicitMounts(ctx context.Context, b *blueprint, im *image) error {
	if err := v.followHostCopies(b); err != nil {
		return environmentError("find the volumes that replace the project's directories: %w", err)
	}
	inherited, err := v.rollbackMounts(ctx, b)
	if err != nil {
		return err
	}
	implicit := b.Spec.ImplicitVolumes()
	b.Spec.Mounts = append(slices.DeleteFunc(slices.Clone(b.Spec.Mounts), func(m swarm.Mount) bool {
		unnamed := m.Anonymous() || m.Implicit != 0
		return m.Implicit == swarm.ImplicitImage || unnamed && slices.ContainsFunc(inherited, func(named swarm.Mount) bool { return named.Target == m.Target })
	}), inherited...)

	volumes := b.Spec.ImageVolumes(sortedKeys(b.image.Volumes))
	if len(volumes) == 0 {
		return nil
	}
	err = v.pulled.viewImage(ctx, im, func(root *os.File) error {
		for _, mount := range mountableVolumes(root.Name(), b.Spec, volumes) {
			if at := slices.IndexFunc(implicit, func(m swarm.Mount) bool { return m.Target == mount.Target }); at >= 0 {
				mount = implicit[at]
			}
			b.Spec.Mounts = append(b.Spec.Mounts, mount)
		}
		return nil
	})
	if err != nil {
		return environmentError("find the image's volumes: %w", err)
	}
	return nil
}

// mountableVolumes drops the image volumes that are no directories in the image at root, and those that
// a symbolic link leads into other storage, which they would hide.
func mountableVolumes(root string, spec swarm.TaskSpec, volumes []swarm.Mount) []swarm.Mount {
	resolve := func(name string) string {
		if resolved, err := cfs.RootPath(root, name); err == nil && name != "" {
			return filepath.Join("/", strings.TrimPrefix(resolved, root))
		}
		return name
	}
	spec.Mounts, spec.Files = slices.Clone(spec.Mounts), slices.Clone(spec.Files)
	for i, mount := range spec.Mounts {
		spec.Mounts[i].Target = resolve(mount.Target)
	}
	for i, file := range spec.Files {
		spec.Files[i].Target = resolve(file.Target)
	}
	return slices.DeleteFunc(volumes, func(volume swarm.Mount) bool {
		dir := resolve(volume.Target)
		info, err := os.Lstat(filepath.Join(root, dir))
		return err == nil && !info.IsDir() || len(spec.ImageVolumes([]string{dir})) == 0
	})
}
