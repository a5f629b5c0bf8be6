package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"

	specs "github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
)

// bare is the floor for starting a container: an overlay mount and one call of the OCI runtime. It
// pulls no image, and its containers have no log, network interface, seccomp filter or record on disk.
type bare struct {
	*observer
	runner    string // path of the OCI runtime
	namespace string // parent of the containers' cgroups
	image     string // directory with the web server
	dir       string // holds a bundle for each container
	root      string // the runtime's state directory
}

// newBare selects the OCI runtime as the daemon does, so that both sides use the same one.
func newBare(ctx context.Context, l *lab.Lab) (*bare, error) {
	runner, err := exec.LookPath(runtime.Crun)
	if err != nil || runtime.TryRunner(ctx, runner) != nil {
		if runner, err = exec.LookPath(runtime.Runc); err != nil {
			return nil, fmt.Errorf("find an OCI runtime: %w", err)
		}
	}
	namespace := filepath.Base(l.RunDir) + "-bare"
	return &bare{
		observer: newObserver(namespace), runner: runner, namespace: namespace,
		image: filepath.Dir(l.App), dir: filepath.Join(l.Dir, "bare"), root: filepath.Join(l.RunDir, "bare"),
	}, nil
}

// start starts n containers.
func (b *bare) start(n int) error {
	var group errgroup.Group
	group.SetLimit(atOnce)
	for i := range n {
		group.Go(func() error { return b.startOne(strconv.Itoa(i)) })
	}
	return group.Wait()
}

func (b *bare) startOne(id string) error {
	bundle := filepath.Join(b.dir, id)
	for _, dir := range []string{"upper", "work", "rootfs"} {
		if err := os.MkdirAll(filepath.Join(bundle, dir), 0o755); err != nil {
			return err
		}
	}
	layers := fmt.Sprintf("lowerdir=%s,upperdir=%s/upper,workdir=%[2]s/work", b.image, bundle)
	if err := unix.Mount("overlay", filepath.Join(bundle, "rootfs"), "overlay", 0, layers); err != nil {
		return fmt.Errorf("mount root of container %s: %w", id, err)
	}
	config, err := json.Marshal(b.spec(id))
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(bundle, "config.json"), config, 0o600); err != nil {
		return err
	}
	return b.call(id, "run", "--detach", "--bundle", bundle)
}

func (b *bare) spec(id string) specs.Spec {
	return specs.Spec{
		Version: "1.0.2",
		Root:    &specs.Root{Path: "rootfs"},
		Process: &specs.Process{Args: []string{"/app"}, Cwd: "/"},
		Mounts: []specs.Mount{
			{Destination: "/proc", Type: "proc", Source: "proc"},
			{Destination: "/dev", Type: "tmpfs", Source: "tmpfs"},
		},
		Linux: &specs.Linux{
			CgroupsPath: filepath.Join("/gitswarm", b.namespace, id),
			Namespaces: []specs.LinuxNamespace{
				{Type: specs.PIDNamespace}, {Type: specs.MountNamespace}, {Type: specs.IPCNamespace},
				{Type: specs.UTSNamespace}, {Type: specs.NetworkNamespace},
			},
		},
	}
}

// call runs the OCI runtime. Errors go to a file, because the container would hold a pipe open.
func (b *bare) call(id string, arguments ...string) error {
	log := filepath.Join(b.dir, id, "log")
	cmd := exec.Command(b.runner, "--root", b.root, "--log", log)
	cmd.Args = append(append(cmd.Args, arguments...), id)
	if err := cmd.Run(); err != nil {
		text, _ := os.ReadFile(log) // the exit code is reported anyway
		return fmt.Errorf("%s container %s: %w: %s", arguments[0], id, err, text)
	}
	return nil
}

// removeAll removes the containers, including those whose start failed.
func (b *bare) removeAll() error {
	bundles, _ := os.ReadDir(b.dir) // missing before the first start
	var group errgroup.Group
	group.SetLimit(atOnce)
	for _, bundle := range bundles {
		group.Go(func() error {
			err := b.call(bundle.Name(), "delete", "--force")
			return errors.Join(err, unix.Unmount(filepath.Join(b.dir, bundle.Name(), "rootfs"), 0))
		})
	}
	errs := []error{group.Wait(), os.RemoveAll(b.dir), os.RemoveAll(b.root)}
	for _, pattern := range []string{"/sys/fs/cgroup/gitswarm/", "/sys/fs/cgroup/*/gitswarm/"} {
		groups, _ := filepath.Glob(pattern + b.namespace) // the pattern is valid
		for _, dir := range groups {
			errs = append(errs, os.RemoveAll(dir)) // controllers may share a hierarchy, so it may be gone
		}
	}
	return errors.Join(errs...)
}
