package manager

import (
	"slices"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

const wasShopVolume = "{x-gitswarm: {was: shop/pg}}"

func withDatabaseKeys(volume, keys string) string {
	return strings.Replace(withDatabase(volume), "db: {", "db: {restart: 'no', "+keys, 1)
}

func liveDatabases(v *store.View) []swarm.Task {
	return slices.DeleteFunc(v.AllTasks(), func(t swarm.Task) bool { return t.Service.Name() != "db" || !t.Status.State.Live() })
}

// siteBeforeMove runs the given stack as shop, and fails the test if two databases are ever live.
func siteBeforeMove(t *testing.T, shop string) *site {
	s := newSite(t)
	s.image("1")
	s.imageWith("db:1", v1.Config{Volumes: map[string]struct{}{"/data": {}}})
	s.set("n1", "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
	s.push(map[string]string{"shop/compose.yaml": shop, "data/compose.yaml": withDatabase("")})
	s.healthy("shop")
	s.healthy("data")
	s.withAgentPaused(func() {
		s.observe = func(v *store.View) {
			if live := liveDatabases(v); len(live) > 1 {
				t.Errorf("%s and %s are live at once", live[0].ID, live[1].ID)
			}
		}
	})
	return s
}

// pushAndApprove pushes files and approves whatever asks for it.
func (s *site) pushAndApprove(files map[string]string) {
	s.pushAndSync(files)
	for _, record := range s.config.Store.View().Stacks() {
		if p := s.record(record.Name).Problem; p != nil && p.Plan != "" {
			s.approve(p.Plan)
		}
	}
}

func (s *site) databaseRunsIn(stack, owner swarm.StackName) {
	s.Helper()
	s.until("the database runs in "+string(stack), func(v *store.View) bool {
		live := liveDatabases(v)
		return len(live) == 1 && live[0].Service.Stack() == stack && live[0].Status.State == swarm.TaskHealthy &&
			v.VolumeOwner("shop/pg") == owner && len(v.Volumes()) == 1
	})
}

func (s *site) changesEnd(shop changelog.Outcome) {
	s.Helper()
	record := s.record("shop")
	s.until("all changes have ended, and shop's part is "+string(shop), func(v *store.View) bool {
		result, _ := v.CommitResult(record.Source, record.Head.Revision.Commit())
		return result.Part("shop").State.Outcome == shop && !slices.ContainsFunc(result.Parts, func(p *changelog.Part) bool {
			return !p.State.Outcome.Final()
		})
	})
}

func (s *site) moveIsOver() {
	s.Helper()
	s.until("no stack waits for another", func(v *store.View) bool {
		return !slices.ContainsFunc(v.Stacks(), func(r swarm.StackRecord) bool {
			return len(r.Joint.Commits) > 0 || r.Problem != nil || r.Removing || len(v.OpenChanges(r.Name)) > 0
		})
	})
}

func TestDatabaseStaysUntilItsReceiverIsPrepared(t *testing.T) {
	good := withDatabase(wasShopVolume)
	for reason, receiver := range map[string]string{
		"was refused":        withDatabaseKeys(wasShopVolume, "typo: 1, "),
		"cannot be deployed": strings.Replace(good, "db:1", "db:missing", 1),
		"cannot start":       strings.ReplaceAll(good, "deploy: {", "deploy: {placement: {constraints: [node.labels.a==b]}, "),
	} {
		t.Run(reason, func(t *testing.T) {
			s := siteBeforeMove(t, withDatabase("{}"))
			first := liveDatabases(s.config.Store.View())[0]
			s.pushAndApprove(map[string]string{"shop/compose.yaml": withDatabase(""), "db/compose.yaml": receiver})
			s.heldFor("shop", "db, which "+reason)
			s.lead()
			s.pushAndApprove(map[string]string{"db/compose.yaml": receiver + "# no fix\n"})
			s.databaseRunsIn("shop", "shop")
			if task, _ := s.config.Store.View().Task(first.ID); task.Desired != swarm.DesiredRun {
				t.Fatal("the database was stopped")
			}
			s.pushAndApprove(map[string]string{"db/compose.yaml": good})
			s.databaseRunsIn("db", "db")
			s.moveIsOver()
			s.changesEnd(changelog.Succeeded)
		})
	}
}

func TestARefusedSiblingEndsEveryPartOfAMove(t *testing.T) {
	s := siteBeforeMove(t, withDatabase("{}"))
	s.pushAndApprove(map[string]string{
		"shop/compose.yaml": withDatabase(""), "db/compose.yaml": withDatabase(shopVolume), "data/compose.yaml": web("1", "    typo: 1\n"),
	})
	s.changesEnd(changelog.Failed)
	s.databaseRunsIn("shop", "shop")
	s.pushAndApprove(map[string]string{"data/compose.yaml": withDatabase("")})
	s.databaseRunsIn("db", "shop")
	s.moveIsOver()
}

func TestDatabaseReturnsIfItsReceiverCrashes(t *testing.T) {
	const port = "ports: ['5432:5432'], "
	for name, test := range map[string]struct {
		giver, volume   string
		receiver, owner swarm.StackName
		then            string
	}{
		"new stack":       {withDatabase(""), wasShopVolume, "db", "db", "retry"},
		"existing stack":  {withDatabase(""), wasShopVolume, "data", "data", "retry"},
		"external volume": {withDatabase(""), shopVolume, "db", "shop", "fix"},
		"giver removed":   {"", wasShopVolume, "db", "db", "fix"},
		"reverted":        {withDatabase(""), wasShopVolume, "db", "shop", "revert"},
	} {
		t.Run(name, func(t *testing.T) {
			original, file := withDatabaseKeys("{}", port), string(test.receiver)+"/compose.yaml"
			s := siteBeforeMove(t, original)
			s.withAgentPaused(func() {
				s.pushAndApprove(map[string]string{"shop/compose.yaml": test.giver, file: withDatabaseKeys(test.volume, port+"command: [a], ")})
				stack, err := s.manager.content(t.Context(), s.record(test.receiver).Head.Content)
				must(t, err)
				s.crashing = stack.Services[0].Spec
			})
			s.changesEnd(changelog.RolledBack)
			s.lead()
			s.databaseRunsIn("shop", "shop")
			s.until("shop has its port", func(v *store.View) bool { e, _ := v.Endpoint("shop/db"); return len(e.Ports) == 1 })

			s.withAgentPaused(func() { s.crashing = "" })
			switch test.then {
			case "retry":
				must(t, s.manager.Retry(t.Context(), test.receiver, "ana"))
			case "fix":
				s.pushAndApprove(map[string]string{file: withDatabaseKeys(test.volume, port)})
			case "revert":
				s.pushAndApprove(map[string]string{"shop/compose.yaml": original, file: ""})
				test.receiver = "shop"
			}
			s.moveIsOver()
			s.databaseRunsIn(test.receiver, test.owner)
		})
	}
}

func TestAMoveDoesNotDeadlockOnOrderOrAHostPort(t *testing.T) {
	const port = "ports: [{target: 5432, published: 5432, mode: host}], "
	for name, stacks := range map[string]string{
		"giver last":  "{path: shop, after: [data]}, {path: data}",
		"giver first": "{path: shop}, {path: data, after: [shop]}",
	} {
		t.Run(name, func(t *testing.T) {
			s := siteBeforeMove(t, withDatabaseKeys("{}", port))
			s.pushAndApprove(map[string]string{
				"gitswarm.yaml":     "environments: {production: {stacks: [" + stacks + "]}}\n",
				"shop/compose.yaml": withDatabase(""), "data/compose.yaml": withDatabaseKeys(wasShopVolume, port),
			})
			s.databaseRunsIn("data", "data")
			s.moveIsOver()
		})
	}
}

func TestDatabaseReturnsToTheNodeOfItsHostDirectory(t *testing.T) {
	stack := &swarm.Stack{Services: []swarm.Service{{Name: "db"}}}
	view := reconciler.View{Accepted: stack, Healthy: stack}
	view.Record.Joint.Nodes = map[string]swarm.NodeID{"db": "n2"}
	if got := withJoint(view).Accepted.Services[0].Constraints; !slices.Equal(got, []string{"node.id==n2"}) {
		t.Errorf("constraints = %q", got)
	}
	view.Tasks = []swarm.Task{{Service: "shop/db", Node: "n2"}}
	if got := withJoint(view).Accepted.Services[0].Constraints; len(got) > 0 {
		t.Errorf("it stays constrained to %q", got)
	}
}

func TestAMovedWorkerRunsUntilItsImageExists(t *testing.T) {
	worker := func(tag string) string {
		return web("1", "  worker: {image: REGISTRY/web:"+tag+", deploy: {update_config: {monitor: 0s}}}\n")
	}
	s := siteBeforeMove(t, worker("1"))
	s.pushAndApprove(map[string]string{"shop/compose.yaml": web("1", ""), "data/compose.yaml": worker("2")})
	s.heldFor("shop", "data, which cannot be deployed yet")
	s.image("2")
	s.moveIsOver()
}
