package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
	"github.com/gitswarm/gitswarm/manager/api"
)

// waitsForItsData takes a service for each of mountKinds through a release and a power cut.
func waitsForItsData(s *plainStack) {
	for _, tag := range []string{"v1", "v2"} {
		must(s.t, s.PushProgram(shared.App, declaresVolume+":"+tag, lab.ImageConfig{
			Entrypoint: []string{"/app"}, Env: []string{"APP_VERSION=" + tag},
			Volumes: map[string]struct{}{"/rows": {}},
		}))
	}
	stack := func(tag string) string {
		services, volumes := plainWeb(tag), "volumes:\n"
		for i, kind := range mountKinds {
			own := strings.NewReplacer("rows:", kind.name+":").Replace // services would otherwise share their data
			services += fmt.Sprintf("  %s: {image: REGISTRY/%s:%s, ports: [\"%d:8080\"], volumes: [%s]}\n",
				kind.name, kind.image, tag, s.port+1+i, own(kind.volumes))
			if kind.declared != "" {
				volumes += "  " + own(kind.declared) + "\n"
			}
			if kind.committed != "" {
				s.write(strings.Replace(kind.committed, "rows", kind.name, 1), tag)
			}
		}
		return services + volumes
	}
	expectRows := func(when string) {
		s.t.Helper()
		for i, kind := range mountKinds {
			s.until(kind.name+" "+when, "rows of "+kind.name, func() string {
				return s.get(s.manager, s.port+1+i, "/file"+rowsFile)
			})
		}
	}
	home := s.workers[0]
	s.run(0, "volume", "create", externalVolume, "--node", home.Name)
	s.onlyOn(home, func() {
		s.deploy(stack("v1"))
		for _, kind := range mountKinds {
			s.in(kind.name, "write", rowsFile, "rows of "+kind.name)
		}
		// These are volumes only from their first write.
		for _, name := range []string{"/anonymous.rows", "/image.rows", "/git", "/@mnt@host"} {
			s.untilPrints(s.name+name, "volume", "ls")
		}
		s.deploy(stack("v2"))
	})
	expectRows("after a release")

	defer s.useDefaultHeartbeat(home)()
	must(s.t, home.Crash())
	s.untilServesOn(s.manager, "v2") // the stateless service has failed over
	s.untilPrints(home.Name+", which is down", "status", s.name)
	for p, h := range s.processes() {
		if !strings.HasPrefix(p.Hostname, s.name+"-web-") {
			s.t.Errorf("%s runs on %s, without its data", p.Hostname, h.Name)
		}
	}
	must(s.t, home.Boot())
	s.startHost(s.t, home)
	expectRows("after a power cut")
	s.run(0, "stop", s.name, "--wait")
}

const plainVolume = "volumes: {data: {}}\n"

// untilBackup waits for a backup of the volume "data" that matches.
func (s *plainStack) untilBackup(what string, matches func(api.Backup) bool) {
	s.t.Helper()
	s.until("the list of backups", what, func() string {
		output := s.run(0, "backup", "ls", s.name+"/data", "-o", "json")
		var backups []api.Backup
		must(s.t, json.Unmarshal([]byte(output), &backups))
		if slices.ContainsFunc(backups, matches) {
			return what
		}
		pause(s.t, time.Second)
		return output
	})
}

// The first of the daily backups follows the first data.
func backsUpUnasked(s *plainStack) {
	s.deploy(plainWeb("v1", "volumes: [data:/data]") + plainVolume)
	s.in("web", "write", "/data/rows", "orders")
	s.untilBackup("a usable backup", func(b api.Backup) bool { return b.Usable })
	s.in("web", "write", "/data/rows", "damaged")
	s.run(0, "volume", "restore", s.name+"/data")
	s.until("the restored volume", "orders", func() string { return s.get(s.manager, s.port, "/file/data/rows") })
}

func backsUpBeforeMigration(s *plainStack) {
	s.deploy(plainWeb("v1", "volumes: [data:/data]") + plainVolume)
	s.in("web", "write", "/data/rows", "orders")
	const migration = "pre_start: [{command: [write, /data/rows, dropped]}]"
	commit := s.push(plainWeb("v2", "volumes: [data:/data]", migration) + plainVolume)
	s.wait(commit, 0)
	expect(s.t, "the migrated volume", s.in("web", "cat", "/data/rows"), "dropped")
	s.run(0, "volume", "restore", s.name+"/data", "--before", commit)
	s.until("the restored volume", "orders", func() string { return s.get(s.manager, s.port, "/file/data/rows") })
}

// protectsPostgreSQL tries to start a second server, and recovers a row that is newer than every full backup.
func protectsPostgreSQL(s *plainStack) {
	const database = `services:
  db:
    image: REGISTRY/postgres:debian
    environment: {POSTGRES_PASSWORD: example}
    volumes: [data:/var/lib/postgresql/data]
    scale: %d
` + plainVolume
	psql := func(statement string) []string {
		return []string{"--", "psql", "-qAt", "-U", "postgres", "-v", "ON_ERROR_STOP=1", "-c", statement}
	}
	sql := func(statement string) string {
		s.t.Helper()
		return strings.TrimSpace(s.run(0, append([]string{"exec", s.name + "/db"}, psql(statement)...)...))
	}
	must(s.t, s.PushSoftware(s.t.Context(), "postgres"))
	first := s.push(fmt.Sprintf(database, 1))
	bucket := seaweed.StartForTest(s.t)
	s.wait(first, 0)
	sql("CREATE TABLE orders (item text)")

	started := sql("SELECT pg_postmaster_start_time()")
	expect(s.t, "scale", s.run(1, "scale", s.name+"/db=2"), "database")
	expect(s.t, "a commit that scales", s.wait(s.push(fmt.Sprintf(database, 2)), exitInvalid), "database")
	s.deploy(fmt.Sprintf(database, 1))

	address, stop, err := s.Forward(strings.TrimPrefix(bucket.Endpoint, "http://"))
	must(s.t, err)
	defer stop()
	output, exit := s.manager.RunWith(s.t.Context(), strings.NewReader(strings.Join(bucket.Env(), "\n")),
		"backup-target", "add", "offsite", "s3://"+seaweed.Bucket,
		"--endpoint", "http://"+address, "--credentials-file", "-")
	if exit != 0 {
		s.t.Fatalf("backup-target add: exit %d\n%s", exit, output)
	}
	s.untilBackup("a recovery window", func(b api.Backup) bool { return b.Window != nil && b.Usable })
	sql("INSERT INTO orders VALUES ('the last order')")
	beforeDrop := time.Now().Format(time.RFC3339Nano)
	sql("DROP TABLE orders")
	if now := sql("SELECT pg_postmaster_start_time()"); now != started {
		s.t.Errorf("the server that started at %s was replaced at %s", started, now)
	}
	open := []string{"volume", "open", s.name + "/data", "--at", beforeDrop}
	s.untilPrints("the last order", append(open, psql("TABLE orders")...)...)
}

func survivesTroubledRepository(s *plainStack) {
	s.deploy(plainWeb("v1"))
	before := s.untilRuns(1)

	away := s.repo.Bare + ".away"
	must(s.t, os.Rename(s.repo.Bare, away))
	s.manager.Run(s.t.Context(), "source", "sync", s.sourceID) // it fails
	s.untilPrints("not found", "source", "inspect", s.sourceID)
	s.expectRunning("without the repository", before)
	must(s.t, os.Rename(away, s.repo.Bare))

	s.wait(s.push(""), exitNeedsApproval)
	s.expectRunning("with an empty repository", before)
	s.untilServes("v1")
}

func asksBeforeLargeRemoval(s *plainStack) {
	s.deploy(plainWeb("v1") + "  mail: {image: REGISTRY/app:v1}\n  search: {image: REGISTRY/app:v1}\n")
	before := s.untilRuns(3)
	commit := s.push(plainWeb("v1"))
	question := s.wait(commit, exitNeedsApproval)
	s.expectRunning("before the approval", before)
	s.run(0, "approve", planID.FindStringSubmatch(question)[1], "--wait")
	s.untilRuns(1)
}

func asksBeforeDetachingData(s *plainStack) {
	s.deploy(plainWeb("v1", "volumes: [data:/data]") + plainVolume)
	s.in("web", "write", "/data/rows", "orders")
	before := s.untilRuns(1)
	for change, compose := range map[string]string{
		"removes the mount":  plainWeb("v1"),
		"renames the volume": plainWeb("v1", "volumes: [other:/data]") + "volumes: {other: {}}\n",
	} {
		expect(s.t, "a commit that "+change, s.wait(s.push(compose), exitNeedsApproval), s.name+"/data")
		s.expectRunning("after a commit that "+change, before)
		expect(s.t, "the data", s.get(s.manager, s.port, "/file/data/rows"), "orders")
	}
}
