// Package previews converts a pull request's stack into a preview environment that runs alongside
// production. A preview has its own name, networks, volumes and host names. It cannot access the
// nodes or production.
//
// The package also evaluates preview quotas, TTL expiry and idle timeouts. It reads no files; the
// caller passes in the limits that the repository's owners have set.
package previews

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Limits holds the limits and settings for previews, from the `previews:` section of
// gitswarm.yaml.
type Limits struct {
	Host      string        // host name template for routes, with {name}, {host}, {stack} and {service}
	Most      int           // maximum number of concurrent previews
	Memory    int64         // bytes per container; 0 keeps the stack's own limit
	NanoCPUs  int64         // per container; 0 keeps the stack's own limit
	Replicas  int           // maximum per service
	Images    []string      // allowed image repositories or path prefixes; empty allows all
	Secrets   []string      // external secrets and configs that previews may read
	Overrides []string      // Compose files that are merged last, relative to each stack's directory
	TTL       time.Duration // default and maximum lifetime of a preview
	Open      bool          // no login is required
	Idle      time.Duration // idle timeout, after which a preview stops until the next request; 0 disables it
	Data      string        // the environment whose backups seed new volumes; empty if they start empty
}

// Request is a request to run one stack in a preview.
type Request struct {
	Name   string      // name of the preview
	Stack  swarm.Stack // as loaded from its Compose files, but already renamed
	Rules  Limits
	Images map[string]string // image overrides, keyed by service
	Login  string            // basic auth credentials as "user:hash"
	Place  func(service, key string) (file string, line int)

	Topology Topology
}

// Result is the result of converting a stack to a preview.
type Result struct {
	Stack   swarm.Stack
	Warned  []swarm.Finding // behavior that differs from production
	Refused []swarm.Finding // reasons why the stack cannot run; Stack is valid only if this is empty
}

// The limits of a preview container for which neither gitswarm.yaml nor its Compose file sets any.
const (
	defaultMemory   = 2 << 30
	defaultNanoCPUs = 2e9
	defaultPids     = 2048
)

// cpuShares is the CPU weight of preview containers. Other containers default to 1024.
const cpuShares = 128

// oomScoreAdj makes the OOM killer choose preview containers before production containers.
const oomScoreAdj = 500

// maxStopGrace caps the stop grace period of a preview container, and also the time spent draining
// its requests. It is short because production tasks may be waiting for the container's resources.
const maxStopGrace = 2 * time.Second

// Render converts a stack to its preview.
func Render(req Request) Result {
	b := &builder{Request: req, members: members(req)}
	b.rejectSharedStorage()
	b.rejectNodeResources()
	b.rejectExternalSecrets()
	b.Stack.Services = slices.Clone(b.Stack.Services)
	b.Stack.Was = "" // otherwise the preview would take over the stack with that name
	b.Stack.Volumes = slices.Clone(b.Stack.Volumes)
	for i := range b.Stack.Volumes {
		b.Stack.Volumes[i].Was = "" // or the volume
	}
	b.applyImages()
	b.isolateNetworks()
	b.rewriteRoutes()
	for i := range b.Stack.Services {
		b.applyLimits(&b.Stack.Services[i])
		b.keepServiceNames(&b.Stack.Services[i])
		b.dropHostGateway(&b.Stack.Services[i])
	}
	byPosition := func(a, b swarm.Finding) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Text, b.Text))
	}
	slices.SortStableFunc(b.warnings, byPosition)
	slices.SortStableFunc(b.rejections, byPosition)
	return Result{Stack: b.Stack, Warned: b.warnings, Refused: b.rejections}
}

// builder holds a preview stack and its findings during the conversion.
type builder struct {
	Request
	members              []swarm.Stack      // all stacks of the preview, not converted
	hosts                swarm.PreviewHosts // of all members
	warnings, rejections []swarm.Finding
}

func (b *builder) reject(service, key, text string) {
	b.rejections = append(b.rejections, b.finding(swarm.Refused, service, key, text))
}

func (b *builder) warn(service, key, text string) {
	b.warnings = append(b.warnings, b.finding(swarm.Warned, service, key, text))
}

func (b *builder) finding(class swarm.Class, service, key, text string) swarm.Finding {
	file, line := b.Place(service, key)
	return swarm.Finding{
		Rule: "services." + service + "." + key, Class: class, Service: service, File: file, Line: line, Text: "service " + service + ": " + text,
	}
}

// applyLimits caps the service's replicas and resources to protect production, and disables cron
// schedules, backups, standby copies and rebalancing.
func (b *builder) applyLimits(service *swarm.Service) {
	most := max(b.Rules.Replicas, 1)
	switch {
	case service.Mode == swarm.Global:
		service.Mode, service.Replicas = swarm.Replicated, 1
	case service.Mode == swarm.GlobalJob:
		service.Mode, service.Replicas = swarm.ReplicatedJob, 1
	}
	if service.Quorum != "" && service.Replicas > most {
		b.warn(service.Name, "x-gitswarm.quorum", fmt.Sprintf("the preview runs %d of its %d members, which may not form a quorum; "+
			"raise previews.replicas in gitswarm.yaml", most, service.Replicas))
	}
	service.Replicas = min(service.Replicas, most)
	service.Schedule, service.Backup, service.Rebalance = swarm.Schedule{}, nil, false
	service.Standby, service.Task.Leased = nil, false
	service.ImageUpdate = swarm.UpdatePolicy{}

	task := &service.Task
	for _, one := range []struct{ to, reserved, most *int64 }{
		{&task.Limits.Memory, &service.Reservations.Memory, &b.Rules.Memory},
		{&task.Limits.NanoCPUs, &service.Reservations.NanoCPUs, &b.Rules.NanoCPUs},
	} {
		if *one.most == 0 {
			continue
		}
		if *one.to == 0 || *one.to > *one.most {
			*one.to = *one.most
		}
		*one.reserved = min(*one.reserved, *one.most)
	}
	task.Limits.Memory = cmp.Or(task.Limits.Memory, max(defaultMemory, service.Reservations.Memory))
	task.Limits.NanoCPUs = cmp.Or(task.Limits.NanoCPUs, max(defaultNanoCPUs, service.Reservations.NanoCPUs))
	if task.Limits.Pids <= 0 { // -1 is unlimited
		task.Limits.Pids = defaultPids
	}
	if b.Rules.Memory > 0 {
		task.MemorySwap = 0 // default: swap equal to the memory limit
	}
	task.Ulimits = slices.DeleteFunc(slices.Clone(task.Ulimits), func(u swarm.Ulimit) bool {
		return strings.EqualFold(u.Name, "rtprio") // real-time processes would preempt production regardless of CPU weight
	})
	task.StopGrace, task.PreStop = min(task.StopGrace, maxStopGrace), nil // each hook would get its own grace period
	task.OOMScoreAdj = max(task.OOMScoreAdj, oomScoreAdj)
	task.Share = swarm.Share{CPU: cpuShares}
	task.Logging = swarm.Logging{} // use the node's default log retention; see `gitswarm logs`
}

// dropHostGateway removes host-gateway entries from extra_hosts, which would let the service
// connect to processes on the node.
func (b *builder) dropHostGateway(service *swarm.Service) {
	var kept []swarm.Host
	for _, host := range service.Task.ExtraHosts {
		if host.Address != "host-gateway" {
			kept = append(kept, host)
			continue
		}
		b.warn(service.Name, "extra_hosts", host.Name+":host-gateway is ignored: previews cannot connect to processes on the nodes")
	}
	service.Task.ExtraHosts = kept
}

// applyImages applies the image overrides and rejects images that are not on the allowlist.
func (b *builder) applyImages() {
	for _, name := range slices.Sorted(maps.Keys(b.Images)) {
		at := slices.IndexFunc(b.Stack.Services, func(s swarm.Service) bool { return s.Name == name })
		if at >= 0 {
			b.Stack.Services[at].Task.Image, b.Stack.Services[at].Build = b.Images[name], nil
		}
	}
	for _, service := range b.Stack.Services {
		if service.Build != nil || service.InheritsImage() {
			continue // base images are checked during the build
		}
		if err := b.Rules.CheckImage(service.Task.Image); err != nil {
			b.reject(service.Name, "image", err.Error())
		}
	}
}

// CheckImage returns an error if previews may neither run an image nor build on it.
func (l Limits) CheckImage(image string) error {
	if len(l.Images) == 0 || slices.ContainsFunc(l.Images, func(allowed string) bool { return inRepository(image, allowed) }) {
		return nil
	}
	return errors.New("image " + image + " is not allowed in previews; " +
		"add its repository to `previews.images` in gitswarm.yaml, which currently allows: " + strings.Join(l.Images, ", "))
}

// inRepository reports whether an image belongs to the given repository or to a repository nested
// under it.
func inRepository(image, allowed string) bool {
	allowed = normalizeImageRef(strings.TrimSuffix(allowed, "/"))
	return repositoryOf(image) == allowed || strings.HasPrefix(repositoryOf(image), allowed+"/")
}

// SameRepository reports whether two images differ at most in their tag or digest.
func SameRepository(a, b string) bool { return repositoryOf(a) == repositoryOf(b) }

func repositoryOf(image string) string { return normalizeImageRef(swarm.RepositoryOf(image)) }

// Registry returns the registry host of an image reference.
func Registry(image string) string {
	host, _, _ := strings.Cut(normalizeImageRef(image), "/")
	return host
}

// normalizeImageRef returns the fully qualified repository name, such as docker.io/library/nginx.
func normalizeImageRef(repository string) string {
	host, _, hasPath := strings.Cut(repository, "/")
	switch {
	case strings.ContainsAny(host, ".:") || host == "localhost":
		return repository
	case !hasPath:
		return "docker.io/library/" + repository
	}
	return "docker.io/" + repository
}
