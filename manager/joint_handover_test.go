package manager

import (
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const siteKeys = "ports: ['8001:80'], x-gitswarm: {http: {host: site1.test, port: 80}}, "

// serviceWith returns a service that is not restarted, with further keys.
func serviceWith(name, keys string) string {
	return "  " + name + ": {image: REGISTRY/web:1, restart: 'no', " + keys + "deploy: {update_config: {monitor: 0s}}}\n"
}

func (s *site) siteIsAt(id swarm.ServiceID) {
	s.Helper()
	s.until(string(id)+" serves the site", func(v *store.View) bool { return serverOfSite(v) == id && backendOf(v, id).ID != "" })
}

func (s *site) headExitsWith(code int) {
	s.Helper()
	source, _ := s.config.Store.View().Source(s.source)
	s.wantExitCode(changelog.Change{Revision: source.Status.Head}, code)
}

// crashes makes a service of a stack's newest revision fail. The agent must be paused.
func (s *site) crashes(id swarm.ServiceID) {
	record := s.record(id.Stack())
	if record.Applied != nil && !record.Held() {
		record.Head = record.Accepted
	}
	stack, err := s.manager.content(s.Context(), record.Head.Content)
	must(s.T, err)
	service, _ := stack.Service(id.Name())
	s.crashing = service.Spec
}

func TestMoveEndsIfItsReceiverOnlyWaits(t *testing.T) {
	t.Parallel()
	for _, receiver := range []swarm.StackName{"db", "data"} {
		t.Run(string(receiver), func(t *testing.T) {
			owner := web("1", serviceWith("app", siteKeys))
			s := siteBeforeMove(t, withDatabase("{}"))
			s.pushAndSync(map[string]string{"blog/compose.yaml": owner})
			s.healthy("blog")
			keys := "x-gitswarm: {progress_deadline: 3s, http: {host: site1.test, port: 80}}, "
			text := withDatabaseKeys(wasShopVolume, keys)
			if receiver == "db" {
				text = strings.Replace(text, web("1", ""), "services:\n", 1)
			}
			file := string(receiver) + "/compose.yaml"
			s.pushAndApprove(map[string]string{"shop/compose.yaml": withDatabase(""), file: text})
			s.changesEnd(changelog.RolledBack)
			s.headExitsWith(status.CodeFailed)
			s.databaseRunsIn("shop", "shop")

			s.pushAndApprove(map[string]string{file: withDatabase(wasShopVolume)})
			s.databaseRunsIn(receiver, receiver)
			s.moveIsOver()
		})
	}
}

func TestMoveWaitsForASubnetThatStaysInUse(t *testing.T) {
	const subnet = "networks: {default: {ipam: {config: [{subnet: 10.66.0.0/24}]}}}\n"
	s := siteBeforeMove(t, withDatabase("{}")+subnet)
	s.pushAndApprove(map[string]string{"shop/compose.yaml": withDatabase("") + subnet, "db/compose.yaml": withDatabase(wasShopVolume) + subnet})
	s.heldFor("shop", "10.66.0.0/24")
	s.databaseRunsIn("shop", "shop")
	s.pushAndApprove(map[string]string{"shop/compose.yaml": ""})
	s.databaseRunsIn("db", "db")
}

func TestMoveThatStopsTheGiverFirstReturnsOrCompletes(t *testing.T) {
	t.Parallel()
	type stacks map[string]string
	const changed = "command: [a], "
	large := func(name, keys string) string {
		return web("1", strings.Replace(serviceWith(name, keys), "deploy: {", "deploy: {resources: {reservations: {memory: 5G}}, ", 1))
	}
	withApp := func(stack string) string {
		return strings.Replace(stack, "services:\n", "services:\n"+serviceWith("app", siteKeys), 1)
	}
	hostPort := strings.Replace(siteKeys, "ports: [", "ports: [{target: 81, published: 81, mode: host}, ", 1)
	const fixed = "networks: {edge: {ipv4_address: 10.66.0.50}}, "
	const edge = "networks: {default: {name: edge, ipam: {config: [{subnet: 10.66.0.0/24}]}}}\n"
	onEdge := func(name, keys string) string {
		return web("1", serviceWith(name, keys)) + "networks: {edge: {external: true}}\n"
	}
	plain, database := web("1", ""), withDatabaseKeys(wasShopVolume, changed)
	both, moved := withDatabaseKeys("{}", siteKeys), withDatabaseKeys(wasShopVolume, siteKeys+changed)
	for name, c := range map[string]struct {
		before, after     stacks
		from, to, failing swarm.ServiceID
	}{
		"capacity": {
			stacks{"shop": large("old", siteKeys)}, stacks{"shop": plain, "next": large("app", siteKeys+changed)},
			"shop/old", "next/app", "next/app",
		},
		"capacity of a service that stays": {
			stacks{"shop": large("old", siteKeys)},
			stacks{"shop": strings.Replace(large("old", ""), "{resources", "{replicas: 0, resources", 1), "next": large("app", siteKeys+changed)},
			"shop/old", "next/app", "next/app",
		},
		"host port of a service that stays": {
			stacks{"shop": web("1", serviceWith("old", hostPort))},
			stacks{"shop": web("1", serviceWith("old", "")), "next": web("1", serviceWith("app", hostPort+changed))},
			"shop/old", "next/app", "next/app",
		},
		"ingress port that becomes a host port": {
			stacks{"shop": web("1", serviceWith("old", strings.Replace(hostPort, "mode: host", "mode: ingress", 1)))},
			stacks{"shop": web("1", serviceWith("old", "")), "next": web("1", serviceWith("app", hostPort+changed))},
			"shop/old", "next/app", "next/app",
		},
		"fixed address": {
			stacks{"shop": onEdge("old", siteKeys+fixed), "edge": plain + edge},
			stacks{"shop": onEdge("old", "networks: [edge], "), "next": onEdge("app", siteKeys+fixed+changed)},
			"shop/old", "next/app", "next/app",
		},
		"new stack":      {stacks{"shop": both}, stacks{"shop": plain, "next": moved}, "shop/db", "next/db", "next/db"},
		"existing stack": {stacks{"shop": both}, stacks{"shop": plain, "data": moved}, "shop/db", "data/db", "data/db"},
		"removed stack":  {stacks{"shop": both}, stacks{"shop": "", "next": moved}, "shop/db", "next/db", "next/db"},
		"renamed service": {
			stacks{"shop": both}, stacks{"shop": strings.Replace(both, "db: {", "pg: {"+changed, 1)}, "shop/db", "shop/pg", "shop/pg",
		},
		"opposite directions": {
			stacks{"shop": withDatabase("{}"), "data": withApp(plain)}, stacks{"shop": withApp(plain), "data": database},
			"data/app", "shop/app", "data/db",
		},
	} {
		t.Run(name, func(t *testing.T) {
			files := func(all stacks, command string) map[string]string {
				byPath := map[string]string{"README": command}
				for name, text := range all {
					byPath[name+"/compose.yaml"] = strings.Replace(text, changed, command, 1)
				}
				return byPath
			}
			s := siteBeforeMove(t, plain)
			s.pushAndSync(files(c.before, changed))
			s.healthy("shop")
			s.healthy("data")
			if c.to == c.failing {
				s.wantPlannedStopFirst(files(c.after, changed), c.from)
			}
			hasDatabase := len(liveDatabases(s.config.Store.View())) > 0
			s.withAgentPaused(func() {
				s.pushAndApprove(files(c.after, changed))
				s.crashes(c.failing)
			})
			s.changesEnd(changelog.RolledBack)
			s.headExitsWith(status.CodeFailed)
			if s.siteIsAt(c.from); hasDatabase {
				s.databaseRunsIn("shop", "shop")
			}

			s.pushAndApprove(files(c.after, "command: [b], "))
			s.headExitsWith(status.CodeHealthy)
			s.siteIsAt(c.to)
			s.moveIsOver()
		})
	}
}

func (s *site) wantPlannedStopFirst(files map[string]string, giver swarm.ServiceID) {
	s.Helper()
	s.git(s.repo, "checkout", "-qb", "move")
	s.push(files)
	s.git(s.repo, "checkout", "-q", "-")
	result, err := s.manager.Plan(s.Context(), control.PlanRequest{Ref: "move"})
	must(s.T, err)
	var waits []string
	for _, plan := range result.Stacks {
		waits = append(waits, plan.Waits...)
	}
	if !strings.Contains(strings.Join(waits, "\n"), "site1.test from "+string(giver)+", which must stop first") {
		s.Errorf("the plan announces no downtime: %q", waits)
	}
}

func TestMoveSplitsAStackIntoASiteAndItsDatabase(t *testing.T) {
	t.Parallel()
	app := serviceWith("app", siteKeys)
	for name, files := range map[string]map[string]string{
		"network": {"next/compose.yaml": web("1", app+"networks: {default: {external: true, name: db_default}}\n")},
		"order": {
			"next/compose.yaml": web("1", app),
			"gitswarm.yaml":     "environments: {production: {stacks: [{path: shop}, {path: data}, {path: db}, {path: next, after: [db]}]}}\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := siteBeforeMove(t, strings.Replace(withDatabase("{}"), "services:\n", "services:\n"+app, 1))
			s.requireSite()
			files["shop/compose.yaml"], files["db/compose.yaml"] = web("1", ""), withDatabase(wasShopVolume)
			s.pushAndApprove(files)
			s.databaseRunsIn("db", "db")
			s.siteIsAt("next/app")
			s.headExitsWith(status.CodeHealthy)
		})
	}
}

func TestMoveOfADatabaseReturnsAfterTheSiteHasMoved(t *testing.T) {
	app := serviceWith("app", siteKeys)
	s := siteBeforeMove(t, strings.Replace(withDatabase("{}"), "services:\n", "services:\n"+app, 1))
	s.withAgentPaused(func() {
		s.pushAndApprove(map[string]string{
			"shop/compose.yaml": web("1", ""), "next/compose.yaml": web("1", app),
			"db/compose.yaml": withDatabaseKeys(wasShopVolume, "command: [a], "),
		})
		s.crashes("db/db")
	})
	s.changesEnd(changelog.RolledBack)
	s.databaseRunsIn("shop", "shop")
	s.siteIsAt("next/app")
	s.pushAndApprove(map[string]string{"db/compose.yaml": withDatabase(wasShopVolume)})
	s.databaseRunsIn("db", "db")
	s.moveIsOver()
}

func TestMoveEndsIfTheReceiversPullKeepsFailing(t *testing.T) {
	s := siteBeforeMove(t, withDatabase("{}"))
	s.withAgentPaused(func() {
		receiver := withDatabaseKeys(wasShopVolume, "command: [a], x-gitswarm: {progress_deadline: 10s}, ")
		s.pushAndApprove(map[string]string{"shop/compose.yaml": withDatabase(""), "data/compose.yaml": receiver})
		s.crashes("data/db")
		s.unpullable = s.crashing
	})
	s.changesEnd(changelog.RolledBack)
	s.databaseRunsIn("shop", "shop")
	s.withAgentPaused(func() { s.crashing, s.unpullable = "", "" })
	must(t, s.manager.Retry(t.Context(), "data", "ana"))
	s.databaseRunsIn("data", "data")
}

func TestMoveOfAHostPortIsPlanned(t *testing.T) {
	publisher := web("1", serviceWith("app", "ports: [{target: 81, published: 81, mode: host}], "))
	s := siteBeforeMove(t, publisher)
	s.git(s.repo, "checkout", "-qb", "move")
	plan := func(files map[string]string) (data, shop control.StackPlan) {
		s.push(files)
		result, err := s.manager.Plan(t.Context(), control.PlanRequest{Ref: "move"})
		must(t, err)
		return result.Stacks[0], result.Stacks[1]
	}
	if data, shop := plan(map[string]string{"data/compose.yaml": publisher}); data.Problem == nil || len(shop.Waits) > 0 {
		t.Errorf("while shop keeps the port: problem %+v, waits %q", data.Problem, shop.Waits)
	}
	for _, files := range []map[string]string{
		{"shop/compose.yaml": web("1", "")}, {"data/compose.yaml": strings.Replace(publisher, "host", "ingress", 1)},
	} {
		data, shop := plan(files)
		if !slices.Contains(data.Waits, "app takes over port 81/tcp from shop/app, which must stop first: requests fail until app is healthy") {
			t.Errorf("the plan announces no downtime: %q", data.Waits)
		}
		if data.Problem != nil || !slices.Equal(shop.Waits, []string{"waits until stack data is ready to deploy"}) {
			t.Errorf("problem %+v, waits %q", data.Problem, shop.Waits)
		}
	}
}

// requireSite fails the test if the site is ever without a backend.
func (s *site) requireSite() {
	s.withAgentPaused(func() {
		others := s.observe
		s.observe = func(v *store.View) {
			others(v)
			if id := serverOfSite(v); backendOf(v, id).ID == "" {
				s.Errorf("at index %d, %q has the site, but no backend", v.Index(), id)
			}
		}
	})
}

func TestMoveOfADatabaseKeepsTheSiteUp(t *testing.T) {
	t.Parallel()
	withApp := func(stack string) string {
		app := serviceWith("app", "depends_on: [db], "+siteKeys)
		return strings.Replace(stack, "services:\n", "services:\n"+app, 1)
	}
	for name, c := range map[string]struct {
		receiver swarm.StackName
		stalls   bool
		giver    string
	}{
		"new stack": {"next", false, ""}, "existing stack": {"data", false, ""}, "failing pull": {"data", true, ""},
		"giver stays": {"next", false, web("1", "")}, "service stays": {"data", false, web("1", serviceWith("app", ""))},
	} {
		t.Run(name, func(t *testing.T) {
			file := string(c.receiver) + "/compose.yaml"
			s := siteBeforeMove(t, withApp(withDatabase("{}")))
			s.requireSite()
			s.withAgentPaused(func() {
				broken := withApp(withDatabaseKeys(wasShopVolume, "command: [a], x-gitswarm: {progress_deadline: 10s}, "))
				broken = strings.Replace(broken, "{http:", "{progress_deadline: 10s, http:", 1)
				s.pushAndApprove(map[string]string{"shop/compose.yaml": c.giver, file: broken})
				if s.crashes(swarm.NewServiceID(c.receiver, "db")); c.stalls {
					s.unpullable = s.crashing
				}
			})
			s.changesEnd(changelog.RolledBack)
			s.databaseRunsIn("shop", "shop")

			s.pushAndApprove(map[string]string{file: withApp(withDatabase(wasShopVolume))})
			s.databaseRunsIn(c.receiver, c.receiver)
			s.siteIsAt(swarm.NewServiceID(c.receiver, "app"))
			s.moveIsOver()
		})
	}
}

func TestMoveByRenameAndRollbackKeepsTheSiteUp(t *testing.T) {
	original := web("1", serviceWith("old", siteKeys))
	s := siteBeforeMove(t, original)
	s.requireSite()
	s.pushAndApprove(map[string]string{"shop/compose.yaml": web("1", serviceWith("app", siteKeys))})
	s.untilServedBy("shop/app")
	_, err := s.manager.Rollback(t.Context(), "shop", "", "ana")
	must(t, err)
	s.siteIsAt("shop/old")
	s.rolloutEnds(3, swarm.PhaseHealthy)
	s.pushAndApprove(map[string]string{"shop/compose.yaml": "", "store/compose.yaml": "x-gitswarm: {was: shop}\n" + original})
	s.untilServedBy("store/old")
	s.headExitsWith(status.CodeHealthy)
}

func TestMoveOfASiteWaitsForApprovalAndBuild(t *testing.T) {
	s := siteBeforeMove(t, withDatabase("{}"))
	s.pushAndSync(map[string]string{"data/compose.yaml": web("1", serviceWith("app", siteKeys))})
	s.healthy("data")
	s.requireSite()
	s.pushAndSync(map[string]string{
		"data/compose.yaml":   web("1", serviceWith("app", "")),
		"shop/compose.yaml":   web("1", strings.Replace(serviceWith("app", siteKeys), "image: REGISTRY/web:1", "build: app", 1)),
		"shop/app/Dockerfile": "FROM scratch\n",
	})
	s.headExitsWith(status.CodeHeld)
	s.approve(s.asks("shop", ""))
	s.until("data waits for shop", func(*store.View) bool { return s.record("data").Rollout.Handover.Peer == "shop" })
	s.finishBuild("a")
	s.untilServedBy("shop/app")
}

func TestMoveOfAPathLeavesTheRestOfTheDomain(t *testing.T) {
	stack := func(api, monitor string) string {
		service := serviceWith(api, "x-gitswarm: {http: {host: site1.test, path: /api, port: 80}}, ")
		return web("1", serviceWith("app", siteKeys)+strings.Replace(service, "0s", monitor, 1))
	}
	s := siteBeforeMove(t, stack("old", "0s"))
	wantRouted := func(want ...swarm.ServiceID) {
		t.Helper()
		var got []swarm.ServiceID
		for _, e := range s.config.Store.View().Endpoints() {
			if slices.ContainsFunc(e.Routes, func(r swarm.Route) bool { return len(r.Rule.Hosts()) > 0 }) {
				got = append(got, e.Service)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%v have routes, want %v", got, want)
		}
	}
	s.pushAndApprove(map[string]string{"shop/compose.yaml": stack("new", "1h")})
	s.until("the receiver runs", func(v *store.View) bool { return backendOf(v, "shop/new").ID != "" })
	wantRouted("shop/app", "shop/old")
	s.pushAndApprove(map[string]string{"shop/compose.yaml": stack("new", "0s")})
	s.healthy("shop")
	wantRouted("shop/app", "shop/new")
}

func TestMoveByApplyWaitsForTheBuild(t *testing.T) {
	s := siteWithAppliedTakeover(t)
	before := s.record("shop")
	if !before.Held() || before.Accepted.Revision.Branch() != "main" {
		t.Fatalf("shop has accepted %s, with problem %+v", before.Accepted.Revision, before.Problem)
	}
	s.finishAppliedBuild()
	s.until("both run what was applied", func(v *store.View) bool {
		return !slices.ContainsFunc(v.Stacks(), func(r swarm.StackRecord) bool {
			return r.Healthy.Revision != before.Head.Revision || r.Applied == nil || r.Joint.MayReturn()
		})
	})
}

func TestMoveByApplyReturnsOrCompletes(t *testing.T) {
	s := siteBeforeMove(t, withDatabase("{}"))
	apply := func(keys string) {
		s.applyApproved(map[string]string{"shop/compose.yaml": withDatabase(""), "data/compose.yaml": withDatabaseKeys(wasShopVolume, keys)})
	}
	s.withAgentPaused(func() {
		apply("command: [a], ")
		s.until("both are released", func(v *store.View) bool { return !slices.ContainsFunc(v.Stacks(), swarm.StackRecord.Held) })
		s.pushAndSync(map[string]string{"README": "1"})
		s.crashes("data/db")
	})
	s.until("data has failed", func(*store.View) bool { return len(s.record("data").Quarantine) > 0 })
	s.databaseRunsIn("shop", "shop")
	apply("")
	s.databaseRunsIn("data", "data")
}

func TestMoveToAStackThatDeploysLaterKeepsTheSiteUp(t *testing.T) {
	t.Parallel()
	site := web("1", serviceWith("app", siteKeys))
	for name, c := range map[string]struct{ giver, stacks string }{
		"service stays":   {web("1", serviceWith("app", "")), "{path: shop}, {path: next, after: [shop]}"},
		"service removed": {web("1", ""), "{path: shop}, {path: next, after: [shop]}"},
		"stack removed":   {"", "{path: next, after: [data]}"},
	} {
		t.Run(name, func(t *testing.T) {
			s := siteBeforeMove(t, site)
			s.requireSite()
			s.pushAndApprove(map[string]string{
				"gitswarm.yaml":     "environments: {production: {stacks: [{path: data}, " + c.stacks + "]}}\n",
				"shop/compose.yaml": c.giver, "next/compose.yaml": site, "data/compose.yaml": web("1", serviceWith("app", "")),
			})
			s.siteIsAt("next/app")
			s.moveIsOver()
		})
	}
}
