package runtime

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	specs "github.com/opencontainers/runtime-spec/specs-go"

	"github.com/gitswarm/gitswarm/swarm"
)

// A container sees a directory of the repository that nothing writes to through an overlay of its own. The
// overlay takes the mount points of nested mounts and the files of a hot reload, so the tree beneath it never
// changes. For the other directories, see checkouts.go.

// treesFile lists the trees of an overlay: the lower layer, and then those whose files it may show. It
// may show several after an interrupted reload.
const treesFile = "trees"

// PullDirectory makes a swarm.FileDirectory available to Create and Reload. It gets only the blobs that
// the node lacks.
func (r *Runtime) PullDirectory(ctx context.Context, root swarm.Digest, get func(context.Context, swarm.Digest) ([]byte, error)) error {
	return r.trees.Pull(ctx, root, get)
}

// SweepDirectories removes the directories that no container has and that are not live, unless they were
// pulled after the given time.
func (r *Runtime) SweepDirectories(live map[swarm.Digest]bool, before time.Time) error {
	tasks, err := os.ReadDir(r.dir(""))
	if err != nil {
		return fmt.Errorf("list task directories: %w", err)
	}
	mounted := map[swarm.Digest]bool{}
	for _, task := range tasks {
		layers, _ := os.ReadDir(r.layersDir(task.Name())) // most tasks have none
		for _, layer := range layers {
			roots, err := readTrees(filepath.Join(r.layersDir(task.Name()), layer.Name()))
			if err != nil && !errors.Is(err, os.ErrNotExist) {
				return err
			}
			for _, root := range roots {
				mounted[root] = true
			}
		}
	}
	return r.trees.Sweep(func(root swarm.Digest) bool { return live[root] || mounted[root] }, before)
}

func (p paths) layersDir(cid string) string { return filepath.Join(p.dir(cid), "directories") }

// overlayOf returns where a directory's overlay keeps its changes, and where the node mounts it.
func (p paths) overlayOf(cid string, dir swarm.File) (layer, mountPoint string) {
	name := fmt.Sprintf("directory-%.8x", sha256.Sum256(fmt.Append(nil, dir.Target, dir.Writable)))
	return filepath.Join(p.layersDir(cid), name), filepath.Join(p.runDir(cid), "sub", name)
}

// writtenOverlay returns the overlay that a container had at a mount point, if the container wrote to
// target in it. Otherwise it returns "".
func (p paths) writtenOverlay(id swarm.TaskID, point, target string) string {
	layer, overlay := p.overlayOf(containerID(id), swarm.File{Target: point, Writable: true})
	if written, _ := os.ReadDir(filepath.Join(layer, "upper", relativeTo(point, target))); len(written) == 0 {
		return ""
	}
	return overlay
}

func readTrees(layer string) (roots []swarm.Digest, err error) {
	data, err := os.ReadFile(filepath.Join(layer, treesFile))
	for root := range strings.FieldsSeq(string(data)) {
		roots = append(roots, swarm.Digest(root))
	}
	return roots, err
}

func writeTrees(layer string, roots ...swarm.Digest) error {
	var list []byte
	for _, root := range roots {
		list = append(list, root+"\n"...)
	}
	return writeRecord(filepath.Join(layer, treesFile), list)
}

// mountDirectories adds the container's directories and checkouts to its mounts, which must otherwise be complete.
func (r *Runtime) mountDirectories(ctx context.Context, b *blueprint, checkedOut []swarm.File) error {
	first := len(b.mounts)
	if err := r.mountCheckouts(ctx, b, checkedOut); err != nil {
		return err
	}
	for _, dir := range b.Spec.Files {
		if dir.Kind != swarm.FileDirectory || b.hasCheckout(dir) {
			continue
		}
		layer, source := r.overlayOf(b.id, dir)
		err := os.MkdirAll(layer, 0o700)
		if err == nil {
			err = errors.Join(writeTrees(layer, dir.Content, dir.Content), os.WriteFile(filepath.Join(layer, replaceableFile), nil, 0o600))
		}
		if err == nil {
			err = mountScratchLayer(r.trees.Path(dir.Content), layer, source)
		}
		if err != nil {
			return environmentError("mount directory %s: %w", dir.Name, err)
		}
		b.mounts = append(b.mounts, specs.Mount{
			Type: "bind", Source: source, Destination: dir.Target, Options: bindOptions(swarm.Mount{ReadOnly: !dir.Writable}),
		})
	}
	for _, dir := range b.mounts[first:] {
		makeMountPoints(dir, b.ownMounts())
	}
	return nil
}

// makeMountPoints creates in a directory what other mounts are mounted on. Git has no empty directories,
// and the OCI runtime cannot create one in a read-only mount. The runtime reports what is still missing.
func makeMountPoints(dir specs.Mount, mounts []specs.Mount) {
	root, err := os.OpenRoot(dir.Source)
	if err != nil {
		return
	}
	defer root.Close()
	for _, m := range mounts {
		name, inside := strings.CutPrefix(m.Destination, strings.TrimSuffix(dir.Destination, "/")+"/")
		if !inside {
			continue
		}
		if info, err := os.Stat(m.Source); m.Type != "bind" || err == nil && info.IsDir() {
			_ = root.MkdirAll(name, 0o755)
		} else if root.MkdirAll(filepath.Dir(name), 0o755) == nil {
			if file, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o755); err == nil {
				_ = file.Close() // nothing was written
			}
		}
	}
}

// updateDirectory changes the files of a running container's directory in place. Unlike a new mount, that
// reaches processes whose working directory it is, and keeps the mounts within it.
// Targets are the paths of all the container's mounts.
func (r *Runtime) updateDirectory(cid string, dir swarm.File, mountNS *os.File, targets []string) error {
	layer, mountPoint := r.overlayOf(cid, dir)
	roots, err := readTrees(layer)
	if err != nil || len(roots) < 2 {
		return errors.Join(errors.New("the container has no record of it"), err)
	}
	update, err := r.trees.Compare(roots[1:], dir.Content)
	if err != nil {
		return err
	}
	defer update.Close()
	overlay, err := os.OpenRoot(mountPoint)
	if err != nil {
		return err
	}
	defer overlay.Close()
	if err := writeTrees(layer, append(roots, dir.Content)...); err != nil {
		return err
	}
	// From outside the namespace, replacing a mount point would unmount it; see mount_namespaces(7).
	err = onDisposableThread(func() error {
		if err := enterMountNamespace(mountNS); err != nil {
			return err
		}
		return keepingMounts(dir.Target, targets, func() error { return update.Apply(overlay) })
	})
	if err != nil {
		return err
	}
	return writeTrees(layer, roots[0], dir.Content)
}

// keepingMounts runs a change of a directory, and fails if the path of a mount in it then leads
// elsewhere, as it does through a changed link. It must run in the container's mount namespace.
func keepingMounts(dir string, targets []string, change func() error) error {
	before := map[string]os.FileInfo{}
	for _, target := range targets {
		if info, err := os.Stat(target); err == nil && within(target, dir) {
			before[target] = info
		}
	}
	if err := change(); err != nil {
		return err
	}
	for _, target := range sortedKeys(before) {
		if now, err := os.Stat(target); err != nil || !os.SameFile(before[target], now) {
			return fmt.Errorf("a link on the path of the mount %s has changed", target)
		}
	}
	return nil
}
