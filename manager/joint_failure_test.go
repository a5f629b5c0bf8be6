package manager

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// failingPulls are agents that cannot pull until they are repaired.
type failingPulls struct {
	fakeCopier
	repaired atomic.Bool
	attempts atomic.Int32
}

func (f *failingPulls) Pull(_ context.Context, node swarm.NodeID, request swarm.PullRequest) error {
	if f.attempts.Add(1); !f.repaired.Load() || node != "n1" || !strings.Contains(request.Image, "/db:") {
		return errors.New("no route to the registry")
	}
	return nil
}

func TestDatabaseStaysUntilItsNodeHasTheImage(t *testing.T) {
	s, agents := siteBeforeMove(t, withDatabase("{}")), new(failingPulls)
	s.config.Agents = agents
	s.lead()
	s.join("spare")
	first := liveDatabases(s.config.Store.View())[0]
	s.pushAndApprove(map[string]string{"shop/compose.yaml": withDatabase(""), "db/compose.yaml": withDatabase(wasShopVolume)})
	s.heldFor("shop", "pull the image of db on one: no route to the registry")
	s.stop()
	agents.attempts.Store(0)
	s.lead()
	s.until("the new leader pulls", func(*store.View) bool { return agents.attempts.Load() > 0 })
	s.databaseRunsIn("shop", "shop")
	if task, _ := s.config.Store.View().Task(first.ID); task.Desired != swarm.DesiredRun {
		t.Fatal("the database was stopped")
	}
	agents.repaired.Store(true)
	s.databaseRunsIn("db", "db")
	s.moveIsOver()
}

// beginMove returns once shop's database is about to stop for the receiver. The agent must be paused.
func (s *site) beginMove(giver string, receiver swarm.StackName, text string) {
	s.Helper()
	s.pushAndApprove(map[string]string{"shop/compose.yaml": giver, string(receiver) + "/compose.yaml": text})
	s.until("the move has begun", func(v *store.View) bool {
		return liveDatabases(v)[0].Desired > swarm.DesiredRun && s.record(receiver).Rollout.Phase == swarm.PhaseWaiting
	})
}

func TestDatabaseReturnsFromASuspendedReceiver(t *testing.T) {
	t.Parallel()
	for _, receiver := range []swarm.StackName{"db", "data"} {
		t.Run(string(receiver), func(t *testing.T) {
			s := siteBeforeMove(t, withDatabase("{}"))
			suspend := func(why string) { s.propose(store.Command{Operate: &store.Operate{Stack: receiver, Suspend: &why}}) }
			s.withAgentPaused(func() {
				s.beginMove(withDatabase(""), receiver, withDatabase(wasShopVolume))
				suspend("maintenance")
				s.observe = func(v *store.View) { // as in any update, shop may prepare a task while its old one stops
					started := slices.DeleteFunc(liveDatabases(v), func(t swarm.Task) bool {
						return t.Service == "shop/db" && t.Desired < swarm.DesiredRun
					})
					if len(started) > 1 {
						t.Errorf("two databases run at once: %+v", started)
					}
				}
			})
			s.changesEnd(changelog.RolledBack)
			s.until("shop has rolled back", func(*store.View) bool {
				shop := s.record("shop")
				return shop.Rollout.To.Content == shop.Accepted.Content && shop.Rollout.Phase == swarm.PhaseHealthy
			})
			s.databaseRunsIn("shop", "shop")
			suspend("")
			must(t, s.manager.Retry(t.Context(), receiver, "ana"))
			s.databaseRunsIn(receiver, receiver)
			s.moveIsOver()
		})
	}
}

func TestDatabaseReturnsFromAPausedReceiverWithTheSuggestedCommand(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		giver    string
		receiver swarm.StackName
		command  string
		returns  bool
	}{
		"new stack":       {withDatabase(""), "db", "gitswarm stop db", true},
		"existing stack":  {"", "data", "gitswarm rollback data", true},
		"retried instead": {"", "db", "gitswarm stop db", false},
	} {
		t.Run(name, func(t *testing.T) {
			s := siteBeforeMove(t, withDatabase("{}"))
			s.withAgentPaused(func() {
				text := withDatabaseKeys(wasShopVolume, "command: [a], ")
				s.beginMove(c.giver, c.receiver, strings.ReplaceAll(text, "monitor:", "failure_action: pause, monitor:"))
				s.crashes(swarm.NewServiceID(c.receiver, "db"))
			})
			s.changesEnd(changelog.Failed)
			load := func(digest swarm.Digest) (*swarm.Stack, error) { return s.manager.content(t.Context(), digest) }
			problems := status.New(status.Read(s.config.Store.View(), s.manager.now(), load)).Problems
			if !slices.ContainsFunc(problems, func(p status.Problem) bool {
				return strings.HasPrefix(p.Text, "db is down") && p.Command == c.command
			}) {
				t.Fatalf("status shows %+v", problems)
			}
			if c.returns {
				if c.receiver == "db" {
					must(t, s.manager.SetStopped(t.Context(), "db", true, "ana"))
				} else {
					_, err := s.manager.Rollback(t.Context(), "data", "", "ana")
					must(t, err)
				}
				s.databaseRunsIn("shop", "shop")
				s.headExitsWith(status.CodeFailed)
				must(t, s.manager.SetStopped(t.Context(), c.receiver, false, "ana"))
			}
			s.withAgentPaused(func() { s.crashing = "" })
			must(t, s.manager.Retry(t.Context(), c.receiver, "ana"))
			s.databaseRunsIn(c.receiver, c.receiver)
			s.moveIsOver()
			s.headExitsWith(status.CodeHealthy)
		})
	}
}

func TestDeletingTheReceiverOfAStoppedGiverAsksAboutTheData(t *testing.T) {
	t.Parallel()
	unbuilt := func(volume string) string {
		return strings.Replace(withDatabase(volume), "image: REGISTRY/web:1", "build: .", 1)
	}
	for name, receiver := range map[string]string{
		"accepted": withDatabase(shopVolume), "building": unbuilt(wasShopVolume), "building, external": unbuilt(shopVolume),
	} {
		t.Run(name, func(t *testing.T) {
			s := siteBeforeMove(t, withDatabase("{}"))
			must(t, s.manager.SetStopped(t.Context(), "shop", true, "ana"))
			s.pushAndApprove(map[string]string{
				"shop/compose.yaml": withDatabase(""), "db/compose.yaml": receiver, "db/Dockerfile": "FROM scratch\n",
			})
			s.pushAndSync(map[string]string{"db/compose.yaml": ""})
			problem := s.record("db").Problem
			if !asksAboutData(problem) {
				t.Fatalf("db's problem is %+v", problem)
			}
			s.pushAndSync(map[string]string{"README": "unrelated"})
			s.approve(problem.Plan)
			s.until("db is removed", func(*store.View) bool { return s.record("db").Name == "" })
		})
	}
}

func TestDatabaseOutlastsTheLossOfItsNodeDuringAMove(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		receiver swarm.StackName
		deadline string
		started  bool // the receiver has a task on the node
	}{
		"briefly":                   {"db", "1h", false},
		"while the giver stops":     {"data", "2s", false},
		"while the receiver starts": {"db", "2s", true},
	} {
		t.Run(name, func(t *testing.T) {
			s := siteBeforeMove(t, withDatabase("{}"))
			s.join("spare")
			s.withAgentPaused(func() {
				s.beginMove(withDatabase(""), c.receiver, withDatabaseKeys(wasShopVolume, "x-gitswarm: {progress_deadline: "+c.deadline+"}, "))
				s.offline = "n1"
			})
			if c.started {
				stopped := store.TaskReport{Task: liveDatabases(s.config.Store.View())[0].ID, Status: swarm.TaskStatus{State: swarm.TaskStopped}}
				s.propose(store.Command{ReportStatus: &store.ReportStatus{Tasks: []store.TaskReport{stopped}}})
				s.until("the receiver has a task", func(v *store.View) bool { return len(liveDatabases(v)) > 0 })
			}
			s.withAgentPaused(func() {
				s.observe = func(v *store.View) { // the successor of a lost task is live too, but has no node
					placed := slices.DeleteFunc(liveDatabases(v), func(t swarm.Task) bool { return t.Node == "" })
					if len(placed) > 1 || len(placed) == 1 && placed[0].Node != "n1" {
						t.Errorf("the databases are %+v", placed)
					}
				}
			})
			s.set("n1", "", func(n *swarm.Node) { n.State = swarm.NodeDown })
			s.lead()
			want := c.receiver
			if c.deadline == "1h" {
				s.healthy("shop")
			} else {
				s.heldFor("shop", string(c.receiver))
				want = "shop"
			}
			s.withAgentPaused(func() { s.offline = "" })
			s.set("n1", "", func(n *swarm.Node) { n.State = swarm.NodeReady })
			s.databaseRunsIn(want, want)
		})
	}
}

func TestStackThatIsRemovedDuringItsRolloutKeepsItsSiteUp(t *testing.T) {
	t.Parallel()
	withApp := func(stack, app string) string { return strings.Replace(stack, "services:\n", "services:\n"+app, 1) }
	app := strings.Replace(serviceWith("app", siteKeys), "monitor:", "order: start-first, monitor:", 1)
	slow := strings.NewReplacer("0s", "1h", "restart:", "command: [b], restart:").Replace
	for name, update := range map[string]string{
		"site updated":     withApp(withDatabase("{}"), slow(app)),
		"database renamed": withApp(strings.Replace(slow(withDatabaseKeys("{}", "")), "db: {", "sql: {", 1), app),
	} {
		t.Run(name, func(t *testing.T) {
			s := siteBeforeMove(t, withApp(withDatabase("{}"), app))
			s.pushAndApprove(map[string]string{"shop/compose.yaml": update})
			s.until("the update is monitored", func(v *store.View) bool {
				return slices.ContainsFunc(v.Tasks("shop"), func(t swarm.Task) bool { return t.Rollout == 2 && t.Status.State == swarm.TaskHealthy })
			})
			s.withAgentPaused(func() {
				s.observe = func(v *store.View) {
					writers := slices.DeleteFunc(v.AllTasks(), func(t swarm.Task) bool { return !t.Exclusive || !t.Status.State.Live() })
					if len(writers) > 1 {
						t.Errorf("%s and %s are live at once", writers[0].ID, writers[1].ID)
					}
				}
			})
			s.requireSite()
			s.pushAndApprove(map[string]string{"shop/compose.yaml": "", "next/compose.yaml": withApp(withDatabase(wasShopVolume), app)})
			s.databaseRunsIn("next", "next")
			s.siteIsAt("next/app")
			s.moveIsOver()
		})
	}
}

func TestRemovingARolledBackStackAsksAboutWhatRuns(t *testing.T) {
	onHost := func(dir string) string {
		return web("1", "  db: {image: REGISTRY/db:1, restart: 'no', volumes: ['"+dir+":/data'], deploy: {update_config: {monitor: 0s}}}\n")
	}
	s := siteBeforeMove(t, onHost("/srv/first"))
	s.pushAndSync(map[string]string{"shop/compose.yaml": ""})
	first := pendingPlan(s.record("shop"))
	s.withAgentPaused(func() {
		s.observe = nil // an update prepares its task while the old one runs
		s.pushAndApprove(map[string]string{"shop/compose.yaml": onHost("/srv/second")})
		s.crashes("shop/db")
	})
	s.changesEnd(changelog.RolledBack)
	s.pushAndSync(map[string]string{"shop/compose.yaml": ""})
	if problem := s.record("shop").Problem; !strings.Contains(problem.Text, "/srv/first") || problem.Plan == first {
		t.Errorf("got %+v, want a new plan that names /srv/first", problem)
	}
}

func TestDatabaseReturnsIfTheRollbackOfItsReceiverNeedsIt(t *testing.T) {
	client := func(command string) string {
		return "services:\n  app: {image: REGISTRY/web:1, command: [" + command + "], deploy: {restart_policy: {delay: 100ms}, " +
			"update_config: {order: stop-first, monitor: 0s}, rollback_config: {monitor: 0s}}}\n"
	}
	s := siteBeforeMove(t, withDatabase("{}"))
	s.pushAndApprove(map[string]string{"data/compose.yaml": strings.Replace(withDatabase(""), "services:\n", client("a"), 1)})
	s.healthy("data")
	s.withAgentPaused(func() {
		s.fails = func(v *store.View, task swarm.Task) bool {
			return task.Service == "data/app" && task.Status.State != swarm.TaskHealthy && backendOf(v, "shop/db").ID == ""
		}
	})
	receiver := strings.Replace(withDatabase(wasShopVolume), "services:\n", client("b"), 1)
	s.pushAndApprove(map[string]string{"shop/compose.yaml": withDatabase(""), "data/compose.yaml": receiver})
	s.changesEnd(changelog.RolledBack)
	s.databaseRunsIn("shop", "shop")
	s.until("the client has recovered", func(v *store.View) bool { return backendOf(v, "data/app").ID != "" })
}

func TestAStackThatReturnedToItsDataAsksBeforeItLeavesItAgain(t *testing.T) {
	t.Parallel()
	for name, resume := range map[string]func(*site){
		"fix":   func(s *site) { s.pushAndSync(map[string]string{"next/compose.yaml": withDatabase("{}")}) },
		"retry": func(s *site) { must(s.T, s.manager.Retry(s.Context(), "next", "ana")) },
	} {
		t.Run(name, func(t *testing.T) {
			s := siteBeforeMove(t, withDatabase("{}"))
			s.withAgentPaused(func() {
				s.observe = nil // the databases have a volume each
				s.pushAndApprove(map[string]string{"shop/compose.yaml": "", "next/compose.yaml": withDatabaseKeys("{}", "command: [a], ")})
				s.until("shop is being removed", func(*store.View) bool { return s.record("shop").Removing })
				s.crashes("next/db")
			})
			s.changesEnd(changelog.RolledBack)
			s.withAgentPaused(func() { s.crashing = "" })
			resume(s)
			s.approve(s.asks("shop", "shop/pg"))
			s.moveIsOver()
		})
	}
}
