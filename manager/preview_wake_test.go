package manager

import (
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestPushToAnIdlePreviewWaitsForTheStackThatItDeploysAfter(t *testing.T) {
	s := newPreviewSite(t, fileSet{
		"gitswarm.yaml":     allowPreviews + "environments: {prod: {stacks: [{path: shop, after: [data]}, {path: data}]}}\n",
		"shop/compose.yaml": web("1", ""), "data/compose.yaml": web("1", ""),
	}, "shop", "data")
	s.deploy(fileSet{"shop/compose.yaml": web("2", "")}, control.PreviewOrder{}, "data", "shop")
	stacks := []swarm.StackName{"pr-1-data", "pr-1-shop"}
	s.until("the preview is idle", func(v *store.View) bool {
		s.propose(store.Command{SetIdle: &store.SetIdle{Stacks: stacks, Idle: true, Index: v.Index()}})
		tasks := slices.Concat(v.Tasks(stacks[0]), v.Tasks(stacks[1]))
		return !slices.ContainsFunc(tasks, func(task swarm.Task) bool { return task.Status.State.Live() })
	})

	s.withAgentPaused(func() { s.offline = "n1" })
	_, err := s.apply(fileSet{"shop/compose.yaml": web("3", "")}, control.PreviewOrder{})
	must(t, err)
	s.heldFor("pr-1-shop", "after pr-1-data, which is starting")

	s.withAgentPaused(func() { s.offline = "" })
	s.deploy(nil, control.PreviewOrder{}, "data", "shop")
}
