package manager

import (
	"context"
	"errors"
	"fmt"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/blobs"
	registries "github.com/gitswarm/gitswarm/manager/registry"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// RegistryAccess tells how registries are reached, by what a manager's state
// and blobs say.
func RegistryAccess(state *store.Store, content *blobs.Blobs) func(context.Context, string) (swarm.RegistryAccess, error) {
	return func(ctx context.Context, host string) (swarm.RegistryAccess, error) {
		view := state.View()
		registry, known := view.Registry(host)
		if !known {
			return swarm.RegistryAccess{}, nil
		}
		access, err := openRegistry(ctx, content, registry)
		if err != nil || registry.Mirror == "" {
			return access, err
		}
		mirror, _ := view.Registry(swarm.RegistryHost(registry.Mirror))
		access.Mirror = &swarm.Mirror{Address: registry.Mirror}
		access.Mirror.Access, err = openRegistry(ctx, content, mirror)
		return access, err
	}
}

func openRegistry(ctx context.Context, content *blobs.Blobs, registry swarm.Registry) (swarm.RegistryAccess, error) {
	access := swarm.RegistryAccess{PlainHTTP: registry.PlainHTTP, Authority: registry.Authority}
	if registry.Credential == "" {
		return access, nil
	}
	data, err := content.Get(ctx, registry.Credential)
	if err != nil {
		return access, fmt.Errorf("read credential for registry %s: %w", registry.Host, err)
	}
	var credential swarm.Credential
	if err := codec.Decode(data, &credential); err != nil {
		return access, fmt.Errorf("read credential for registry %s: %w", registry.Host, err)
	}
	access.Username, access.Password = credential.Username, credential.Password
	return access, nil
}

// Registries returns what is known of container registries, by host.
func (m *Manager) Registries() []swarm.Registry { return m.store.View().Registries() }

// SetRegistry changes how a registry is reached, once whoever is asked from then on
// has answered to it.
func (m *Manager) SetRegistry(ctx context.Context, change control.RegistryChange, by string) (err error) {
	registry, _ := m.store.View().Registry(change.Host)
	registry.Host = change.Host
	if change.PlainHTTP != nil {
		registry.PlainHTTP = *change.PlainHTTP
	}
	if len(change.Authority) > 0 {
		registry.Authority = change.Authority
	}
	if change.Mirror != nil {
		if registry.Mirror, err = registries.MirrorAddress(*change.Mirror); err != nil {
			return fmt.Errorf("set registry %s: %w", change.Host, err)
		}
	}
	if err := checkRegistry(ctx, m, change, registry); err != nil {
		return fmt.Errorf("set registry %s: %w", change.Host, err)
	}

	if change.Credential != nil {
		data, err := codec.Encode(*change.Credential)
		if err != nil {
			return err
		}
		registry.Username = change.Credential.Username
		if registry.Credential, err = m.blobs.PutSecret(ctx, data); err != nil {
			return fmt.Errorf("set registry %s: store credential: %w", change.Host, err)
		}
	}
	if err := m.propose(ctx, store.Command{By: by, PutRegistry: &registry}); err != nil {
		return err
	}
	return m.watches.RetryWaiting(ctx)
}

// checkRegistry asks a registry whether it takes a change. Where that is a mirror, the
// mirror is asked: the registry itself may be out of reach.
func checkRegistry(ctx context.Context, m *Manager, change control.RegistryChange, registry swarm.Registry) error {
	host := change.Host
	if change.Mirror != nil && change.Credential == nil {
		if registry.Mirror == "" {
			return nil
		}
		host = swarm.RegistryHost(registry.Mirror)
		registry, _ = m.store.View().Registry(host)
	}
	access, err := openRegistry(ctx, m.blobs, registry)
	if err != nil && change.Credential == nil {
		return err
	}
	if change.Credential != nil {
		access.Username, access.Password = change.Credential.Username, change.Credential.Password
	}
	err = m.registry.Check(ctx, host, access)
	if change.Credential == nil && errors.Is(err, registries.ErrUnauthorized) {
		return nil // its password comes with `login`
	}
	return err
}

// RemoveRegistry forgets a registry and its credential.
func (m *Manager) RemoveRegistry(ctx context.Context, host, by string) error {
	return m.propose(ctx, store.Command{By: by, DropRegistry: &host})
}
