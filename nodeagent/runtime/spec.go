package runtime

import (
	"cmp"
	"context"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/pkg/cap"
	"github.com/containerd/containerd/v2/pkg/oci"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	specs "github.com/opencontainers/runtime-spec/specs-go"

	"github.com/gitswarm/gitswarm/internal/hostfeatures"
	"github.com/gitswarm/gitswarm/nodeagent/internal/logstore"
	"github.com/gitswarm/gitswarm/nodeagent/runtime/shim"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	defaultPath    = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	defaultShmSize = 64 << 20
	initPath       = "/dev/" + shim.InitName // on a tmpfs of the container's own: no trace in its root
	cpuPeriod      = 100_000                 // µs, as the kernel's default
	specVersion    = "1.0.2"                 // all that is used is in it, and crun 1.8 refuses later ones
	minCPUQuota    = 1_000                   // µs, the least that the kernel takes
)

// blueprint is all that a container is built from.
type blueprint struct {
	Container
	id       string // containerd's
	image    ocispec.ImageConfig
	user     specs.User
	mounts   []specs.Mount // volumes, binds, files, /etc
	shim     string        // path of the binary that is also the init process
	cgroup   string
	apparmor string                              // the default profile; empty where the host has none
	seccomp  bool                                // the OCI runtime can do it
	joined   map[specs.LinuxNamespaceType]string // paths of other containers' namespaces
	shm      string                              // folder of the node that is /dev/shm; empty for one of the container's own

	noAccount bool // the image's /etc/passwd lacks the user

	logOrigin logstore.Origin

	checkouts []swarm.Mount // of paths of the repository
}

// spec is the OCI description of the container.
func (b *blueprint) spec(ctx context.Context) (*specs.Spec, error) {
	args, err := b.args()
	if err != nil {
		return nil, err
	}
	s, err := oci.GenerateSpec(ctx, nil, &containers.Container{ID: b.id})
	if err != nil {
		return nil, environmentError("generate OCI spec: %w", err)
	}

	s.Version = specVersion
	if !b.Spec.Isolation.HostUTS {
		s.Hostname = b.Hostname()
	}
	s.Root.Readonly = b.Spec.ReadOnly
	s.Process.Args = args
	s.Process.Env = b.env()
	s.Process.Cwd = b.workingDir()
	s.Process.User = b.user
	s.Process.Terminal = b.Spec.TTY
	s.Process.NoNewPrivileges = b.Spec.Isolation.NoNewPrivileges
	s.Process.OOMScoreAdj = &b.Spec.OOMScoreAdj // else it would have the daemon's
	s.Linux.CgroupsPath = b.cgroup
	s.Linux.Sysctl = maps.Clone(b.Spec.Sysctls)
	b.setDefaultHome(s)
	b.setNamespaces(s)
	b.setResources(s)
	b.setMounts(s)
	if err := b.setRlimits(s); err != nil {
		return nil, err
	}
	if err := b.setDevices(s); err != nil {
		return nil, err
	}
	if err := b.setResourceShares(s); err != nil {
		return nil, err
	}
	if err := b.setPrivileges(ctx, s); err != nil {
		return nil, err
	}
	if err := b.setIsolation(s); err != nil {
		return nil, err
	}
	if err := b.setGPUs(s); err != nil {
		return nil, err
	}
	adaptToHost(s)
	return s, nil
}

// args is entrypoint and command, each the image's own unless the spec has
// one. An Entrypoint of one empty string clears the image's.
func (b *blueprint) args() ([]string, error) {
	entrypoint, command := b.Spec.Entrypoint, b.Spec.Command
	if entrypoint == nil {
		entrypoint = b.image.Entrypoint
		if command == nil {
			command = b.image.Cmd
		}
	}
	if len(entrypoint) == 1 && entrypoint[0] == "" {
		entrypoint = nil
	}

	args := slices.Concat(entrypoint, command)
	if len(args) == 0 {
		return nil, contentError("image %s has no command: set command or entrypoint", b.Spec.Image)
	}
	if b.Spec.Init {
		args = slices.Concat([]string{initPath}, args)
	}
	if b.Spec.Waits() {
		args = slices.Concat(waiting(), args)
	}
	return args, nil
}

// waiting begins the command line of a container that waits for its program, which follows.
func waiting() []string { return []string{initPath, shim.WaitName} }

// env is the image's environment, the spec's over it, sorted where order is
// free.
func (b *blueprint) env() []string {
	base := []string{"HOSTNAME=" + b.Hostname()}
	if b.Spec.TTY {
		base = append(base, "TERM=xterm")
	}
	inherited := slices.DeleteFunc(slices.Clone(b.image.Env), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return slices.Contains(b.Spec.UnsetEnv, name)
	})
	env := overlayEnv(append([]string{defaultPath}, base...), inherited)
	var own []string
	for _, key := range slices.Sorted(maps.Keys(b.Spec.Env)) {
		own = append(own, key+"="+b.Spec.Env[key])
	}
	return overlayEnv(overlayEnv(env, own), b.Env)
}

// overlayEnv gives base with the values of over, which also adds to it.
func overlayEnv(base, over []string) []string {
	out := slices.Clone(base)
	at := make(map[string]int, len(out))
	for i, entry := range out {
		key, _, _ := strings.Cut(entry, "=")
		at[key] = i
	}
	for _, entry := range over {
		key, _, _ := strings.Cut(entry, "=")
		if i, ok := at[key]; ok {
			out[i] = entry
			continue
		}
		at[key] = len(out)
		out = append(out, entry)
	}
	return out
}

func (b *blueprint) workingDir() string {
	dir := b.Spec.WorkingDir
	if dir == "" {
		dir = b.image.WorkingDir
	}
	return path.Join("/", dir)
}

// Hostname is the container's host name.
func (c Container) Hostname() string {
	if c.Spec.HostNet && c.Spec.Hostname == "" {
		if name, err := os.Hostname(); err == nil {
			return name
		}
	}
	return cmp.Or(c.Spec.Hostname, c.ID.Hostname())
}

func (b *blueprint) setNamespaces(s *specs.Spec) {
	drop := map[specs.LinuxNamespaceType]bool{
		specs.PIDNamespace:     b.Spec.HostPID,
		specs.IPCNamespace:     b.Spec.HostIPC,
		specs.NetworkNamespace: b.Spec.HostNet,
		specs.UTSNamespace:     b.Spec.Isolation.HostUTS,
	}
	s.Linux.Namespaces = slices.DeleteFunc(s.Linux.Namespaces, func(ns specs.LinuxNamespace) bool { return drop[ns.Type] })
	for i := range s.Linux.Namespaces {
		if s.Linux.Namespaces[i].Type == specs.NetworkNamespace {
			s.Linux.Namespaces[i].Path = b.NetNS
		}
		if joined := b.joined[s.Linux.Namespaces[i].Type]; joined != "" {
			s.Linux.Namespaces[i].Path = joined
		}
	}
	if unified() && !b.Spec.Isolation.HostCgroup {
		s.Linux.Namespaces = append(s.Linux.Namespaces, specs.LinuxNamespace{Type: specs.CgroupNamespace})
	}
}

func (b *blueprint) setResources(s *specs.Spec) {
	limits := b.Spec.Limits
	if limits.NanoCPUs > 0 {
		quota, period := max(limits.NanoCPUs*cpuPeriod/1e9, minCPUQuota), uint64(cpuPeriod)
		s.Linux.Resources.CPU = &specs.LinuxCPU{Quota: &quota, Period: &period}
	}
	if limits.Memory > 0 {
		s.Linux.Resources.Memory = &specs.LinuxMemory{Limit: &limits.Memory}
		if swapIsCounted() {
			both := cmp.Or(b.Spec.MemorySwap, 2*limits.Memory)
			s.Linux.Resources.Memory.Swap = &both
		}
	}
	if limits.Pids > 0 {
		s.Linux.Resources.Pids = &specs.LinuxPids{Limit: &limits.Pids}
	}
}

// swapIsCounted reports whether the kernel counts swap by control group, which
// some distributions' kernels do when they are asked to at boot alone.
func swapIsCounted() bool {
	file := "/sys/fs/cgroup/memory/memory.memsw.limit_in_bytes"
	if unified() {
		file = "/sys/fs/cgroup/*/memory.swap.max" // the root has none
	}
	there, _ := filepath.Glob(file) // the pattern is right
	return len(there) > 0
}

// setPrivileges sets capabilities, and what depends on them.
func (b *blueprint) setPrivileges(ctx context.Context, s *specs.Spec) error {
	caps, err := capabilities(s.Process.Capabilities.Bounding, b.Spec.CapAdd, b.Spec.CapDrop)
	if err != nil {
		return err
	}
	if b.Spec.Privileged {
		if caps, err = cap.Current(); err != nil {
			return environmentError("read daemon capabilities: %w", err)
		}
		err = oci.ApplyOpts(ctx, nil, nil, s, oci.WithMaskedPaths(nil), oci.WithReadonlyPaths(nil), oci.WithWriteableSysfs,
			oci.WithWriteableCgroupfs, oci.WithHostDevices, oci.WithAllDevicesAllowed)
		if err != nil {
			return environmentError("generate OCI spec for privileged container: %w", err)
		}
	}

	s.Process.Capabilities = &specs.LinuxCapabilities{Bounding: caps}
	if b.user.UID == 0 { // as execve(2) would leave it
		s.Process.Capabilities.Effective, s.Process.Capabilities.Permitted = caps, caps
	}
	return nil
}

// capabilities applies add and drop to base, as Compose means them: ALL first,
// then the single ones.
func capabilities(base, add, drop []string) ([]string, error) {
	known := cap.Known()
	set := make(map[string]bool)
	for _, name := range base {
		set[name] = true
	}
	for _, change := range []struct {
		names []string
		to    bool
	}{{add, true}, {drop, false}} {
		if slices.ContainsFunc(change.names, func(n string) bool { return strings.EqualFold(n, "ALL") }) {
			for _, name := range known {
				set[name] = change.to
			}
		}
	}
	for _, change := range []struct {
		names []string
		to    bool
	}{{drop, false}, {add, true}} {
		for _, name := range change.names {
			name = strings.ToUpper(name)
			if name == "ALL" {
				continue
			}
			if name = "CAP_" + strings.TrimPrefix(name, "CAP_"); !slices.Contains(known, name) {
				return nil, contentError("unknown capability %s", name)
			}
			set[name] = change.to
		}
	}
	maps.DeleteFunc(set, func(_ string, in bool) bool { return !in })
	return slices.Sorted(maps.Keys(set)), nil
}

// setRlimits leaves the daemon's own limits where the spec says nothing. Only programs with
// secrets leave no core dump then: it would have them on the disk.
func (b *blueprint) setRlimits(s *specs.Spec) error {
	s.Process.Rlimits = nil
	secret := func(f swarm.File) bool { return f.Kind == swarm.FileSecret }
	core := func(u swarm.Ulimit) bool { return strings.EqualFold(u.Name, "core") }
	if slices.ContainsFunc(b.Spec.Files, secret) && !slices.ContainsFunc(b.Spec.Ulimits, core) {
		s.Process.Rlimits = append(s.Process.Rlimits, specs.POSIXRlimit{Type: "RLIMIT_CORE"})
	}
	for _, u := range b.Spec.Ulimits {
		name := "RLIMIT_" + strings.ToUpper(u.Name)
		if _, known := rlimits[name]; !known {
			return contentError("unknown ulimit %s", u.Name)
		}
		s.Process.Rlimits = append(s.Process.Rlimits, specs.POSIXRlimit{
			Type: name,
			Soft: uint64(u.Soft), // -1 is RLIM_INFINITY
			Hard: uint64(u.Hard),
		})
	}
	return nil
}

// setDevices shows the node's devices that the spec names.
func (b *blueprint) setDevices(s *specs.Spec) error {
	for _, d := range b.Spec.Devices {
		source, err := filepath.EvalSymlinks(d.Source)
		if err != nil {
			return environmentError("find device %s: %w", d.Source, err)
		}
		device, err := oci.DeviceFromPath(source)
		if err != nil {
			return environmentError("find device %s: %w", d.Source, err)
		}
		device.Path = d.Target
		if device.Path == "" {
			device.Path = d.Source
		}
		if hostfeatures.Unprivileged() { // mknod is denied, and an OCI runtime would bind the node's file at the target's path
			s.Mounts = append(s.Mounts, specs.Mount{Type: "bind", Source: source, Destination: device.Path, Options: []string{"bind"}})
			continue
		}
		access := d.Permissions
		if access == "" {
			access = "rwm"
		}
		s.Linux.Devices = append(s.Linux.Devices, *device)
		s.Linux.Resources.Devices = append(s.Linux.Resources.Devices, specs.LinuxDeviceCgroup{
			Allow: true, Type: device.Type, Major: &device.Major, Minor: &device.Minor, Access: access,
		})
	}
	return nil
}
