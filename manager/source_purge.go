package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/sources"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// PurgeSource removes a source with its stacks and everything that only it uses, and returns when the
// containers are gone. It also takes a source that was removed earlier, so calling it again completes
// an interrupted purge.
func (m *Manager) PurgeSource(ctx context.Context, id swarm.SourceID, dryRun bool, by string) (control.SourcePurge, error) {
	view := m.store.View()
	purge := purgeOf(view, id)
	purge.Volumes = append(purge.Volumes, m.borrowedOrphans(ctx, view, id)...)
	_, watched := view.Source(id)
	if !watched && len(purge.Stacks)+len(purge.Variables)+len(purge.Tokens) == 0 {
		return purge, fmt.Errorf("remove source %s: %w", id, sources.ErrNotWatched)
	}
	if err := m.checkRemovable(ctx, view, id); err != nil || dryRun {
		return purge, err
	}
	if watched { // first, or it would bring the stacks back
		if err := m.RemoveSource(ctx, id, by); err != nil {
			return purge, err
		}
	}
	// Only the source knew its environment, so a second call could not find these.
	if err := m.revokeAccess(context.WithoutCancel(ctx), view.ScopeOf(id), purge, by); err != nil {
		return purge, err
	}
	for _, network := range view.NetworksOf("") {
		if _, own := swarm.SplitEnvironment(string(network.ID)); own != "" && network.Shared.Source == id {
			network.Shared = new(*network.Shared)
			network.Shared.Leaving = true
			if err := m.propose(ctx, store.Command{By: by, PutNetwork: &network}); err != nil {
				return purge, err
			}
		}
	}
	if err := m.removeStacksOf(ctx, id, by); err != nil {
		return purge, fmt.Errorf("remove the stacks of source %s: %w", id, err)
	}
	for _, record := range stacksOf(view, id) {
		if err := m.purgeGenerated(ctx, record.Name, by); err != nil {
			return purge, err
		}
	}
	for _, stored := range variablesOf(view, id) {
		if _, err := m.ChangeVariables(ctx, stored.Stack, control.VariablesRequest{Replace: true, Preview: stored.Preview}, by); err != nil {
			return purge, err
		}
	}
	return purge, nil
}

func purgeOf(view *store.View, id swarm.SourceID) (purge control.SourcePurge) {
	for _, record := range stacksOf(view, id) {
		purge.Stacks = append(purge.Stacks, string(record.Name))
		for _, volume := range view.VolumesOwnedBy(record.Name) {
			if volume.Dropped.IsZero() {
				purge.Volumes = append(purge.Volumes, view.VolumeName(volume.ID).Shown())
			}
		}
		if view.Keyspace(record.Name).KeyCount() > 0 {
			purge.Keyspaces = append(purge.Keyspaces, string(record.Name))
		}
	}
	for _, stored := range variablesOf(view, id) {
		purge.Variables = append(purge.Variables, string(stored.Stack))
	}
	purge.Volumes, purge.Variables = slices.Compact(purge.Volumes), slices.Compact(purge.Variables)

	environment := soleEnvironment(view, id)
	for _, key := range view.AgeKeys() {
		if environment != "" && key.Environment == environment {
			purge.Keys = append(purge.Keys, key.Recipient)
		}
	}
	for _, secret := range view.Secrets() {
		if _, own := swarm.SplitEnvironment(secret.Name); environment != "" && strings.EqualFold(own, environment) {
			purge.Secrets = append(purge.Secrets, string(secret.Kind)+"/"+secret.Name)
		}
	}
	cluster, _ := view.Cluster()
	for _, stored := range cluster.Settings.Grants {
		if g := stored.Grant; g.Shares() && strings.EqualFold(string(g.Stack), environment) {
			purge.Grants = append(purge.Grants, strings.TrimSpace(g.Rule+" "+g.Value))
		}
	}
	for _, token := range view.Tokens() {
		if token.Source == id || environment != "" && token.Source == swarm.EnvironmentScope(environment) {
			purge.Tokens = append(purge.Tokens, token.ID)
		}
	}
	return purge
}

// borrowedOrphans returns the volumes of removed stacks that a source's stacks mount. They expire once
// nothing uses them.
func (m *Manager) borrowedOrphans(ctx context.Context, view *store.View, id swarm.SourceID) (names []string) {
	expires := func(v swarm.KeptVolume) bool { return v.Current() && !v.Asked }
	for _, record := range stacksOf(view, id) {
		stack, _ := m.renderer.deployed(ctx, view, record) // checkRemovable reports the error
		for _, volume := range declaredVolumes(stack) {
			if _, owned := view.Stack(view.VolumeOwner(volume)); !owned && slices.ContainsFunc(view.CopiesOf(volume), expires) {
				names = append(names, view.VolumeName(volume).Shown())
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// soleEnvironment returns a source's environment, or "" if it has none or shares it.
func soleEnvironment(view *store.View, id swarm.SourceID) string {
	source, _ := view.Source(id)
	name := source.EnvironmentName()
	shared := slices.ContainsFunc(view.Sources(), func(other swarm.Source) bool { return other.ID != id && other.EnvironmentName() == name })
	if shared || name == "previews" { // the previews of every source use the key of that name
		return ""
	}
	return name
}

func stacksOf(view *store.View, id swarm.SourceID) []swarm.StackRecord {
	return slices.DeleteFunc(view.Stacks(), func(record swarm.StackRecord) bool { return id == "" || record.Of() != id })
}

// variablesOf includes those of stacks that the source had earlier, unless another source has the name now.
func variablesOf(view *store.View, id swarm.SourceID) []store.Variables {
	return slices.DeleteFunc(view.AllVariables(), func(stored store.Variables) bool {
		record, exists := view.Stack(stored.Stack)
		return id == "" || stored.Source != id || exists && record.Source != id
	})
}

func removalOf(records []swarm.StackRecord) *store.AcceptStacks {
	accept := &store.AcceptStacks{}
	for _, record := range records {
		accept.Stacks = append(accept.Stacks, store.AcceptStack{
			Name: record.Name, Path: record.Path, Head: swarm.Rendered{Revision: record.Head.Revision}, Removed: true, Version: record.Version,
			Released: true, // without a source, no deployment window would ever open
		})
	}
	return accept
}

// checkRemovable returns the error with which admission would reject the removal of a source's stacks.
func (m *Manager) checkRemovable(ctx context.Context, view *store.View, id swarm.SourceID) error {
	p := &proposal{view: view, removed: stacksOf(view, id)}
	if err := m.renderer.judge(ctx, p); err != nil {
		return err
	}
	return p.rejected("nothing was removed")
}

func (m *Manager) revokeAccess(ctx context.Context, scope swarm.Scope, purge control.SourcePurge, by string) (err error) {
	for _, secret := range purge.Secrets {
		kind, name, _ := strings.Cut(secret, "/")
		err = errors.Join(err, m.propose(ctx, store.Command{By: by, DropSecret: &store.ExternalSecret{Kind: swarm.FileKind(kind), Name: name}}))
	}
	for _, grant := range purge.Grants {
		rule, value, _ := strings.Cut(grant, " ")
		_, failed := m.shared.Configure(ctx, control.Change{Revoke: &swarm.Grant{Stack: swarm.StackName(scope.Name), Rule: rule, Value: value}}, by)
		err = errors.Join(err, failed)
	}
	for _, token := range purge.Tokens {
		err = errors.Join(err, m.propose(ctx, store.Command{By: by, DropToken: &token}))
	}
	for _, key := range purge.Keys {
		err = errors.Join(err, m.propose(ctx, store.Command{By: by, DropAgeKey: &key}))
	}
	return err
}

func (m *Manager) removeStacksOf(ctx context.Context, id swarm.SourceID, by string) error {
	for _, record := range stacksOf(m.store.View(), id) {
		if record.Suspended != "" { // a suspended stack is not removed
			if err := m.operate(ctx, by, store.Operate{Stack: record.Name, Suspend: new("")}); err != nil {
				return err
			}
		}
	}
	err := store.ErrStale
	for errors.Is(err, store.ErrStale) {
		err = m.renderer.admit(ctx, store.Command{By: by, AcceptStacks: removalOf(stacksOf(m.store.View(), id))})
	}
	if err != nil {
		return err
	}
	return m.awaitView(ctx, func(view *store.View) bool {
		return !slices.ContainsFunc(stacksOf(view, id), func(record swarm.StackRecord) bool { return record.Removing })
	})
}
