package manager

import (
	"fmt"
	"testing"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestCanariesUseNoRolloutSlotAndEndOnRequest(t *testing.T) {
	s := newSite(t)
	push := func(tag string) {
		s.image(tag)
		files := map[string]string{}
		for i := range placement.MaxRolling + 1 {
			files[fmt.Sprintf("s%d/compose.yaml", i)] = web(tag, "    x-gitswarm: {canary: {duration: 1h}}\n")
		}
		s.push(files)
	}
	await := func(i int, what string, ok func(swarm.Rollout) bool) {
		s.until(what, func(view *store.View) bool {
			record, _ := view.Stack(swarm.StackName(fmt.Sprint("s", i)))
			return ok(record.Rollout)
		})
	}
	healthy := func(id uint64) func(swarm.Rollout) bool {
		return func(r swarm.Rollout) bool { return r.ID == id && r.Phase == swarm.PhaseHealthy }
	}
	push("1")
	s.waits("s0", "with canary or rollback_on_errors: these nodes run an older build")
	s.set("n1", "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
	for i := range placement.MaxRolling + 1 {
		await(i, "the first deployment is not held", healthy(1))
	}
	push("2")
	for i := range placement.MaxRolling + 1 {
		await(i, "every stack has a canary", swarm.Rollout.HoldsCanary)
	}

	_, err := s.manager.Promote(t.Context(), "s0", []string{"web", "web"}, "ana")
	must(t, err)
	await(0, "the promoted rollout ends", healthy(2))
	for i, stack := range []swarm.StackName{"s0", "s1"} { // after and during a canary
		_, err = s.manager.Rollback(t.Context(), stack, "", "ana")
		must(t, err)
		await(i, "the rollback is not held", healthy(3))
	}
	must(t, s.manager.Retry(t.Context(), "s0", "ana"))
	await(0, "a retry has a canary again", swarm.Rollout.HoldsCanary)
}

func TestOptOutOfRollbackOnErrorsIsStored(t *testing.T) {
	data, err := codec.Encode(swarm.Service{RollbackOnErrors: new(false)})
	must(t, err)
	var stored swarm.Service
	if must(t, codec.Decode(data, &stored)); stored.RollbackOnErrors == nil {
		t.Error("false was stored as the default")
	}
}
