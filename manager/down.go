package manager

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// Down removes a stack that Up deployed, and returns when its containers are gone.
func (m *Manager) Down(ctx context.Context, request control.DownRequest, by string) (result control.DownResult, err error) {
	name := swarm.StackName(request.Stack)
	record, err := localRecord(m.store.View(), name, request.HostDir)
	if err != nil {
		return result, err
	}
	if len(request.Services) > 0 {
		result.Services, err = m.downServices(ctx, name, request.Services, by)
		return result, err
	}
	if result.Removed = record.Name != ""; result.Removed {
		if err := m.removeLocal(ctx, record, by); err != nil {
			return result, fmt.Errorf("remove stack %s: %w", name, err)
		}
	}
	if err := m.config.forgetHostMounts(name); err != nil {
		return result, err
	}
	view := m.store.View()
	volumes := volumesOnDisk(view, name)
	if request.Volumes {
		volumes, result.Kept = m.deletable(ctx, view, volumes, request)
	}
	for _, volume := range volumes {
		result.Volumes = append(result.Volumes, view.VolumeName(volume.ID).Shown())
	}
	if len(result.Kept) == 0 { // otherwise the keys may describe data that stays
		result.Keys = view.Keyspace(name).KeyCount()
	}
	if request.Volumes {
		if err := m.deleteVolumes(ctx, volumes, request.Purge, by); err != nil {
			return result, fmt.Errorf("delete the volumes of %s: %w", name, err)
		}
	}
	if request.Volumes && len(result.Kept) == 0 && m.store.View().Keyspace(name).Index > 0 {
		if err := m.propose(ctx, store.Command{By: by, DropKeyspace: &name}); err != nil {
			return result, fmt.Errorf("delete the keys of %s: %w", name, err)
		}
	}
	if request.Volumes && request.Purge && len(result.Kept) == 0 {
		if err := m.purgeGenerated(ctx, name, by); err != nil {
			return result, fmt.Errorf("delete the generated variables of %s: %w", name, err)
		}
	}
	return result, m.replaceVariables(ctx, name, map[string]string{}, by)
}

// downServices scales services and their dependents to zero until the next Up, and returns them when
// their containers are gone.
func (m *Manager) downServices(ctx context.Context, name swarm.StackName, services []string, by string) ([]string, error) {
	_, stack, err := m.revision(ctx, name, revisions.Base)
	if err != nil {
		return nil, err
	}
	replicas := map[string]int{}
	for _, service := range services {
		replicas[service] = 0
	}
	for _, service := range reconciler.Ordered(stack) {
		needs := func(d swarm.Dependency) bool { _, stops := replicas[d.Service]; return stops }
		if service.Mode == swarm.Replicated && slices.ContainsFunc(service.DependsOn, needs) {
			replicas[service.Name] = 0
		}
	}
	if err := m.Scale(ctx, name, replicas, by); err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(replicas)), m.awaitView(ctx, func(view *store.View) bool {
		return !slices.ContainsFunc(view.Tasks(name), func(t swarm.Task) bool {
			_, stops := replicas[t.Service.Name()]
			return stops && t.Run == nil && t.Status.State.Live()
		})
	})
}

func (m *Manager) removeLocal(ctx context.Context, record swarm.StackRecord, by string) error {
	view := m.store.View()
	why, err := m.renderer.neededNetworks(ctx, view, []swarm.StackRecord{record}).blockReason(record.Name, nil)
	if why != "" {
		err = failure.Conflict(why, "run `gitswarm down` for that project first")
	}
	if err == nil && record.Suspended != "" {
		err = m.Resume(ctx, record.Name, by)
	}
	if err != nil {
		return err
	}
	removal := store.AcceptStack{Name: record.Name, Path: record.Path, Head: swarm.Rendered{Revision: record.Head.Revision}, Removed: true}
	if err := m.admit(ctx, store.Command{By: by, AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{removal}}}); err != nil {
		return err
	}
	return m.awaitView(ctx, func(view *store.View) bool { now, _ := view.Stack(record.Name); return !now.Removing })
}

// volumesOnDisk returns a stack's volumes, including those that an earlier local cluster left. These
// have no creation time.
func volumesOnDisk(view *store.View, stack swarm.StackName) []swarm.KeptVolume {
	volumes := view.VolumesOwnedBy(stack)
	for _, node := range view.Nodes() {
		for _, disk := range cmp.Or(node.Description.Volumes, &swarm.VolumeReport{}).Copies {
			recorded := slices.ContainsFunc(volumes, func(v swarm.KeptVolume) bool { return v.ID == disk.ID })
			if !recorded && view.VolumeOwner(disk.ID) == stack {
				volumes = append(volumes, swarm.KeptVolume{ID: disk.ID, Node: node.ID})
			}
		}
	}
	return slices.DeleteFunc(volumes, func(v swarm.KeptVolume) bool { return v.Asked })
}

// deletable selects the volumes that `down --volumes` may delete, and explains why the others are kept.
func (m *Manager) deletable(ctx context.Context, view *store.View, all []swarm.KeptVolume, request control.DownRequest) (volumes []swarm.KeptVolume, kept []string) {
	references := m.references(ctx, view)
	for _, volume := range all {
		node, _ := view.Node(volume.Node)
		disk, _ := node.Description.Volumes.Find(volume.ID)
		switch name, users := view.VolumeName(volume.ID), references.To(volume.ID); {
		case request.Declared != nil && !isDeclared(request.Declared, name):
			kept = append(kept, fmt.Sprintf("%s, which the project's files do not declare", name))
		case request.HostDir != "" && disk.Project != "" && disk.Project != request.HostDir:
			kept = append(kept, fmt.Sprintf("%s, which was created from %s; to delete it, run `gitswarm down -v -p %s`", name, disk.Project, request.Stack))
		case len(users) > 0:
			kept = append(kept, fmt.Sprintf("%s, which project %s refers to", name, users[0].Stack))
		default:
			volumes = append(volumes, volume)
		}
	}
	return volumes, kept
}

// isDeclared reports whether a list like DownRequest.Declared covers a volume.
func isDeclared(declared []string, volume swarm.VolumeID) bool {
	name := swarm.ServiceID(volume).Name()
	first, _ := volume.SplitSlot()
	service, _, dotted := strings.CutLast(swarm.ServiceID(first).Name(), ".")
	return slices.Contains(declared, name) || dotted && slices.Contains(declared, service+".*")
}

func (m *Manager) deleteVolumes(ctx context.Context, volumes []swarm.KeptVolume, purge bool, by string) error {
	for _, volume := range volumes {
		if volume.Created.IsZero() {
			if _, err := m.AdoptVolume(ctx, volume.ID, volume.Node, by); err != nil {
				return err
			}
		}
		if volume.Dropped.IsZero() {
			if err := m.volumes.Remove(ctx, volume.ID, volume.Node, purge, by); err != nil {
				return err
			}
		}
	}
	return m.awaitView(ctx, func(view *store.View) bool {
		return !slices.ContainsFunc(volumes, func(v swarm.KeptVolume) bool { return len(view.CopiesOf(v.ID)) > 0 })
	})
}
