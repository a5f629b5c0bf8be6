package manager

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func (s *site) untilOnlyOn(stack swarm.StackName, network swarm.NetworkID) {
	s.Helper()
	s.until(string(stack)+" is only on "+string(network), func(*store.View) bool {
		return slices.Equal(slices.Collect(maps.Keys(s.addresses(stack))), []swarm.NetworkID{network})
	})
}

// siteWithStaging runs shop and shop-staging from one file that has the external network backend.
func siteWithStaging(t *testing.T, grant *swarm.Grant) (*site, swarm.SourceID) {
	s := siteWithSettings(t)
	must(t, s.manager.CreateNetwork(t.Context(), swarm.Network{Name: "backend"}, "ana"))
	s.push(map[string]string{"shop/compose.yaml": web("1", onNetwork("backend"))})
	s.healthy("shop")
	s.pushAndSync(map[string]string{
		"gitswarm.yaml": "environments: {live: {stacks: [{path: shop}]}, staging: {stacks: [{path: shop, name: shop-staging}]}}",
	})
	if grant != nil {
		s.changeSettings(control.Change{Grant: grant})
	}
	staging, err := s.manager.AddSource(t.Context(), control.NewSource{URL: s.repo, Environment: "staging", Approved: true}, "")
	must(t, err)
	s.healthy("shop-staging")
	return s, staging
}

func TestEachEnvironmentGetsItsOwnExternalNetwork(t *testing.T) {
	s, _ := siteWithStaging(t, nil)
	s.untilOnlyOn("shop", "backend")
	s.untilOnlyOn("shop-staging", "backend@staging")
}

func TestWhatAnEarlierReleaseSharedRunsOnUntilAnAdminDecides(t *testing.T) {
	grant := swarm.Grant{Stack: "staging", Rule: swarm.ShareNetwork, Value: "backend"}
	s, id := siteWithStaging(t, &grant)
	before := s.record("shop-staging").Accepted.Content

	cluster, _ := s.config.Store.View().Cluster()
	source, _ := s.config.Store.View().Source(id)
	cluster.Settings.Grants, cluster.Settings.Home, source.Separated = nil, swarm.Home{}, ""
	s.propose(store.Command{PutSource: &source})
	s.propose(store.Command{PutCluster: &cluster})
	must(t, s.manager.watches.Retry(t.Context(), id))
	s.until("status asks", func(*store.View) bool { return strings.Contains(s.statusProblems(), "shares network backend") })
	if s.record("shop-staging").Accepted.Content != before {
		t.Error("the stack has changed")
	}

	s.changeSettings(control.Change{Revoke: &grant})
	s.untilOnlyOn("shop-staging", "backend@staging")
	if problems := s.statusProblems(); strings.Contains(problems, "shares network") {
		t.Errorf("status still asks: %s", problems)
	}
}

func TestOverrideFileAsksOnce(t *testing.T) {
	s := siteWithSettings(t)
	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	s.healthy("shop")
	s.push(map[string]string{"shop/compose.override.yaml": "services: {web: {ports: ['6379:6379']}}"})
	s.approve(s.asks("shop", "publishes port 6379 of web"))
	s.pushAndSync(map[string]string{"shop/compose.yaml": web("1", "    user: '1'\n")})
	if record := s.record("shop"); record.Problem != nil {
		t.Errorf("the next commit waits: %s", record.Problem.Text)
	}
}

func TestOnlyNewNetworksAreEncryptedUntilAnAdminAsks(t *testing.T) {
	s := siteWithSettings(t)
	want := func(encrypted ...swarm.NetworkID) {
		t.Helper()
		for _, network := range s.config.Store.View().Networks() {
			if network.Encrypted != slices.Contains(encrypted, network.ID) {
				t.Errorf("%s: encrypted = %t", network.ID, network.Encrypted)
			}
		}
	}
	s.push(map[string]string{
		"shop/compose.yaml":  web("1", ""),
		"bulk/compose.yaml":  web("1", "networks: {default: {x-gitswarm: {encrypt: false}}}\n"),
		"vault/compose.yaml": web("1", "networks: {default: {x-gitswarm: {encrypt: true}}}\n"),
	})
	for _, stack := range []swarm.StackName{"shop", "bulk", "vault"} {
		s.healthy(stack)
	}
	want("shop/default", "vault/default")
	s.changeSettings(control.Change{EncryptTraffic: new(false)})
	want("vault/default")

	cluster, _ := s.config.Store.View().Cluster()
	cluster.Settings.Plaintext = false // as after an upgrade
	s.propose(store.Command{PutCluster: &cluster})
	s.pushAndSync(map[string]string{"shop/compose.yaml": web("1", "    user: '1'\n"), "blog/compose.yaml": web("1", "")})
	s.healthy("shop")
	s.healthy("blog")
	want("blog/default", "vault/default")
	s.changeSettings(control.Change{EncryptTraffic: new(true)})
	want("blog/default", "shop/default", "vault/default")
}
