//go:build data

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// A recoverable is a database server. Its clients log in over the network with the variables in env.
type recoverable struct {
	image, dir, env string
	client          string // shell command that takes a statement and reaches $HOST
	series          string // a table of the numbers 1 to 100
	setPassword     string // statement with which a user changes their own password
	recipe          string // a word that only its recipe in the guide has
}

var recoverables = map[string]recoverable{
	"postgres": {
		image: "postgres", dir: "/var/lib/postgresql/data",
		env:    "POSTGRES_USER: %[1]s, POSTGRES_DB: %[1]s, POSTGRES_PASSWORD: of-%[1]s",
		client: `PGPASSWORD=$POSTGRES_PASSWORD psql -qAt -h $HOST -U $POSTGRES_USER $POSTGRES_DB -c`,
		series: "generate_series(1, 100) seq", recipe: "psql", setPassword: "ALTER ROLE CURRENT_USER PASSWORD '%s'",
	},
	"mariadb": {
		image: "mariadb", dir: "/var/lib/mysql",
		env:    "MARIADB_USER: %[1]s, MARIADB_DATABASE: %[1]s, MARIADB_PASSWORD: of-%[1]s, MARIADB_ROOT_PASSWORD: root-of-%[1]s",
		client: `mariadb -N --default-character-set=utf8mb4 -h $HOST -u $MARIADB_USER -p$MARIADB_PASSWORD $MARIADB_DATABASE -e`,
		series: "seq_1_to_100", recipe: "mariadb-dump", setPassword: "SET PASSWORD = PASSWORD('%s')",
	},
}

// compose returns a stack whose database, user and passwords are named after it. Its service app prints
// the result of one write after another.
func (r recoverable) compose(registry, stack, backup string) string {
	client := strings.ReplaceAll(r.client, "$", "$$")
	return fmt.Sprintf(`services:
  db:
    image: %[1]s/%[2]s:debian
    environment: {%[3]s, HOST: 127.0.0.1}
    volumes: ["data:%[4]s"]
    healthcheck: {test: [CMD-SHELL, '%[5]s "SELECT 1"'], interval: 5s, timeout: 30s, start_interval: 500ms, start_period: 3m}
    x-gitswarm: {backup: {%[6]s verify: false}}
  app:
    image: %[1]s/%[2]s:debian
    environment: {%[3]s, HOST: db}
    depends_on: {db: {condition: service_healthy}}
    stop_signal: SIGKILL
    entrypoint: [sh, -c, '%[5]s "CREATE TABLE IF NOT EXISTS visits (n int)";
      while sleep 0.5; do %[5]s "INSERT INTO visits VALUES (1)" && echo served || echo REFUSED; done']
volumes:
  data:
`, registry, r.image, fmt.Sprintf(r.env, stack), r.dir, client, backup)
}

func TestDeletedRowsAreRecoveredWhileProductionServes(t *testing.T) {
	guide, err := os.ReadFile(page("guides/volume-backups.md"))
	must(t, err)
	for kind, server := range recoverables {
		t.Run(kind, func(t *testing.T) {
			onHosts.take(t)
			c := ownCluster(t, 2)
			must(t, c.PushSoftware(t.Context(), server.image))
			must(t, c.startWith(1))
			h := c.Hosts[0]
			run := func(exit int, args ...string) string {
				t.Helper()
				return strings.TrimSpace(c.on(h, exit, args...))
			}
			deploy := func(stack, backup string) {
				t.Helper()
				must(t, c.repo.Write(map[string]string{stack + "/compose.yaml": server.compose(c.Registry, stack, backup)}))
				commit, err := c.repo.Push("deploy " + stack)
				must(t, err)
				run(0, "status", stack, "--wait", "--revision", commit, "--timeout", "5m")
			}
			client := func(statement string) []string { return []string{"--", "sh", "-c", server.client + ` "$0"`, statement} }
			sql := func(stack, statement string) string {
				t.Helper()
				return run(0, append([]string{"exec", stack + "/db"}, client(statement)...)...)
			}
			inScratchCopies := func(name string) []string {
				found, err := filepath.Glob(filepath.Join(filepath.Dir(h.Dir), "*/data/volumes/.staged/*", name))
				must(t, err)
				return found
			}
			served := func() int { return strings.Count(run(0, "logs", "shop/app"), "served") }
			replicas := func() string {
				return fmt.Sprint(regexp.MustCompile(`shop/\w+\.1\.\w+`).FindAllString(run(0, "ps", "shop"), -1))
			}
			const state = "SELECT concat(count(*), ' orders, ', count(CASE WHEN note = 'ünï' THEN 1 END), ' unchanged') FROM orders"

			deploy("shop", "type: "+kind+",")
			sql("shop", "CREATE TABLE orders (id int PRIMARY KEY, note text); INSERT INTO orders SELECT seq, 'ünï' FROM "+server.series)
			run(0, "volume", "backup", "shop/data")
			sql("shop", "DELETE FROM orders WHERE id BETWEEN 41 AND 50; UPDATE orders SET note = 'paid' WHERE id = 1; INSERT INTO orders VALUES (101, 'new')")
			tasks, before := replicas(), served()

			recipe := regexp.MustCompile("(?s)```sh\n(gitswarm volume open [^`]*" + server.recipe + "[^`]*)\n```").FindSubmatch(guide)
			if recipe == nil {
				t.Fatal("the guide has no recipe")
			}
			if output, exit := h.Shell(t.Context(), t.TempDir(), string(recipe[1]), nil); exit != 0 {
				t.Fatalf("the recipe exited with %d:\n%s", exit, output)
			}
			expect(t, "production", sql("shop", state), "101 orders, 99 unchanged")
			if left := inScratchCopies(""); len(left) > 0 {
				t.Errorf("the copy remains in %q", left)
			}

			// The default command is the client, and its changes stay in the copy.
			output, exit := h.RunWith(t.Context(), strings.NewReader("DELETE FROM orders WHERE id > 7; "+state+";"), "volume", "open", "shop/data")
			expect(t, fmt.Sprint("the client with exit code ", exit), output, "7 orders, 7 unchanged")
			address := strings.Fields(run(0, "exec", "shop/db", "--", "busybox", "hostname", "-i"))[0]
			expect(t, "a connection from the copy", run(42, "volume", "open", "shop/data", "--", "sh", "-c",
				"HOST="+address+"; "+server.client+" 'SELECT 1' || exit 42"), address)

			expect(t, "the terminal", run(0, "volume", "open", "-t", "shop/data", "--", "tty"), "/dev/pts/")

			// whileOpen runs a function while a shell is open in a copy, and then kills the shell's client.
			whileOpen := func(volume string, meanwhile func()) {
				ctx, disconnect := context.WithCancel(t.Context())
				defer disconnect()
				input, typing, err := os.Pipe()
				must(t, err)
				defer input.Close()
				defer typing.Close()
				var client sync.WaitGroup
				client.Go(func() { h.RunWith(ctx, input, "volume", "open", "-i", volume, "--", "sh") })
				touch := func(name string) {
					fmt.Fprintf(typing, "touch %s/%s\n", server.dir, name)
					must(t, lab.Poll(t.Context(), 3*time.Minute, "the shell creates "+name, func() bool { return len(inScratchCopies("_data/"+name)) > 0 }))
				}
				touch("before")
				meanwhile()
				touch("after")
				disconnect()
				client.Wait()
				c.until("the copy is removed", func() bool { return len(inScratchCopies("")) == 0 })
			}
			whileOpen("shop/data", func() {
				run(0, "volume", "backup", "shop/data")
				expect(t, "production", sql("shop", state), "101 orders, 99 unchanged")
			})

			if log := run(0, "logs", "shop/app"); strings.Contains(log, "REFUSED") || served() <= before {
				t.Errorf("production did not serve every request:\n%s", log)
			}
			if now := replicas(); now != tasks {
				t.Errorf("production runs %q, but ran %q", now, tasks)
			}

			// A restore sets data aside, which can be opened without changing it.
			sql("shop", "DELETE FROM orders WHERE id > 20")
			run(0, "volume", "restore", "shop/data")
			aside := regexp.MustCompile(`"id": "([^"]+)",\s*"kind": "aside"`).FindStringSubmatch(run(0, "volume", "inspect", "shop/data", "-o", "json"))
			if aside == nil {
				t.Fatal("nothing was set aside")
			}
			for range 2 {
				open := append([]string{"volume", "open", "shop/data", aside[1]}, client(state)...)
				open[len(open)-2] += " && " + server.client + " 'DELETE FROM orders'"
				expect(t, "the data that was set aside", run(0, open...), "20 orders, 19 unchanged")
			}

			// Database files are adopted if they have another stack's names and passwords, or an earlier password.
			deploy("other", "")
			sql("other", "CREATE TABLE orders (id int, note text); INSERT INTO orders VALUES (1, 'ünï')")
			run(0, "volume", "backup", "other/data")
			run(0, "volume", "restore", "shop/data", "--from", "other/data")
			expect(t, "the other stack's rows", run(0, append([]string{"exec", "shop/app"}, client("ALTER TABLE orders ADD price int; "+state)...)...), "1 orders, 1 unchanged")

			sql("other", fmt.Sprintf(server.setPassword, "rotated"))
			server.env = strings.Replace(server.env, "PASSWORD: of-%[1]s", "PASSWORD: rotated", 1)
			whileOpen("other/data", func() { deploy("other", "") })
			run(0, "volume", "restore", "other/data")
			expect(t, "the rows from before", run(0, append([]string{"exec", "other/app"}, client(state)...)...), "1 orders, 1 unchanged")
		})
	}
}
