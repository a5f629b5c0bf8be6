package placement

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/policy"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// portOptionsLevel is the first data level that supports per-port options. An older node would
// forward connections without the PROXY protocol header.
const portOptionsLevel = 5

// unsupportedPorts reports published ports with options that some nodes do not support.
func unsupportedPorts(view *store.View, stackView reconciler.View) (found []string) {
	for _, service := range stackView.Accepted.Services {
		ports := slices.Concat(service.Ports, service.Task.HostPorts)
		at := slices.IndexFunc(ports, func(p swarm.Port) bool { return p.ProxyHeader || p.PreferLocal })
		if at < 0 {
			continue
		}
		if older := nodesBelow(view, portOptionsLevel); older != "" {
			found = append(found, fmt.Sprintf("publish port %d of %s/%s with its x-gitswarm options: %s",
				ports[at].Target, stackView.Record.Name, service.Name, older))
		}
	}
	return found
}

// dockerAPILevel is the first data level at which nodes offer containers a Docker API socket. An
// older node would treat the socket's path as an ordinary file to mount.
const dockerAPILevel = 13

// unsupportedSockets reports services that mount the Docker API socket while some nodes do not
// provide it.
func unsupportedSockets(view *store.View, stackView reconciler.View) (found []string) {
	for _, service := range stackView.Accepted.Services {
		if !slices.ContainsFunc(service.Task.Mounts, func(m swarm.Mount) bool { return m.Source == swarm.DockerAPI }) {
			continue
		}
		level := dockerAPILevel
		if !policy.HasDockerAPIGrant(view.Grants(), stackView.Record.Name, service.Name) {
			level = swarm.VariablesLevel // an older node would show it all stacks
		}
		if older := nodesBelow(view, level); older != "" {
			found = append(found, fmt.Sprintf("give %s/%s access to the Docker API: %s", stackView.Record.Name, service.Name, older))
		}
	}
	return found
}

// unsupportedPortTakeover reports nodes that cannot take over published ports from Docker.
func unsupportedPortTakeover(view *store.View, stackView reconciler.View) (found []string) {
	if !stackView.Record.TakesPorts() {
		return nil
	}
	if older := nodesBelow(view, swarm.TakesPortsLevel); older != "" {
		found = append(found, fmt.Sprintf("take over the published ports of %s from Docker: %s", stackView.Record.Name, older))
	}
	return found
}

// isolationLevel is the first data level that supports isolation settings, hooks and log receivers.
// An older node would start the container with more privileges than intended.
const isolationLevel = 10

// unsupportedIsolation reports services whose isolation or related settings some nodes would
// ignore.
func unsupportedIsolation(view *store.View, stackView reconciler.View) (found []string) {
	for _, service := range stackView.Accepted.Services {
		spec := service.Task
		if service.OnChange.Signal != "" {
			if older := nodesBelow(view, swarm.ReloadLevel); older != "" {
				found = append(found, fmt.Sprintf("update files in running containers of %s/%s (on_change): %s", stackView.Record.Name, service.Name, older))
				continue
			}
		}
		hasTemplates := slices.ContainsFunc(spec.Files, func(f swarm.File) bool { return f.Template })
		if !hasTemplates && len(spec.Groups)+len(spec.PostStart)+len(spec.PreStop) == 0 && spec.Beside() == "" && spec.Logging.Receiver == nil && reflect.ValueOf(spec.Isolation).IsZero() && reflect.ValueOf(spec.Share).IsZero() && spec.GPUs.Vendor == "" {
			continue
		}
		if older := nodesBelow(view, isolationLevel); older != "" {
			found = append(found, fmt.Sprintf("run %s/%s with its settings for isolation, groups, shares, GPUs, hooks, templates or log receivers: %s", stackView.Record.Name, service.Name, older))
		}
	}
	return found
}

// cgroupParentLevel is the first data level that supports cgroup_parent. An older node would run
// the container without the parent's limits.
const cgroupParentLevel = 13

// unsupportedCgroupParents reports services whose cgroup_parent some nodes would ignore.
func unsupportedCgroupParents(view *store.View, stackView reconciler.View) (found []string) {
	for _, service := range stackView.Accepted.Services {
		if service.Task.Isolation.CgroupParent == "" {
			continue
		}
		if older := nodesBelow(view, cgroupParentLevel); older != "" {
			found = append(found, fmt.Sprintf("run %s/%s under its cgroup_parent: %s", stackView.Record.Name, service.Name, older))
		}
	}
	return found
}

// unsupportedDirectories reports services whose mounts from the repository some nodes would get wrong.
func unsupportedDirectories(view *store.View, stackView reconciler.View) (found []string) {
	for _, service := range stackView.Accepted.Services {
		if !slices.ContainsFunc(service.Task.Files, func(f swarm.File) bool { return f.Kind == swarm.FileDirectory }) {
			continue
		}
		if older := nodesBelow(view, swarm.ComposeLevel); older != "" {
			found = append(found, fmt.Sprintf("mount a directory of the repository in %s/%s: %s", stackView.Record.Name, service.Name, older))
		}
	}
	return found
}

// unsupportedUnsetEnv reports services to whose containers some nodes would pass unset variables.
func unsupportedUnsetEnv(view *store.View, stackView reconciler.View) (found []string) {
	for _, service := range stackView.Accepted.Services {
		if len(service.Task.UnsetEnv) == 0 {
			continue
		}
		if older := nodesBelow(view, swarm.ComposeLevel); older != "" {
			found = append(found, fmt.Sprintf("unset variables of the image of %s/%s: %s", stackView.Record.Name, service.Name, older))
		}
	}
	return found
}

// unsupportedBackups reports services whose volumes some nodes would not back up or copy.
func unsupportedBackups(view *store.View, stackView reconciler.View) (found []string) {
	for _, service := range stackView.Accepted.Services {
		if service.Backup != nil {
			if older := nodesBelow(view, backupLevel(*service.Backup)); older != "" {
				found = append(found, fmt.Sprintf("back up the volume of %s/%s: %s", stackView.Record.Name, service.Name, older))
			}
		}
		if service.Standby != nil {
			if older := nodesBelow(view, swarm.RecoveryLevel); older != "" {
				found = append(found, fmt.Sprintf("keep a standby copy of %s/%s: %s", stackView.Record.Name, service.Name, older))
			}
		}
	}
	return found
}

// backupLevel returns the first data level that supports every option of a backup policy.
func backupLevel(p swarm.BackupPolicy) int {
	if p.Type != "" || p.Timeout != 0 || p.Periods != (swarm.KeepPeriods{}) || p.Target != "" || p.Incremental || !reflect.ValueOf(p.Verify).IsZero() {
		return swarm.RecoveryLevel
	}
	return store.BackupsLevel
}

// nodesBelow returns a message that lists the nodes below a data level and how to upgrade them, or
// "" if there are none.
func nodesBelow(view *store.View, level int) string {
	older := nodesWhere(view, func(d swarm.NodeDescription) bool { return d.Level < level })
	if older == "" {
		return ""
	}
	return fmt.Sprintf("these nodes run an older build: %s. Run `gitswarm upgrade`, or `gitswarm node rm` for nodes that no longer exist", older)
}

// NetworkSupported returns an error if network enables a feature that the builds of some nodes do
// not support.
func NetworkSupported(view *store.View, network swarm.AllocatedNetwork) error {
	return cmp.Or(encryptionSupported(view, network), ipv6Supported(view, network))
}

// encryptionSupported returns an error if network enables encryption while some nodes have no keys.
// Their builds do not support encryption and would keep sending plaintext.
func encryptionSupported(view *store.View, network swarm.AllocatedNetwork) error {
	current, _ := view.Network(network.ID)
	if !network.Encrypted || current.Encrypted {
		return nil
	}
	without := nodesWhere(view, func(d swarm.NodeDescription) bool { return d.DataPath != "" && len(d.Keys) == 0 })
	if without == "" {
		return nil
	}
	return fmt.Errorf("encrypt network %s: these nodes have no encryption key: %s. Run `gitswarm upgrade`, or `gitswarm node rm` for nodes that no longer exist", network.ID, without)
}

// ipv6Supported returns an error if network enables IPv6 while some nodes do not support it. They
// could not parse their assignments.
func ipv6Supported(view *store.View, network swarm.AllocatedNetwork) error {
	current, _ := view.Network(network.ID)
	if !network.IPv6.Enabled || current.IPv6.Enabled {
		return nil
	}
	without := nodesWhere(view, func(d swarm.NodeDescription) bool { return d.Level < store.IPv6Level })
	if without == "" {
		return nil
	}
	return fmt.Errorf("enable IPv6 on network %s: these nodes run an older build: %s. Run `gitswarm upgrade`, or `gitswarm node rm` for nodes that no longer exist", network.ID, without)
}

// nodesWhere lists the nodes whose description matches, for example "one, two, 3 more".
func nodesWhere(view *store.View, match func(swarm.NodeDescription) bool) string {
	const maxNames = 5
	var names []string
	for _, node := range view.Nodes() {
		if match(node.Description) {
			names = append(names, cmp.Or(node.Description.Hostname, string(node.ID)))
		}
	}
	return prose.CommaList(names, maxNames)
}
