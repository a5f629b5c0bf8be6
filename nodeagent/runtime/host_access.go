package runtime

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/policy"
	"github.com/gitswarm/gitswarm/swarm"
)

// checkHostAccess resolves the paths of a container's bind mounts and devices. It returns an error
// if a resolved path requires a grant that the service does not have. The managers can check only
// the path as written, because symlinks and the daemon's directories differ between nodes.
func (p paths) checkHostAccess(c Container) error {
	access := c.Spec.HostAccess
	if !access.Checked {
		return nil
	}
	check := func(source string, ruleOf func(resolved string) (rule, reason string)) error {
		resolved, err := resolveExisting(source)
		if err != nil {
			return environmentError("resolve %s: %w", source, err)
		}
		rule, reason := ruleOf(resolved)
		source = filepath.Clean(source)
		granted := func(g swarm.Grant) bool { return g.Rule == rule && (g.Value == "" || g.Value == source) }
		if rule == "" || slices.ContainsFunc(access.Grants, granted) {
			return nil
		}
		if resolved != source {
			reason = "resolves to " + resolved + ", which " + reason
		}
		grant := swarm.Grant{Stack: c.Service.Stack(), Service: swarm.DeclaredService(c.Service.Name()), Rule: rule, Value: source}
		return contentError("%s %s%s", source, reason, policy.Remedy(grant))
	}
	for _, m := range c.Spec.Mounts {
		if m.Kind != swarm.MountBind || m.Source == swarm.DockerAPI || policy.TimeZoneMount(m) {
			continue
		}
		ruleOf := p.bindRule
		if m.WorkTree {
			ruleOf = func(resolved string) (rule, reason string) { return p.workTreeRule(m.Source, resolved) }
		}
		if err := check(m.Source, ruleOf); err != nil {
			return err
		}
	}
	for _, d := range c.Spec.Devices {
		if err := check(d.Source, hostDeviceRule); err != nil {
			return err
		}
	}
	return nil
}

// bindRule returns the policy rule violated by bind-mounting a resolved path, or "".
func (p paths) bindRule(resolved string) (rule, reason string) {
	if rule, reason := p.daemonRule(resolved); rule != "" {
		return rule, reason
	}
	if policy.SensitivePath(resolved) || slices.ContainsFunc(policy.SystemDirs(), func(dir string) bool { return overlaps(resolved, dir) }) {
		return policy.RuleSensitiveBind, "exposes system files of the node"
	}
	return "", ""
}

// workTreeRule is bindRule for a path of the project that `gitswarm up` runs, which may be in a system
// directory such as /root. The manager has judged only the path as written, and a container that mounts
// the project can plant symlinks in it, so a path that leads elsewhere gets no such exemption.
func (p paths) workTreeRule(source, resolved string) (rule, reason string) {
	if resolved == source && policy.SensitivePath(source) {
		return p.daemonRule(resolved)
	}
	return p.bindRule(resolved)
}

// daemonRule is the part of bindRule that protects gitswarm's own files and container engines.
func (p paths) daemonRule(resolved string) (rule, reason string) {
	self, _ := os.Executable() // on error, the executable is not protected
	protectedPaths := []string{p.config.Dir, p.config.RunDir, p.config.Socket, p.config.CredentialsFile, self}
	entries, _ := os.ReadDir(p.config.Dir) // each entry may be a symlink to another disk, or a mount point
	for _, entry := range entries {
		protectedPaths = append(protectedPaths, filepath.Join(p.config.Dir, entry.Name()))
	}
	i := slices.IndexFunc(protectedPaths, func(dir string) bool { return overlaps(resolved, dir) })
	info, err := os.Stat(resolved)
	switch {
	case policy.RuntimeSocket(resolved), i >= 0 && err == nil && info.Mode()&fs.ModeSocket != 0:
		return policy.RuleRuntimeSocket, "gives the container full control of the node"
	case i >= 0:
		return policy.RuleSensitiveBind, "exposes gitswarm's own " + protectedPaths[i]
	}
	return "", ""
}

// hostDeviceRule returns the policy rule violated by exposing the device at a resolved path, or "".
func hostDeviceRule(resolved string) (rule, reason string) {
	info, err := os.Stat(resolved)
	block := err == nil && info.Mode()&(fs.ModeDevice|fs.ModeCharDevice) == fs.ModeDevice
	if block || policy.RawDevice(resolved) {
		return policy.RuleDevice, "gives the container raw access to the node's memory or disks"
	}
	return "", ""
}

// overlaps reports whether resolved equals, contains or is inside protected.
func overlaps(resolved, protected string) bool {
	if protected == "" {
		return false
	}
	protected, err := resolveExisting(protected)
	return err == nil && (isWithin(resolved, protected) || isWithin(protected, resolved))
}

// isWithin reports whether a path is dir itself or is below dir. It compares inodes, because the
// node may have the same directory mounted at several paths.
func isWithin(name, dir string) bool {
	want, err := os.Stat(dir)
	if err != nil {
		return strings.HasPrefix(name+"/", dir+"/")
	}
	for ; ; name = filepath.Dir(name) {
		if info, err := os.Stat(name); err == nil && os.SameFile(info, want) {
			return true
		}
		if name == filepath.Dir(name) {
			return false
		}
	}
}

// resolveExisting resolves the symlinks in a path that may not exist yet. It resolves the longest
// existing prefix and appends the remaining elements, which a bind mount would create as
// directories. Dangling symlinks are not followed, because neither mount nor mkdir can traverse
// them.
func resolveExisting(name string) (string, error) {
	resolved, err := filepath.EvalSymlinks(name)
	if err == nil {
		return filepath.Abs(resolved)
	}
	for len(name) > 1 && name[len(name)-1] == '/' {
		name = name[:len(name)-1]
	}
	parent, last := filepath.Split(name) // filepath.Dir would clean "link/.." without resolving it
	if !errors.Is(err, fs.ErrNotExist) || parent == "" {
		return "", err
	}
	if resolved, err = resolveExisting(parent); err != nil || last != ".." {
		return filepath.Join(resolved, last), err
	}
	return "", errors.New("path has \"..\" after a directory that does not exist")
}

// missingTimeZone reports whether m mounts a time zone file that the node lacks, such as
// /etc/timezone on Debian 13. Such a mount is skipped, because creating its source would leave a
// directory in the node's /etc.
func missingTimeZone(m swarm.Mount) bool {
	if !policy.TimeZoneMount(m) {
		return false
	}
	_, err := os.Stat(m.Source)
	return errors.Is(err, fs.ErrNotExist)
}
