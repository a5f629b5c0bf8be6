//go:build data

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// upgradedShopFile is a stack whose application inserts rows for as long as it runs, and notes on the volume acks which
// of them were acknowledged. The init script's row and role are deleted before the upgrade. The hooks let a test
// prolong the phases that wait for a service to stop.
const upgradedShopFile = `x-gitswarm: {generate: {DB_PASSWORD: {}}}
services:
  db:
    image: REGISTRY/postgres:%[1]s
    environment: {POSTGRES_USER: shop, POSTGRES_PASSWORD: "${DB_PASSWORD}"}
    volumes: ["data:%[2]s", "./init.sql:/docker-entrypoint-initdb.d/init.sql:ro"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 5s, start_interval: 300ms, start_period: 120s}
    deploy: {update_config: {monitor: 0s}}
    pre_stop: [{command: [sh, -c, "[ ! -e /tmp/slow ] || sleep 8"]}]
    x-gitswarm: {backup: {type: postgres, schedule: "15 3 * * *"}}
  web:
    image: REGISTRY/postgres:15
    init: true
    stop_signal: SIGTERM
    entrypoint: [sh, -c]
    command: ['%[3]s; while sleep 0.3; do psql -qAtc "INSERT INTO entries DEFAULT VALUES RETURNING id" >>/acks/ids; done']
    environment: {PGHOST: db, PGUSER: shop, PGPASSWORD: "${DB_PASSWORD}", PGCONNECT_TIMEOUT: 2}
    volumes: ["acks:/acks"]
    depends_on: {db: {condition: service_healthy}}
    deploy: {update_config: {monitor: 3s}}
    pre_stop: [{command: [sh, -c, "while [ -e /acks/hold ]; do sleep 0.2; done"]}]
    stop_grace_period: 5m
volumes: {data: {}, acks: {}}
`

const (
	oldMount = "/var/lib/postgresql/data"
	newMount = "/var/lib/postgresql"
)

func upgradedShopFiles(major, mount, prelude string) map[string]string {
	return map[string]string{"shop/compose.yaml": fmt.Sprintf(upgradedShopFile, major, mount, prelude)}
}

// newUpgradedShop deploys upgradedShopFile with PostgreSQL 15, and adds what an upgrade has to keep.
func newUpgradedShop(t *testing.T) *plantedShop {
	t.Helper()
	s, _ := newUpgradedShopOn(t, 1, 1)
	return s
}

// newUpgradedShopOn is newUpgradedShop on the last node of a cluster.
func newUpgradedShopOn(t *testing.T, nodes, managers int) (*plantedShop, *cluster) {
	t.Helper()
	onMachine.take(t)
	c := ownCluster(t, nodes)
	must(t, c.PushSoftware(t.Context(), "postgres:15", "postgres:18"))
	must(t, c.startWith(managers))
	last := c.Hosts[nodes-1]
	s := &plantedShop{t: t, cli: c.Hosts[0], repo: c.repo, registry: c.Registry, dir: last.Dir, host: last}
	for _, h := range c.others(last) {
		s.run(0, "node", "drain", h.Name)
	}
	files := upgradedShopFiles("15", oldMount, "true")
	files["gitswarm.yaml"] = previewsData
	files["shop/init.sql"] = "CREATE TABLE entries (id serial); INSERT INTO entries VALUES (-1); CREATE ROLE sample;\n"
	s.deploy(files)
	s.sql("shop", `DELETE FROM entries WHERE id < 0; DROP ROLE sample; CREATE EXTENSION pg_trgm; ALTER SYSTEM SET work_mem = '7MB';
		CREATE TABLE notes AS SELECT md5(n::text) FROM generate_series(1, 50000) n;
		CREATE ROLE reader LOGIN PASSWORD 'secret'; GRANT SELECT ON notes TO reader;`)
	_, err := s.repo.Propose("probe", "Try version 18", s.withRegistry(upgradedShopFiles("18", newMount, "true")))
	must(t, err)
	s.until("a plan shows the upgrade", func() bool { // once the node has reported the version of the data
		output, _ := s.try("plan", "probe")
		return strings.Contains(output, "of downtime")
	})
	return s, c
}

// push commits files to the tracked branch.
func (s *plantedShop) push(files map[string]string) (commit string) {
	s.t.Helper()
	must(s.t, s.repo.Write(s.withRegistry(files)))
	commit, err := s.repo.Push("Change the database")
	must(s.t, err)
	return commit
}

// approveUpgrade commits version 18, and approves the one risk that this has.
func (s *plantedShop) approveUpgrade(prelude string) (commit string) {
	s.t.Helper()
	commit = s.push(upgradedShopFiles("18", newMount, prelude))
	output, _ := s.try("status", "shop", "--wait", "--revision", commit, "--timeout", "2m")
	plan := regexp.MustCompile(`gitswarm approve ([\w-]+)`).FindStringSubmatch(output)
	if plan == nil || !strings.Contains(output, "upgraded from PostgreSQL 15 to 18") || strings.Contains(output, "old path") {
		s.t.Fatalf("want a request to approve only the upgrade, got:\n%s", output)
	}
	s.run(0, "approve", plan[1])
	return commit
}

// awaitStatus waits until the status of the shop contains a text, and returns it.
func (s *plantedShop) awaitStatus(text string) (output string) {
	s.t.Helper()
	s.until("status says "+text, func() bool {
		output, _ = s.try("status", "shop")
		return strings.Contains(strings.Join(strings.Fields(output), " "), text)
	})
	return output
}

func (s *plantedShop) awaitVersion(stack, major string) {
	s.t.Helper()
	s.until("the application reaches version "+major, func() bool {
		output, _ := s.try("exec", stack+"/web", "--", "psql", "-Atc", "SHOW server_version")
		return strings.HasPrefix(output, major+".")
	})
}

// expectEverythingKept checks that the database has each acknowledged row, and all else that newUpgradedShop has added.
func (s *plantedShop) expectEverythingKept(major string) {
	s.t.Helper()
	s.awaitVersion("shop", major)
	acked := strings.Fields(s.run(0, "exec", "shop/web", "--", "cat", "/acks/ids"))
	got := s.sql("shop", `SELECT count(*) FROM entries WHERE id IN (-1, `+strings.Join(acked, ", ")+`);
		SELECT count(*) FROM pg_roles WHERE rolname = 'sample'; SELECT setting FROM pg_file_settings WHERE name = 'work_mem';
		\connect "user=reader password=secret dbname=shop host=db"
		SELECT count(*) FROM notes WHERE similarity(md5, md5) = 1`)
	if want := strconv.Itoa(len(acked)) + "\n0\n7MB\n50000"; got != want {
		s.t.Errorf("got %q, want %q", got, want)
	}
}

func TestMajorUpgradeByOneCommit(t *testing.T) {
	s := newUpgradedShop(t)
	s.push(upgradedShopFiles("18", oldMount, "true"))
	unharmed := s.watchDatabase()
	s.awaitStatus("mount the volume as `data:/var/lib/postgresql`")
	unharmed()

	commit := s.approveUpgrade("true")
	t.Log(s.run(0, "status", "shop", "--wait", "--revision", commit, "--timeout", "5m"))
	s.expectEverythingKept("18")
	expect(t, "status", s.awaitStatus("upgraded from PostgreSQL 15 to 18"), "volume undo shop/data")
	expect(t, "volume ls", s.run(0, "volume", "ls"), "upgraded from PostgreSQL 15 to 18")
	s.until("the new data has a dump", func() bool {
		dump, _ := s.try("backup", "download", "shop/data", "-o", "-")
		return strings.Contains(dump, "database version 18")
	})

	t.Log("a revert waits for an undo")
	s.sql("shop", "CREATE TABLE later ()")
	unharmed = s.watchDatabase()
	commit = s.push(upgradedShopFiles("15", oldMount, "true"))
	s.awaitStatus("LOSES all writes since the upgrade")
	unharmed()
	t.Log(s.run(0, "volume", "undo", "shop/data"))
	s.run(0, "status", "shop", "--wait", "--revision", commit, "--timeout", "5m")
	s.awaitVersion("shop", "15")
	if got := s.sql("shop", "SELECT count(*), to_regclass('later') IS NULL FROM notes"); got != "50000|t" {
		t.Errorf("got %q, want the data from before the upgrade", got)
	}
}

// watchDatabase returns a function that checks that the database has not been restarted.
func (s *plantedShop) watchDatabase() (check func()) {
	before := s.sql("shop", "SELECT pg_postmaster_start_time()")
	return func() {
		s.t.Helper()
		if after := s.sql("shop", "SELECT pg_postmaster_start_time()"); after != before {
			s.t.Errorf("the database started at %s, and again at %s", before, after)
		}
	}
}

func TestMajorUpgradeFailsSafely(t *testing.T) {
	s := newUpgradedShop(t)
	t.Log("an extension that the new version lacks is found without downtime")
	s.sql("shop", "CREATE EXTENSION adminpack") // removed in version 17
	unharmed := s.watchDatabase()
	commit := s.approveUpgrade("true")
	output, exit := s.try("status", "shop", "--wait", "--revision", commit, "--timeout", "5m")
	if t.Log(output); exit == 0 || !strings.Contains(output, "adminpack") {
		t.Errorf("got exit code %d, want a failure that names the extension", exit)
	}
	unharmed()

	t.Log("an application that fails after the switch is rolled back alone")
	s.sql("shop", "DROP EXTENSION adminpack")
	s.approveUpgrade("exit 1")
	s.awaitStatus("db keeps its new version")
	s.expectEverythingKept("18")
}

func TestMajorUpgradeSurvivesKilledDaemons(t *testing.T) {
	s := newUpgradedShop(t)
	s.killInEachPhase(s.host.Kill, func() { must(t, s.host.StartDaemon(t.Context())) })
}

// The database is on a worker, so the containers and commands of an interrupted attempt outlive their leader.
func TestMajorUpgradeSurvivesKilledLeaders(t *testing.T) {
	s, c := newUpgradedShopOn(t, 4, 3)
	c.allowSlowRestarts()
	leader := c.leader()
	s.killInEachPhase(func() { leader.Kill() }, func() {
		killed := leader
		c.until("another manager leads", func() bool {
			leader = c.Leader(t.Context())
			return leader != nil && leader != killed
		})
		s.cli = leader
		must(t, killed.StartDaemon(t.Context()))
	})
}

// killInEachPhase interrupts an upgrade in one phase after another, and checks that it still keeps everything.
func (s *plantedShop) killInEachPhase(kill, restart func()) {
	t := s.t
	s.run(0, "exec", "shop/db", "--", "touch", "/tmp/slow")
	hold := filepath.Join(filepath.Dir(s.glob("volumes/shop/acks/*/ids")[0]), "hold")
	commit := s.approveUpgrade("true")
	// Each attempt gets one phase further. A phase may be over before it is seen, and then the next one is hit.
	steps := []string{"testing the schema", "stopping the database", "copying the rows", "verifying", "switching", "starting the service"}
	for next, killed := 0, ""; next < len(steps); next++ {
		s.until("the upgrade is "+steps[next], func() bool {
			output, _ := s.try("volume", "inspect", "shop/data", "-o", "json")
			var volumes [1]struct {
				Protection struct {
					Restore struct{ ID, Step string }
				}
				Upgraded string
			}
			_ = json.Unmarshal([]byte(output), &volumes) // the daemon may still be starting
			volume := volumes[0]
			last := volume.Protection.Restore
			for i := next; i < len(steps); i++ {
				reached := strings.HasPrefix(last.Step, steps[i]) || i == len(steps)-1 && volume.Upgraded != ""
				if reached && (last.ID != killed || i == len(steps)-1) {
					next, killed = i, last.ID
					return true
				}
			}
			return false
		})
		t.Log("killing the daemon:", steps[next])
		kill()
		if must(t, os.RemoveAll(hold)); steps[next] == "verifying" { // the switch waits for the application to stop
			must(t, os.WriteFile(hold, nil, 0o644))
		}
		restart()
	}
	s.until("the commit is deployed", func() bool {
		_, exit := s.try("status", "shop", "--wait", "--revision", commit, "--timeout", "1m")
		return exit == 0
	})
	s.expectEverythingKept("18")
}

func TestMajorUpgradeInAPreview(t *testing.T) {
	s := newUpgradedShop(t)
	s.run(0, "volume", "backup", "shop/data")
	s.run(0, "policy", "grant", "shop/db", "unmasked-data", "previews")
	defer s.watchDatabase()()
	expect(t, "the rehearsal", s.apply(0, "pr-1", upgradedShopFiles("18", newMount, "true")), "cannot read the upgraded data")
	for _, reset := range []bool{false, true} {
		if reset {
			s.sql("pr-1-shop", "DELETE FROM notes")
			t.Log(s.run(0, "preview", "reset", "pr-1"))
		}
		s.until("the preview has production's rows in version 18", func() bool {
			query := "SELECT count(*), current_setting('server_version_num')::int / 10000 FROM notes"
			output, _ := s.try("exec", "pr-1-shop/web", "--", "psql", "-Atc", query)
			return output == "50000|18"
		})
	}
}
