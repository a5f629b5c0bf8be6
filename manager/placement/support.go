package placement

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/seeding"
	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/policy"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// portOptionsLevel is the first data level that supports per-port options. An older node would
	// forward connections without the PROXY protocol header.
	portOptionsLevel = 5
	// isolationLevel is the first data level that supports isolation settings, hooks and log receivers.
	// An older node would start the container with more privileges than intended.
	isolationLevel = 10
	// dockerAPILevel is the first data level at which nodes offer containers a Docker API socket. An
	// older node would treat the socket's path as an ordinary file to mount.
	dockerAPILevel = 13
	// cgroupParentLevel is the first data level that supports cgroup_parent. An older node would run
	// the container without the parent's limits.
	cgroupParentLevel = 13
)

// A supportCheck collects the features of a stack that some nodes would ignore or get wrong.
type supportCheck struct {
	view     *store.View
	stack    swarm.StackName
	services []swarm.Service
	found    []string
}

// unsupportedFeatures reports the features of the accepted revision that some nodes are too old for.
func unsupportedFeatures(view *store.View, stackView reconciler.View) []string {
	c := supportCheck{view: view, stack: stackView.Record.Name, services: stackView.Accepted.Services}
	c.ports()
	c.eachService(swarm.IngressLevel, "route to %s/%s with its limits, server_name, error_page or maintenance", hasRouteOptions)
	c.isolation()
	c.eachService(swarm.ComposeLevel, "mount a directory of the repository in %s/%s", mountsDirectory)
	c.eachService(cgroupParentLevel, "run %s/%s under its cgroup_parent", hasCgroupParent)
	c.eachService(swarm.ComposeLevel, "unset variables of the image of %s/%s", unsetsEnv)
	if slices.ContainsFunc(c.services, func(s swarm.Service) bool { return s.PreStart != nil }) {
		c.require(swarm.BuildLevel, "run the pre_start steps of %s", c.stack)
	}
	c.dockerSockets()
	if slices.ContainsFunc(c.services, func(s swarm.Service) bool { return s.Task.KV }) {
		c.require(swarm.KVLevel, "give %s access to the key-value store", c.stack)
	}
	if stackView.Record.TakesPorts() {
		c.require(swarm.TakesPortsLevel, "take over the published ports of %s from Docker", c.stack)
	}
	// An older node would neither split nor count requests.
	c.eachService(swarm.IngressLevel, "update %s/%s with canary or rollback_on_errors", analyzesRequests)
	// As the leader, an older node would roll out an update without the backup.
	c.eachService(swarm.BuildLevel, "update the image of %s/%s", tracksImage)
	c.backups()
	// An older node would look for the image in a registry.
	c.eachService(swarm.BuildLevel, "run %s/%s from a built or pushed image", usesClusterImage)
	return c.found
}

func hasRouteOptions(s swarm.Service) bool {
	return slices.ContainsFunc(s.Routes, swarm.Route.NeedsIngressLevel)
}

func mountsDirectory(s swarm.Service) bool {
	return slices.ContainsFunc(s.Task.Files, func(f swarm.File) bool { return f.Kind == swarm.FileDirectory })
}

func analyzesRequests(s swarm.Service) bool {
	return s.Canary.Weight != 0 || s.RollbackOnErrors != nil && *s.RollbackOnErrors
}

func hasCgroupParent(s swarm.Service) bool  { return s.Task.Isolation.CgroupParent != "" }
func unsetsEnv(s swarm.Service) bool        { return len(s.Task.UnsetEnv) > 0 }
func tracksImage(s swarm.Service) bool      { return s.ImageUpdate.Track != "" }
func usesClusterImage(s swarm.Service) bool { return swarm.IsClusterImage(s.Task.Image) }

// require records that an action must wait if some nodes are below a data level, and reports whether none are.
func (c *supportCheck) require(level int, format string, args ...any) bool {
	older := nodesBelow(c.view, level)
	if older != "" {
		c.found = append(c.found, fmt.Sprintf(format, args...)+": "+older)
	}
	return older == ""
}

// eachService requires a level for each service that uses a feature. format takes the stack and the service.
func (c *supportCheck) eachService(level int, format string, uses func(swarm.Service) bool) {
	for _, service := range c.services {
		if uses(service) {
			c.require(level, format, c.stack, service.Name)
		}
	}
}

// ports checks the options of published ports.
func (c *supportCheck) ports() {
	for _, service := range c.services {
		ports := slices.Concat(service.Ports, service.Task.HostPorts)
		if at := slices.IndexFunc(ports, func(p swarm.Port) bool { return p.ProxyHeader || p.PreferLocal }); at >= 0 {
			c.require(portOptionsLevel, "publish port %d of %s/%s with its x-gitswarm options", ports[at].Target, c.stack, service.Name)
		}
	}
}

// dockerSockets checks the services that mount the Docker API socket.
func (c *supportCheck) dockerSockets() {
	for _, service := range c.services {
		if !slices.ContainsFunc(service.Task.Mounts, func(m swarm.Mount) bool { return m.Source == swarm.DockerAPI }) {
			continue
		}
		level := dockerAPILevel
		if !policy.HasDockerAPIGrant(c.view.Grants(), c.stack, service.Name) {
			level = swarm.VariablesLevel // an older node would show it all stacks
		}
		c.require(level, "give %s/%s access to the Docker API", c.stack, service.Name)
	}
}

// isolation checks on_change, isolation and related settings. It reports each service at most once.
func (c *supportCheck) isolation() {
	for _, service := range c.services {
		if service.OnChange.Signal != "" &&
			!c.require(swarm.ReloadLevel, "update files in running containers of %s/%s (on_change)", c.stack, service.Name) {
			continue
		}
		spec := service.Task
		hasTemplates := slices.ContainsFunc(spec.Files, func(f swarm.File) bool { return f.Template })
		if !hasTemplates && len(spec.Groups)+len(spec.PostStart)+len(spec.PreStop) == 0 && spec.Beside() == "" && spec.Logging.Receiver == nil && reflect.ValueOf(spec.Isolation).IsZero() && reflect.ValueOf(spec.Share).IsZero() && spec.GPUs.Vendor == "" {
			continue
		}
		c.require(isolationLevel, "run %s/%s with its settings for isolation, groups, shares, GPUs, hooks, templates or log receivers", c.stack, service.Name)
	}
}

// backups checks the services whose volumes are backed up or copied.
func (c *supportCheck) backups() {
	for _, service := range c.services {
		if service.Backup != nil {
			c.require(backupLevel(*service.Backup), "back up the volume of %s/%s", c.stack, service.Name)
		}
		if service.Standby != nil {
			c.require(swarm.RecoveryLevel, "keep a standby copy of %s/%s", c.stack, service.Name)
		}
	}
}

// backupLevel returns the first data level that supports every option of a backup policy.
func backupLevel(p swarm.BackupPolicy) int {
	if p.Continuous != 0 || p.BeforeMigrations {
		return continuous.Level
	}
	if p.Mask != nil {
		return seeding.Level
	}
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
	return fmt.Sprintf("these nodes run an older build: %s. Run `gitswarm cluster upgrade`, or `gitswarm node rm` for nodes that no longer exist", older)
}

// NetworkSupported returns an error if network enables a feature that the builds of some nodes do
// not support.
func NetworkSupported(view *store.View, network swarm.AllocatedNetwork) error {
	return cmp.Or(encryptionSupported(view, network), ipv6Supported(view, network))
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
	return fmt.Errorf("enable IPv6 on network %s: these nodes run an older build: %s. Run `gitswarm cluster upgrade`, or `gitswarm node rm` for nodes that no longer exist", network.ID, without)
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
