package standby

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/internal/joint"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Service is a service and the name of its stack.
type Service struct {
	Stack swarm.StackName
	swarm.Service

	outgoing bool // only the revision that the stack is leaving has it
}

// ID returns the service's ID.
func (s Service) ID() swarm.ServiceID { return swarm.NewServiceID(s.Stack, s.Name) }

// A Group is a set of volumes on one node that must stay together, because services mount several of
// them. They are synced at the same instant and fail over together.
type Group struct {
	Node     swarm.NodeID
	Volumes  []swarm.KeptVolume  // sorted by ID; not empty
	Services []Service           // that mount any of them, as the rollout wants them; sorted by ID
	Policy   swarm.StandbyPolicy // zero if no service asks for a copy
}

// IDs returns the IDs of the group's volumes.
func (g Group) IDs() []swarm.VolumeID {
	ids := make([]swarm.VolumeID, len(g.Volumes))
	for i, v := range g.Volumes {
		ids[i] = v.ID
	}
	return ids
}

func (g Group) key() string { return fmt.Sprint(g.Node, g.IDs()) }

func (g Group) any(is func(swarm.KeptVolume) bool) bool { return slices.ContainsFunc(g.Volumes, is) }

func (g Group) heldBy(view *store.View, operation ownership.Operation) bool {
	return g.any(func(v swarm.KeptVolume) bool { return view.HoldOn(v).Operation == operation })
}

func (g Group) faulty() bool { return g.any(func(v swarm.KeptVolume) bool { return v.Fault != "" }) }

// standby returns the state of the group's copy. A volume that has just joined the group has none.
func (g Group) standby() swarm.StandbyCopy {
	for _, has := range []func(swarm.KeptVolume) bool{
		func(v swarm.KeptVolume) bool { return v.Standby.Usable() },
		func(v swarm.KeptVolume) bool { return v.Standby.Node != "" },
	} {
		if at := slices.IndexFunc(g.Volumes, has); at >= 0 {
			return g.Volumes[at].Standby
		}
	}
	return g.Volumes[0].Standby
}

// taken returns the time up to which one node has every write to all of the volumes, or zero.
func (g Group) taken() time.Time {
	standby := g.standby()
	for _, v := range g.Volumes {
		if v.Standby.Node != standby.Node || v.Standby.Taken.IsZero() {
			return time.Time{}
		}
		standby.Taken = earlier(standby.Taken, v.Standby.Taken)
	}
	return standby.Taken
}

// mounts maps each named volume to the services that mount it. It is never modified.
type mounts map[swarm.VolumeID][]Service

// groupOf returns the group of a volume.
func (m mounts) groupOf(view *store.View, first swarm.KeptVolume) Group {
	g := Group{Node: first.Node, Volumes: []swarm.KeptVolume{first}}
	for i := 0; i < len(g.Volumes); i++ {
		for _, service := range m[g.Volumes[i].ID] {
			// A service with a policy has one replica. The copies of other services' replicas must not compete
			// with its data, because a node has room for only one standby copy of a name.
			if slots := g.Volumes[i].Slots; slots == "" || slots.Has(1) {
				g.Policy = strictest(g.Policy, service.Standby)
			}
			if !slices.ContainsFunc(g.Services, func(s Service) bool { return s.ID() == service.ID() }) {
				g.Services = append(g.Services, service)
			}
			for _, id := range placement.MountedVolumes(service.Stack, service.Service) {
				if v, here := volumeOn(view, id, g.Node); here && v.Current() && !slices.Contains(g.IDs(), id) {
					g.Volumes = append(g.Volumes, v)
				}
			}
		}
	}
	slices.SortFunc(g.Volumes, func(a, b swarm.KeptVolume) int { return cmp.Compare(a.ID, b.ID) })
	slices.SortFunc(g.Services, func(a, b Service) int { return cmp.Compare(a.ID(), b.ID()) })
	return g
}

// strictest merges two policies by taking the lower of each limit that is set.
func strictest(a swarm.StandbyPolicy, b *swarm.StandbyPolicy) swarm.StandbyPolicy {
	if b == nil {
		return a
	}
	lower := func(x, y time.Duration) time.Duration { return min(cmp.Or(x, y), cmp.Or(y, x)) }
	return swarm.StandbyPolicy{
		Interval: lower(a.Interval, b.Interval), MaxPause: lower(a.MaxPause, b.MaxPause), MaxDataLoss: lower(a.MaxDataLoss, b.MaxDataLoss),
	}
}

// index tracks which services mount which volumes. It reads a stack only when its revisions change.
type index struct {
	stacks map[swarm.StackName]indexedStack
	unread map[swarm.StackName]bool // stacks whose entry may be out of date
	mounts mounts
	wanted []swarm.VolumeID // mounted by a service with a standby policy
}

type indexedStack struct {
	contents [2]swarm.Digest
	services []Service // that mount named volumes
}

// runningContents returns the revision that a stack is going to, and the one that it may return to.
// Previews, removed stacks and those that have given their volumes back need no copies.
func runningContents(record swarm.StackRecord) (contents [2]swarm.Digest) {
	if record.Preview != nil || record.Leaves() || joint.Vacates(record) {
		return contents
	}
	return [2]swarm.Digest{status.Target(record).Content, record.Healthy.Content}
}

func (x *index) update(ctx context.Context, view *store.View, changes store.Touched, content ContentFunc) error {
	names := changes.Stacks
	if changes.Everything {
		names = slices.Collect(maps.Keys(x.stacks))
		for record := range view.EachStack() {
			names = append(names, record.Name)
		}
	}
	for _, name := range names {
		x.unread[name] = true
	}
	var errs []error
	changed := false
	for name := range x.unread {
		record, _ := view.Stack(name)
		if contents := runningContents(record); contents != x.stacks[name].contents {
			services, err := servicesWithVolumes(ctx, name, contents, content)
			if err != nil {
				errs = append(errs, fmt.Errorf("read stack %s: %w", name, err))
				continue
			}
			changed = changed || len(services)+len(x.stacks[name].services) > 0
			if x.stacks[name] = (indexedStack{contents, services}); contents[0] == "" && contents[1] == "" {
				delete(x.stacks, name)
			}
		}
		delete(x.unread, name)
	}
	if changed {
		x.rebuild()
	}
	return errors.Join(errs...)
}

func servicesWithVolumes(ctx context.Context, name swarm.StackName, contents [2]swarm.Digest, content ContentFunc) (services []Service, err error) {
	for i, digest := range slices.Compact(contents[:]) {
		stack, err := content(ctx, digest)
		if err != nil {
			return nil, err
		}
		if stack == nil {
			continue
		}
		for _, service := range stack.Services {
			if len(placement.MountedVolumes(name, service)) > 0 {
				services = append(services, Service{Stack: name, Service: service, outgoing: i > 0})
			}
		}
	}
	return services, nil
}

func (x *index) rebuild() {
	x.mounts, x.wanted = make(mounts), nil
	for _, name := range slices.Sorted(maps.Keys(x.stacks)) {
		for _, service := range x.stacks[name].services {
			for _, id := range placement.MountedVolumes(name, service.Service) {
				if x.mounts[id] = append(x.mounts[id], service); service.Standby != nil {
					x.wanted = append(x.wanted, id)
				}
			}
		}
	}
}

// volumeOn returns the record of a volume on a node.
func volumeOn(view *store.View, id swarm.VolumeID, node swarm.NodeID) (swarm.KeptVolume, bool) {
	for _, v := range view.VolumesOf(swarm.ServiceID(id).Stack()) {
		if v.ID == id && v.Node == node {
			return v, true
		}
	}
	return swarm.KeptVolume{}, false
}

// restoring returns the restore that is about to replace the data of one of the group's volumes.
func (g Group) restoring(view *store.View) (swarm.Restore, bool) {
	for _, v := range g.Volumes {
		if r, restoring := view.Restoring(v.ID); restoring {
			return r, true
		}
	}
	return swarm.Restore{}, false
}

// isLost reports whether a node is down or has left the cluster.
func isLost(view *store.View, id swarm.NodeID) bool {
	node, known := view.Node(id)
	return !known || node.State == swarm.NodeDown
}

func hostname(view *store.View, id swarm.NodeID) string {
	node, _ := view.Node(id)
	return cmp.Or(node.Description.Hostname, string(id))
}

// describe returns an error's text on one line, with host names in place of node IDs.
func describe(view *store.View, err error) string {
	return status.HostNames(view.Nodes()).Replace(strings.ReplaceAll(err.Error(), "\n", "; "))
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
