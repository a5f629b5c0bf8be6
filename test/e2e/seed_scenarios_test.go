//go:build data

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// builtShopFile returns plantedShopFile with a stored password, a domain, and an application that is built from
// the repository and has its migration in its image.
func builtShopFile() string {
	return strings.NewReplacer(
		"x-gitswarm: {generate: {DB_PASSWORD: {}}}\n", "",
		"BACKUP", maskedBackup,
		"  web:\n    image: REGISTRY/postgres:debian\n",
		"  web:\n    build: .\n    x-gitswarm: {http: {host: shop.example.org, port: 80, redirect: false}}\n",
		"-h /etc", "-h /site",
		"\nvolumes:", "\n      - command: [psql -v ON_ERROR_STOP=1 -f /site/index.html]\nvolumes:",
	).Replace(plantedShopFile)
}

// splitShopFiles returns the database as the stack "store", and its application as the stack "blog".
func splitShopFiles(migration string) map[string]string {
	const network = "networks: {default: {name: backend, external: true}}\n"
	_, services, _ := strings.Cut(strings.Replace(plantedShopFile, "BACKUP", maskedBackup, 1), "services:\n")
	db, web, _ := strings.Cut(services, "  web:\n")
	web, volumes, _ := strings.Cut(web, "volumes:\n")
	web = strings.Replace(web, "depends_on: {db: {condition: service_healthy}}",
		"x-gitswarm: {http: {host: blog.example.org, port: 80, redirect: false}, rollback_on_errors: false}", 1)
	return map[string]string{
		"store/compose.yaml": "services:\n" + db + "volumes:\n" + volumes + network,
		"store/mask.sql":     maskSQL,
		"blog/compose.yaml":  fmt.Sprintf("services:\n  web:\n%s      - command: ['psql -qc %q']\n%s", web, migration, network),
	}
}

func scenarioSettings(idle string) map[string]string {
	return map[string]string{"gitswarm.yaml": `previews: {host: "{name}.{host}", data: production, idle: ` + idle + `}
networks: [{name: backend}]
environments:
  production: {stacks: [{path: shop}, {path: store}, {path: blog, after: [store]}]}
`}
}

// The subtests share a daemon, and "idle" continues with the preview of the first.
func TestSeededPreviewScenarios(t *testing.T) {
	must(t, shared.InstallBuilder(t.Context()))
	must(t, shared.PushSoftware(t.Context(), "postgres"))
	files := splitShopFiles("SELECT")
	files["gitswarm.yaml"] = scenarioSettings("never")["gitswarm.yaml"]
	files["shop/compose.yaml"], files["shop/mask.sql"] = builtShopFile(), maskSQL
	files["shop/Dockerfile"] = "FROM REGISTRY/postgres:debian\nCOPY migration.sql /site/index.html\n"
	files["shop/migration.sql"] = "SELECT 'released';\n"
	w := begin(t, files)
	proxy := freeAddress(t)
	w.Daemon().Stop()
	_, err := w.StartDaemon(t.Context(), "--http-listen", proxy, "--https-listen", freeAddress(t))
	must(t, err)
	shop := func(t *testing.T) *plantedShop {
		return &plantedShop{t: t, cli: w.Lab, repo: w.repo, registry: w.Registry, dir: w.Dir}
	}
	for _, stack := range []string{"shop", "store", "blog"} {
		w.run(0, "var", "set", stack, "DB_PASSWORD=of-production")
	}
	w.until("production is healthy", func() bool { _, exit := shop(t).try("status", "--wait", "--timeout", "5m"); return exit == 0 })

	t.Run("stored password and built image", func(t *testing.T) { testBuiltPreview(shop(t)) })
	t.Run("idle", func(t *testing.T) {
		testIdlePreview(shop(t), func(password string) string { return w.visit(proxy, "pr-1.shop.example.org", password) })
	})
	t.Run("database in another stack", func(t *testing.T) { testSplitPreview(shop(t)) })
}

// apply pushes only the given files, and waits for the preview and its rehearsal.
func (s *plantedShop) apply(want int, name string, files map[string]string) string {
	s.t.Helper()
	_, err := s.repo.Propose(name, "Propose a change", s.withRegistry(files))
	must(s.t, err)
	return s.run(want, "preview", "apply", "--name", name, "--ref", name, "--wait", "--timeout", "5m")
}

func (s *plantedShop) waitIdle(name, stack string) {
	s.t.Helper()
	s.until(name+" is idle", func() bool {
		return strings.Contains(s.run(0, "preview", "inspect", name), ": idle") && !strings.Contains(s.run(0, "ps"), name+"-"+stack)
	})
}

func builtMigration(statement string) map[string]string {
	return map[string]string{"shop/migration.sql": statement + ";\n"}
}

func testBuiltPreview(s *plantedShop) {
	s.plant()
	s.grant()
	refusal := s.apply(4, "pr-1", builtMigration("SELECT"))
	expect(s.t, "a preview without its variable", refusal, "DB_PASSWORD", "--preview")
	s.run(0, "var", "set", "shop", "DB_PASSWORD=of-previews", "--preview")
	output := s.apply(0, "pr-1", builtMigration("ALTER TABLE customers ADD IF NOT EXISTS note text"))
	expect(s.t, "the rehearsal", output, "a rollback would work")
	s.expectMasked("pr-1-shop")
	s.sql("pr-1-shop", "SELECT note FROM customers LIMIT 1")
	login, _ := s.try("exec", "pr-1-shop/web", "--", "env", "PGPASSWORD=of-production", "psql", "-c", "SELECT")
	expect(s.t, "a login with production's password", login, "password authentication failed")
}

func testIdlePreview(s *plantedShop, visit func(password string) string) {
	s.sql("pr-1-shop", "CREATE TABLE by_hand AS SELECT 'by a reviewer'")
	s.deploy(scenarioSettings("5s"))
	output := s.apply(0, "pr-1", builtMigration("SELECT 'second'"))
	password := regexp.MustCompile(`with password (\S+)`).FindStringSubmatch(output)[1]
	s.waitIdle("pr-1", "shop")
	s.until("a request wakes the preview", func() bool { return strings.Contains(visit(password), "second") })
	expect(s.t, "the woken preview", s.sql("pr-1-shop", "TABLE by_hand"), "by a reviewer")

	// Only the preview has this table, so the failure shows that the commit's image ran on a fresh seed.
	s.waitIdle("pr-1", "shop")
	expect(s.t, "a push while idle", s.apply(2, "pr-1", builtMigration("TABLE by_hand")), "migration failed")
	s.until("the preview serves the push", func() bool { return strings.Contains(visit(password), "by_hand") })
	expect(s.t, "the preview after the push", s.sql("pr-1-shop", "TABLE by_hand"), "by a reviewer")
	s.run(0, "preview", "rm", "pr-1")
}

func testSplitPreview(s *plantedShop) {
	s.deploy(scenarioSettings("15s"))
	s.sql("blog", fmt.Sprintf("INSERT INTO customers (email) SELECT 'person' || n FROM generate_series(1, %d) n", planted))
	s.run(0, "volume", "backup", "store/data")
	s.run(0, "policy", "grant", "store", "masked-data", "previews")
	for _, stack := range []string{"store", "blog"} {
		s.run(0, "var", "set", stack, "DB_PASSWORD=of-previews", "--preview")
	}
	output := s.apply(0, "pr-2", splitShopFiles("ALTER TABLE customers ALTER id TYPE bigint"))
	expect(s.t, "the rehearsal", output, "a rollback would work", "table customers", "rewritten")
	s.expectMasked("pr-2-blog")

	// The database's stack does not change, and must be running when the migration does.
	s.waitIdle("pr-2", "blog")
	s.apply(0, "pr-2", splitShopFiles("ALTER TABLE customers ALTER id TYPE bigint, ADD IF NOT EXISTS note text"))

	s.sql("pr-2-blog", "DELETE FROM customers")
	s.run(0, "preview", "reset", "pr-2")
	s.expectMasked("pr-2-blog")
	expect(s.t, "the column after a reset", s.sql("pr-2-blog", "SELECT pg_typeof(id) FROM customers LIMIT 1"), "bigint")
}
