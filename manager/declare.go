package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/separation"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// A declaration is what a gitswarm.yaml changes of one network of the cluster.
type declaration struct {
	control.NetworkPlan
	place string                  // in the repository: "gitswarm.yaml:3"
	put   *swarm.AllocatedNetwork // as it is from now on; nil if it goes, or is refused
}

// declare makes the networks of the cluster what a source's gitswarm.yaml says
// of them. What can't be becomes the commit's problem, and is tried again.
func (a *accepter) declare(ctx context.Context, source swarm.Source, from *gitsync.Commit, c *commit) error {
	if !source.Approved { // its first sync only plans
		return nil
	}
	wanted, err := gitsync.DeclaredNetworks(from.Tree, gitsync.Search{Path: source.Path, Rule: source.Discovery})
	if err != nil {
		return err
	}
	a.allocating.Lock()
	defer a.allocating.Unlock()

	declarations, err := a.declarations(ctx, a.store.View(), source.ID, c.inferred, wanted)
	for _, d := range declarations {
		switch {
		case d.Refused != "":
			c.problem = cmp.Or(c.problem, d.place+": "+d.Refused)
		case d.put != nil:
			err = errors.Join(err, a.propose(ctx, store.Command{PutNetwork: d.put}))
		default:
			err = errors.Join(err, a.propose(ctx, store.Command{DropNetwork: &d.ID}))
		}
	}
	return err
}

// declarations compares what a source declares with what there is.
func (r *renderer) declarations(ctx context.Context, view *store.View, source swarm.SourceID, inferred string, wanted []gitsync.Declared) (changes []declaration, err error) {
	there, attached := view.Networks(), r.networkUsers(ctx, view)
	wanted = ownNetworks(view, source, inferred, wanted)
	for _, want := range wanted {
		d, err := r.declaration(view, there, source, want.Network, attached)
		if err != nil {
			return nil, err
		}
		if d.put != nil {
			there = append(withoutNetwork(there, d.ID), *d.put)
		}
		if d.Verb != "" {
			d.place = fmt.Sprintf("%s:%d", want.File, want.Line)
			changes = append(changes, d)
		}
	}

	for _, network := range view.NetworksOf("") {
		declared := slices.ContainsFunc(wanted, func(d gitsync.Declared) bool { return d.Name == string(network.ID) })
		if declared || network.Shared.Source != source || network.Shared.Leaving {
			continue
		}
		users, err := r.usersOf(view, network.ID, attached)
		if err != nil {
			return nil, err
		}
		changes = append(changes, leave(network, users))
	}
	return changes, nil
}

// ownNetworks returns the declared networks as a source's environment has them. Only the home gets their addresses,
// because subnets cannot overlap.
func ownNetworks(view *store.View, source swarm.SourceID, inferred string, declared []gitsync.Declared) []gitsync.Declared {
	scope, confined := scopeOf(view, source, inferred)
	declared = slices.Clone(declared)
	for i, d := range declared {
		if name := (separation.Resolver{Scope: scope, Grants: view.Grants()}).Name(swarm.ShareNetwork, d.Name); confined && name != d.Name {
			n := &declared[i].Network
			n.Name, n.Subnet, n.Range, n.Gateway, n.Reserved, n.IPv6 = name, "", "", "", nil, swarm.IPv6{Enabled: n.IPv6.Enabled}
		}
	}
	return declared
}

// leave removes a network that is declared no more: now, or once nothing uses it.
func leave(network swarm.AllocatedNetwork, users []swarm.ServiceID) declaration {
	d := declaration{NetworkPlan: control.NetworkPlan{ID: network.ID, Verb: "remove", Why: "no longer declared"}}
	if len(users) > 0 {
		shared := *network.Shared
		shared.Leaving, network.Shared = true, &shared
		d.put, d.Why = &network, "no longer declared; kept while "+useIt(users)
	}
	return d
}

// declaration is what one declared network changes; without a Verb, nothing.
// One that something uses keeps what containers live with.
func (r *renderer) declaration(view *store.View, there []swarm.AllocatedNetwork, source swarm.SourceID, want swarm.Network, attached networkUsers) (declaration, error) {
	id, owner := swarm.NetworkID(want.Name), source
	d := declaration{NetworkPlan: control.NetworkPlan{ID: id, Verb: "create"}}
	old, known := view.Network(id)
	if known {
		d.Verb = "change"
		if _, watched := view.Source(old.Shared.Source); watched && !old.Shared.Leaving {
			owner = old.Shared.Source
		}
	}

	given, refused := r.sharedNetwork(view, there, want, owner)
	if refused != nil && known && owner == source {
		users, err := r.usersOf(view, id, attached)
		if err != nil {
			return d, err
		}
		if len(users) > 0 {
			refused = fmt.Errorf("%w; %s", refused, useIt(users))
		} else {
			given, refused = r.sharedNetwork(view, withoutNetwork(there, id), want, source)
		}
	}
	if refused = cmp.Or(refused, placement.NetworkSupported(view, given)); refused != nil {
		d.Refused = refused.Error()
		return d, nil
	}

	if known {
		given.Shared.Created = old.Shared.Created
	}
	switch {
	case known && reflect.DeepEqual(given, old):
		return declaration{}, nil
	case owner != source:
		d.Refused = fmt.Sprintf("network %s belongs to source %s, which declares it differently", id, owner)
	default:
		d.put, d.Why = &given, described(given)
	}
	return d, nil
}

// described: "subnet 10.0.0.0/24, encrypted, strict".
func described(network swarm.AllocatedNetwork) string {
	text := "subnet " + network.Subnets()
	if network.Encrypted {
		text += ", encrypted"
	}
	if network.Strict {
		text += ", strict"
	}
	if network.Shared.Attachable {
		text += ", attachable (has no effect)"
	}
	return text
}

func withoutNetwork(networks []swarm.AllocatedNetwork, id swarm.NetworkID) []swarm.AllocatedNetwork {
	return slices.DeleteFunc(slices.Clone(networks), func(n swarm.AllocatedNetwork) bool { return n.ID == id })
}
