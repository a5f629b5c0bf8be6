package pullrequests

import (
	"context"
	"slices"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/manager/previews"
	"github.com/gitswarm/gitswarm/swarm"
)

// topology loads all stacks of the preview, so that each can be connected to the others. A stack
// that does not load is left out; rendering it reports why.
func (a *applier) topology(ctx context.Context, chosen []gitsync.Found) (previews.Topology, error) {
	t := previews.Topology{
		Networks: a.view.Networks(), Absent: map[swarm.NetworkID][]string{}, OldManagers: !a.Store.Speaks(swarm.IngressLevel),
	}
	var members []gitsync.Found
	for _, found := range a.discovered {
		stack := found.Name
		found.Name = swarm.StackName(a.order.Name) + "-" + stack
		record, _ := a.view.Stack(found.Name)
		switch p := record.Preview; {
		case slices.ContainsFunc(chosen, func(c gitsync.Found) bool { return c.Name == stack }):
			members = append(members, found)
		case p != nil && p.Name == a.order.Name && p.Source == a.source.ID && !record.Removing:
			members, t.Kept = append(members, found), append(t.Kept, found.Name)
		default:
			for id := range a.networksOf(stack) {
				t.Absent[id] = append(t.Absent[id], string(stack))
			}
		}
	}
	if len(members) == 1 {
		return t, nil
	}
	collect := func(loaded compose.Loaded) { t.Stacks = append(t.Stacks, loaded.Stack) }
	for _, found := range members {
		found, err := a.withOverrides(found)
		if err == nil {
			_, err = a.Stacks.Render(ctx, Rendering{Source: a.source, Preview: a.order.Name, From: a.commit, Found: found, Tree: a.tree, Inspect: collect})
		}
		if err != nil {
			return t, err
		}
	}
	return t, nil
}

// networksOf returns the networks on which a stack has tasks.
func (a *applier) networksOf(stack swarm.StackName) map[swarm.NetworkID]bool {
	ids := map[swarm.NetworkID]bool{}
	for task := range a.view.EachTask(stack) {
		for _, address := range task.Addresses {
			ids[address.Network] = true
		}
	}
	return ids
}
