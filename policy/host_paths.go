package policy

import (
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// The functions in this file look at the spelling of a clean, absolute path. The built-in rules
// apply them to what a Compose file says, and a node to what that resolves to.

// The built-in rules that are about host paths, as grants name them.
const (
	RuleRuntimeSocket = "runtime-socket"
	RuleSensitiveBind = "sensitive-bind"
	RuleDevice        = "device"
)

// SystemDirs lists the directories of which no part may be mounted without a grant.
func SystemDirs() []string {
	return []string{
		"/etc", "/proc", "/sys", "/dev", "/boot", "/root", "/bin", "/sbin", "/lib", "/lib32", "/lib64", "/usr",
		"/run/netns", "/run/dbus", "/run/systemd", "/var/spool/cron", "/var/spool/at",
		"/var/lib/gitswarm", "/var/lib/docker", "/var/lib/containerd", "/var/lib/kubelet",
	}
}

var (
	runtimeSocketPath = regexp.MustCompile(`^(/var)?/run/((.*/)?(docker|containerd|gitswarm|crio|podman|buildkitd)\.sock$|` +
		`(docker|containerd|gitswarm|crio|podman|buildkit)/.)|^/var/lib/gitswarm/.*\.sock$`)
	runtimeDir = regexp.MustCompile(`^/run/(docker|containerd|gitswarm|crio|podman|buildkit|user(/[^/]*)?)$`)
	rawDevice  = regexp.MustCompile(`^/dev/(mem|kmem|port|kmsg|sd|vd|xvd|hd|nvme|ng\d|mmcblk|mtd|dasd|pmem|nbd|rbd|drbd|bcache|dm-|md|` +
		`loop|mapper|disk|block|root$|raw|bsg|sg|sr|zd\d|zvol|zfs|btrfs)`)
)

// RuntimeSocket reports whether a path is the socket of a container engine or of gitswarm,
// or is in a directory of such sockets.
func RuntimeSocket(name string) bool { return runtimeSocketPath.MatchString(name) }

// SensitivePath reports whether a path is, contains or is inside a directory of the system.
func SensitivePath(name string) bool {
	if within(name, "/var/run") {
		name = strings.TrimPrefix(name, "/var")
	}
	return runtimeDir.MatchString(name) ||
		slices.ContainsFunc(SystemDirs(), func(dir string) bool { return within(name, dir) || within(dir, name) })
}

// within reports whether name is dir or is below it.
func within(name, dir string) bool {
	return name == dir || strings.HasPrefix(name, strings.TrimSuffix(dir, "/")+"/")
}

// TimeZoneMount reports whether a bind mount only lets a container read the node's time zone.
func TimeZoneMount(m swarm.Mount) bool {
	return m.ReadOnly && m.Volume == "" && (m.Source == "/etc/localtime" || m.Source == "/etc/timezone")
}

// RawDevice reports whether a device has the name of a disk or of memory, or is not in /dev.
func RawDevice(name string) bool {
	return rawDevice.MatchString(name) || !strings.HasPrefix(name, "/dev/")
}

// logicalVolume reports whether a device is named as LVM names its volumes, /dev/GROUP/VOLUME:
// a volume group can have any name but those of the kernel's own subdirectories.
func logicalVolume(name string) bool {
	parent, group := path.Split(path.Dir(name))
	return parent == "/dev/" && !slices.Contains([]string{
		"accel", "bus", "char", "cpu", "dma_heap", "dri", "dvb", "infiniband", "input", "net", "nvidia-caps",
		"nvidia-caps-imex-channels", "pts", "serial", "snd", "tts", "usb", "v4l", "vfio",
	}, group)
}
