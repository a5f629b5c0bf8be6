//go:build data

package e2e

import (
	"fmt"
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// Both applications answer /cgi-bin/rows with the result of a query, as their own database user. Neither
// production nor staging has a backup: key. The arguments are the registry, the name of the databases and their
// users, two ports, a migration, and the columns that the applications select.
const refreshedFile = `services:
  pg:
    image: %[1]s/postgres:debian
    environment: {POSTGRES_DB: %[2]s, POSTGRES_USER: %[2]s, POSTGRES_PASSWORD: %[2]s-password}
    volumes: ["pg:/var/lib/postgresql/data"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 1s, start_interval: 300ms, start_period: 120s}
  maria:
    image: %[1]s/mariadb:debian
    environment: {MARIADB_DATABASE: %[2]s, MARIADB_USER: %[2]s, MARIADB_PASSWORD: %[2]s-password, MARIADB_ROOT_PASSWORD: %[2]s-root}
    volumes: ["maria:/var/lib/mysql"]
    healthcheck: {test: [CMD, busybox, nc, 127.0.0.1, "3306", -e, "true"], interval: 5s, start_interval: 500ms, start_period: 120s}
  web:
    image: %[1]s/postgres:debian
    init: true
    stop_signal: SIGTERM
    entrypoint: [sh, -ec]
    command: &serve
      - |
        mkdir -p /www/cgi-bin
        printf '#!/bin/sh\necho; %%s 2>&1\n' "$$QUERY" >/www/cgi-bin/rows
        chmod +x /www/cgi-bin/rows
        exec busybox httpd -f -p 80 -h /www
    environment:
      DATABASE: postgres://%[2]s:%[2]s-password@pg/%[2]s
      QUERY: psql -qAt -F ' ' "$$DATABASE" -c 'SELECT %[6]s FROM orders'
    ports: ["%[3]d:80"]
    volumes: ["uploads:/www/uploads"]
    depends_on: {pg: {condition: service_healthy}}
    pre_start:
      - command: ['psql -v ON_ERROR_STOP=1 "$$DATABASE" -c "CREATE TABLE IF NOT EXISTS orders (item text); %[5]s"']
  migrate:
    image: %[1]s/mariadb:debian
    entrypoint: [mariadb, -hmaria, -u%[2]s, -p%[2]s-password, %[2]s, -e, "CREATE TABLE IF NOT EXISTS orders (item text); %[5]s"]
    command: []
    restart: "no"
    depends_on: {maria: {condition: service_healthy}}
  blog:
    image: %[1]s/mariadb:debian
    init: true
    entrypoint: [sh, -ec]
    command: *serve
    environment:
      QUERY: mariadb -N -hmaria -u%[2]s -p%[2]s-password %[2]s -e 'SELECT %[6]s FROM orders'
    ports: ["%[4]d:80"]
    depends_on: {migrate: {condition: service_completed_successfully}}
volumes:
  pg:
  maria:
  uploads:
`

func TestStagingIsRefreshedFromProductionWithOneCommand(t *testing.T) {
	const web, blog, stagingWeb, stagingBlog = 8181, 8182, 8183, 8184
	c := newSoftwareCluster(t)
	must(t, c.PushSoftware(t.Context(), "mariadb"))
	must(t, c.repo.Write(map[string]string{
		"shop/compose.yaml": fmt.Sprintf(refreshedFile, c.Registry, "shop", web, blog, "", "item"),
		"staging/compose.yaml": fmt.Sprintf(refreshedFile, c.Registry, "shop_staging", stagingWeb, stagingBlog,
			"ALTER TABLE orders ADD COLUMN IF NOT EXISTS price int DEFAULT 7", "item, price"),
	}))
	commit, err := c.repo.Push("shop: begin, with a newer schema in staging")
	must(t, err)
	run := func(args ...string) string {
		t.Helper()
		return c.on(c.leader(), 0, args...)
	}
	fill := func(stack, name, item string) {
		insert := "INSERT INTO orders (item) VALUES ('" + item + "')"
		run("exec", stack+"/pg", "--", "psql", "-U", name, "-c", insert)
		run("exec", stack+"/maria", "--", "mariadb", "-u"+name, "-p"+name+"-password", name, "-e", insert)
		run("exec", stack+"/web", "--", "sh", "-c", "echo photo of "+item+" >/www/uploads/photo")
	}
	serves := func(port int, path, want string) {
		t.Helper()
		if got := fetchFields(t, c.Cluster, port, path); got != want {
			t.Errorf("port %d answers %s with %q, want %q", port, path, got, want)
		}
	}
	run("status", "--wait", "--revision", commit, "--timeout", "6m")
	fill("shop", "shop", "teapot")
	fill("staging", "shop_staging", "dummy")
	production := func() string {
		return strings.Join(regexp.MustCompile(`shop/\S+`).FindAllString(run("ps", "shop"), -1), "\n")
	}
	running := production()

	output := run("volume", "restore", "staging", "--from", "shop")
	expect(t, "refresh", output, "while it keeps running", "stack staging is restored and healthy", "gitswarm volume restore staging 2")
	serves(stagingWeb, "/cgi-bin/rows", "teapot 7")
	serves(stagingBlog, "/cgi-bin/rows", "teapot 7")
	serves(stagingWeb, "/uploads/photo", "photo of teapot")
	serves(web, "/cgi-bin/rows", "teapot")
	serves(blog, "/cgi-bin/rows", "teapot")
	if now := production(); now != running {
		t.Errorf("production ran\n%s\nand now runs\n%s", running, now)
	}

	run("volume", "undo", "staging")
	serves(stagingWeb, "/cgi-bin/rows", "dummy 7")
	serves(stagingBlog, "/cgi-bin/rows", "dummy 7")
	serves(stagingWeb, "/uploads/photo", "photo of dummy")

	expect(t, "backup", run("volume", "backup", "shop"), "stopping shop/web until", "shop/pg is on", "shop/maria is on", "shop/uploads is on")
	run("status", "shop", "--wait")
	fill("shop", "shop", "mistake")
	run("volume", "restore", "shop")
	serves(web, "/cgi-bin/rows", "teapot")
	serves(blog, "/cgi-bin/rows", "teapot")
	serves(web, "/uploads/photo", "photo of teapot")
}

// fetchFields returns the words of a response, separated by single spaces.
func fetchFields(t *testing.T, c *lab.Cluster, port int, path string) string {
	t.Helper()
	response, err := c.Client().Get(fmt.Sprintf("http://%s:%d%s", c.Hosts[0].Address, port, path))
	must(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	must(t, err)
	return strings.Join(strings.Fields(string(body)), " ")
}
