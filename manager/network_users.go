package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// A keptStack is a stack whose removal is blocked because other stacks use its networks.
type keptStack struct {
	record swarm.StackRecord
	reason string
}

// acceptance returns an update to the stack's record that keeps the stack and explains why it is
// not removed. It also reports whether the update changes the stored record.
func (k keptStack) acceptance(c *commit, now time.Time) (store.AcceptStack, bool) {
	problem := &swarm.Problem{Kind: swarm.ProblemWaiting, Text: k.reason, Since: now}
	accept := store.AcceptStack{
		Name: k.record.Name, Path: k.record.Path, Head: swarm.Rendered{Revision: c.revision}, Removed: true, Version: k.record.Version, Problem: problem,
	}
	old := k.record.Problem
	return accept, old == nil || old.Kind != problem.Kind || old.Text != problem.Text || k.record.Head.Content != ""
}

// networkUsers returns, for each network, the services of other stacks that attach to it. If a
// service refers to a network by its custom name, the service is listed under both the network's ID
// and that name. The map is computed once, on first use.
type networkUsers func() (map[swarm.NetworkID][]swarm.ServiceID, error)

func (s *clusterState) networkUsers(ctx context.Context, view *store.View, proposed ...*swarm.Stack) networkUsers {
	return sync.OnceValues(func() (map[swarm.NetworkID][]swarm.ServiceID, error) { return s.readNetworkUsers(ctx, view, proposed) })
}

// readNetworkUsers computes the result of networkUsers. Besides the proposed stacks, it reads each
// stack's accepted revision, the one that a rollback would restore, and one that is about to be accepted.
func (s *clusterState) readNetworkUsers(ctx context.Context, view *store.View, proposed []*swarm.Stack) (map[swarm.NetworkID][]swarm.ServiceID, error) {
	users := make(map[swarm.NetworkID][]swarm.ServiceID)
	for _, record := range view.Stacks() {
		contents := []swarm.Digest{record.Accepted.Content, record.Healthy.Content}
		if record.Held() || record.AwaitsBuild() || record.Problem != nil && record.Problem.Plan != "" {
			contents = append(contents, record.Head.Content)
		}
		for _, content := range contents {
			stack, err := s.content(ctx, content)
			if err != nil {
				return nil, err
			}
			if stack != nil && !record.Removing {
				addNetworkUsers(users, view, record.Name, stack)
			}
		}
	}
	for _, stack := range proposed {
		addNetworkUsers(users, view, stack.Name, stack)
	}
	return users, nil
}

func addNetworkUsers(users map[swarm.NetworkID][]swarm.ServiceID, view *store.View, name swarm.StackName, stack *swarm.Stack) {
	for _, service := range stack.Services {
		user := swarm.NewServiceID(name, service.Name)
		for _, attachment := range service.Task.Networks {
			if !strings.Contains(attachment.Network, "/") {
				continue
			}
			id := placement.NetworkNamed(view, name, attachment.Network)
			names := []swarm.NetworkID{id}
			if network, _ := view.Network(id); network.KnownAs != "" && network.KnownAs == swarm.NewNetworkID(name, attachment.Network).Flat() {
				names = append(names, swarm.NetworkID(network.KnownAs))
			}
			for _, id := range names {
				if !slices.Contains(users[id], user) {
					users[id] = append(users[id], user)
				}
			}
		}
	}
}

// neededNetworks checks whether other stacks depend on the networks that a stack would remove.
type neededNetworks struct {
	view    *store.View
	users   networkUsers          // called only if a network is removed
	leaving []swarm.StackName     // stacks removed by the same commit
	stacks  func() []*swarm.Stack // as accepted, and as proposed
	healthy func(swarm.StackName) (*swarm.Stack, error)
}

func (s *clusterState) neededNetworks(ctx context.Context, view *store.View, leaving []swarm.StackRecord, proposed ...*swarm.Stack) neededNetworks {
	n := neededNetworks{view: view, users: s.networkUsers(ctx, view, proposed...)}
	n.stacks = sync.OnceValue(func() []*swarm.Stack { return append(s.acceptedStacks(view), proposed...) })
	n.healthy = func(name swarm.StackName) (*swarm.Stack, error) {
		record, _ := view.Stack(name)
		return s.content(ctx, record.Healthy.Content)
	}
	for _, record := range leaving {
		n.leaving = append(n.leaving, record.Name)
	}
	return n
}

// blockReason returns why the stack's networks cannot be removed, or "" if they can. The next
// argument is the stack's new definition, or nil if the whole stack is being removed.
func (n neededNetworks) blockReason(name swarm.StackName, next *swarm.Stack) (string, error) {
	for _, network := range n.view.NetworksOf(name) {
		lost, subject := network.ID, "network "+string(network.ID)
		keeps := func(of swarm.Network) bool { return !of.External && swarm.NewNetworkID(name, of.Name) == network.ID }
		if next != nil {
			if at := slices.IndexFunc(next.Networks, keeps); at >= 0 {
				if network.KnownAs == "" || next.Networks[at].KnownAs == network.KnownAs {
					continue
				}
				lost, subject = swarm.NetworkID(network.KnownAs), "the name "+network.KnownAs+" of "+subject
			}
		}
		all, err := n.users()
		if err != nil {
			return "", err
		}
		users := slices.DeleteFunc(slices.Clone(all[lost]), func(user swarm.ServiceID) bool {
			return user.Stack() == name || slices.Contains(n.leaving, user.Stack())
		})
		if len(users) > 0 {
			return fmt.Sprintf("cannot remove %s while %s; remove those references first", subject, useIt(users)), nil
		}
	}
	if next == nil {
		return n.volumeBlockReason(name)
	}
	return "", nil
}

// volumeBlockReason returns why the stack cannot be removed if other stacks mount one of its
// volumes, and "" otherwise. A writer that waits to take the volume over does not count, because it
// waits for this very removal.
func (n neededNetworks) volumeBlockReason(name swarm.StackName) (string, error) {
	for _, volume := range n.view.VolumesOwnedBy(name) {
		takesOver := func(s *swarm.Stack) bool { return s.Name != name && ownership.Owns(s, volume.ID) }
		if !volume.Dropped.IsZero() || volume.Asked || slices.ContainsFunc(n.stacks(), takesOver) {
			continue
		}
		var users []swarm.ServiceID
		for _, stack := range n.stacks() {
			if stack.Name == name || slices.Contains(n.leaving, stack.Name) {
				continue
			}
			for _, service := range stack.Services {
				user := swarm.NewServiceID(stack.Name, service.Name)
				if !slices.Contains(placement.MountedVolumes(stack.Name, service), volume.ID) || slices.Contains(users, user) {
					continue
				}
				if succeeds, err := n.succeeds(name, stack, user); err != nil {
					return "", err
				} else if !succeeds {
					users = append(users, user)
				}
			}
		}
		if len(users) > 0 {
			return fmt.Sprintf("cannot remove volume %s while %s; remove those references first", n.view.VolumeName(volume.ID), useIt(users)), nil
		}
	}
	return "", nil
}

// succeeds reports whether a service of a stack is about to take over from a writer of the former one.
func (n neededNetworks) succeeds(former swarm.StackName, stack *swarm.Stack, service swarm.ServiceID) (bool, error) {
	running, errRunning := n.healthy(stack.Name)
	leaving, errLeaving := n.healthy(former)
	if err := errors.Join(errRunning, errLeaving); err != nil {
		return false, fmt.Errorf("compare the writers of %s and %s: %w", former, stack.Name, err)
	}
	return slices.ContainsFunc(singlewriter.NewWriters(running, stack), func(w singlewriter.Writer) bool {
		return w.ID() == service && slices.ContainsFunc(singlewriter.WritersOf(leaving), func(old singlewriter.Writer) bool { return len(w.Shared(old.Writer)) > 0 })
	}), nil
}

// keepNeededNetworks holds back changes that would remove a network that other stacks use. They
// proceed automatically once the network is unused.
func (r *renderer) keepNeededNetworks(ctx context.Context, p *proposal) error {
	var proposed []*swarm.Stack
	for _, c := range slices.Concat(p.candidates, p.beside) {
		if c.proceeds() && !c.preview {
			proposed = append(proposed, c.stack)
		}
	}
	needed := r.neededNetworks(ctx, p.view, p.removed, proposed...)
	for _, candidate := range p.candidates {
		if err := candidate.keepNeededNetworks(needed); err != nil {
			return err
		}
	}
	var removed []swarm.StackRecord
	for _, record := range p.removed {
		why, err := needed.blockReason(record.Name, nil)
		switch {
		case err != nil:
			return err
		case why != "":
			p.keptStacks = append(p.keptStacks, keptStack{record, why})
		default:
			removed = append(removed, record)
		}
	}
	p.removed = removed
	return nil
}

func (c *candidate) keepNeededNetworks(needed neededNetworks) error {
	if c.stack == nil || c.stack == c.before || c.preview {
		return nil
	}
	if was := c.formerName(); was != "" {
		why, err := needed.blockReason(was, nil)
		if why != "" {
			const rule = "x-gitswarm.was"
			text := fmt.Sprintf("stack %s cannot be renamed: %s, or keep the name", was, why)
			file, line := c.loaded.KeyPlace(rule)
			c.refuse(swarm.ProblemWaiting, text, swarm.Finding{Rule: rule, Class: swarm.Refused, File: file, Line: line, Text: text})
			c.problem.InUse = true
		}
		return err
	}
	why, err := needed.blockReason(c.found.Name, c.stack)
	if why != "" {
		c.refuse(swarm.ProblemWaiting, why)
		c.problem.InUse = true
	}
	return err
}

// networksInUse reports whether tasks of other stacks are attached to the stack's networks.
func (s *clusterState) networksInUse(view *store.View, name swarm.StackName) bool {
	return slices.ContainsFunc(view.NetworksOf(name), func(n swarm.AllocatedNetwork) bool { return s.placer.Reached(view, n.ID) })
}
