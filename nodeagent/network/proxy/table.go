package proxy

import (
	"bytes"
	"fmt"
	"net/netip"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/nodeagent/network/dns"
	"github.com/gitswarm/gitswarm/swarm"
)

// Table is the proxy's configuration. The daemon sends either the full table or a delta that
// contains only the services that changed since the previous table.
type Table struct {
	Change     bool                    `cbor:"1,keyasint,omitempty"`  // this is a delta: remove Gone from the previous table and merge in Services
	Same       bool                    `cbor:"10,keyasint,omitempty"` // in a delta, everything except the services is unchanged
	Host       string                  `cbor:"2,keyasint,omitempty"`  // path of the host namespace; empty means the proxy's own
	Upstream   []string                `cbor:"3,keyasint,omitempty"`
	Networks   []swarm.AssignedNetwork `cbor:"4,keyasint,omitempty"`
	Containers []Container             `cbor:"5,keyasint,omitempty"`
	Gone       []swarm.ServiceID       `cbor:"6,keyasint,omitempty"`
	Services   []swarm.AssignedService `cbor:"7,keyasint,omitempty"` // sorted by ID; only the fields that DNS needs
	Ports      map[string]string       `cbor:"8,keyasint,omitempty"` // forwarding destination of each published port, by socket name
	Conduits   map[string]string       `cbor:"9,keyasint,omitempty"` // userspace WireGuard settings by link; only in full tables

	changes     *dns.Changes // difference between Services and those of the previous table
	encodedBase []byte       // cached result of encodeBase
}

// Container describes a container to its DNS server.
type Container struct {
	Space     string          `cbor:"1,keyasint,omitempty"` // see spaceKey
	Path      string          `cbor:"2,keyasint,omitempty"` // path of the network namespace
	Service   swarm.ServiceID `cbor:"3,keyasint,omitempty"`
	Addresses []swarm.Address `cbor:"4,keyasint,omitempty"`
	Servers   []string        `cbor:"5,keyasint,omitempty"` // the container's custom DNS servers

	Self bool `cbor:"180,keyasint,omitempty"` // the names of its service resolve to its own address

	LocalDomains []string   `cbor:"510,keyasint,omitempty"` // resolve to LocalAddress
	LocalAddress netip.Addr `cbor:"511,keyasint,omitzero"`
}

// dnsContainer converts p to a dns.Container.
func (p Container) dnsContainer() dns.Container {
	return dns.Container{Service: p.Service, Addresses: p.Addresses, Servers: p.Servers}
}

// encodeBase returns the encoding of t without its services.
func (t *Table) encodeBase() (_ []byte, err error) {
	if t.encodedBase == nil {
		base := *t
		base.Services = nil
		t.encodedBase, err = codec.Encode(base)
	}
	return t.encodedBase, err
}

// encodeDelta encodes the difference between the previous table and t. It returns nil if nothing
// changed.
func (t *Table) encodeDelta(before *Table) ([]byte, error) {
	old, err := before.encodeBase()
	if err != nil {
		return nil, err
	}
	now, err := t.encodeBase()
	if err != nil {
		return nil, err
	}
	removed, added := t.changes.Of(before.Services, t.Services)
	delta := Table{Same: bytes.Equal(old, now)}
	if delta.Same && len(removed)+len(added) == 0 {
		return nil, nil
	}
	if !delta.Same {
		delta = *t
	}
	delta.Change, delta.Services, delta.Gone = true, dnsFields(added), nil
	for _, s := range removed {
		delta.Gone = append(delta.Gone, s.ID)
	}
	return codec.Encode(delta)
}

// encodeFull encodes the whole table, for a proxy that has no previous one.
func (t *Table) encodeFull() ([]byte, error) {
	all := *t
	all.Services = dnsFields(t.Services)
	return codec.Encode(all)
}

// dnsFields returns copies of services with only the fields needed for DNS records.
func dnsFields(services []swarm.AssignedService) []swarm.AssignedService {
	all := make([]swarm.AssignedService, len(services))
	for i, s := range services {
		all[i] = swarm.AssignedService{ID: s.ID, Mode: s.Mode, VIPs: s.VIPs, Aliases: s.Aliases, PortNames: s.PortNames}
		all[i].Backends, all[i].Named, all[i].Starting = taskNames(s.Backends), taskNames(s.Named), taskNames(s.Starting)
	}
	return all
}

func taskNames(tasks []swarm.Backend) (names []swarm.Backend) {
	for _, b := range tasks {
		names = append(names, swarm.Backend{Task: b.Task, Slot: b.Slot, Addresses: b.Addresses, Hostname: b.Hostname})
	}
	return names
}

// decodeTable decodes either a full table or a delta, which it applies to the previous table. It
// returns the full table and records which services changed.
func decodeTable(data []byte, last *Table) (*Table, error) {
	t := new(Table)
	if err := codec.Decode(data, t); err != nil {
		return nil, fmt.Errorf("decode proxy table: %w", err)
	}
	t.changes = new(dns.Changes)
	if !t.Change {
		return t, nil
	}
	added, removedIDs := t.Services, map[swarm.ServiceID]bool{}
	for _, id := range t.Gone {
		removedIDs[id] = true
	}
	if t.Same {
		all := *last
		t = &all
	}
	t.Services, t.changes = dns.Merge(last.Services, removedIDs, added)
	return t, nil
}
