package swarm

import (
	"slices"
	"strconv"
	"strings"
)

// ClosedPorts are the TCP ports of a container that clients are sent to, but that accept no connections.
type ClosedPorts struct {
	Unused   PortSet `cbor:"1,keyasint,omitempty"` // nothing listens on them
	Loopback PortSet `cbor:"2,keyasint,omitempty"` // only the container itself can connect
}

// None reports whether no port is known to be closed.
func (c ClosedPorts) None() bool { return c == ClosedPorts{} }

// Has reports whether a port is closed.
func (c ClosedPorts) Has(port uint16) bool {
	return slices.Contains(c.Unused.Ports(), port) || slices.Contains(c.Loopback.Ports(), port)
}

// Without returns the ports that drop does not select.
func (c ClosedPorts) Without(drop func(port uint16) bool) ClosedPorts {
	return ClosedPorts{
		Unused:   NewPortSet(slices.DeleteFunc(c.Unused.Ports(), drop)),
		Loopback: NewPortSet(slices.DeleteFunc(c.Loopback.Ports(), drop)),
	}
}

// String continues a replica's name: "is not listening on port 80".
func (c ClosedPorts) String() string {
	switch {
	case c.Loopback != "":
		return "listens on " + c.Loopback.describe() + " only at localhost (127.0.0.1), where no client can reach it"
	case c.Unused != "":
		return "is not listening on " + c.Unused.describe()
	}
	return ""
}

// ClientPorts returns the ports of the service's containers to which its published ports and routes lead.
func (s *Service) ClientPorts() []uint16 {
	ports := s.RoutePorts()
	for _, port := range slices.Concat(s.Ports, s.Task.HostPorts) {
		ports = append(ports, port.Target)
	}
	return ports
}

// RoutePorts returns the ports of the service's containers to which its routes lead.
func (s *Service) RoutePorts() (ports []uint16) {
	for _, route := range s.Routes {
		if route.Port != 0 {
			ports = append(ports, route.Port)
		}
	}
	return ports
}

// PortSet lists port numbers in ascending order: "80, 443". It is a string so that statuses stay comparable.
type PortSet string

const maxPortSet = 16

// NewPortSet returns the set of the lowest 16 ports.
func NewPortSet(ports []uint16) PortSet {
	ports = slices.Compact(slices.Sorted(slices.Values(ports)))
	var numbers []string
	for _, port := range ports[:min(len(ports), maxPortSet)] {
		numbers = append(numbers, strconv.Itoa(int(port)))
	}
	return PortSet(strings.Join(numbers, ", "))
}

// Ports returns the numbers in the set. It skips anything else.
func (s PortSet) Ports() (ports []uint16) {
	for text := range strings.SplitSeq(string(s), ", ") {
		if port, err := strconv.ParseUint(text, 10, 16); err == nil {
			ports = append(ports, uint16(port))
		}
	}
	return ports
}

func (s PortSet) describe() string {
	if len(s.Ports()) > 1 {
		return "ports " + string(s)
	}
	return "port " + string(s)
}
