package manager

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/gitsync/compose/routes/overlap"
	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/claims"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// frontend returns a service with the domain, the port and the alias of the given number, or none for 0.
func frontend(name, monitor string, number int) string {
	text := fmt.Sprintf("  %s:\n    image: REGISTRY/web:1\n"+
		"    deploy:\n      restart_policy: {max_attempts: 1, delay: 0s}\n"+
		"      rollback_config: {order: start-first, monitor: 0s}\n"+
		"      update_config: {order: start-first, monitor: %s}\n", name, monitor)
	if number == 0 {
		return text
	}
	return text + fmt.Sprintf("    ports: ['800%d:80']\n    networks: {edge: {aliases: [site%[1]d]}}\n"+
		"    x-gitswarm: {http: {host: site%[1]d.test, port: 80}}\n", number)
}

func frontends(services ...string) string {
	return "networks: {edge: {external: true}}\nservices:\n" + strings.Join(services, "")
}

// handoverSite deploys shop/web with site 1, and other/web with site 2.
func handoverSite(t *testing.T) *site {
	s := newSite(t)
	s.image("1")
	node, _ := s.config.Store.View().Node("n1")
	node.Description.Level = store.Level
	s.propose(store.Command{PutNode: &node})
	s.push(map[string]string{
		"gitswarm.yaml":      "networks: [{name: edge}]\n",
		"shop/compose.yaml":  frontends(frontend("web", "0s", 1), frontend("side", "0s", 0)),
		"other/compose.yaml": frontends(frontend("web", "0s", 2)),
	})
	s.healthy("shop")
	s.healthy("other")
	return s
}

// serverOfSite returns the service that has the domain and the port of site 1, if there is exactly one.
func serverOfSite(v *store.View) swarm.ServiceID {
	var routed []swarm.ServiceID
	for _, e := range v.Endpoints() {
		if slices.ContainsFunc(e.Routes, func(r swarm.Route) bool { return slices.Contains(r.Rule.Hosts(), "site1.test") }) {
			routed = append(routed, e.Service)
		}
	}
	if len(routed) != 1 || !slices.Equal(routed, publishers(v, 8001)) {
		return ""
	}
	return routed[0]
}

func backendOf(v *store.View, id swarm.ServiceID) (newest swarm.Task) {
	for _, t := range v.Tasks(id.Stack()) {
		if t.Service == id && t.Status.State == swarm.TaskHealthy && t.Desired == swarm.DesiredRun && t.Created.After(newest.Created) {
			newest = t
		}
	}
	return newest
}

// pushMove pushes a commit, and approves its removals.
func (s *site) pushMove(files map[string]string) {
	s.push(files)
	s.synced()
	if problem := s.record("shop").Problem; problem != nil && problem.Plan != "" {
		s.approve(problem.Plan)
	}
}

func (s *site) untilMoveFailed() {
	s.until("the giver's part has failed", func(v *store.View) bool {
		old, _ := v.Stack("shop")
		change, _ := v.CommitResult(s.source, old.Head.Revision.Commit())
		return change.State().Outcome.Failure() && change.Part("shop").State.Outcome.Failure()
	})
}

func (s *site) untilServedBy(id swarm.ServiceID) {
	s.synced()
	s.healthy(id.Stack())
	if got := serverOfSite(s.config.Store.View()); got != id {
		s.Fatalf("the stack is healthy, but %q serves its site instead of %s", got, id)
	}
	s.until("all stacks have completed the move", func(v *store.View) bool {
		return !slices.ContainsFunc(v.Stacks(), func(r swarm.StackRecord) bool { return r.Removing || r.Healthy != r.Accepted })
	})
}

func TestASiteMovesOnlyToAProvenReceiver(t *testing.T) {
	t.Parallel()
	side, emptied := frontend("side", "0s", 0), frontend("web", "0s", 0)
	for name, c := range map[string]struct {
		old      string
		receiver swarm.ServiceID
	}{
		"renamed service":  {frontends(side), "shop/app"},
		"existing service": {frontends(emptied), "shop/side"},
		"new stack":        {frontends(emptied, side), "next/web"},
		"removed service":  {frontends(side), "other/web"},
		"removed stack":    {"", "next/web"},
		"swap":             {frontends(frontend("web", "0s", 2), side), "other/web"},
	} {
		t.Run(name, func(t *testing.T) {
			s, stack := handoverSite(t), c.receiver.Stack()
			files := func(monitor string) map[string]string {
				all, receiver := map[string]string{"shop/compose.yaml": c.old}, frontend(c.receiver.Name(), monitor, 1)
				receiver += "    hostname: for-" + monitor + "\n"
				if all[string(stack)+"/compose.yaml"] = frontends(receiver); stack == "shop" {
					all["shop/compose.yaml"] = c.old + receiver
				}
				return all
			}
			allowed := []swarm.ServiceID{"shop/web"}
			s.withAgentPaused(func() {
				s.observe = func(v *store.View) {
					if id := serverOfSite(v); !slices.Contains(allowed, id) || backendOf(v, id).ID == "" {
						t.Errorf("at index %d, %q has the site; want one of %v, with a backend", v.Index(), id, allowed)
					}
				}
			})
			before := backendOf(s.config.Store.View(), c.receiver)
			s.pushMove(files("1h"))
			var task swarm.Task
			s.until("the receiver runs", func(v *store.View) bool {
				task = backendOf(v, c.receiver)
				return task.ID != "" && task.ID != before.ID
			})
			if e, _ := s.config.Store.View().Endpoint(c.receiver); stack != "shop" && len(e.Withheld) != 1 {
				t.Errorf("withheld aliases = %v, want site1", e.Withheld)
			}

			s.lead()
			s.withAgentPaused(func() { s.crashing = task.Spec })
			crash := swarm.TaskStatus{State: swarm.TaskFailed, Exit: new(1), Cause: swarm.CauseContent}
			s.propose(store.Command{ReportStatus: &store.ReportStatus{Tasks: []store.TaskReport{{Task: task.ID, Status: crash}}}})
			s.untilMoveFailed()

			s.withAgentPaused(func() { allowed = append(allowed, c.receiver) })
			s.pushMove(files("0s"))
			s.untilServedBy(c.receiver)
			if e, _ := s.config.Store.View().Endpoint(c.receiver); slices.Contains(e.Withheld, swarm.Alias{Network: "edge", Name: "site1"}) {
				t.Error("the receiver did not get the alias")
			}
		})
	}
}

func TestASiteStaysIfItsReceiverIsRefused(t *testing.T) {
	t.Parallel()
	side := frontend("side", "0s", 0)
	for server, followUp := range map[swarm.ServiceID]map[string]string{
		"next/web": {"next/compose.yaml": frontends(frontend("web", "0s", 1))},
		"shop/web": {"next/compose.yaml": "", "shop/compose.yaml": frontends(frontend("web", "0s", 1), side)},
	} {
		t.Run(string(server), func(t *testing.T) {
			s := handoverSite(t)
			s.pushMove(map[string]string{"shop/compose.yaml": frontends(frontend("web", "0s", 0), side), "next/compose.yaml": "services: ["})
			s.untilMoveFailed()
			if got := serverOfSite(s.config.Store.View()); got != "shop/web" {
				t.Errorf("%q has the site", got)
			}
			s.pushMove(followUp)
			s.untilServedBy(server)
		})
	}
}

func TestAFailedMoveResumesAfterItsGiverWasChanged(t *testing.T) {
	variable := func(name string) func(*site) {
		return func(s *site) {
			s.variablesEnd(control.VariablesRequest{Set: map[string]string{name: "new"}}, changelog.Succeeded)
			s.variablesRendered()
		}
	}
	for name, change := range map[string]func(*site){
		"variable":        variable("KEY"),
		"unused variable": variable("UNUSED"),
		"restart": func(s *site) {
			must(s.T, s.manager.Restart(s.Context(), "shop", nil, "ana"))
			s.until("the restart has ended", func(v *store.View) bool { return len(v.OpenChanges("shop")) == 0 })
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, side := handoverSite(t), frontend("side", "0s", 0)+"    environment: [KEY]\n"
			s.pushMove(map[string]string{"shop/compose.yaml": frontends(frontend("web", "0s", 1), side)})
			s.healthy("shop")
			s.withAgentPaused(func() {
				s.pushMove(map[string]string{
					"shop/compose.yaml": frontends(frontend("web", "0s", 0), side),
					"next/compose.yaml": frontends(frontend("web", "1h", 1) + "    hostname: broken\n"),
				})
				stack, err := s.manager.content(t.Context(), s.record("next").Head.Content)
				must(t, err)
				s.crashing = stack.Services[0].Spec
			})
			s.untilMoveFailed()
			change(s)
			if page := s.statusProblems(); !strings.Contains(page, "stack next failed") {
				t.Errorf("status gives no reason: %s", page)
			}
			s.pushMove(map[string]string{"next/compose.yaml": frontends(frontend("web", "0s", 1) + "    hostname: fixed\n")})
			s.untilServedBy("next/web")
			s.moveIsOver()
		})
	}
}

func TestAGiverDoesNotWaitForAReceiverThatNeedsItsHostPort(t *testing.T) {
	s, side := handoverSite(t), frontend("side", "0s", 0)
	service := strings.Replace(frontend("web", "0s", 1), "ports: [", "ports: [{target: 81, published: '81', mode: host}, ", 1)
	s.pushMove(map[string]string{"shop/compose.yaml": frontends(service, side)})
	s.healthy("shop")
	s.pushMove(map[string]string{"shop/compose.yaml": frontends(side), "next/compose.yaml": frontends(service)})
	s.untilServedBy("next/web")
}

func TestPlanShowsAHandover(t *testing.T) {
	s := handoverSite(t)
	s.git(s.repo, "checkout", "-qb", "move")
	s.push(map[string]string{
		"shop/compose.yaml": frontends(frontend("web", "0s", 0), frontend("side", "0s", 0)),
		"next/compose.yaml": frontends(frontend("web", "0s", 1)),
	})
	result, err := s.manager.Plan(t.Context(), control.PlanRequest{Ref: "move", Stack: "next"})
	must(t, err)
	var want []string
	for _, what := range []string{"alias site1", "port 8001/tcp", "site1.test"} {
		want = append(want, "web takes over "+what+" from shop/web once it is healthy")
	}
	if plan := result.Stacks[0]; plan.Problem != nil || !slices.Equal(plan.Waits, want) {
		t.Errorf("problem %+v, waits %q; want only %q", plan.Problem, plan.Waits, want)
	}
}

func TestASiteLeavesAStackThatKeepsFailing(t *testing.T) {
	t.Parallel()
	for name, wasHealthy := range map[string]bool{"rolled back": true, "never healthy": false} {
		t.Run(name, func(t *testing.T) {
			s := siteBeforeMove(t, web("1", ""))
			broken := serviceWith("bad", "command: [a], volumes: [new:/new], ") + "volumes: {new: {}}\n"
			pushBroken := func(files map[string]string) {
				s.withAgentPaused(func() {
					s.pushAndApprove(files)
					s.crashes("blog/bad")
				})
				s.headExitsWith(status.CodeFailed)
			}
			site := web("1", serviceWith("app", siteKeys))
			if wasHealthy {
				s.pushAndApprove(map[string]string{"blog/compose.yaml": site})
				s.healthy("blog")
			} else {
				pushBroken(map[string]string{"blog/compose.yaml": site + broken})
			}
			s.siteIsAt("blog/app")
			s.requireSite()
			broken = strings.Replace(broken, "[a]", "[b]", 1)
			pushBroken(map[string]string{"blog/compose.yaml": web("1", serviceWith("app", "")+broken), "next/compose.yaml": site})
			s.healthy("next")
			s.siteIsAt("next/app")
		})
	}
}

func (s *site) statusProblems() string {
	view := s.config.Store.View()
	load := func(digest swarm.Digest) (*swarm.Stack, error) { return s.manager.content(s.Context(), digest) }
	snapshot := status.Read(view, view.Now(), load)
	snapshot.Hosts = func(id swarm.ServiceID, routes []swarm.Route) error {
		_, err := claims.Hosts(id, routes, nil, view.Endpoints(), nil, overlap.Hides)
		return err
	}
	return fmt.Sprint(status.New(snapshot).Problems)
}

func (s *site) rollBack(stack swarm.StackName) {
	s.Helper()
	_, err := s.manager.Rollback(s.Context(), stack, "", "ana")
	must(s.T, err)
}

func TestAFailingStackStaysOperableWithoutItsMovedSite(t *testing.T) {
	site, plain := web("1", serviceWith("app", siteKeys)), web("1", serviceWith("app", ""))
	both := strings.Replace(siteKeys, "site1.test", "[site1.test, own.test]", 1)
	s := siteBeforeMove(t, web("1", serviceWith("app", both+"environment: [KEY], ")))
	s.withAgentPaused(func() {
		broken := serviceWith("app", "command: [a], x-gitswarm: {http: {host: own.test, port: 80}}, ")
		s.pushAndApprove(map[string]string{"shop/compose.yaml": web("1", broken), "next/compose.yaml": site})
		s.crashes("shop/app")
	})
	s.headExitsWith(status.CodeFailed)
	s.healthy("next")
	for _, operate := range []func(){
		func() { s.changeVariables(control.VariablesRequest{Set: map[string]string{"KEY": "new"}}) },
		func() { must(t, s.manager.Restart(t.Context(), "shop", nil, "ana")) },
		func() { s.rollBack("shop") },
	} {
		id := s.config.Store.View().LastChange() + 1
		operate()
		s.until("the operation has succeeded", func(v *store.View) bool {
			change, found := v.Change(id)
			return found && change.State().Outcome == changelog.Succeeded
		})
		s.siteIsAt("next/app")
		if e, _ := s.config.Store.View().Endpoint("shop/app"); !slices.Equal(e.Routes[0].Rule.Hosts(), []string{"own.test"}) {
			t.Errorf("routes = %v, want own.test", e.Routes)
		}
		if page := s.statusProblems(); strings.Contains(page, "domain-conflict") {
			t.Errorf("status reports a conflict: %s", page)
		}
	}
	s.pushAndApprove(map[string]string{"next/compose.yaml": plain, "third/compose.yaml": site})
	s.healthy("third")
	s.siteIsAt("third/app")
	s.pushAndApprove(map[string]string{"third/compose.yaml": plain})
	s.siteIsAt("shop/app")
}

func TestTwoRollbacksUndoTheMoveOfASite(t *testing.T) {
	s := handoverSite(t)
	first := s.record("shop").Healthy.Revision
	s.pushMove(map[string]string{
		"shop/compose.yaml":  frontends(frontend("web", "0s", 0), frontend("side", "0s", 0)),
		"other/compose.yaml": frontends(frontend("web", "0s", 1)),
	})
	s.untilServedBy("other/web")
	_, err := s.manager.Rollback(t.Context(), "other", "", "ana")
	s.planIn(err, "site1.test has moved here from stack shop, and goes offline "+
		"unless you first run `gitswarm rollback shop "+first.Short())
	_, err = s.manager.Rollback(t.Context(), "shop", first, "ana")
	must(t, err)
	s.until("the rollback waits", func(*store.View) bool { return s.record("shop").Rollout.Phase == swarm.PhaseWaiting })
	if page := s.statusProblems(); !strings.Contains(page, "also roll back stack other") || strings.Contains(page, "retry") {
		t.Errorf("status does not advise the second rollback: %s", page)
	}
	s.rollBack("other")
	s.siteIsAt("shop/web")
}

func TestASiteMovesBetweenSources(t *testing.T) {
	s := siteBeforeMove(t, web("1", serviceWith("app", siteKeys)))
	s.requireSite()
	repo, source := s.repo+"-2", swarm.SourceID("")
	s.git(s.repo, "init", "-q", "-b", "main", repo)
	switchSource := func() { s.repo, s.source, repo, source = repo, source, s.repo, s.source }

	switchSource()
	s.pushAndSync(map[string]string{"next/compose.yaml": web("1", serviceWith("app", siteKeys+"command: [a], "))})
	s.withAgentPaused(func() { s.crashes("next/app") })
	switchSource()
	s.pushAndApprove(map[string]string{"shop/compose.yaml": web("1", "")})
	s.untilMoveFailed()
	s.siteIsAt("shop/app")

	switchSource()
	s.push(map[string]string{"next/compose.yaml": web("1", serviceWith("app", siteKeys))})
	s.untilServedBy("next/app")
}

func TestAHandoverSurvivesTheLossOfANode(t *testing.T) {
	t.Parallel()
	app := func(name, monitor string) string {
		keys := monitor + "}, placement: {constraints: [node.role==worker]}"
		return strings.NewReplacer("0s}", keys, "restart: 'no', ", "").Replace(serviceWith(name, siteKeys))
	}
	with := func(stack, service string) string {
		return strings.Replace(stack, "services:\n", "services:\n"+service, 1)
	}
	for name, c := range map[string]struct{ giver, receiver string }{
		"postponed rollout": {withDatabase("{}"), web("1", "")},
		"removed stack":     {"", withDatabase(wasShopVolume)},
		"lingering service": {web("1", ""), withDatabase(wasShopVolume)},
	} {
		t.Run(name, func(t *testing.T) {
			s := siteBeforeMove(t, withDatabase("{}"))
			for _, id := range []swarm.NodeID{"n2", "n3", "n4"} {
				s.join(id)
				s.set(id, "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
			}
			s.pushAndSync(map[string]string{"shop/compose.yaml": with(withDatabase("{}"), app("old", "0s"))})
			s.healthy("shop")
			s.pushAndApprove(map[string]string{"shop/compose.yaml": c.giver, "next/compose.yaml": with(c.receiver, app("app", "1h"))})
			untilRunning := func(id swarm.ServiceID) (node swarm.Node) {
				s.until(string(id)+" runs on a ready node", func(v *store.View) bool {
					node, _ = v.Node(backendOf(v, id).Node)
					return node.State == swarm.NodeReady
				})
				return node
			}
			for _, id := range []swarm.ServiceID{"next/app", "shop/old"} {
				s.set(untilRunning(id).ID, "", func(n *swarm.Node) { n.State = swarm.NodeDown })
				untilRunning(id)
				s.siteIsAt("shop/old")
			}
			s.pushAndApprove(map[string]string{"next/compose.yaml": with(c.receiver, app("app", "0s"))})
			s.untilServedBy("next/app")
			s.until("the giver has stopped", func(v *store.View) bool { return backendOf(v, "shop/old").ID == "" })
		})
	}
}

func TestARenamedServiceGetsItsSiteWhenTheGiversNodeIsLost(t *testing.T) {
	s := siteBeforeMove(t, web("1", ""))
	s.join("n2")
	s.set("n2", "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
	push := func(name, node, monitor string) {
		keys := monitor + "}, placement: {constraints: [node.id==" + node + "]}"
		s.pushAndApprove(map[string]string{"shop/compose.yaml": web("1", strings.Replace(serviceWith(name, siteKeys), "0s}", keys, 1))})
	}
	push("old", "n2", "0s")
	s.healthy("shop")
	push("app", "n1", "1h")
	s.until("the receiver runs", func(v *store.View) bool { return backendOf(v, "shop/app").ID != "" })
	s.set("n2", "", func(n *swarm.Node) { n.State = swarm.NodeDown })
	s.siteIsAt("shop/app")
}

func TestASiteMovesBetweenSourcesOfOneBranch(t *testing.T) {
	site, plain := web("1", serviceWith("app", siteKeys)), web("1", serviceWith("app", ""))
	s := newSite(t)
	s.image("1")
	s.set("n1", "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
	s.withAgentPaused(func() { s.observe = func(*store.View) {} })
	s.source = "none" // or push would add one for the whole repository
	s.push(map[string]string{"first/shop/compose.yaml": site, "second/next/compose.yaml": plain})
	for _, path := range []string{"first", "second"} {
		_, err := s.manager.AddSource(t.Context(), control.NewSource{URL: s.repo, Branch: "main", Path: path, Approved: true}, "ana")
		must(t, err)
	}
	s.healthy("shop")
	s.healthy("next")
	s.requireSite()
	s.push(map[string]string{"first/shop/compose.yaml": plain, "second/next/compose.yaml": site})
	s.siteIsAt("next/app")
	// The rollout ends once the node could have reported the new port as closed.
	s.healthy("next")
	s.push(map[string]string{"first/shop/compose.yaml": site, "second/next/compose.yaml": plain}) // either source may fetch first
	s.siteIsAt("shop/app")
}
