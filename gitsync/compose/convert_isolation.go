package compose

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/gitswarm/gitswarm/internal/util/boolean"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

// groups returns the supplementary groups of the container's processes. Group names are resolved
// later, from the image's /etc/group.
func (c *conversion) groups(from types.ServiceConfig) []string {
	for _, name := range from.GroupAdd {
		if name == "" || strings.ContainsAny(name, ": \t\n") {
			c.refuseKey(from.Name, "group_add", "%q is not a valid group name or GID", name)
		}
	}
	return sorted(from.GroupAdd)
}

// maxSeccompProfile is the size limit of a seccomp profile, which is embedded in the task spec.
// Docker's default profile is 12 KB.
const maxSeccompProfile = 64 << 10

// isolation converts the namespace, cgroup and security options of a service.
func (c *conversion) isolation(from types.ServiceConfig) (swarm.Isolation, error) {
	isolation := swarm.Isolation{HostCgroup: from.Cgroup == "host", HostUTS: from.Uts == "host", DeviceRules: sorted(from.DeviceCgroupRules)}
	isolation.CgroupParent = c.cgroupParent(from)
	for _, rule := range isolation.DeviceRules {
		if !deviceRule.MatchString(rule) {
			c.refuseKey(from.Name, "device_cgroup_rules", "invalid rule %q; use the form \"c 189:* rmw\"", rule)
		}
	}
	for _, option := range from.SecurityOpt {
		if err := c.securityOption(&isolation, from.Name, option); err != nil {
			return isolation, err
		}
	}
	return isolation, nil
}

var deviceRule = lazyregexp.New(`^[acb] ([0-9]{1,9}|\*):([0-9]{1,9}|\*) [rwm]{1,3}$`)

var (
	cgroupPath = lazyregexp.New(`^(/[\w@:-][\w@:.-]*)*$`)
	sliceName  = lazyregexp.New(`^[\w:.]+(-[\w:.]+)*\.slice$`)
)

// cgroupParent converts cgroup_parent to a path from the cgroup root, or to "" for the root itself.
// The name of a systemd slice encodes its ancestors, so "a-b.slice" expands to
// "/a.slice/a-b.slice"; see systemd.slice(5).
func (c *conversion) cgroupParent(from types.ServiceConfig) string {
	name := from.CgroupParent
	parent := strings.TrimSuffix("/"+strings.TrimPrefix(name, "/"), "/")
	switch {
	case len(name) > 255 || !cgroupPath.MatchString(parent):
		c.refuseKey(from.Name, "cgroup_parent", "invalid cgroup %.80q; use a path such as /batch or a slice such as batch.slice", name)
		return ""
	case name == "-.slice":
		return ""
	case sliceName.MatchString(name):
		for at := len(name) - 1; at > 0; at-- {
			if name[at] == '-' {
				parent = "/" + name[:at] + ".slice" + parent
			}
		}
	}
	return parent
}

// securityOption parses one security_opt entry, either NAME=VALUE or the legacy NAME:VALUE.
func (c *conversion) securityOption(to *swarm.Isolation, service, option string) error {
	name, value := option, ""
	if at := strings.IndexAny(option, "=:"); at >= 0 {
		name, value = option[:at], option[at+1:]
	}
	switch name {
	case "no-new-privileges":
		on, ok := boolean.Parse(value)
		if !ok && value != "" {
			c.refuseKey(service, "security_opt", "invalid option %q; use no-new-privileges:true or no-new-privileges:false", option)
		}
		to.NoNewPrivileges = on || value == ""
	case "apparmor":
		if to.AppArmor = value; value == "docker-default" {
			to.AppArmor = "" // same as our default
		}
	case "seccomp":
		return c.seccomp(to, service, value)
	case "systempaths":
		to.SystemPaths = value == swarm.Unconfined
		if !to.SystemPaths {
			c.refuseKey(service, "security_opt", "invalid option %q; use systempaths=unconfined", option)
		}
	case "label", "disable":
		if name != "disable" && value != "disable" {
			c.refuseKey(service, "security_opt", "%q: SELinux labels are not supported; remove the option only if the container can safely run without it", option)
		}
	default:
		c.refuseKey(service, "security_opt", "unknown option %q; use no-new-privileges:true, seccomp=FILE or apparmor=PROFILE", option)
	}
	return nil
}

// seccomp applies a seccomp option. A custom profile is loaded from the repository.
func (c *conversion) seccomp(to *swarm.Isolation, service, value string) error {
	to.Seccomp = value
	switch value {
	case "builtin", "", swarm.Unconfined:
		if value != swarm.Unconfined {
			to.Seccomp = ""
		}
		return nil
	}
	data, err := c.readRequired(service, "security_opt", value, maxSeccompProfile)
	if err != nil || data == nil {
		return c.refuseFile(service, "security_opt", err)
	}
	var profile struct{ DefaultAction string }
	var compact bytes.Buffer
	if err := json.Unmarshal(data, &profile); err != nil || json.Compact(&compact, data) != nil {
		c.refuseKey(service, "security_opt", "%s is not a valid JSON seccomp profile: %v", value, err)
	} else if profile.DefaultAction == "" {
		c.refuseKey(service, "security_opt", "%s is not a valid seccomp profile: defaultAction is missing", value)
	}
	to.Seccomp = compact.String()
	return nil
}

var cpusetPattern = lazyregexp.New(`^[0-9]{1,5}(-[0-9]{1,5})?(,[0-9]{1,5}(-[0-9]{1,5})?)*$`)

// share converts the cpuset, CPU shares and block I/O settings of a service.
func (c *conversion) share(from types.ServiceConfig) swarm.Share {
	share := swarm.Share{CPUSet: strings.ReplaceAll(from.CPUSet, " ", ""), CPU: from.CPUShares}
	if share.CPUSet != "" && !cpusetPattern.MatchString(share.CPUSet) {
		c.refuseKey(from.Name, "cpuset", "invalid CPU list %q; use the form \"0-2,5\"", from.CPUSet)
	}
	if share.CPU < 0 || share.CPU > 262_144 {
		c.refuseKey(from.Name, "cpu_shares", "invalid value %d; must be between 2 and 262144", share.CPU)
	}
	disk := from.BlkioConfig
	if disk == nil {
		return share
	}

	share.Disk = c.diskWeight(from.Name, disk.Weight)
	for _, device := range disk.WeightDevice {
		c.diskPath(from.Name, device.Path)
		share.Weights = append(share.Weights, swarm.DeviceWeight{Path: device.Path, Weight: c.diskWeight(from.Name, device.Weight)})
	}
	for _, rates := range []struct {
		list              []types.ThrottleDevice
		write, operations bool
	}{{disk.DeviceReadBps, false, false}, {disk.DeviceWriteBps, true, false}, {disk.DeviceReadIOps, false, true}, {disk.DeviceWriteIOps, true, true}} {
		for _, device := range rates.list {
			c.diskPath(from.Name, device.Path)
			rate := c.byteSize(from.Name, "blkio_config", int64(device.Rate))
			share.Rates = append(share.Rates, swarm.DeviceRate{Path: device.Path, Write: rates.write, Operations: rates.operations, Rate: uint64(rate)})
		}
	}
	return share
}

func (c *conversion) diskWeight(service string, weight uint16) uint16 {
	if weight != 0 && (weight < 10 || weight > 1000) {
		c.refuseKey(service, "blkio_config", "invalid weight %d; must be between 10 and 1000", weight)
	}
	return weight
}

func (c *conversion) diskPath(service, path string) {
	if !strings.HasPrefix(path, "/dev/") {
		c.refuseKey(service, "blkio_config", "%q is not a device path, such as /dev/sda", path)
	}
}
