//go:build data

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// seeds returns the IDs of the seeds in the list of production's copies.
func (s *plantedShop) seeds() []string {
	ids := regexp.MustCompile(`seed-[\w-]+`).FindAllString(s.run(0, "volume", "inspect", "shop/data"), -1)
	return slices.Compact(slices.Sorted(slices.Values(ids)))
}

// waitForPreview waits until a preview's application runs, and its customers satisfy a condition.
func (s *plantedShop) waitForPreview(name, having string) {
	s.t.Helper()
	s.until(name+" has customers with "+having, func() bool {
		output, _ := s.try("exec", name+"-shop/web", "--", "psql", "-Atc", "SELECT 'yes' FROM customers HAVING "+having)
		return output == "yes"
	})
}

// watchProduction returns a function that checks that production's database has run on, and accepts writes.
func (s *plantedShop) watchProduction() (check func()) {
	state := func() string {
		return s.sql("shop", "CREATE TEMP TABLE written AS SELECT 1; SELECT pg_postmaster_start_time()") +
			" " + s.run(0, "exec", "shop/web", "--", "busybox", "hostname")
	}
	before := state()
	return func() {
		s.t.Helper()
		if after := state(); after != before {
			s.t.Errorf("production was restarted: it was %q, and is %q", before, after)
		}
	}
}

func TestSeededPreviewFromGrantToReset(t *testing.T) {
	// Each run of this mask leaves another token in the data.
	files := shopFiles(maskedBackup)
	files["shop/mask.sql"] += "CREATE TABLE mask_run AS SELECT gen_random_uuid() AS token;\n"
	s := newPlantedShop(t, files)
	defer s.watchProduction()()

	expect(t, "a preview without a grant", s.preview(2, "pr-1", nil), "gitswarm policy grant shop/db masked-data previews")
	s.expectNoLeak("pr-1")
	s.grant()
	s.waitForPreview("pr-1", "count(*) > 0")
	s.expectMasked("pr-1-shop")

	password := s.run(0, "exec", "shop/web", "--", "printenv", "PGPASSWORD")
	login, _ := s.try("exec", "pr-1-shop/web", "--", "env", "PGPASSWORD="+password, "psql", "-c", "SELECT")
	expect(t, "a login with production's password", login, "password authentication failed")

	s.sql("pr-1-shop", "INSERT INTO customers (email) VALUES ('reviewer@example.org')")
	s.preview(0, "pr-1", nil)
	if got := s.sql("pr-1-shop", "SELECT count(*) FROM customers WHERE email = 'reviewer@example.org'"); got != "1" {
		t.Errorf("after a push, the preview has %s of the reviewer's rows, want 1", got)
	}

	s.preview(0, "pr-2", nil)
	s.expectMasked("pr-2-shop")
	first, second := s.sql("pr-1-shop", "TABLE mask_run"), s.sql("pr-2-shop", "TABLE mask_run")
	if seeds := s.seeds(); first != second || len(seeds) != 1 {
		t.Errorf("the previews are from the runs %s and %s of the mask, and the seeds are %q: want one of each", first, second, seeds)
	}

	psql := []string{"volume", "open", "-i", "shop/data", s.seeds()[0], "--", "psql", "-U", "shop", "-At"}
	rows, _ := s.cli.RunWith(t.Context(), strings.NewReader("SELECT email FROM customers WHERE id = 7"), psql...)
	expect(t, "the open seed", rows, "customer7@masked.example")

	s.run(0, "preview", "reset", "pr-1")
	s.waitForPreview("pr-1", fmt.Sprint("count(*) = ", planted))
	s.expectMasked("pr-1-shop")
	s.expectNoLeak("pr-1")
}

func TestSeededPreviewIsMigratedAgainByAReset(t *testing.T) {
	s := newPlantedShop(t, shopFiles(maskedBackup))
	s.grant()
	migration := func(statement string) map[string]string {
		step := "      - command: ['psql -qc \"" + statement + "\"']\nvolumes:"
		return map[string]string{"shop/compose.yaml": strings.Replace(shopFiles(maskedBackup)["shop/compose.yaml"], "\nvolumes:", "\n"+step, 1)}
	}
	s.preview(0, "pr-1", nil)

	s.sql("pr-1-shop", "INSERT INTO customers (email) SELECT email FROM customers LIMIT 1")
	s.preview(2, "pr-1", migration("CREATE UNIQUE INDEX IF NOT EXISTS one_address ON customers (email)"))
	s.run(0, "preview", "reset", "pr-1")
	if got := s.sql("pr-1-shop", "SELECT count(*) FROM pg_indexes WHERE indexname = 'one_address'"); got != "1" {
		t.Errorf("the commit that failed on a reviewer's row was not deployed by the reset")
	}

	// The preview has this table, so only its rehearsal fails.
	s.sql("pr-1-shop", "CREATE TABLE by_hand ()")
	s.preview(2, "pr-1", migration("TABLE by_hand"))
	expect(t, "a reset whose migration fails", s.run(2, "preview", "reset", "pr-1", "--timeout", "2m"), "web.pre_start[2] failed")
}

func TestSeededPreviewIgnoresThePullRequestsMask(t *testing.T) {
	s := newPlantedShop(t, shopFiles(maskedBackup))
	s.run(0, "policy", "grant", "shop", "unmasked-data", "previews") // a volume with a mask is masked nevertheless
	for i, files := range []map[string]string{
		{"shop/mask.sql": "SELECT 1;\n"},
		shopFiles("{type: postgres}"),
		shopFiles(`{type: postgres, mask: {command: "true"}}`),
		{"gitswarm.yaml": "previews: {host: \"{name}.{host}\", data: other}\nenvironments: {other: {stacks: [{path: shop}]}}\n"},
	} {
		name := fmt.Sprint("pr-", i+1)
		s.preview(0, name, files)
		s.expectMasked(name + "-shop")
		s.expectNoLeak(name)
		s.run(0, "preview", "rm", name)
	}

	s.deploy(map[string]string{"gitswarm.yaml": "previews: {host: \"{name}.{host}\"}\n"})
	s.preview(0, "pr-5", map[string]string{"gitswarm.yaml": previewsData})
	if got := s.sql("pr-5-shop", "SELECT count(*) FROM customers"); got != "0" {
		t.Errorf("a pull request asked for data itself, and got %s customers", got)
	}
}

func TestSeededPreviewGetsNothingFromAFailedMask(t *testing.T) {
	files := shopFiles(maskedBackup)
	// The client and the server both report: invalid input syntax for type integer: "person1@…".
	files["shop/mask.sql"] = "SELECT email::int FROM customers;\n" + maskSQL
	s := newPlantedShop(t, files)
	s.grant()
	output := s.preview(2, "pr-1", nil)
	expect(t, "the preview", output, "mask")
	s.expectNoAddress("preview apply", output)
	s.expectNoLeak("pr-1")
	if seeds := s.seeds(); len(seeds) > 0 {
		t.Errorf("a failed mask left the seeds %q", seeds)
	}

	s.deploy(map[string]string{"shop/mask.sql": maskSQL})
	s.waitForPreview("pr-1", "count(*) > 0")
	s.expectMasked("pr-1-shop")
	s.expectNoLeak("pr-1")
}

func TestSeededPreviewSurvivesARebootDuringTheMask(t *testing.T) {
	files := shopFiles("{type: postgres, mask: {command: sh -e, file: mask.sh}}")
	files["shop/mask.sh"] = `mask() { psql -U shop -c "UPDATE customers SET email = 'customer' || id || '@masked.example' WHERE id % 2 = $1" </dev/null; }
mask 0
touch "$PGDATA/halfway"
until [ -e "$PGDATA/resume" ]; do sleep 0.2; done
mask 1
`
	s := newPlantedShop(t, files)
	s.grant()
	s.propose("pr-1", nil)
	s.run(0, "preview", "apply", "--name", "pr-1", "--ref", "pr-1")
	var halfway []string
	findHalfway := func() bool {
		halfway = slices.Concat(s.glob("volumes/.staged/*/*/halfway"), s.glob("volumes/.staged/*/*/*/halfway"))
		return len(halfway) > 0
	}
	s.until("half of the addresses are masked", findHalfway)
	must(t, s.host.Crash())
	must(t, os.Remove(halfway[0]))
	must(t, s.host.Boot())
	must(t, s.host.StartDaemon(t.Context()))

	s.until("the mask runs again", findHalfway)
	must(t, os.WriteFile(filepath.Join(filepath.Dir(halfway[0]), "resume"), nil, 0o644))
	s.waitForPreview("pr-1", "count(*) > 0")
	s.expectMasked("pr-1-shop")
	s.expectNoLeak("pr-1")
}

func TestSeededPreviewGetsFilesAndCustomDumps(t *testing.T) {
	files := shopFiles(`{command: pg_dump -U shop --clean --if-exists, restore: psql -q -v ON_ERROR_STOP=1 -U shop, ` +
		`mask: {command: psql -v ON_ERROR_STOP=1 -U shop, file: mask.sql}}`)
	files["shop/compose.yaml"] = strings.Replace(files["shop/compose.yaml"], "volumes:\n  data:\n", `  media:
    image: REGISTRY/app:v1
    volumes: ["uploads:/uploads"]
    deploy: {update_config: {monitor: 0s}}
    x-gitswarm: {backup: {keep: 2}}
volumes:
  data:
  uploads:
`, 1)
	s := newPlantedShop(t, files)
	s.run(0, "exec", "shop/media", "--", "/app", "write", "/uploads/photo", "a teapot")
	s.run(0, "volume", "backup", "shop/uploads")
	s.grant()

	s.preview(0, "pr-1", nil)
	s.expectMasked("pr-1-shop")
	if photo, exit := s.try("exec", "pr-1-shop/media", "--", "/app", "cat", "/uploads/photo"); exit == 0 {
		t.Errorf("files without a mask were copied under the grant masked-data: %s", photo)
	}
	expect(t, "the preview", s.run(0, "preview", "inspect", "pr-1"), "gitswarm policy grant shop/media unmasked-data previews")

	s.run(0, "policy", "grant", "shop/media", "unmasked-data", "previews")
	s.preview(0, "pr-2", nil)
	s.expectMasked("pr-2-shop")
	expect(t, "the upload", s.run(0, "exec", "pr-2-shop/media", "--", "/app", "cat", "/uploads/photo"), "a teapot")
	s.expectNoLeak("pr-2")
}

func TestSeededPreviewWithoutRoomLeavesProductionAlone(t *testing.T) {
	s := newPlantedShop(t, shopFiles(maskedBackup), (*lab.Host).MountDisk)
	defer s.watchProduction()()
	s.grant()
	ballast, err := os.Create(filepath.Join(s.dir, "data", "ballast"))
	must(t, err)
	defer ballast.Close()
	for _, name := range []string{"pr-1", "pr-2"} { // the first must prepare a seed, and the second only copy it
		const left = 30 << 20 // enough for production's writes, but not for another copy of its database
		var disk unix.Statfs_t
		must(t, unix.Statfs(ballast.Name(), &disk))
		must(t, unix.Fallocate(int(ballast.Fd()), 0, 0, int64(disk.Bavail)*disk.Bsize-left))

		s.propose(name, nil)
		s.run(0, "preview", "apply", "--name", name, "--ref", name)
		s.until(name+" reports that there is not enough disk space", func() bool {
			s.sql("shop", "INSERT INTO customers (email) SELECT 'new@example.org' FROM generate_series(1, 200)") // a new page
			state := s.run(0, "preview", "inspect", name)
			if strings.Contains(state, "ran out of space") {
				t.Fatalf("the preview has filled the disk that production writes to:\n%s", state)
			}
			return strings.Contains(state, "not enough disk space")
		})

		// A node samples its disk every few seconds, and gets no seed while its last sample is low.
		reportsLowSpace := func() bool {
			status, _ := s.try("status")
			return strings.Contains(status, "is low on disk space")
		}
		s.until("the node reports its full disk", reportsLowSpace)
		must(t, ballast.Truncate(0))
		s.until("the node reports free space", func() bool { return !reportsLowSpace() })
		s.run(0, "preview", "reset", name)
		s.waitForPreview(name, "count(*) > 0")
		s.expectMasked(name + "-shop")
		s.run(0, "preview", "rm", name)
		s.until(name+" is removed", func() bool { return len(s.glob("volumes/pr-*/*"))+len(s.glob("volumes/.staged/*")) == 0 })
	}
}

func TestStagingIsRefreshedWithoutOriginals(t *testing.T) {
	s := newPlantedShop(t, shopFiles(maskedBackup))
	defer s.watchProduction()()
	s.deploy(map[string]string{"gitswarm.yaml": `environments:
  production: {stacks: [{path: shop}]}
  staging: {stacks: [{path: shop, name: staging-shop}]}
`})
	s.run(0, "source", "add", "--env", "staging", "--yes", "--wait")
	s.run(0, "policy", "grant", "shop", "masked-data", "staging")
	s.expectNoAddress("the restore", s.run(0, "volume", "restore", "shop", "--env", "staging", "--from", "production", "--mask"))
	s.expectMasked("staging-shop")
	s.expectNoLeak("staging")
}
