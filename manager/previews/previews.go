// Package previews decides how a pull request's stack runs beside production: under a name
// of its own, with networks, volumes and host names of its own, and with nothing that reaches
// the nodes or production. It says which previews there may be, and which have had their
// time. It reads no files: what the repository's owners allow is an argument.
package previews

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// An Allowance is what the repository's owners let previews have, in `previews:` of gitswarm.yaml.
type Allowance struct {
	Host      string        // host names of routes, with {name}, {host}, {stack} and {service} to fill in
	Most      int           // previews at once
	Memory    int64         // bytes for each container; 0 means as its stack says
	NanoCPUs  int64         // likewise
	Replicas  int           // of each service
	Images    []string      // repositories, or folders of them, that images may come from; none means all
	Secrets   []string      // names of the external secrets and configs that previews may read
	Overrides []string      // Compose files, relative to each stack's folder, that are merged last
	TTL       time.Duration // how long a preview stays, and how long it may
	Open      bool          // everybody gets in without a login
	Idle      time.Duration // without a request for so long, a preview stops until the next one; 0 means never
}

// Asked is one stack that is to run in a preview.
type Asked struct {
	Name   string      // of the preview
	Stack  swarm.Stack // as its files say, but for its name
	Rules  Allowance
	Images map[string]string // by service, in place of those of its files
	Login  string            // "user:hash" of who gets in
	Place  func(service, key string) (file string, line int)
}

// Made is the stack as it runs in the preview.
type Made struct {
	Stack   swarm.Stack
	Warned  []swarm.Finding // what works otherwise than in production
	Refused []swarm.Finding // why it can't run; Stack counts only without any
}

// lowShare is the weight of a preview's containers where processors are short; that of
// others is 1024.
const lowShare = 128

// firstToGo is how soon the kernel ends a preview's containers when a node's memory is full,
// before those of production.
const firstToGo = 500

// mostGrace is how long a preview's container may take to end, and the requests under way
// before that: production may need its room.
const mostGrace = 2 * time.Second

// Make turns a stack into its preview.
func Make(asked Asked) Made {
	m := &making{Asked: asked}
	m.refuseStorage()
	m.refuseDevices()
	m.refuseSecrets()
	m.Stack.Services = slices.Clone(m.Stack.Services)
	m.Stack.Was = "" // it would take over the stack of that name
	m.images()
	m.networks()
	m.routes()
	for i := range m.Stack.Services {
		m.limit(&m.Stack.Services[i])
		m.dropHostGateway(&m.Stack.Services[i])
	}
	byPlace := func(a, b swarm.Finding) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Text, b.Text))
	}
	slices.SortStableFunc(m.warned, byPlace)
	slices.SortStableFunc(m.refused, byPlace)
	return Made{Stack: m.Stack, Warned: m.warned, Refused: m.refused}
}

// making is a preview's stack while it is made.
type making struct {
	Asked
	warned, refused []swarm.Finding
}

func (m *making) refuse(service, key, text string) {
	m.refused = append(m.refused, m.finding(swarm.Refused, service, key, text))
}

func (m *making) warn(service, key, text string) {
	m.warned = append(m.warned, m.finding(swarm.Warned, service, key, text))
}

func (m *making) finding(class swarm.Class, service, key, text string) swarm.Finding {
	file, line := m.Place(service, key)
	return swarm.Finding{
		Rule: "services." + service + "." + key, Class: class, Service: service, File: file, Line: line, Text: "service " + service + ": " + text,
	}
}

// limit leaves production what it needs, and starts nothing by the clock.
func (m *making) limit(service *swarm.Service) {
	most := max(m.Rules.Replicas, 1)
	switch {
	case service.Mode == swarm.Global:
		service.Mode, service.Replicas = swarm.Replicated, 1
	case service.Mode == swarm.GlobalJob:
		service.Mode, service.Replicas = swarm.ReplicatedJob, 1
	}
	service.Replicas = min(service.Replicas, most)
	service.Schedule, service.Backup, service.Rebalance = swarm.Schedule{}, nil, false

	task := &service.Task
	for _, one := range []struct{ to, reserved, most *int64 }{
		{&task.Limits.Memory, &service.Reservations.Memory, &m.Rules.Memory},
		{&task.Limits.NanoCPUs, &service.Reservations.NanoCPUs, &m.Rules.NanoCPUs},
	} {
		if *one.most == 0 {
			continue
		}
		if *one.to == 0 || *one.to > *one.most {
			*one.to = *one.most
		}
		*one.reserved = min(*one.reserved, *one.most)
	}
	if m.Rules.Memory > 0 {
		task.MemorySwap = 0 // as much again as of memory, whatever the stack says
	}
	task.Ulimits = slices.DeleteFunc(slices.Clone(task.Ulimits), func(u swarm.Ulimit) bool {
		return strings.EqualFold(u.Name, "rtprio") // processes in real time come before all others, whatever their weight
	})
	task.StopGrace, task.PreStop = min(task.StopGrace, mostGrace), nil // each hook would have as long
	task.OOMScoreAdj = max(task.OOMScoreAdj, firstToGo)
	task.Share = swarm.Share{CPU: lowShare}
	task.Logging = swarm.Logging{} // `gitswarm logs` has the lines, as many as nodes keep by default
}

// dropHostGateway removes the extra_hosts that open the node's own programs to a service.
func (m *making) dropHostGateway(service *swarm.Service) {
	var kept []swarm.Host
	for _, host := range service.Task.ExtraHosts {
		if host.Address != "host-gateway" {
			kept = append(kept, host)
			continue
		}
		m.warn(service.Name, "extra_hosts", host.Name+":host-gateway is ignored: previews cannot connect to programs on the nodes")
	}
	service.Task.ExtraHosts = kept
}

// networks gives the stack its own in place of those that it shares. Addresses that
// production has as well are left to the allocator.
func (m *making) networks() {
	taken := map[string]bool{}
	for _, network := range m.Stack.Networks {
		taken[network.Name] = !network.External
	}
	own, renamed := []swarm.Network{}, map[string]string{}
	for _, network := range m.Stack.Networks {
		name := network.Name
		if network.External {
			name = strings.TrimPrefix(name, "/")
			for name = name[strings.LastIndexByte(name, '/')+1:]; taken[name]; {
				name += "-shared"
			}
			taken[name] = true
			renamed[network.Name] = name
		}
		own = append(own, swarm.Network{
			Name: name, Internal: network.Internal, Attachable: network.Attachable, MTU: network.MTU, Labels: network.Labels,
			Strict: network.Strict, Encrypted: network.Encrypted, IPv6: swarm.IPv6{Enabled: network.IPv6.Enabled},
		})
	}
	slices.SortFunc(own, func(a, b swarm.Network) int { return cmp.Compare(a.Name, b.Name) })
	m.Stack.Networks = own
	for i := range m.Stack.Services {
		task := &m.Stack.Services[i].Task
		task.Networks = slices.Clone(task.Networks)
		for j := range task.Networks {
			on := &task.Networks[j]
			on.Network, on.Address, on.Address6 = cmp.Or(renamed[on.Network], on.Network), "", ""
		}
		slices.SortFunc(task.Networks, func(a, b swarm.Attachment) int { return cmp.Compare(a.Network, b.Network) })
	}
}

// images puts those in place that the preview was asked for with.
func (m *making) images() {
	for _, name := range slices.Sorted(maps.Keys(m.Images)) {
		at := slices.IndexFunc(m.Stack.Services, func(s swarm.Service) bool { return s.Name == name })
		if at >= 0 {
			m.Stack.Services[at].Task.Image = m.Images[name]
		}
	}
	if len(m.Rules.Images) == 0 {
		return
	}
	for _, service := range m.Stack.Services {
		if image := service.Task.Image; !slices.ContainsFunc(m.Rules.Images, func(allowed string) bool { return from(image, allowed) }) {
			m.refuse(service.Name, "image", "image "+image+" is from elsewhere than previews may have images from; "+
				"add its repository to `images:` under `previews:` of gitswarm.yaml: "+strings.Join(m.Rules.Images, ", "))
		}
	}
}

// from reports whether an image is of a repository, or of one below it.
func from(image, allowed string) bool {
	image, _, _ = strings.Cut(image, "@")
	if colon := strings.LastIndexByte(image, ':'); colon > strings.LastIndexByte(image, '/') {
		image = image[:colon]
	}
	allowed = whole(strings.TrimSuffix(allowed, "/"))
	return whole(image) == allowed || strings.HasPrefix(whole(image), allowed+"/")
}

// Registry is the host that an image comes from.
func Registry(image string) string {
	host, _, _ := strings.Cut(whole(image), "/")
	return host
}

// whole is a repository's name with its registry, as in docker.io/library/nginx.
func whole(repository string) string {
	host, _, deeper := strings.Cut(repository, "/")
	switch {
	case strings.ContainsAny(host, ".:") || host == "localhost":
		return repository
	case !deeper:
		return "docker.io/library/" + repository
	}
	return "docker.io/" + repository
}
