package runtime

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	specs "github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/security/secretspec"
	"github.com/gitswarm/gitswarm/internal/security/tmpfs"
	"github.com/gitswarm/gitswarm/swarm"
)

// prepareMounts makes what the container's mounts show and describes them.
// tmpfs mounts are the container's own and need nothing.
func (r *Runtime) prepareMounts(ctx context.Context, b *blueprint, im *image) ([]specs.Mount, error) {
	if err := r.checkHostAccess(b.Container); err != nil {
		return nil, err
	}
	if err := requireFiles(b.NeedsFiles); err != nil {
		return nil, err
	}
	mounts, err := r.etc(b)
	if err != nil {
		return nil, err
	}
	if err := r.claimImplicitVolumes(ctx, b); err != nil {
		return nil, environmentError("prepare anonymous volumes: %w", err)
	}
	if err := r.addImplicitMounts(ctx, b, im); err != nil {
		return nil, err
	}
	anonymous, err := r.claimAnonymousVolumes(ctx, b, im)
	if err != nil {
		return nil, err
	}
	volumes := hostVolumesOf(b.Container)
	for i, m := range b.Spec.Mounts {
		var source string
		switch m.Kind {
		case swarm.MountTmpfs:
			continue
		case swarm.MountVolume:
			if source = anonymous[m.Target]; source == "" {
				source, err = r.volumeFor(ctx, b, im, m, i)
			}
			if m.Source != "" {
				volumes = append(volumes, string(swarm.NewVolumeID(b.ID.VolumeStack(b.Service), m.Source)))
			}
		case swarm.MountBind:
			if missingTimeZone(m) {
				continue
			}
			if m.Source == swarm.DockerAPI {
				source = r.relaySocket(b.id)
			} else if source, err = bindSource(m); err == nil && m.Volume != "" {
				err = r.seed(ctx, im, m, source)
			}
		case swarm.MountFilesystem:
			source, err = r.mountFilesystem(ctx, b, im, m)
		default:
			err = contentError("unknown mount kind %q for %s", m.Kind, m.Target)
		}
		if err != nil {
			return nil, err
		}
		if b.Spec.ForRestore() {
			m, source = r.protectFromRestore(b, m, source, i)
		}
		if m.Subpath != "" {
			if source, err = r.pinSubpath(b, source, m.Subpath, i); err != nil {
				return nil, err
			}
		}
		mounts = append(mounts, specs.Mount{Type: "bind", Source: source, Destination: m.Target, Options: bindOptions(m)})
	}
	if err := writeRecord(filepath.Join(r.dir(b.id), volumesFile), []byte(strings.Join(volumes, "\n"))); err != nil {
		return nil, environmentError("%w", err)
	}
	if mounts, err = r.shareAnonymousVolumes(ctx, b, mounts); err != nil {
		return nil, err
	}
	files, err := r.files(b)
	return append(mounts, files...), err
}

// bindSource is a path of the node, which must be there unless the spec asks
// for it to be made.
func bindSource(m swarm.Mount) (string, error) {
	if dir := missingMount(m.Source); dir != "" {
		return "", environmentError("bind %s to %s: the file system at %s is not mounted; run `mount %[3]s` on the node, or mark it noauto in %s", m.Source, m.Target, dir, fstab)
	}
	_, err := os.Stat(m.Source)
	if errors.Is(err, os.ErrNotExist) && m.CreateHost {
		err = os.MkdirAll(m.Source, 0o755)
	}
	if err != nil {
		return "", environmentError("bind %s to %s: %w", m.Source, m.Target, err)
	}
	return m.Source, nil
}

// pinSubpath mounts a part of a volume where no one can exchange it for a link
// before runc mounts it.
func (r *Runtime) pinSubpath(b *blueprint, source, subpath string, index int) (string, error) {
	root, err := os.Open(source)
	if err != nil {
		return "", environmentError("open volume: %w", err)
	}
	defer root.Close()
	part, err := openIn(root, subpath, unix.O_PATH)
	if errors.Is(err, os.ErrNotExist) {
		return "", environmentError("subpath %s does not exist in the volume: create it first from a service that mounts the whole volume", subpath)
	}
	if err != nil {
		return "", environmentError("find subpath %s: %w", subpath, err)
	}
	defer part.Close()
	info, err := part.Stat()
	if err != nil {
		return "", environmentError("find subpath %s: %w", subpath, err)
	}

	target := filepath.Join(r.runDir(b.id), "sub", strconv.Itoa(index))
	if err := makeTarget(target, info.IsDir()); err != nil {
		return "", environmentError("pin subpath %s: %w", subpath, err)
	}
	if err := unix.Mount(fmt.Sprintf("/proc/self/fd/%d", part.Fd()), target, "", unix.MS_BIND, ""); err != nil {
		return "", environmentError("pin subpath %s: %w", subpath, err)
	}
	return target, nil
}

// makeTarget makes an empty directory or file to mount upon.
func makeTarget(path string, dir bool) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if dir {
		return os.Mkdir(path, 0o700)
	}
	return os.WriteFile(path, nil, 0o600)
}

// unmountTask takes away all that is mounted in a task's run directory. It
// fails rather than leave a mount behind: what is removed next must not be a
// volume's content.
func unmountTask(runDir string) error {
	targets := []string{filepath.Join(runDir, "files"), filepath.Join(runDir, shmDir)}
	subs, err := os.ReadDir(filepath.Join(runDir, "sub"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("list subpath mounts: %w", err)
	}
	for _, sub := range subs {
		targets = append(targets, filepath.Join(runDir, "sub", sub.Name()))
	}

	for _, target := range targets {
		if err := tmpfs.Unmount(target); err != nil {
			return err
		}
	}
	return nil
}

// etc writes the files of /etc that the node knows better than the image.
func (r *Runtime) etc(b *blueprint) ([]specs.Mount, error) {
	dir := filepath.Join(r.runDir(b.id), "etc")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, environmentError("write /etc: %w", err)
	}
	resolv := b.ResolvConf
	if resolv == nil {
		resolv, _ = os.ReadFile("/etc/resolv.conf") // a node without one has none to give
	}
	hosts := b.Hosts
	if hosts == nil {
		hosts = b.defaultHosts()
	}

	var mounts []specs.Mount
	for _, file := range []struct {
		name string
		data []byte
	}{{"hostname", []byte(b.Hostname() + "\n")}, {"hosts", hosts}, {"resolv.conf", resolv}} {
		path := filepath.Join(dir, file.name)
		err := os.WriteFile(path, file.data, 0o644)
		if err == nil {
			err = os.Chmod(path, 0o644) // whatever the daemon's umask is
		}
		if err != nil {
			return nil, environmentError("write /etc/%s: %w", file.name, err)
		}
		options := []string{"bind", "rprivate"}
		if b.Spec.ReadOnly {
			options = append(options, "ro")
		}
		mounts = append(mounts, specs.Mount{Type: "bind", Source: path, Destination: "/etc/" + file.name, Options: options})
	}
	return mounts, nil
}

// defaultHosts is the node's own file for a container on the node's network, else
// the least, and behind it the spec's names.
func (b *blueprint) defaultHosts() []byte {
	hosts := []byte("127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n")
	if b.Spec.HostNet {
		if own, err := os.ReadFile("/etc/hosts"); err == nil {
			hosts = append(bytes.TrimRight(own, "\n"), '\n')
		}
	}
	for _, h := range b.Spec.ExtraHosts {
		address := h.Address
		switch {
		case address != "host-gateway":
		case b.Spec.HostNet:
			address = "127.0.0.1"
		default:
			continue
		}
		hosts = fmt.Appendf(hosts, "%s\t%s\n", address, h.Name)
	}
	return hosts
}

// files puts the spec's secrets, configs and single files of the repository into memory of
// the node, never on a disk. Secrets cannot be executed.
func (r *Runtime) files(b *blueprint) ([]specs.Mount, error) {
	files := slices.DeleteFunc(slices.Clone(b.Spec.Files), func(f swarm.File) bool { return isDirectory(f) || b.hasCheckout(f) })
	if len(files) == 0 {
		return nil, nil
	}
	dir := filepath.Join(r.runDir(b.id), "files")
	if err := mountMemory(dir, files, b.Files); err != nil {
		return nil, environmentError("mount tmpfs for files: %w", err)
	}

	var mounts []specs.Mount
	for i, f := range files {
		if secretspec.IsRef(f) || removedFromWorkTree(b.Spec, f) {
			continue
		}
		data, ok := b.Files[f.Content]
		if !ok {
			return nil, environmentError("content %s of %s has not been received", f.Content, f.Target)
		}
		path := filepath.Join(dir, strconv.Itoa(i))
		if err := writeFile(path, data, f); err != nil {
			return nil, environmentError("write %s: %w", f.Target, err)
		}
		options := []string{"bind", "rprivate", "ro", "nodev", "nosuid"}
		if f.Writable {
			options[2] = "rw"
		}
		if !executable(f) {
			options = append(options, "noexec")
		}
		mounts = append(mounts, specs.Mount{Type: "bind", Source: path, Destination: f.Target, Options: options})
	}
	return mounts, nil
}

// removedFromWorkTree reports whether f is the plaintext of a file that a mounted working tree no longer
// has. Its mount point would appear there as an empty file.
func removedFromWorkTree(spec swarm.TaskSpec, f swarm.File) bool {
	parent := spec.CoverOf(filepath.Dir(f.Target))
	if f.Kind != swarm.FileRepo || parent.Mount == nil || !parent.Mount.WorkTree {
		return false
	}
	onHost := filepath.Join(parent.Mount.Source, relativeTo(parent.Target, f.Target))
	return strings.HasSuffix(onHost, "/"+f.Name) && !pathExists(onHost)
}

// executable reports whether a file is mounted without noexec. Its mode does not matter: a shared library
// needs no execute bit, but cannot be loaded from a noexec mount.
func executable(f swarm.File) bool { return f.Writable || f.Kind != swarm.FileSecret }

func isDirectory(f swarm.File) bool { return f.Kind == swarm.FileDirectory }

// writableRoom is how many bytes a container can add to its writable single files. They count
// toward its memory limit.
const writableRoom = 64 << 20

// mountMemory mounts a tmpfs on dir that has room for the files.
func mountMemory(dir string, files []swarm.File, contents map[swarm.Digest][]byte) error {
	const page = 4096
	size := 16 * page
	for _, f := range files {
		size += (len(contents[f.Content])/page + 2) * page
	}
	if slices.ContainsFunc(files, func(f swarm.File) bool { return f.Writable }) {
		size += writableRoom
	}
	return tmpfs.Mount(dir, size)
}

func writeFile(path string, data []byte, f swarm.File) error {
	mode := f.Mode.Perm()
	if mode == 0 {
		mode = 0o444
	}
	if f.Kind == swarm.FileRepo {
		mode |= 0o200 // as in a checkout
	}
	if err := os.WriteFile(path, data, 0o600); err != nil {
		return err
	}
	if err := os.Chown(path, int(f.UID), int(f.GID)); err != nil {
		return err
	}
	return os.Chmod(path, mode)
}
