package policy

import (
	"maps"
	"path"
	"slices"

	"github.com/distribution/reference"

	"github.com/gitswarm/gitswarm/swarm"
)

// service is the view of a service that CEL rules see. The reference table in docs/guides/policy.md
// is generated from the struct tags.
type service struct {
	Name     string `cel:"name"`
	Mode     string `cel:"mode" says:"\"replicated\", \"global\", \"replicated-job\" or \"global-job\""`
	Job      bool   `cel:"job" says:"its containers run to completion"`
	Replicas int    `cel:"replicas"`

	Image      string `cel:"image" says:"as written in the Compose file: \"nginx:1.29\""`
	Repository string `cel:"repository" says:"fully qualified image repository: \"docker.io/library/nginx\""`
	Tag        string `cel:"tag" says:"image tag; \"latest\" if the image has neither a tag nor a digest"`
	Digest     string `cel:"digest" says:"image digest as written: \"sha256:…\"; \"\" if there is none"`

	Built        bool     `cel:"built" says:"the cluster builds its image; image, repository, tag and digest are then \"\""`
	BuildArgs    []string `cel:"build_args" says:"build argument names, without values"`
	BuildSecrets []string `cel:"build_secrets" says:"build secret names"`

	Labels      map[string]string `cel:"labels" says:"labels: and deploy.labels: combined"`
	Env         []string          `cel:"env" says:"environment variable names, without values"`
	User        string            `cel:"user" says:"\"\" means the image's default user"`
	ReadOnly    bool              `cel:"read_only" says:"the root filesystem is read-only; only volumes and tmpfs are writable"`
	HealthCheck bool              `cel:"health_check" says:"the Compose file or the image defines a health check"`
	MemoryLimit int64             `cel:"memory_limit" says:"in bytes; 0 means no limit"`
	CPULimit    float64           `cel:"cpu_limit" says:"in CPUs; 0 means no limit"`

	Networks []string `cel:"networks" says:"network names"`
	Hosts    []string `cel:"hosts" says:"domains of its HTTP routes: \"shop.example.org\""`
	Ports    []port   `cel:"ports" says:"published ports"`
	Volumes  []string `cel:"volumes" says:"volume names"`
	Binds    []bind   `cel:"binds" says:"bind mounts"`
	Secrets  []string `cel:"secrets" says:"secret names"`

	Privileged      bool     `cel:"privileged"`
	NoNewPrivileges bool     `cel:"no_new_privileges"`
	CapAdd          []string `cel:"cap_add" says:"capabilities: \"NET_ADMIN\""`
	CapDrop         []string `cel:"cap_drop"`
	Devices         []string `cel:"devices" says:"device paths on the node: \"/dev/fuse\""`
	RawDevices      []string `cel:"raw_devices" says:"devices whose names indicate a disk or memory"`
	DeviceRules     []string `cel:"device_rules" says:"device_cgroup_rules:"`
	Unconfined      []string `cel:"unconfined" says:"security options that weaken the default confinement: \"seccomp=unconfined\""`
	HostPID         bool     `cel:"host_pid" says:"pid: host"`
	HostIPC         bool     `cel:"host_ipc" says:"ipc: host"`
	HostNet         bool     `cel:"host_net" says:"network_mode: host"`
	HostUTS         bool     `cel:"host_uts" says:"uts: host"`
	HostCgroup      bool     `cel:"host_cgroup" says:"cgroup: host"`
	CgroupParent    string   `cel:"cgroup_parent" says:"as a path: \"/batch.slice\"; \"\" if unset"`
	LogPaths        []string `cel:"log_paths" says:"files and sockets on the node that logging: refers to"`
}

// port is an element of service.ports.
type port struct {
	Published int    `cel:"published" says:"0 if assigned automatically"`
	Target    int    `cel:"target" says:"container port"`
	Protocol  string `cel:"protocol" says:"\"tcp\", \"udp\" or \"sctp\""`
	Host      bool   `cel:"host" says:"mode: host"`
}

// bind is an element of service.binds.
type bind struct {
	Source      string `cel:"source" says:"path on the node"`
	Target      string `cel:"target" says:"path in the container"`
	ReadOnly    bool   `cel:"read_only"`
	Propagation string `cel:"propagation" says:"propagation mode, such as \"rshared\""`

	RuntimeSocket bool `cel:"runtime_socket" says:"source looks like a container engine or gitswarm socket"`
	Sensitive     bool `cel:"sensitive" says:"source is, contains or is inside a system directory"`
}

// stack is the view of a stack that CEL rules see.
type stack struct {
	Name     string    `cel:"name"`
	Services []service `cel:"services" says:"each with the service fields above"`
}

func factsOfStack(spec swarm.Stack) *stack {
	facts := &stack{Name: string(spec.Name), Services: make([]service, 0, len(spec.Services))}
	for _, svc := range spec.Services {
		if svc.InheritsImage() {
			owner, _ := spec.Service(svc.PreStart.Service)
			svc.Build = owner.Build
		}
		facts.Services = append(facts.Services, factsOf(svc))
	}
	return facts
}

func factsOf(svc swarm.Service) service {
	spec := svc.Task
	facts := service{
		Name: svc.Name, Mode: string(svc.Mode), Job: svc.Mode.Job(), Replicas: svc.Replicas,
		Image: spec.Image, Labels: maps.Clone(spec.Labels), Env: slices.Sorted(maps.Keys(spec.Env)),
		User: spec.User, ReadOnly: spec.ReadOnly, HealthCheck: hasHealthCheck(svc), MemoryLimit: spec.Limits.Memory, CPULimit: float64(spec.Limits.NanoCPUs) / 1e9,
		Privileged: spec.Privileged, NoNewPrivileges: spec.Isolation.NoNewPrivileges, CapAdd: spec.CapAdd, CapDrop: spec.CapDrop,
		DeviceRules: spec.Isolation.DeviceRules, Unconfined: unconfined(spec.Isolation), LogPaths: spec.Logging.NodePaths(),
		HostPID: spec.HostPID, HostIPC: spec.HostIPC, HostNet: spec.HostNet, HostUTS: spec.Isolation.HostUTS, HostCgroup: spec.Isolation.HostCgroup,
		CgroupParent: spec.Isolation.CgroupParent,
	}
	if facts.Labels == nil {
		facts.Labels = map[string]string{}
	}
	maps.Copy(facts.Labels, svc.Labels)
	if build := svc.Build; build != nil {
		// The Compose file can give a built image any name, so rules must not trust it.
		facts.Built, facts.Image, facts.BuildArgs = true, "", slices.Sorted(maps.Keys(build.Args))
		for _, secret := range build.Secrets {
			facts.BuildSecrets = append(facts.BuildSecrets, secret.Name)
		}
	}
	facts.Repository, facts.Tag, facts.Digest = splitImageRef(facts.Image)
	for _, attachment := range spec.Networks {
		facts.Networks = append(facts.Networks, attachment.Network)
	}
	for _, route := range svc.Routes {
		facts.Hosts = append(facts.Hosts, route.Rule.Hosts()...)
	}
	for _, published := range slices.Concat(svc.Ports, spec.HostPorts) {
		facts.Ports = append(facts.Ports, port{int(published.Published), int(published.Target), string(published.Protocol), published.Host})
	}
	for _, mount := range spec.Mounts {
		switch mount.Kind {
		case swarm.MountVolume:
			facts.Volumes = append(facts.Volumes, mount.Source)
		case swarm.MountBind:
			for _, source := range bindSources(mount) {
				source = path.Clean(source)
				facts.Binds = append(facts.Binds, bind{
					Source: source, Target: mount.Target, ReadOnly: mount.ReadOnly, Propagation: mount.Propagation,
					RuntimeSocket: RuntimeSocket(source), Sensitive: SensitivePath(source) && !TimeZoneMount(mount) && !mount.WorkTree,
				})
			}
		}
	}
	for _, file := range spec.Files {
		if file.Kind == swarm.FileSecret {
			facts.Secrets = append(facts.Secrets, file.Name)
		}
	}
	for _, device := range spec.Devices {
		source := path.Clean(device.Source)
		facts.Devices = append(facts.Devices, source)
		if RawDevice(source) || logicalVolume(source) {
			facts.RawDevices = append(facts.RawDevices, source)
		}
	}
	return facts
}

// hasHealthCheck reports whether a service has a health check. An image that has not been resolved
// yet is assumed to define one.
func hasHealthCheck(svc swarm.Service) bool {
	if health := svc.Task.Health; health != nil && len(health.Test) > 0 {
		return health.Test[0] != "NONE"
	}
	return svc.Image.Manifest == ""
}

// splitImageRef splits an image reference into its parts. All are empty if the reference is
// invalid.
func splitImageRef(image string) (repository, tag, digest string) {
	name, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return "", "", ""
	}
	if tagged, ok := reference.TagNameOnly(name).(reference.Tagged); ok {
		tag = tagged.Tag()
	}
	if pinned, ok := name.(reference.Digested); ok {
		digest = pinned.Digest().String()
	}
	return name.Name(), tag, digest
}

// unconfined lists the security options that weaken a container's confinement. A custom seccomp
// profile is included because it could allow every system call.
func unconfined(isolation swarm.Isolation) []string {
	list := []string{}
	if isolation.AppArmor == swarm.Unconfined {
		list = append(list, "apparmor=unconfined")
	}
	switch isolation.Seccomp {
	case "":
	case swarm.Unconfined:
		list = append(list, "seccomp=unconfined")
	default:
		list = append(list, "seccomp=PROFILE")
	}
	if isolation.SystemPaths {
		list = append(list, "systempaths=unconfined")
	}
	return list
}

// bindSources returns every host path that a bind mount's source can expand to. There may be
// several if the source is a template that depends on the task.
func bindSources(mount swarm.Mount) []string {
	outcomes, err := swarm.Outcomes(mount.Source)
	if err != nil || slices.Contains(outcomes, mount.Source) {
		return []string{mount.Source}
	}
	return append(outcomes, mount.Source) // the source is left unexpanded if a condition fails
}
