package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/containerd/containerd/v2/core/mount"
	containerdoci "github.com/containerd/containerd/v2/pkg/oci"
	continuity "github.com/containerd/continuity/fs"
	"github.com/moby/buildkit/executor"
	"github.com/moby/buildkit/executor/oci"
	resources "github.com/moby/buildkit/executor/resources/types"
	gatewaypb "github.com/moby/buildkit/frontend/gateway/pb"
	"github.com/moby/buildkit/identity"
	"github.com/moby/buildkit/solver/pb"
	"github.com/moby/buildkit/util/network"
	"github.com/moby/sys/user"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/builder/internal/buildproto"
)

// stepRunner runs RUN steps. BuildKit's own executor needs options that only runc has.
type stepRunner struct {
	buildproto.Request
	state *state
}

func (r *stepRunner) Exec(context.Context, string, executor.ProcessInfo) error {
	return errors.ErrUnsupported // only interactive debuggers use it
}

func (r *stepRunner) Run(
	ctx context.Context, _ string, root executor.Mount, mounts []executor.Mount, process executor.ProcessInfo,
	_ chan<- struct{},
) (resources.Recorder, error) {
	bundle := filepath.Join(r.state.runDir, identity.NewID())
	rootfs := filepath.Join(bundle, "rootfs")
	unmount, err := mountRoot(ctx, root, rootfs)
	if err != nil {
		return nil, fail(buildproto.Internal, "mount the step's file system: %v", err)
	}
	defer unmount()
	defer executor.MountStubsCleaner(context.WithoutCancel(ctx), rootfs, mounts, process.Meta.RemoveMountStubsRecursive)()
	makeMountDirs(rootfs, mounts)

	spec, release, err := r.spec(ctx, bundle, process.Meta, mounts)
	if err != nil {
		return nil, err
	}
	defer release()
	spec.Root = &specs.Root{Path: rootfs, Readonly: root.Readonly || process.Meta.ReadonlyRootFS}
	config, err := json.Marshal(spec)
	if err := errors.Join(err, os.WriteFile(filepath.Join(bundle, "config.json"), config, 0o600)); err != nil {
		return nil, err
	}
	output := newMasker(process.Stdout, r.Secrets)
	err = r.runContainer(ctx, bundle, output)
	if err != nil && r.state.full() {
		err = errDiskFull
	}
	return nil, cmp.Or(err, output.Close())
}

func mountRoot(ctx context.Context, root executor.Mount, dir string) (unmount func(), err error) {
	mountable, err := root.Src.Mount(ctx, false)
	if err != nil {
		return nil, err
	}
	mounts, release, err := mountable.Mount()
	if err != nil {
		return nil, err
	}
	unmount = func() {
		_, _ = mount.Unmount(dir, unix.MNT_DETACH), release() // at worst, it ends with the mount namespace
	}
	if err := errors.Join(os.MkdirAll(dir, 0o711), mount.All(mounts, dir)); err != nil {
		unmount()
		return nil, err
	}
	return unmount, nil
}

// makeMountDirs creates the directories that mounts can leave in a layer. crun would create them
// with the sticky bit, so the image would depend on the runtime.
func makeMountDirs(rootfs string, mounts []executor.Mount) {
	dirs := []string{"/dev", "/etc", "/proc", "/sys"}
	for _, m := range mounts {
		dirs = append(dirs, path.Dir(path.Clean(m.Dest)))
	}
	for _, dir := range dirs {
		if resolved, err := continuity.RootPath(rootfs, dir); err == nil {
			_ = os.MkdirAll(resolved, 0o755) // the runtime reports it if it matters
		}
	}
}

// spec prepares a step's container. It has Docker's default seccomp profile and capabilities, except
// for raw sockets.
func (r *stepRunner) spec(
	ctx context.Context, bundle string, meta executor.Meta, mounts []executor.Mount,
) (*specs.Spec, func(), error) {
	id, rootfs := filepath.Base(bundle), filepath.Join(bundle, "rootfs")
	uid, gid, groups, err := oci.GetUser(rootfs, meta.User)
	if err != nil {
		return nil, nil, err
	}
	workDir, err := continuity.RootPath(rootfs, meta.Cwd)
	if err == nil {
		err = user.MkdirAllAndChown(workDir, 0o755, int(uid), int(gid), user.WithOnlyNew)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("create the working directory %s: %w", meta.Cwd, err)
	}
	resolvConf, hosts, err := r.writeNetworkFiles(bundle, meta)
	if err != nil {
		return nil, nil, err
	}
	provider := network.NewHostProvider() // the builder's namespace, which the parent has restricted
	if meta.NetMode == pb.NetMode_NONE {
		provider = network.NewNoneProvider()
	}
	netns, err := provider.New(ctx, meta.Hostname, network.NamespaceOptions{})
	if err != nil {
		return nil, nil, err
	}
	spec, release, err := oci.GenerateSpec(ctx, meta, mounts, id, resolvConf, hosts, netns, "", oci.ProcessSandbox, nil,
		r.AppArmor, false, "", nil,
		oci.WithUIDGID(uid, gid, groups), containerdoci.WithDroppedCapabilities([]string{"CAP_NET_RAW"}))
	if err != nil {
		return nil, nil, err
	}
	spec.Version = "1.0.2" // crun 1.8 refuses later versions
	spec.Process.User.Umask = new(uint32(0o022))
	spec.Linux.CgroupsPath = path.Join(r.Cgroup, id)
	return spec, release, nil
}

var nameserverLine = regexp.MustCompile(`(?m)^[ \t]*nameserver\b.*\n?`)

func (r *stepRunner) writeNetworkFiles(bundle string, meta executor.Meta) (resolvConf, hosts string, err error) {
	servers, _ := os.ReadFile("/etc/resolv.conf") // optional
	if len(r.DNS) > 0 {
		others := nameserverLine.ReplaceAll(servers, nil)
		servers = fmt.Appendf(nil, "nameserver %s\n%s", strings.Join(r.DNS, "\nnameserver "), others)
	}
	names := fmt.Appendf(nil, "127.0.0.1\tlocalhost %s\n::1\tlocalhost ip6-localhost ip6-loopback\n",
		cmp.Or(meta.Hostname, "buildkitsandbox"))
	for _, host := range meta.ExtraHosts {
		names = fmt.Appendf(names, "%s\t%s\n", host.IP, host.Host)
	}
	resolvConf, hosts = filepath.Join(bundle, "resolv.conf"), filepath.Join(bundle, "hosts")
	return resolvConf, hosts, errors.Join(os.WriteFile(resolvConf, servers, 0o644), os.WriteFile(hosts, names, 0o644))
}

func (r *stepRunner) runContainer(ctx context.Context, bundle string, output io.Writer) error {
	id := filepath.Base(bundle)
	cmd := r.runtime("run", "--bundle", bundle, id)
	cmd.Stdout, cmd.Stderr = output, output
	if err := cmd.Start(); err != nil {
		return fail(buildproto.Internal, "start the OCI runtime: %v", err)
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	select {
	case err := <-exited:
		if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
			return &gatewaypb.ExitError{ExitCode: uint32(exit.ExitCode())}
		}
		return err
	case <-ctx.Done():
	}
	for {
		_ = r.runtime("kill", id, "KILL").Run() // fails until the container exists
		select {
		case <-exited: //nolint:errcheck // the step was killed
			return context.Cause(ctx)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func (r *stepRunner) runtime(args ...string) *exec.Cmd {
	cmd := exec.Command(r.Runtime, append([]string{"--root", filepath.Join(r.state.runDir, "runtime")}, args...)...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")} // runtimes pass NOTIFY_SOCKET and LISTEN_FDS on to the container
	return cmd
}
