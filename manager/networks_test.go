package manager

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/allocator"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// waits waits until the stack's newest content waits for a reason that has
// these words.
func (s *site) waits(name swarm.StackName, words string) {
	s.Helper()
	s.until(fmt.Sprintf("%s waits: %s", name, words), func(v *store.View) bool {
		record, _ := v.Stack(name)
		return record.Rollout.Phase == swarm.PhaseWaiting && strings.Contains(record.Rollout.Why, words)
	})
}

// addresses are those of a stack's live tasks and virtual ones, by network.
func (s *site) addresses(name swarm.StackName) map[swarm.NetworkID][]string {
	found := make(map[swarm.NetworkID][]string)
	view := s.config.Store.View()
	for _, task := range view.Tasks(name) {
		for _, address := range task.Addresses {
			if task.Status.State.Live() {
				found[address.Network] = append(found[address.Network], address.IP)
			}
		}
	}
	for _, endpoint := range view.EndpointsOf(name) {
		for _, vip := range endpoint.VIPs {
			found[vip.Network] = append(found[vip.Network], "vip "+vip.IP)
		}
	}
	return found
}

func TestTheNextTaskOfAServiceHasItsFixedAddress(t *testing.T) {
	s := newSite(t)
	s.image("1")
	const network = "    networks: {back: {ipv4_address: 10.66.0.2}}\nnetworks: {back: {ipam: {config: [{subnet: 10.66.0.0/24, ip_range: 10.66.0.0/28}]}}}\n"
	s.push(map[string]string{"shop/compose.yaml": web("1", network)})
	before := s.healthy("shop")
	s.push(map[string]string{"shop/compose.yaml": web("1", "    hostname: other\n"+network)})
	s.until("shop has the new content", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return record.Healthy.Content != before.Healthy.Content
	})
	s.healthy("shop")
	if got := fmt.Sprint(s.addresses("shop")); got != "map[shop/back:[10.66.0.2 vip 10.66.0.3]]" {
		t.Errorf("shop has %s", got)
	}
	if err := s.manager.Scale(t.Context(), "shop", map[string]int{"web": 2}, "ana"); err == nil || !strings.Contains(err.Error(), "ipv4_address") {
		t.Errorf("two replicas with one address: %v", err)
	}
}

func TestANetworkThatIsFullIsAReasonToWait(t *testing.T) {
	s := newSite(t)
	s.image("1")
	network := "networks: {default: {ipam: {config: [{subnet: 10.66.0.0/29}]}}}\n"
	stack := func(replicas string) map[string]string { // 8 addresses less the network's own, gateway, virtual address and broadcast
		return map[string]string{"shop/compose.yaml": strings.Replace(web("1", network), "deploy: {", "deploy: {replicas: "+replicas+", ", 1)}
	}
	s.push(stack("5"))
	s.waits("shop", "all addresses in 10.66.0.0/29 are in use. Give the network a larger subnet")
	if tasks := s.config.Store.View().Tasks("shop"); len(tasks) > 0 {
		t.Errorf("%d tasks were made", len(tasks))
	}
	s.push(stack("4"))
	s.healthy("shop")
}

func TestANetworkStaysInClearUntilEveryNodeCanEncryptIt(t *testing.T) {
	s := newSite(t)
	s.image("1")
	older := swarm.Node{ID: "w1", State: swarm.NodeReady, Availability: swarm.NodePaused, Description: swarm.NodeDescription{Hostname: "two", DataPath: "10.0.0.2"}}
	s.propose(store.Command{PutNode: &older})
	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	s.healthy("shop")
	encrypted := func(v *store.View) bool {
		network, _ := v.Network("shop/default")
		return network.Encrypted
	}

	s.push(map[string]string{"shop/compose.yaml": web("1", "networks: {default: {driver_opts: {encrypted: \"\"}}}\n")})
	s.waits("shop", "encrypt network shop/default: these nodes have no encryption key: two. ")
	s.refuses(s.manager.CreateNetwork(t.Context(), swarm.Network{Name: "proxy", Encrypted: true}, "ana"), "have no encryption key: two. ")
	if encrypted(s.config.Store.View()) {
		t.Error("the network is called encrypted while a node can't encrypt")
	}

	older.Description.Keys = []swarm.NodeKey{{Public: "k"}}
	s.propose(store.Command{PutNode: &older})
	s.until("the network is encrypted", encrypted)
	s.healthy("shop")
	must(t, s.manager.CreateNetwork(t.Context(), swarm.Network{Name: "proxy", Encrypted: true}, "ana"))
}

// TestASharedNetworkIsWhatItsDeclarationSays: it stays in clear until every node
// can encrypt it, whether something uses it or not.
func TestASharedNetworkIsWhatItsDeclarationSays(t *testing.T) {
	s := newSite(t)
	s.image("1")
	declared := func(more string) map[string]string {
		return map[string]string{"gitswarm.yaml": "networks: [{name: proxy, subnet: 10.9.0.0/24" + more + "}]\n", "shop/compose.yaml": web("1", on("proxy", ""))}
	}
	s.push(declared(", encrypt: false"))
	s.healthy("shop")
	task := s.config.Store.View().Tasks("shop")[0].ID

	older := swarm.Node{ID: "w1", State: swarm.NodeReady, Availability: swarm.NodePaused, Description: swarm.NodeDescription{Hostname: "two", DataPath: "10.0.0.2"}}
	s.propose(store.Command{PutNode: &older})
	s.push(declared(", encrypt: true, isolation: strict, aux_addresses: {printer: 10.9.0.9}"))
	s.until("the source says for which node it waits", func(v *store.View) bool {
		source, _ := v.Source(s.source)
		return strings.HasPrefix(source.Status.Problem, "gitswarm.yaml:1: encrypt network proxy: these nodes have no encryption key: two. ") &&
			!strings.Contains(source.Status.Problem, "shop/web")
	})
	if network, _ := s.config.Store.View().Network("proxy"); network.Encrypted || network.Strict {
		t.Errorf("it is %+v while a node can't encrypt", network)
	}

	older.Description.Keys = []swarm.NodeKey{{Public: "k"}}
	s.propose(store.Command{PutNode: &older})
	s.until("it is as declared", func(v *store.View) bool {
		network, _ := v.Network("proxy")
		return network.Encrypted && network.Strict && slices.Equal(network.Reserved, []string{"10.9.0.9"}) && network.Subnet == "10.9.0.0/24"
	})
	s.healthy("shop")
	if tasks := s.config.Store.View().Tasks("shop"); len(tasks) != 1 || tasks[0].ID != task {
		t.Errorf("tasks were replaced: %+v", tasks)
	}
}

// on puts a service on an external network, at an address if one is given.
func on(network, address string) string {
	if address != "" {
		address = "ipv4_address: " + address
	}
	return fmt.Sprintf("    networks: {%[1]s: {%[2]s}}\nnetworks: {%[1]s: {external: true}}\n", network, address)
}

func (s *site) refuses(err error, words string) {
	s.Helper()
	if err == nil || !strings.Contains(err.Error(), words) {
		s.Errorf("%v, want %q", err, words)
	}
}

func TestAStackWaitsForItsNetworkAndKeepsIt(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", on("traefik_public", ""))})
	s.waits("shop", "join network traefik_public: network not found, and stack traefik has no network public. "+
		"Declare it under networks: in gitswarm.yaml, or run `gitswarm network create traefik_public`")

	must(t, s.manager.CreateNetwork(t.Context(), swarm.Network{Name: "traefik_public", Subnet: "10.9.0.0/24"}, "ana"))
	s.healthy("shop")
	if got := fmt.Sprint(s.addresses("shop")); got != "map[traefik_public:[10.9.0.3 vip 10.9.0.2]]" {
		t.Errorf("shop has %s", got)
	}
	s.refuses(s.manager.RemoveNetwork(t.Context(), "traefik_public", "ana"), "shop/web uses it")
	s.refuses(s.manager.CreateNetwork(t.Context(), swarm.Network{Name: "traefik_public"}, "ana"), "network already exists")

	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	s.until("shop is on its own network", func(v *store.View) bool {
		_, there := v.Network("shop/default")
		return there
	})
	s.healthy("shop")
	must(t, s.manager.RemoveNetwork(t.Context(), "traefik_public", "ana"))
	s.refuses(s.manager.CreateNetwork(t.Context(), swarm.Network{Name: "shop_default"}, "ana"), "the name already refers to network shop/default")
	s.refuses(s.manager.RemoveNetwork(t.Context(), "shop/default", "ana"), "it belongs to a stack")
}

func TestAFixedAddressOfAnotherStackIsRefusedByItsHolder(t *testing.T) {
	s := newSite(t)
	s.image("1")
	must(t, s.manager.CreateNetwork(t.Context(), swarm.Network{Name: "proxy", Subnet: "10.9.0.0/24"}, "ana"))
	s.push(map[string]string{"shop/compose.yaml": strings.Replace(web("1", on("proxy", "10.9.0.9")), "deploy: {", "deploy: {endpoint_mode: dnsrr, ", 1)})
	s.healthy("shop")
	must(t, s.manager.Scale(t.Context(), "shop", map[string]int{"web": 0}, "ana")) // it stays reserved
	s.until("shop has no task", func(*store.View) bool { return len(s.addresses("shop")["proxy"]) == 0 })
	s.push(map[string]string{"blog/compose.yaml": web("1", on("proxy", "10.9.0.9"))})
	s.waits("blog", "assign address 10.9.0.9 on network proxy to blog/web: it is the static address of shop/web. Choose a different address")
	s.push(map[string]string{"blog/compose.yaml": web("1", on("proxy", "10.9.0.10"))})
	s.healthy("blog")
}

func TestARepositoryDeclaresTheNetworksThatItsStacksShare(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"gitswarm.yaml": "networks:\n  - {name: proxy, subnet: 10.9.0.0/24}\n", "shop/compose.yaml": web("1", on("proxy", ""))})
	s.healthy("shop")

	other := "networks:\n  - {name: proxy, subnet: 10.8.0.0/24}\n  - {name: late}\n"
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "gitswarm.yaml"), []byte(other), 0o600))
	must(t, os.MkdirAll(filepath.Join(dir, "blog"), 0o700))
	must(t, os.WriteFile(filepath.Join(dir, "blog", "compose.yaml"), []byte(strings.ReplaceAll(web("1", on("late", "")), "REGISTRY", s.registry)), 0o600))
	plan, err := s.manager.Plan(t.Context(), control.PlanRequest{Dir: dir})
	must(t, err)
	const refused = "cannot change its subnet from 10.9.0.0/24 to 10.8.0.0/24 while it exists. Give the network a new name; shop/web uses it"
	if len(plan.Networks) != 2 || !strings.Contains(plan.Networks[1].Refused, refused) || plan.Networks[0].Verb != "create" || plan.Stacks[0].Problem != nil {
		t.Errorf("the plan is %+v", plan)
	}

	s.push(map[string]string{"gitswarm.yaml": other})
	s.until("the source says who uses the network", func(v *store.View) bool {
		source, _ := v.Source(s.source)
		return strings.HasPrefix(source.Status.Problem, "gitswarm.yaml:2: ") && strings.Contains(source.Status.Problem, refused)
	})

	s.push(map[string]string{"gitswarm.yaml": "networks: [{name: late}]\n"})
	s.until("the network leaves", func(v *store.View) bool {
		network, there := v.Network("proxy")
		return there && network.Shared.Leaving
	})
	s.push(map[string]string{"shop/compose.yaml": web("1", on("late", ""))})
	s.until("it is gone once nothing uses it", func(v *store.View) bool {
		_, there := v.Network("proxy")
		return !there
	})
	s.healthy("shop")
}

func TestNetworksOfAFirstSyncWaitForItsApproval(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.source = "later"
	s.push(map[string]string{"gitswarm.yaml": "networks: [{name: proxy}]\n", "shop/compose.yaml": web("1", on("proxy", ""))})
	_, err := s.manager.AddSource(t.Context(), control.NewSource{URL: s.repo, Branch: "main"}, "ana")
	must(t, err)
	s.until("shop waits for approval", func(*store.View) bool { return s.record("shop").Problem != nil })
	if networks := s.config.Store.View().Networks(); len(networks) > 0 {
		t.Errorf("there are %+v", networks)
	}
	_, err = s.manager.Approve(t.Context(), s.record("shop").Problem.Plan, "ana")
	must(t, err)
	s.healthy("shop")
}

func TestAStackKeepsTheNetworksThatOthersUse(t *testing.T) {
	s := newSite(t)
	s.image("1")
	const front = "    networks: [public]\nnetworks: {public: {}}\n"
	files := map[string]string{"traefik/compose.yaml": web("1", front), "app/compose.yaml": web("1", on("traefik_public", ""))}
	for i := range 9 { // so that one of them may go unasked
		files[fmt.Sprintf("s%d/compose.yaml", i)] = web("1", "")
	}
	s.push(files)
	s.healthy("app")
	const why = "cannot remove network traefik/public while app/web uses it; remove those references first"

	s.push(map[string]string{"traefik/compose.yaml": web("1", "")})
	s.until("the change waits", func(*store.View) bool { p := s.record("traefik").Problem; return p != nil && p.Text == why })
	s.push(map[string]string{"edge/compose.yaml": "x-gitswarm: {was: traefik}\n" + web("1", front), "traefik/compose.yaml": ""})
	s.until("the rename is refused", func(*store.View) bool {
		p := s.record("edge").Problem
		return p != nil && p.Kind == swarm.ProblemWaiting && strings.Contains(p.Text, why+", or keep the name")
	})
	s.push(map[string]string{"edge/compose.yaml": ""})
	s.until("the removal waits", func(*store.View) bool {
		r := s.record("traefik")
		return r.Problem != nil && r.Problem.Text == why && r.Head.Revision != r.Accepted.Revision && !r.Removing
	})

	s.push(map[string]string{"app/compose.yaml": web("1", "")})
	s.until("it goes by itself once nobody uses the network", func(v *store.View) bool {
		_, there := v.Stack("traefik")
		return !there
	})
	s.healthy("app")
}

// siteWithJoinedNetwork runs app on shop's network. The files rename shop to store, and point app to the new name.
func siteWithJoinedNetwork(t *testing.T) (s *site, rename map[string]string) {
	s = newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", ""), "app/compose.yaml": web("1", on("shop_default", ""))})
	s.healthy("shop")
	s.healthy("app")
	return s, map[string]string{"shop/compose.yaml": "", "store/compose.yaml": web("1", wasShop), "app/compose.yaml": web("1", on("store_default", ""))}
}

const wasShop = "x-gitswarm: {was: shop}\n"

// attached waits until the stacks are healthy and have addresses on only that network.
func (s *site) attached(network swarm.NetworkID, names ...swarm.StackName) {
	s.Helper()
	for _, name := range names {
		s.until(fmt.Sprintf("%s is on %s", name, network), func(*store.View) bool {
			all := s.addresses(name)
			return len(all) == 1 && len(all[network]) > 0
		})
		s.healthy(name)
	}
}

func TestPlanOfABlockedRenameDoesNotAdviseCreatingItsNetwork(t *testing.T) {
	s, rename := siteWithJoinedNetwork(t)
	s.pullRequest("rename", rename)
	plan, err := s.manager.Plan(t.Context(), control.PlanRequest{Ref: "rename"})
	must(t, err)
	if app := plan.Stacks[0]; app.Name != "app" || app.Problem == nil || !strings.Contains(app.Problem.Text, "shop cannot be renamed") {
		t.Errorf("%s has the problem %+v", app.Name, app.Problem)
	}
}

func TestAdviceForTheNetworkOfABlockedRenameWorks(t *testing.T) {
	s, rename := siteWithJoinedNetwork(t)
	s.push(rename)
	s.waits("app", "join network store_default")
	if why := s.record("app").Rollout.Why; !strings.Contains(why, "Restore the old name in both stacks") {
		t.Fatalf("app waits with %q", why)
	}
	s.push(map[string]string{"store/compose.yaml": "", "shop/compose.yaml": web("1", ""), "app/compose.yaml": web("1", on("shop_default", ""))})
	s.synced()
	s.attached("shop/default", "shop", "app")

	must(t, s.manager.CreateNetwork(t.Context(), swarm.Network{Name: "link"}, "ana"))
	linked := web("1", on("link", ""))
	s.push(map[string]string{"shop/compose.yaml": linked, "app/compose.yaml": linked})
	s.attached("link", "shop", "app")
	s.push(map[string]string{"shop/compose.yaml": "", "store/compose.yaml": linked + wasShop})
	s.attached("link", "store", "app")
}

func TestARenameWaitsIfAClusterNetworkWouldShadowItsOwn(t *testing.T) {
	s, rename := siteWithJoinedNetwork(t)
	s.push(rename)
	s.waits("app", "join network store_default")
	must(t, s.manager.CreateNetwork(t.Context(), swarm.Network{Name: "store_default"}, "ana"))
	s.attached("store_default", "app")
	s.push(map[string]string{"README": "another commit"})
	s.synced()
	const advice = "networks: {default: {external: true, name: store_default}}"
	if problem := s.record("store").Problem; problem == nil || !strings.Contains(problem.Text, advice) {
		t.Fatalf("store has the problem %+v", problem)
	}
	s.push(map[string]string{"store/compose.yaml": web("1", wasShop+advice+"\n")})
	s.attached("store_default", "store", "app")
}

func TestAStackIsWarnedIfAClusterNetworkShadowsItsOwn(t *testing.T) {
	s := newSite(t)
	s.image("1")
	must(t, s.manager.CreateNetwork(t.Context(), swarm.Network{Name: "shop_default"}, "ana"))
	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	if got := fmt.Sprint(s.healthy("shop").Warnings); !strings.Contains(got, "the cluster also has a network named shop_default") {
		t.Errorf("got the warnings %s", got)
	}
}

func TestANetworkGetsIPv6OnceEveryNodeKnowsOfIt(t *testing.T) {
	s := newSite(t)
	s.image("1")
	level := func(id swarm.NodeID, level int) {
		s.propose(store.Command{PutNode: &swarm.Node{ID: id, State: swarm.NodeReady, Availability: swarm.NodePaused, Description: swarm.NodeDescription{Hostname: "host-" + string(id), Level: level}}})
	}
	for _, node := range s.config.Store.View().Nodes() {
		node.Description.Level = store.Level
		s.propose(store.Command{PutNode: &node})
	}
	level("w1", store.IPv6Level-1)

	const dual = "networks: {default: {enable_ipv6: true}}\n"
	s.push(map[string]string{"shop/compose.yaml": web("1", dual)})
	s.waits("shop", "enable IPv6 on network shop/default: these nodes run an older build: host-w1. ")
	s.refuses(s.manager.CreateNetwork(t.Context(), swarm.Network{Name: "proxy", IPv6: swarm.IPv6{Enabled: true}}, "ana"), "run an older build: host-w1. ")

	level("w1", store.IPv6Level)
	s.healthy("shop")
	view := s.config.Store.View()
	network, _ := view.Network("shop/default")
	cluster, _ := view.Cluster()
	if own := allocator.Private(cluster.ID); !own.Contains(netip.MustParsePrefix(network.IPv6.Subnet).Addr()) {
		t.Errorf("it has %+v, the cluster's own are of %s", network.IPv6, own)
	}

	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	s.waits("shop", "cannot change its IPv6 from on to off while it exists. Give the network a new name")
}
