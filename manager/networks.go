package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/manager/allocator"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// CreateNetwork gives the cluster a network that stacks share. One that its
// source declares no more becomes the operator's.
func (m *Manager) CreateNetwork(ctx context.Context, want swarm.Network, by string) error {
	m.allocating.Lock()
	defer m.allocating.Unlock()

	view := m.store.View()
	if old, there := view.Network(swarm.NetworkID(want.Name)); there && !old.Shared.Leaving {
		return fmt.Errorf("create network %s: network already exists; see `gitswarm network inspect %[1]s`", want.Name)
	}
	given, err := m.sharedNetwork(view, view.Networks(), want, "")
	if err = cmp.Or(err, placement.NetworkSupported(view, given)); err != nil {
		return err
	}
	return m.propose(ctx, store.Command{By: by, PutNetwork: &given})
}

// sharedNetwork gives a network of the cluster what it lacks, beside those that there
// are.
func (s *clusterState) sharedNetwork(view *store.View, there []swarm.AllocatedNetwork, want swarm.Network, source swarm.SourceID) (swarm.AllocatedNetwork, error) {
	for _, network := range there {
		_, made := view.Network(swarm.NetworkID(want.Name))
		if network.Shared == nil && (network.ID.Flat() == want.Name || network.KnownAs == want.Name && !made) {
			return network, fmt.Errorf("create network %s: the name already refers to network %s; choose another name, or use the existing network", want.Name, network.ID)
		}
	}
	given, err := allocator.Network(swarm.NetworkID(want.Name), want, there, s.placer.Pool(view))
	given.Shared = &swarm.SharedNetwork{Source: source, Attachable: want.Attachable, Labels: want.Labels}
	return s.placer.WithEncryption(view, given, want), err
}

// encryptTraffic sets whether networks are encrypted by default, and changes those that exist.
func (m *Manager) encryptTraffic(ctx context.Context, on bool, by string) error {
	m.allocating.Lock()
	defer m.allocating.Unlock()
	if err := placement.EncryptionWorks(m.store.View()); on && err != nil {
		return failure.Conflict("no network was encrypted: "+err.Error(), "")
	}
	return m.propose(ctx, store.Command{By: by, EncryptNetworks: &on})
}

// RemoveNetwork removes a network of the cluster that nothing uses.
func (m *Manager) RemoveNetwork(ctx context.Context, id swarm.NetworkID, by string) error {
	m.allocating.Lock()
	defer m.allocating.Unlock()

	view := m.store.View()
	network, there := view.Network(id)
	switch {
	case !there:
		return fmt.Errorf("remove network %s: network not found; see `gitswarm network ls`", id)
	case network.Shared == nil:
		return fmt.Errorf("remove network %s: it belongs to a stack; remove it from the Compose file", id)
	}
	if source, watched := view.Source(network.Shared.Source); watched && !network.Shared.Leaving {
		return fmt.Errorf("remove network %s: source %s declares it; remove it from networks: in that source's gitswarm.yaml", id, source.ID)
	}
	users, err := m.usersOf(view, id, m.networkUsers(ctx, view))
	if err == nil && len(users) > 0 {
		err = fmt.Errorf("%s; remove it from their Compose files first", useIt(users))
	}
	if err != nil {
		return fmt.Errorf("remove network %s: %w", id, err)
	}
	return m.propose(ctx, store.Command{By: by, DropNetwork: &id})
}

// useIt: "blog/web, shop/web and 3 more use it".
func useIt(users []swarm.ServiceID) string {
	const most = 5
	if len(users) == 1 {
		return string(users[0]) + " uses it"
	}
	return prose.List(users, most) + " use it"
}

// usersOf names, sorted, the services that hold a network of the cluster: by a
// task that has an address there, or by what was accepted of their stack.
func (s *clusterState) usersOf(view *store.View, id swarm.NetworkID, attached networkUsers) ([]swarm.ServiceID, error) {
	users := s.placer.ServicesOn(view, id)
	all, err := attached()
	if err != nil {
		return nil, err
	}
	for _, user := range all[id] {
		users[user] = true
	}
	return slices.Sorted(maps.Keys(users)), nil
}

// dropUnusedNetworks removes the networks of the cluster that their sources declare no
// more, once nothing uses them.
func (s *clusterState) dropUnusedNetworks(ctx context.Context) error {
	s.allocating.Lock()
	defer s.allocating.Unlock()

	view := s.store.View()
	attached := s.networkUsers(ctx, view)
	var failed error
	for _, network := range view.NetworksOf("") {
		if !network.Shared.Leaving || s.placer.Reached(view, network.ID) {
			continue
		}
		users, err := s.usersOf(view, network.ID, attached)
		if err == nil && len(users) == 0 {
			err = s.propose(ctx, store.Command{DropNetwork: &network.ID})
		}
		failed = errors.Join(failed, err)
	}
	return failed
}
