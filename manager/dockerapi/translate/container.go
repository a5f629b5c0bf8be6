package translate

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	docker "github.com/moby/moby/api/types/swarm"

	"github.com/gitswarm/gitswarm/swarm"
)

// taskSpec translates a service's task template.
func (s Original) taskSpec(from swarm.Service) docker.TaskSpec {
	spec := docker.TaskSpec{
		ContainerSpec: s.container(from),
		Resources:     resources(from.Task.Limits, from.Reservations),
		RestartPolicy: restartPolicy(from.Restart),
		Placement:     placement(from),
		LogDriver:     logDriver(from.Task.Logging),
		ForceUpdate:   s.Record.Generation[from.Name],
		Runtime:       docker.RuntimeContainer,
	}
	for _, attachment := range from.Task.Networks {
		id := s.Networks.find(s.Record.Name, attachment.Network)
		spec.Networks = append(spec.Networks, docker.NetworkAttachmentConfig{Target: NetworkID(id), Aliases: append([]string{from.Name}, attachment.Aliases...)})
	}
	return spec
}

func (s Original) container(from swarm.Service) *docker.ContainerSpec {
	task := from.Task
	signal, grace := from.Stopping.Of(task)
	spec := &docker.ContainerSpec{
		Image: pinnedImage(task), Labels: s.withStackLabel(task.Labels), Command: task.Entrypoint, Args: task.Command,
		Hostname: task.Hostname, Env: envList(task.Env), Dir: task.WorkingDir, User: task.User, Groups: task.Groups,
		Init: &task.Init, StopSignal: signal, StopGracePeriod: &grace, TTY: task.TTY, OpenStdin: task.StdinOpen, ReadOnly: task.ReadOnly,
		Healthcheck: healthcheck(task.Health), Sysctls: task.Sysctls, Isolation: container.IsolationDefault,
		CapabilityAdd: task.CapAdd, CapabilityDrop: task.CapDrop, OomScoreAdj: int64(task.OOMScoreAdj),
	}
	for _, host := range task.ExtraHosts {
		spec.Hosts = append(spec.Hosts, host.Address+" "+host.Name)
	}
	for _, limit := range task.Ulimits {
		spec.Ulimits = append(spec.Ulimits, &container.Ulimit{Name: limit.Name, Soft: limit.Soft, Hard: limit.Hard})
	}
	for _, m := range task.Mounts {
		spec.Mounts = append(spec.Mounts, s.mount(m))
	}
	for _, file := range task.Files {
		s.addFile(spec, file)
	}
	return spec
}

// pinnedImage returns the image reference with the digest that it was resolved to.
func pinnedImage(task swarm.TaskSpec) string {
	if task.Manifest == "" || strings.Contains(task.Image, "@") {
		return task.Image
	}
	return task.Image + "@" + string(task.Manifest)
}

func envList(from map[string]string) []string {
	var list []string
	for _, name := range slices.Sorted(maps.Keys(from)) {
		list = append(list, name+"="+from[name])
	}
	return list
}

func healthcheck(from *swarm.Healthcheck) *container.HealthConfig {
	if from == nil {
		return nil
	}
	kind := "CMD"
	if from.Shell {
		kind = "CMD-SHELL"
	}
	test := append([]string{kind}, from.Test...)
	if len(from.Test) > 0 && from.Test[0] == "NONE" {
		test = from.Test
	}
	return &container.HealthConfig{
		Test: test, Interval: from.Interval, Timeout: from.Timeout, StartPeriod: from.StartPeriod, StartInterval: from.StartInterval, Retries: from.Retries,
	}
}

func (s Original) mount(from swarm.Mount) mount.Mount {
	to := mount.Mount{Type: mount.Type(from.Kind), Source: from.Source, Target: from.Target, ReadOnly: from.ReadOnly}
	switch from.Kind {
	case swarm.MountVolume:
		if from.Source != "" {
			to.Source = strings.Replace(swarm.NewVolumeID(s.Record.Name, from.Source).Shown(), "/", "_", 1)
		}
		var labels map[string]string
		if from.Source != "" && !strings.Contains(from.Source, "/") { // volume owned by this stack
			labels = s.withStackLabel(nil)
		}
		if from.NoCopy || from.Subpath != "" || labels != nil {
			to.VolumeOptions = &mount.VolumeOptions{NoCopy: from.NoCopy, Subpath: from.Subpath, Labels: labels}
		}
	case swarm.MountBind:
		if from.Propagation != "" {
			to.BindOptions = &mount.BindOptions{Propagation: mount.Propagation(from.Propagation)}
		}
	case swarm.MountTmpfs:
		to.TmpfsOptions = &mount.TmpfsOptions{SizeBytes: from.Size, Mode: from.Mode}
	default: // Docker shows a network share as a volume; omit the driver options, which may contain credentials
		to.Type, to.Source = mount.TypeVolume, from.Volume
	}
	return to
}

// addFile adds a file to a container spec. A secret or config becomes a Docker secret or config
// reference. A file from the repository becomes a bind mount, as declared in the Compose file.
func (s Original) addFile(spec *docker.ContainerSpec, file swarm.File) {
	if file.Target == "" { // holds the encrypted part of the spec
		return
	}
	uid, gid, mode := formatID(file.UID), formatID(file.GID), cmp.Or(file.Mode.Perm(), 0o444)
	name := s.fileName(file)
	switch file.Kind {
	case swarm.FileSecret:
		spec.Secrets = append(spec.Secrets, &docker.SecretReference{
			SecretID: newID("secret", name), SecretName: name,
			File: &docker.SecretReferenceFileTarget{Name: strings.TrimPrefix(file.Target, "/run/secrets/"), UID: uid, GID: gid, Mode: mode},
		})
	case swarm.FileConfig:
		spec.Configs = append(spec.Configs, &docker.ConfigReference{
			ConfigID: newID("config", name), ConfigName: name,
			File: &docker.ConfigReferenceFileTarget{Name: file.Target, UID: uid, GID: gid, Mode: mode},
		})
	default:
		spec.Mounts = append(spec.Mounts, mount.Mount{Type: mount.TypeBind, Source: file.Name, Target: file.Target, ReadOnly: !file.Writable})
	}
}

func resources(limits, reserved swarm.Resources) *docker.ResourceRequirements {
	return &docker.ResourceRequirements{
		Limits:       &docker.Limit{NanoCPUs: limits.NanoCPUs, MemoryBytes: limits.Memory, Pids: limits.Pids},
		Reservations: &docker.Resources{NanoCPUs: reserved.NanoCPUs, MemoryBytes: reserved.Memory, GenericResources: genericResources(reserved.Generic)},
	}
}

func genericResources(from []swarm.GenericResource) []docker.GenericResource {
	var list []docker.GenericResource
	for _, resource := range from {
		for _, name := range resource.Names {
			list = append(list, docker.GenericResource{NamedResourceSpec: &docker.NamedGenericResource{Kind: resource.Kind, Value: name}})
		}
		if len(resource.Names) == 0 {
			list = append(list, docker.GenericResource{DiscreteResourceSpec: &docker.DiscreteGenericResource{Kind: resource.Kind, Value: resource.Count}})
		}
	}
	return list
}

func restartPolicy(from swarm.RestartPolicy) *docker.RestartPolicy {
	delay, window, attempts := from.Delay, from.Window, uint64(max(0, from.MaxAttempts))
	return &docker.RestartPolicy{
		Condition: docker.RestartPolicyCondition(cmp.Or(from.Condition, swarm.RestartAny)), Delay: &delay, MaxAttempts: &attempts, Window: optionalDuration(window),
	}
}

func optionalDuration(d time.Duration) *time.Duration {
	if d == 0 {
		return nil
	}
	return &d
}

func placement(from swarm.Service) *docker.Placement {
	to := &docker.Placement{Constraints: from.Constraints, MaxReplicas: uint64(max(0, from.MaxPerNode))}
	for _, by := range from.Spread {
		to.Preferences = append(to.Preferences, docker.PlacementPreference{Spread: &docker.SpreadOver{SpreadDescriptor: by}})
	}
	for _, platform := range from.Image.Platforms {
		os, arch, _ := strings.Cut(platform, "/")
		to.Platforms = append(to.Platforms, docker.Platform{OS: os, Architecture: arch})
	}
	return to
}

// logDriver returns the log driver's name only, because its options may contain passwords.
func logDriver(from swarm.Logging) *docker.Driver {
	switch {
	case from.Off:
		return &docker.Driver{Name: "none"}
	case from.Receiver != nil:
		return &docker.Driver{Name: from.Receiver.Driver}
	}
	return nil
}
