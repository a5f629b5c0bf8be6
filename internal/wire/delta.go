package wire

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// Delta takes an agent's assignment from index Base to Index.
type Delta struct {
	Index   uint64  `cbor:"1,keyasint,omitempty"`
	Base    uint64  `cbor:"2,keyasint,omitempty"`
	Full    bool    `cbor:"3,keyasint,omitempty"` // Changes are all there is; Base says nothing
	Changes Changes `cbor:"4,keyasint,omitempty"`
	Hash    Hash    `cbor:"5,keyasint,omitempty"` // of the assignment at Index
}

// Changes are the parts of an assignment that differ from an earlier one.
// Volumes are names only: they come and go.
type Changes struct {
	Tasks        []swarm.AssignedTask    `cbor:"1,keyasint,omitempty"` // new or changed, by id
	GoneTasks    []swarm.TaskID          `cbor:"2,keyasint,omitempty"`
	Networks     []swarm.AssignedNetwork `cbor:"3,keyasint,omitempty"`
	GoneNetworks []swarm.NetworkID       `cbor:"4,keyasint,omitempty"`
	Services     []swarm.AssignedService `cbor:"5,keyasint,omitempty"`
	GoneServices []swarm.ServiceID       `cbor:"6,keyasint,omitempty"`
	Volumes      []swarm.VolumeID        `cbor:"7,keyasint,omitempty"`
	GoneVolumes  []swarm.VolumeID        `cbor:"8,keyasint,omitempty"`

	Neighbors     []swarm.Neighbor     `cbor:"9,keyasint,omitempty"`
	GoneNeighbors []swarm.TaskID       `cbor:"10,keyasint,omitempty"`
	Nodes         []swarm.AssignedNode `cbor:"11,keyasint,omitempty"`
	GoneNodes     []swarm.NodeID       `cbor:"12,keyasint,omitempty"`

	Certificates     []swarm.AssignedCertificate `cbor:"13,keyasint,omitempty"`
	GoneCertificates []string                    `cbor:"14,keyasint,omitempty"` // first names
	Answers          []swarm.ChallengeAnswer     `cbor:"15,keyasint,omitempty"`
	GoneAnswers      []string                    `cbor:"16,keyasint,omitempty"` // tokens
	Balancers        []string                    `cbor:"17,keyasint,omitempty"`
	GoneBalancers    []string                    `cbor:"18,keyasint,omitempty"`
	Aside            []swarm.VolumeID            `cbor:"19,keyasint,omitempty"`
	GoneAside        []swarm.VolumeID            `cbor:"20,keyasint,omitempty"`

	Stamps     []swarm.AssignedVolume `cbor:"160,keyasint,omitempty"`
	GoneStamps []swarm.VolumeID       `cbor:"161,keyasint,omitempty"`

	FloatingIPs     []swarm.FloatingIP `cbor:"230,keyasint,omitempty"`
	GoneFloatingIPs []string           `cbor:"231,keyasint,omitempty"` // addresses

	APIRoutes     []swarm.APIRoute `cbor:"265,keyasint,omitempty"`
	GoneAPIRoutes []string         `cbor:"266,keyasint,omitempty"` // domains
}

// Empty reports whether nothing differs.
func (c Changes) Empty() bool { return reflect.ValueOf(c).IsZero() }

// Held is an assignment as somebody holds it. The zero Held holds none.
type Held struct {
	Index      uint64           `cbor:"1,keyasint,omitempty"`
	Hash       Hash             `cbor:"2,keyasint,omitempty"`
	Assignment swarm.Assignment `cbor:"3,keyasint,omitempty"`
}

// Why a delta is refused.
var (
	ErrMisfit = errors.New("delta does not apply to the current assignment")  // ask for a full one
	ErrOld    = errors.New("assignment is older than the node's current one") // ask another manager
)

// Diff returns what takes old to new, and what to add to old's Hash for new's.
// The parts of both are sorted by id, as in every Assignment.
func Diff(old, new swarm.Assignment) (Changes, Hash) {
	var (
		c                                  Changes
		tasks, networks, services, volumes Hash
		neighbors, nodes                   Hash
		certificates, answers, balancers   Hash
		aside, stamps, floating, api       Hash
	)
	c.Tasks, c.GoneTasks, tasks = diff(kindTask, old.Tasks, new.Tasks, taskID)
	c.Networks, c.GoneNetworks, networks = diff(kindNetwork, old.Networks, new.Networks, networkID)
	c.Services, c.GoneServices, services = diff(kindService, old.Services, new.Services, serviceID)
	c.Volumes, c.GoneVolumes, volumes = diff(kindVolume, old.Volumes, new.Volumes, volumeID)
	c.Neighbors, c.GoneNeighbors, neighbors = diff(kindNeighbor, old.Neighbors, new.Neighbors, neighborID)
	c.Nodes, c.GoneNodes, nodes = diff(kindNode, old.Nodes, new.Nodes, nodeID)
	c.Certificates, c.GoneCertificates, certificates = diff(kindCertificate, old.Certificates, new.Certificates, certificateID)
	c.Answers, c.GoneAnswers, answers = diff(kindAnswer, old.Answers, new.Answers, answerID)
	c.Balancers, c.GoneBalancers, balancers = diff(kindBalancer, old.Balancers, new.Balancers, balancerID)
	c.Aside, c.GoneAside, aside = diff(kindAside, old.Aside, new.Aside, volumeID)
	c.Stamps, c.GoneStamps, stamps = diff(kindStamp, old.Stamps, new.Stamps, stampID)
	c.FloatingIPs, c.GoneFloatingIPs, floating = diff(kindFloatingIP, old.FloatingIPs, new.FloatingIPs, floatingIPID)
	c.APIRoutes, c.GoneAPIRoutes, api = diff(kindAPIRoute, old.APIRoutes, new.APIRoutes, apiRouteID)
	return c, tasks + networks + services + volumes + neighbors + nodes + certificates + answers + balancers + aside + stamps + floating + api
}

// Everything returns the delta that replaces whatever is held.
func Everything(index uint64, a swarm.Assignment) Delta {
	changes, hash := Diff(swarm.Assignment{}, a)
	return Delta{Index: index, Full: true, Changes: changes, Hash: hash}
}

// Apply returns what is held after the delta. It hashes the changes alone, and
// leaves held as it is. Errors: ErrOld, ErrMisfit.
func Apply(held Held, d Delta) (Held, error) {
	if d.Index < held.Index {
		return held, fmt.Errorf("apply delta of index %d to %d: %w", d.Index, held.Index, ErrOld)
	}
	if d.Full {
		held = Held{}
	} else if d.Base != held.Index {
		return held, fmt.Errorf("apply delta from index %d to %d: %w", d.Base, held.Index, ErrMisfit)
	}

	next := Held{Index: d.Index, Hash: held.Hash}
	had, c := held.Assignment, d.Changes
	next.Assignment.Tasks = patch(&next.Hash, kindTask, had.Tasks, c.Tasks, c.GoneTasks, taskID)
	next.Assignment.Networks = patch(&next.Hash, kindNetwork, had.Networks, c.Networks, c.GoneNetworks, networkID)
	next.Assignment.Services = patch(&next.Hash, kindService, had.Services, c.Services, c.GoneServices, serviceID)
	next.Assignment.Volumes = patch(&next.Hash, kindVolume, had.Volumes, c.Volumes, c.GoneVolumes, volumeID)
	next.Assignment.Neighbors = patch(&next.Hash, kindNeighbor, had.Neighbors, c.Neighbors, c.GoneNeighbors, neighborID)
	next.Assignment.Nodes = patch(&next.Hash, kindNode, had.Nodes, c.Nodes, c.GoneNodes, nodeID)
	next.Assignment.Certificates = patch(&next.Hash, kindCertificate, had.Certificates, c.Certificates, c.GoneCertificates, certificateID)
	next.Assignment.Answers = patch(&next.Hash, kindAnswer, had.Answers, c.Answers, c.GoneAnswers, answerID)
	next.Assignment.Balancers = patch(&next.Hash, kindBalancer, had.Balancers, c.Balancers, c.GoneBalancers, balancerID)
	next.Assignment.Aside = patch(&next.Hash, kindAside, had.Aside, c.Aside, c.GoneAside, volumeID)
	next.Assignment.Stamps = patch(&next.Hash, kindStamp, had.Stamps, c.Stamps, c.GoneStamps, stampID)
	next.Assignment.FloatingIPs = patch(&next.Hash, kindFloatingIP, had.FloatingIPs, c.FloatingIPs, c.GoneFloatingIPs, floatingIPID)
	next.Assignment.APIRoutes = patch(&next.Hash, kindAPIRoute, had.APIRoutes, c.APIRoutes, c.GoneAPIRoutes, apiRouteID)

	if next.Hash != d.Hash {
		return held, fmt.Errorf("apply delta of index %d: hash is %x, want %x: %w", d.Index, next.Hash, d.Hash, ErrMisfit)
	}
	return next, nil
}

func taskID(t swarm.AssignedTask) swarm.TaskID          { return t.ID }
func networkID(n swarm.AssignedNetwork) swarm.NetworkID { return n.ID }
func serviceID(s swarm.AssignedService) swarm.ServiceID { return s.ID }
func volumeID(v swarm.VolumeID) swarm.VolumeID          { return v }
func stampID(v swarm.AssignedVolume) swarm.VolumeID     { return v.ID }
func neighborID(n swarm.Neighbor) swarm.TaskID          { return n.Task }
func nodeID(n swarm.AssignedNode) swarm.NodeID          { return n.ID }
func certificateID(c swarm.AssignedCertificate) string {
	return strings.Join(c.Names[:min(len(c.Names), 1)], "")
}
func answerID(a swarm.ChallengeAnswer) string { return a.Token }
func balancerID(b string) string              { return b }
func floatingIPID(f swarm.FloatingIP) string  { return f.Address }
func apiRouteID(r swarm.APIRoute) string      { return r.Domain }

// diff walks two sorted lists side by side.
func diff[T any, K cmp.Ordered](kind byte, old, new []T, id func(T) K) (put []T, gone []K, shift Hash) {
	for len(old) > 0 || len(new) > 0 {
		switch {
		case len(new) == 0 || len(old) > 0 && id(old[0]) < id(new[0]):
			gone = append(gone, id(old[0]))
			shift -= hashOf(kind, old[0])
			old = old[1:]

		case len(old) == 0 || id(new[0]) < id(old[0]):
			put = append(put, new[0])
			shift += hashOf(kind, new[0])
			new = new[1:]

		default:
			if !reflect.DeepEqual(old[0], new[0]) {
				put = append(put, new[0])
				shift += hashOf(kind, new[0]) - hashOf(kind, old[0])
			}
			old, new = old[1:], new[1:]
		}
	}
	return put, gone, shift
}

// patch merges put into old, leaves gone out, and moves hash by both. It gives
// a new list, or old itself where nothing changes. What lies between two changes
// is copied as a whole: a node may have thousands of parts.
func patch[T any, K cmp.Ordered](hash *Hash, kind byte, old, put []T, gone []K, id func(T) K) []T {
	if len(put) == 0 && len(gone) == 0 {
		return old
	}
	changes := make([]change[T, K], 0, len(put)+len(gone))
	for i := range put {
		changes = append(changes, change[T, K]{id(put[i]), &put[i]})
	}
	for _, key := range gone {
		changes = append(changes, change[T, K]{id: key})
	}
	slices.SortStableFunc(changes, func(a, b change[T, K]) int { return cmp.Compare(a.id, b.id) })

	out := make([]T, 0, len(old)+len(put))
	for _, c := range changes {
		at, found := slices.BinarySearchFunc(old, c.id, func(was T, key K) int { return cmp.Compare(id(was), key) })
		out, old = append(out, old[:at]...), old[at:]
		if found {
			*hash -= hashOf(kind, old[0])
			old = old[1:]
		}
		if c.put != nil {
			*hash += hashOf(kind, *c.put)
			out = append(out, *c.put)
		}
	}
	if out = append(out, old...); len(out) == 0 {
		return nil
	}
	return out
}

// change is what becomes of one part: another, or none.
type change[T any, K cmp.Ordered] struct {
	id  K
	put *T
}
