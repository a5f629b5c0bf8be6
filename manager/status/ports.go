package status

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"github.com/gitswarm/gitswarm/swarm"
)

// PublishedPort is a published port with the address that it listens on.
type PublishedPort struct {
	Text   string `json:"text" example:"127.0.0.1:8080->80/tcp (loopback)"`
	Public bool   `json:"public" doc:"other hosts can connect to it"`

	HTTPPort uint16 `json:"httpPort,omitempty" doc:"the published number, if every node listens on it and the container's port usually serves HTTP"`
}

var usualHTTPPorts = []uint16{80, 3000, 4000, 5000, 8000, 8080}

// PortOf describes a port. All output for people uses it, so that a loopback port never looks like a
// public one.
func PortOf(port swarm.Port) PublishedPort {
	address, _ := netip.ParseAddr(port.Address) // empty means every address
	reach, number := "public", "?"              // the cluster has yet to choose the number
	if address.IsLoopback() {
		reach = "loopback"
	}
	if port.Host {
		reach += ", host"
	}
	if port.Published != 0 {
		number = strconv.Itoa(int(port.Published))
	}
	host := cmp.Or(port.Address, "0.0.0.0")
	if address.Is6() {
		host = "[" + host + "]"
	}
	text := fmt.Sprintf("%s:%s->%d/%s (%s)", host, number, port.Target, cmp.Or(port.Protocol, swarm.TCP), reach)
	view := PublishedPort{Text: text, Public: !address.IsLoopback()}
	everywhere := host == "0.0.0.0" && !port.Host
	if everywhere && cmp.Or(port.Protocol, swarm.TCP) == swarm.TCP && slices.Contains(usualHTTPPorts, port.Target) {
		view.HTTPPort = port.Published
	}
	return view
}

// PortsText returns a service's ports for people. It omits the addresses if an earlier release,
// which does not report them, described the service.
func (s Service) PortsText() (texts []string) {
	if len(s.Published) == 0 {
		return s.Ports
	}
	for _, port := range s.Published {
		texts = append(texts, port.Text)
	}
	return texts
}

// portsOf returns a service's published ports, with the numbers that the cluster has chosen.
func (s Snapshot) portsOf(id swarm.ServiceID, service swarm.Service) []swarm.Port {
	published, ok := s.Ports[id]
	if !ok {
		published = service.Ports
	}
	return slices.Concat(published, service.Task.HostPorts)
}

func publishedPorts(ports []swarm.Port) (all []PublishedPort) {
	for _, port := range ports {
		all = append(all, PortOf(port))
	}
	slices.SortFunc(all, func(a, b PublishedPort) int { return cmp.Compare(a.Text, b.Text) })
	return slices.Compact(all)
}

// portNumbers returns the released format of Service.Ports, which has no addresses: "8080->80/tcp".
func portNumbers(ports ...swarm.Port) (texts []string) {
	for _, port := range ports {
		text := fmt.Sprintf("%d->%d/%s", port.Published, port.Target, port.Protocol)
		if port.Published == 0 {
			text = fmt.Sprintf("?->%d/%s", port.Target, port.Protocol)
		}
		if port.Host {
			text += " (host)"
		}
		texts = append(texts, text)
	}
	slices.Sort(texts)
	return slices.Compact(texts)
}

// PortChange is a port that a revision opens or closes.
type PortChange struct {
	Verb    string `json:"verb" enum:"open,close"`
	Service string `json:"service"`
	PublishedPort
}

// PortChanges compares the published ports of two versions of a stack. Either may be nil.
func PortChanges(before, after *swarm.Stack) []PortChange {
	return slices.Concat(portsOnlyIn(after, before, "open"), portsOnlyIn(before, after, "close"))
}

func portsOnlyIn(stack, other *swarm.Stack, verb string) (changes []PortChange) {
	if stack == nil {
		return nil
	}
	for _, service := range stack.WithoutPreStart().Services {
		counterpart, _ := other.Service(service.Name)
		both := publishedPorts(slices.Concat(counterpart.Ports, counterpart.Task.HostPorts))
		for _, port := range publishedPorts(slices.Concat(service.Ports, service.Task.HostPorts)) {
			if !slices.Contains(both, port) {
				changes = append(changes, PortChange{Verb: verb, Service: service.Name, PublishedPort: port})
			}
		}
	}
	return changes
}

// String returns a line of a plan: "opens 0.0.0.0:6379->6379/tcp (public) for cache".
func (c PortChange) String() string {
	return c.Verb + "s " + c.Text + " for " + c.Service
}
