package manager

import (
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func (s *site) putKey(stack swarm.StackName) {
	s.Helper()
	state := s.config.Store
	_, err := state.WriteKV(s.Context(), state.LeaderTerm(), []kv.Write{{Stack: stack, Operator: true, Ops: []kv.Op{{Verb: kv.OpSet, Key: "color"}}}})
	must(s.T, err)
}

func TestRemovingAStackWithKeysIsPlannedAndNeedsApproval(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", ""), "blog/compose.yaml": web("1", "")})
	s.healthy("shop")
	s.putKey("shop")

	s.push(map[string]string{"shop/compose.yaml": ""})
	s.until("removing shop needs approval", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return record.Problem != nil && strings.Contains(record.Problem.Text, "removes stack shop, whose keys")
	})
	plan, err := s.manager.Plan(s.Context(), control.PlanRequest{})
	must(t, err)
	if got := plan.Stacks[1].Plan.String(); !strings.Contains(got, "keys in the key-value store are kept for 7 days") {
		t.Errorf("plan = %q, want it to mention the keys", got)
	}
}

func TestDownDeletesKeysOnlyWithVolumes(t *testing.T) {
	s := siteWithSettings(t)
	cluster, _ := s.config.Store.View().Cluster()
	cluster.Settings.Local = true
	s.propose(store.Command{PutCluster: &cluster})
	s.putKey("shop")

	for _, volumes := range []bool{false, true} {
		result, err := s.manager.Down(s.Context(), control.DownRequest{Stack: "shop", Volumes: volumes}, "ana")
		must(t, err)
		local, err := s.manager.LocalCluster(s.Context())
		must(t, err)
		kept, keepsCluster := s.config.Store.View().Keyspace("shop").KeyCount() == 1, slices.Contains(local.Stored, "key-value data")
		if result.Keys != 1 || kept == volumes || keepsCluster == volumes {
			t.Errorf("volumes=%t: result = %+v, keys kept = %t, cluster kept = %t", volumes, result, kept, keepsCluster)
		}
	}
}

func TestARenameDoesNotReplaceKeysUnderTheNewName(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	s.healthy("shop")
	s.putKey("shop")
	s.putKey("store")

	s.push(map[string]string{"shop/compose.yaml": "", "store/compose.yaml": web("1", "x-gitswarm: {was: shop}\n")})
	s.synced()
	if problem := s.record("store").Problem; problem == nil || !strings.Contains(problem.Text, "gitswarm kv export store") || s.record("shop").Removing {
		t.Errorf("store has the problem %+v, and shop is %+v", problem, s.record("shop"))
	}
}
