//go:build browser

package browser

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

const ledgerFile = `x-client: &client
  image: %[1]s/postgres:debian
  environment: {PGHOST: db, PGUSER: books, PGPASSWORD: test, PGCONNECT_TIMEOUT: 2, API_KEY: "${API_KEY:-none}"}
  init: true
volumes: {data: {}}
services:
  db:
    image: %[1]s/postgres:debian
    environment: {POSTGRES_USER: books, POSTGRES_PASSWORD: test}
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, books], interval: 5s, start_interval: 1s, start_period: 2m}
    deploy: {update_config: {monitor: 0s}}
    x-gitswarm: {backup: {type: postgres}, standby: {interval: 1h}}
  app:
    <<: *client
    entrypoint: [sleep, 1d]
    deploy: {update_config: {monitor: 0s}}
`

// reportJob fails until its table exists.
const reportJob = `  report:
    <<: *client
    entrypoint: [psql, -c, "INSERT INTO reports VALUES ('sent')"]
    x-gitswarm: {schedule: "%d %d * * *"}
`

const operationTimeout = 3 * time.Minute

// ledger is a real cluster that runs PostgreSQL and a client.
type ledger struct {
	*lab.Cluster
	repo *lab.Repo
}

// TestOperationsOnRealCluster handles incidents in the web UI alone. The CLI only causes them, and
// checks the outcome with SQL queries from another container.
func TestOperationsOnRealCluster(t *testing.T) {
	l := startLedger(t)
	due := time.Now().UTC().Add(90 * time.Second) // fires once, so that only a manual run can succeed
	l.await(t, l.push(t, fmt.Sprintf(reportJob, due.Minute(), due.Hour())))
	t.Run("terminal through a follower", l.testTerminal)
	t.Run("terminal through gitswarm ui", l.testLocalTerminal)
	t.Run("variable", l.testVariable)
	t.Run("failed cron job", l.testFailedCronJob)
	t.Run("dead database node", l.testDeadDatabaseNode)
}

func (l ledger) testVariable(t *testing.T) {
	const value = "s3cret $HOME <b>"
	v := l.visit(t, l.Hosts[0], "ida")
	v.show("variables/ledger", "No variables.")
	const form = `[aria-label="Set a secret"] `
	v.do(chromedp.SetValue(chromedp.CSS(form+"input"), "smtp_password"), chromedp.SetValue(chromedp.CSS(form+"textarea"), value))
	v.click("Set secret")
	v.awaitText("smtp_password\t")
	v.addVariable("API_KEY", value)
	v.addVariable("REGION", "eu")
	v.click("Apply 2 changes")
	v.awaitText("API_KEY\t")
	l.awaitOutput(t, value, "sh", "-c", `echo "$API_KEY"`)
	v.checkAccessibility("variables")
	if history := l.run(t, "stack", "history", "ledger"); strings.Count(history, "REGION") != 1 || !strings.Contains(history, "API_KEY, REGION") {
		t.Errorf("want one change with both variables:\n%s", history)
	}
	v.click("Remove API_KEY")
	v.click("Apply 1 change")
	l.awaitOutput(t, "none", "sh", "-c", `echo "$API_KEY"`)
	l.run(t, "status", "ledger", "--wait")
	if events := l.run(t, "events"); strings.Contains(events, "s3cret") || !strings.Contains(events, "change-variables set=API_KEY,REGION by ida") {
		t.Errorf("events must name the user, but not the value:\n%s", events)
	}
}

func (l ledger) testFailedCronJob(t *testing.T) {
	v := l.visit(t, l.Hosts[0], "ana")
	v.awaitText("cron job report failed")
	v.click("View job")
	v.waitText(`relation "reports" does not exist`)
	v.screenshot("page-cron")

	v.click("Terminal")
	v.connect()
	v.enter(`psql -c 'create table reports (state text)'`, "CREATE TABLE")

	v.click("Cron jobs")
	v.click("Run now: ledger/report")
	v.confirmOperation()
	v.awaitText("INSERT 0 1")
	l.awaitRows(t, "SELECT state FROM reports", "sent")
	v.wait(operationTimeout, `document.querySelector(".facts").innerText.includes("complete")`)
	if status, _ := l.Hosts[0].Run(t.Context(), "status"); strings.Contains(status, "cron job report failed") {
		t.Errorf("the failure is still reported:\n%s", status)
	}
	v.click("Events")
	v.waitText("start-run service=ledger/report by ana")
}

func (l ledger) testDeadDatabaseNode(t *testing.T) {
	const orders = "SELECT string_agg(id::text, ',' ORDER BY id) FROM orders"
	write := func(sql string) { l.run(t, "exec", "ledger/app", "--", "psql", "-c", sql) }
	tasks := l.run(t, "ps", "ledger/db", "-o", "json")
	at := slices.IndexFunc(l.Hosts, func(h *lab.Host) bool { return strings.Contains(tasks, strconv.Quote(h.Name)) })
	v := l.visit(t, l.Hosts[(at+1)%len(l.Hosts)], "ben")
	v.click("Volumes")
	v.click("ledger/data")

	write("CREATE TABLE orders AS SELECT 1 AS id")
	v.click("Back up now: ledger/data")
	v.confirmOperation()
	v.wait(operationTimeout, `/by ben\s+ok/.test(document.body.innerText)`)
	write("INSERT INTO orders VALUES (2)")
	v.click("Sync standby: ledger/data")
	v.awaitText("synced volume ledger/data")
	write("INSERT INTO orders VALUES (3)")

	v.failOnConsole.Store(false) // requests fail during an election
	if err := l.Hosts[at].Crash(); err != nil {
		t.Fatal(err)
	}
	v.do(chromedp.Navigate(v.url + "/#/"))
	v.awaitText("Recover volume")
	v.click("Recover volume")
	v.waitText("Compare the ages: writes that are newer than the copy you choose are lost.")
	v.screenshot("page-recovery")
	v.click("Fail over: ledger/data")
	v.acceptLoss("Everything written after")
	l.awaitRows(t, orders, "1,2")
	v.awaitText("at the request of ben")

	v.do(chromedp.Click(chromedp.CSS(`[aria-labelledby=backups] tr:first-child button.danger`)))
	v.acceptLoss("are set aside")
	l.awaitRows(t, orders, "1")
	v.click("Events")
	v.wait(operationTimeout, `document.body.innerText.match(/(back-up|sync|fail-over|restore)-volume volume=ledger.* by ben/g)?.length === 4`)
}

// awaitText is like waitText, but allows for the time that real containers take.
func (v *visitor) awaitText(text string) {
	v.Helper()
	v.wait(operationTimeout, "document.body.innerText.includes("+strconv.Quote(text)+")")
}

func (v *visitor) confirmOperation() {
	v.Helper()
	v.do(chromedp.Click(chromedp.CSS("dialog[open] button.main:enabled")))
}

// acceptLoss confirms a dialog that must name a data loss and must not work until that is accepted.
func (v *visitor) acceptLoss(loss string) {
	v.Helper()
	v.waitFor("dialog .loss", loss)
	v.do(chromedp.WaitVisible("dialog[open] button.danger:disabled"))
	v.checkAccessibility("data loss dialog")
	v.do(chromedp.Click(chromedp.CSS("dialog[open] input")))
	v.confirmOperation()
}

func startLedger(t *testing.T) ledger {
	l := ledger{Cluster: startCluster(t, 3, 0)}
	if err := l.PushSoftware(t.Context(), "postgres"); err != nil {
		t.Fatal(err)
	}
	repo, url, err := l.NewRepo("stacks")
	if err != nil {
		t.Fatal(err)
	}
	l.repo = repo
	commit := l.push(t, "")
	l.run(t, "source", "add", "--repo", url, "--branch", "main", "--poll", "2s", "--yes")
	l.await(t, commit)
	return l
}

// push commits the stack with additional services.
func (l ledger) push(t *testing.T, services string) (commit string) {
	err := l.repo.Write(map[string]string{"ledger/compose.yaml": fmt.Sprintf(ledgerFile, l.Registry) + services})
	if err == nil {
		commit, err = l.repo.Push("ledger: update")
	}
	if err != nil {
		t.Fatal(err)
	}
	return commit
}

func (l ledger) await(t *testing.T, commit string) {
	l.run(t, "status", "ledger", "--wait", "--revision", commit, "--timeout", "5m")
}

func (l ledger) survivor() *lab.Host { return l.Hosts[slices.IndexFunc(l.Hosts, (*lab.Host).On)] }

func (l ledger) follower(t *testing.T) *lab.Host {
	return l.Hosts[(slices.Index(l.Hosts, l.Leader(t.Context()))+1)%len(l.Hosts)]
}

func (l ledger) run(t *testing.T, args ...string) string {
	t.Helper()
	output, err := lab.Typed(t.Context())(l.survivor(), args...)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(output)
}

func (l ledger) awaitRows(t *testing.T, query, want string) {
	t.Helper()
	l.awaitOutput(t, want, "psql", "-Atc", query)
}

// awaitOutput waits until a command in the client's container prints want.
func (l ledger) awaitOutput(t *testing.T, want string, command ...string) {
	t.Helper()
	var got string
	if err := lab.Poll(t.Context(), operationTimeout, "the output is "+want, func() bool {
		got, _ = l.survivor().Run(t.Context(), append([]string{"exec", "ledger/app", "--"}, command...)...)
		return strings.TrimSpace(got) == want
	}); err != nil {
		t.Fatalf("%v; %q printed %s", err, command, got)
	}
}

// visit logs in to a manager's web UI as a new operator.
func (l ledger) visit(t *testing.T, manager *lab.Host, user string) *visitor {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	b := &balancer{Listener: listener, cluster: l.Cluster}
	b.current.Store(int64(slices.Index(l.Hosts, manager)))
	go b.serve()
	token := l.run(t, "token", "user", user, "--role", "operator", "-q")
	v := &visitor{T: t}
	v.failOnConsole.Store(true)
	v.open("https://" + listener.Addr().String())
	v.do(chromedp.WaitVisible("#token"), chromedp.SetValue("#token", token))
	v.click("Log in")
	v.waitText("ledger")
	return v
}
