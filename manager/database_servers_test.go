package manager

import (
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	pgVolume = "volumes: ['data:/var/lib/postgresql/data']"
	pgShare  = "volumes: ['nas:/var/lib/postgresql/data']"
)

// postgresStack is stackOfServices for PostgreSQL's image, with a volume and a share.
func postgresStack(services ...string) string {
	const volumes = `data: {}, nas: {driver_opts: {type: nfs, o: addr=nas, device: ":/pg"}}, own: {name: "own-{{.Task.Slot}}"}`
	return strings.ReplaceAll(stackOfServices(volumes, services...), "web:1", "postgres:17")
}

func siteWithPostgres(t *testing.T) *site {
	s := newSite(t)
	s.imageWith("postgres:17", v1.Config{Volumes: map[string]struct{}{"/var/lib/postgresql/data": {}}})
	s.join("w1", "w2")
	return s
}

func TestSecondServerOnDatabaseFilesIsRefused(t *testing.T) {
	const directory = "volumes: ['/srv/pg:/var/lib/postgresql/data']"
	refused := map[swarm.StackName][]string{
		"replicas":  {"db: " + pgVolume + " | replicas: 2"},
		"overlap":   {"db: " + pgVolume + ", x-gitswarm: {overlap: true} | replicas: 2"},
		"directory": {"db: " + directory + " | replicas: 2"},
		"share":     {"db: " + pgShare + " | replicas: 2, placement: {max_replicas_per_node: 1}"},
		"services":  {"db: " + pgVolume, "reports: " + pgVolume + ", command: [postgres, -p, '5433']"},
		"cron":      {"db: " + pgVolume, "nightly: " + pgVolume + ", x-gitswarm: {schedule: '0 3 * * *'}"},
		"global":    {"db: " + directory, "edge: " + directory + " | mode: global"},
	}
	spreadOver := map[swarm.StackName][]string{
		"quorum": {"db: " + pgVolume + ", x-gitswarm: {quorum: true} | replicas: 3"},
		"limit":  {"db: " + pgVolume + " | replicas: 3, placement: {max_replicas_per_node: 1}"},
		"slots":  {"db: volumes: ['own:/var/lib/postgresql/data'] | replicas: 3"},
	}
	s := siteWithPostgres(t)
	files := map[string]string{
		"clients/compose.yaml": postgresStack("db: "+pgVolume, "dump: "+pgVolume+", command: [sh, -c, 'pg_dump -h db -U postgres; sleep 1d']"),
	}
	for _, stacks := range []map[swarm.StackName][]string{refused, spreadOver} {
		for name, services := range stacks {
			files[string(name)+"/compose.yaml"] = postgresStack(services...)
		}
	}
	s.push(files)
	s.healthy("clients")
	for name := range refused {
		s.refusedFor(name, "corrupts the database")
		if f := s.record(name).Problem.Refuse[0]; f.File != string(name)+"/compose.yaml" || f.Line < 2 {
			t.Errorf("%s is refused at %s:%d", name, f.File, f.Line)
		}
	}
	for name := range spreadOver {
		if s.healthy(name); len(replicas(s.config.Store.View(), name)) != 3 {
			t.Errorf("%s runs on %v, want three nodes", name, replicas(s.config.Store.View(), name))
		}
	}
}

func TestCommandsStartNoSecondServer(t *testing.T) {
	s := siteWithPostgres(t)
	for _, node := range []swarm.NodeID{"n1", "w1", "w2"} {
		s.set(node, "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
	}
	s.push(map[string]string{"shop/compose.yaml": postgresStack("db: "+pgVolume, "spare: "+pgVolume+" | replicas: 0")})
	s.healthy("shop")
	run := func(command ...string) error {
		_, err := s.manager.StartRun(t.Context(), control.RunOrder{Service: "shop/db", Once: swarm.Once{Command: command}}, "ana")
		return err
	}
	s.refuses(s.manager.Scale(t.Context(), "shop", map[string]int{"db": 2}, "ana"), "several PostgreSQL servers")
	s.refuses(s.manager.Scale(t.Context(), "shop", map[string]int{"spare": 1}, "ana"), "second PostgreSQL server")
	s.refuses(run(), "second PostgreSQL server")
	s.refuses(run("postgres", "--single"), "second PostgreSQL server")
	must(t, run("psql", "-h", "db", "-U", "postgres"))

	must(t, s.manager.Scale(t.Context(), "shop", map[string]int{"db": 0}, "ana"))
	s.until("a server can run once the service has stopped", func(*store.View) bool { return run("postgres", "--single") == nil })
}

func TestMembersOfADatabaseNeverShareANodesCopy(t *testing.T) {
	s := siteWithPostgres(t)
	s.push(map[string]string{"shop/compose.yaml": postgresStack("db: " + pgVolume + ", x-gitswarm: {quorum: true} | replicas: 4")})
	s.rolloutWaitsFor("db.4 cannot start: on each node, it would open the database files")
}

func TestDatabaseOnAShareHasOneServerInTheCluster(t *testing.T) {
	s := siteWithPostgres(t)
	const db = "db: " + pgShare + " | placement: {constraints: [node.role==worker]}"
	s.push(map[string]string{"shop/compose.yaml": postgresStack(db)})
	s.healthy("shop")
	s.push(map[string]string{"other/compose.yaml": postgresStack(db)})
	s.refusedFor("other", "second PostgreSQL server on the files of shop/db")

	lost := s.config.Store.View().Tasks("shop")[0].Node
	s.withAgentPaused(func() {
		s.set(lost, "", func(n *swarm.Node) { n.State = swarm.NodeDown })
		s.until("the replacement waits", func(v *store.View) bool {
			for _, task := range v.Tasks("shop") {
				if task.Node == "" && strings.Contains(task.Status.Message, "may still be open on "+string(lost)) {
					return true
				}
			}
			return false
		})
		s.propose(store.Command{RemoveNode: &lost})
	})
	s.until("it runs on the other worker", func(v *store.View) bool { on := replicas(v, "shop"); return total(on) == 1 && on[lost] == 0 })
}

func TestDatabaseOnAShareIsRenamedAndMovedWithoutASecondServer(t *testing.T) {
	s := siteWithPostgres(t)
	s.push(map[string]string{"shop/compose.yaml": postgresStack("db: " + pgShare)})
	s.healthy("shop")
	change := func(files map[string]string, to swarm.ServiceID) {
		s.pushEvenIfItAsks(files)
		s.until(string(to)+" serves", func(v *store.View) bool {
			var servers []swarm.Task
			for _, task := range append(v.Tasks("shop"), v.Tasks("data")...) {
				if task.Status.State.Live() && task.Desired >= swarm.DesiredRun {
					servers = append(servers, task)
				}
			}
			if len(servers) > 1 {
				t.Fatalf("%s and %s may both run", servers[0].ID, servers[1].ID)
			}
			return len(servers) == 1 && servers[0].Service == to && servers[0].Status.State == swarm.TaskHealthy
		})
	}
	change(map[string]string{"shop/compose.yaml": postgresStack("postgres: " + pgShare)}, "shop/postgres")
	s.healthy("shop")
	change(map[string]string{
		"shop/compose.yaml": postgresStack("idle: command: [sleep, 1d] | replicas: 0"), "data/compose.yaml": postgresStack("db: " + pgShare),
	}, "data/db")
}
