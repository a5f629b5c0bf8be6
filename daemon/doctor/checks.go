package doctor

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/floatingip"
	"github.com/gitswarm/gitswarm/internal/hostfeatures"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/nodeagent/network"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

func checkUser() Finding {
	if os.Geteuid() != 0 {
		return Warn("run it again with sudo", "not running as root: kernel features are looked up but not tested")
	}
	return Pass("root")
}

// leastKernel is the first with all that nftables and overlayfs are asked for.
var leastKernel = [2]int{5, 10}

func checkKernel() Finding {
	var name unix.Utsname
	if err := unix.Uname(&name); err != nil {
		return Warn("", "read kernel version: %v", err)
	}
	release := unix.ByteSliceToString(name.Release[:])
	major, rest, _ := strings.Cut(release, ".")
	minor, _, _ := strings.Cut(rest, ".")
	x, err1 := strconv.Atoi(major)
	y, err2 := strconv.Atoi(strings.TrimRight(minor, "-abcdefghijklmnopqrstuvwxyz+"))
	if err := errors.Join(err1, err2); err != nil {
		return Warn("", "kernel %s: cannot parse the version", release)
	}
	if x < leastKernel[0] || x == leastKernel[0] && y < leastKernel[1] {
		return Fail("upgrade the kernel", "%s is older than %d.%d", release, leastKernel[0], leastKernel[1]).causing(swarm.HostAtRisk)
	}
	return Pass("%s", release)
}

func checkOverlay() Finding {
	filesystems, err := os.ReadFile("/proc/filesystems")
	if err != nil {
		return Warn("", "read file systems: %v", err)
	}
	if bytes.Contains(filesystems, []byte("\toverlay\n")) {
		return Pass("supported")
	}
	if os.Geteuid() == 0 && modprobe("overlay") == nil {
		return Pass("loaded")
	}
	return Fail("modprobe overlay", "not supported by the kernel")
}

func modprobe(module string) error { return exec.Command("modprobe", module).Run() }

func checkNamespaces() Finding {
	for _, kind := range []string{"mnt", "net", "pid", "uts", "ipc"} {
		if _, err := os.Stat("/proc/self/ns/" + kind); err != nil {
			return Fail("use a kernel with namespaces", "no %s namespaces", kind)
		}
	}
	return Pass("mount, network, pid, uts, ipc")
}

// checkCgroups looks for the controllers that limits need.
func checkCgroups() Finding {
	version := "v1"
	if _, err := os.Stat("/sys/fs/cgroup/cgroup.controllers"); err == nil {
		version = "v2"
	} else if mounted, _ := filepath.Glob("/sys/fs/cgroup/*/cgroup.procs"); len(mounted) == 0 {
		return Fail("mount the cgroup file system", "no cgroups are mounted at /sys/fs/cgroup")
	}
	missing := hostfeatures.MissingControllers()
	if len(missing) == 0 {
		return Pass("%s with cpu, cpuset, io, memory, pids", version)
	}
	remedy := "enable the controllers in the kernel, or delegate them to this container"
	if slices.Contains(missing, hostfeatures.Memory) && !hostfeatures.Unprivileged() {
		remedy = "add cgroup_enable=memory to the kernel's command line, and reboot"
	}
	return Warn(remedy, "cgroup %s has no %s controller", version, strings.Join(missing, " or ")).causing(swarm.HostLimitsIgnored)
}

// checkPrivileges detects an unprivileged LXC container, or any other user namespace.
func checkPrivileges() Finding {
	if !hostfeatures.Unprivileged() {
		return Pass("not in a user namespace")
	}
	return Warn("", "an unprivileged container: it cannot build images or mount NFS, caps ulimits, has no IDs above %d, "+
		"and may not reach its own published ports over IPv6",
		hostfeatures.MaxGroupID()).causing(swarm.HostUnprivileged)
}

// checkRuntime tells which OCI runtime a daemon would choose by itself. What is
// wrong with crun is a warning where there is runc.
func checkRuntime(ctx context.Context) Finding {
	remedy := installing("crun")
	crun, err := exec.LookPath(runtime.Crun)
	if err != nil {
		err = errors.New("crun is not in PATH; it needs a third of the CPU time that runc does")
	} else if os.Geteuid() == 0 {
		err = runtime.TryRunner(ctx, crun)
	}
	if err == nil {
		return runtimeVersion(ctx, crun, remedy)
	}

	runc, missing := exec.LookPath(runtime.Runc)
	if missing != nil {
		return Fail(remedy, "%v; runc was not found either", err)
	}
	f := runtimeVersion(ctx, runc, installing("runc"))
	if f.Result != "ok" {
		return f
	}
	if crun == "" {
		return Warn(remedy, "%s; %v", f.Text, err)
	}
	return Warn(mendCrun(err), "%s; crun does not work here: %v", f.Text, err)
}

// installing is the command by which this machine's system gets a package.
func installing(name string) string {
	for _, manager := range []string{"apt-get", "dnf", "zypper"} {
		if _, err := exec.LookPath(manager); err == nil {
			return manager + " install " + name
		}
	}
	return "install " + name
}

// mendCrun knows the way out of one complaint: crun 1.8 refuses machines with
// both versions of control groups unless all controllers are in the first.
func mendCrun(err error) string {
	if !strings.Contains(err.Error(), "hybrid") {
		return ""
	}
	const file = "/sys/fs/cgroup/unified/cgroup.controllers"
	controllers, _ := os.ReadFile(file) // without it the rest still helps
	return fmt.Sprintf("boot with cgroup v2 only, or mount these controllers as cgroup v1: %s", strings.TrimSpace(string(controllers)))
}

func runtimeVersion(ctx context.Context, path, remedy string) Finding {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, path, "--version").Output()
	if err != nil {
		return Fail(remedy, "run %s --version: %v", path, err)
	}
	version, _, _ := strings.Cut(string(out), "\n")
	return Pass("%s (%s)", version, path)
}

// checkPorts asks whether another program holds a port of gitswarm's cluster.
// One machine alone needs none of them. A daemon that runs holds the TCP ports itself.
func checkPorts(running bool) Finding {
	var taken []string
	for _, port := range []struct{ network, address, use, links string }{
		{"tcp", ":2377", "2377/tcp managers and agents", ""},
		{"tcp", ":2380", "2380/tcp remote API", ""},
		{"udp", ":4789", "4789/udp overlay", "on other nodes"},
		{"udp", ":23770", "23770/udp encrypted networks", "encrypted networks"},
		{"udp", ":23771", "23771/udp encrypted networks", "encrypted networks"},
	} {
		if running && port.network == "tcp" {
			continue
		}
		if err := tryPort(port.network, port.address); errors.Is(err, syscall.EADDRINUSE) && !(port.links != "" && ownLinks(port.links)) {
			taken = append(taken, port.use)
		}
	}
	if len(taken) > 0 {
		return Warn("a new cluster uses 2378/tcp and 4790/udp alongside Docker Swarm; stop any other process that uses these ports before nodes join", "in use by another process: %s", strings.Join(taken, ", "))
	}
	return Pass("no other process uses 2377/tcp, 2380/tcp, 4789/udp, 23770/udp or 23771/udp")
}

// ownLinks reports whether gitswarm itself has links to other machines that are
// for this: they hold the port.
func ownLinks(use string) bool {
	aliases, _ := filepath.Glob("/sys/class/net/*/ifalias")
	return slices.ContainsFunc(aliases, func(path string) bool {
		alias, err := os.ReadFile(path)
		return err == nil && bytes.HasPrefix(alias, []byte("gitswarm ")) && bytes.Contains(alias, []byte(use))
	})
}

func tryPort(network, address string) error {
	if network == "udp" {
		conn, err := net.ListenPacket(network, address)
		if err != nil {
			return err
		}
		return conn.Close()
	}
	listener, err := net.Listen(network, address)
	if err != nil {
		return err
	}
	return listener.Close()
}

// examineNetwork looks for what other programs did to this machine's network.
func examineNetwork(dataDir string) []Finding {
	ports := []swarm.Port{
		{Published: 2377, Protocol: swarm.TCP}, {Published: 23770, Protocol: swarm.UDP}, {Published: 23771, Protocol: swarm.UDP},
		{Published: 80, Protocol: swarm.TCP}, {Published: 443, Protocol: swarm.TCP},
	}
	if _, err := os.Stat(filepath.Join(dataDir, floatingip.KeyFile)); err == nil {
		ports = append(ports, swarm.Port{Published: swarm.FloatingIPPort, Protocol: swarm.UDP})
	}
	all, err := network.Doctor("", "", 4789, ports...)
	var findings []Finding
	for _, f := range all {
		result := "ok"
		if !f.OK {
			result = "warn"
		}
		findings = append(findings, Finding{Check: f.Name, Result: result, Text: f.Text, Remedy: f.Remedy})
	}
	if err != nil {
		f := Warn("run it as root", "%v", err)
		f.Check = "firewall"
		findings = append(findings, f)
	}
	return findings
}

func checkClock() Finding {
	if year := time.Now().Year(); year < 2025 {
		return Fail("timedatectl set-ntp true", "the system clock is set to the year %d", year).causing(swarm.HostAtRisk)
	}
	var state unix.Timex
	if _, err := unix.Adjtimex(&state); err != nil {
		return Warn("", "read clock status: %v", err)
	}
	if state.Status&unix.STA_UNSYNC != 0 {
		return Warn("timedatectl set-ntp true", "not synchronized with a time server")
	}
	return Pass("synchronized with a time server")
}

const (
	leastFreeBytes   = 2 << 30
	leastFreePercent = 10
	leastMemory      = 512 << 20
)

// checkDisk looks at the file system that the data folder is on, or will be on.
func checkDisk(dir string) Finding {
	dir = existingParent(dir)
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return Warn("", "check %s: %v", dir, err)
	}
	free := int64(fs.Bavail) * fs.Bsize
	percent := 100 * fs.Bavail / max(fs.Blocks, 1)
	inodes := 100 * fs.Ffree / max(fs.Files, 1)
	text := fmt.Sprintf("%s free (%d%%) on %s", bytesize.Text(free), percent, dir)
	switch {
	case free < leastFreeBytes/4:
		return Fail("free up space, or set --data-dir to a larger disk", "%s", text)
	case free < leastFreeBytes || percent < leastFreePercent:
		return Warn("free up space: a full disk stops the manager", "%s", text)
	case fs.Files > 0 && inodes < 5:
		return Warn("remove small files: writes fail when no inodes are left", "%d%% of the inodes are free on %s", inodes, dir)
	}
	return Pass("%s", text)
}

func checkMemory() Finding {
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		return Warn("", "read memory size: %v", err)
	}
	total := int64(info.Totalram) * int64(info.Unit)
	if total < leastMemory {
		return Warn("add memory to the host", "%s total", bytesize.Text(total))
	}
	return Pass("%s total", bytesize.Text(total))
}
