//go:build browser

package browser

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// idleFile takes the registry, further keys of the service, and the names of volumes.
const idleFile = `services:
  app:
    image: %s/base:1
    command: [sleep, 1d]
    init: true
    deploy: {update_config: {monitor: 0s}}
    %s
volumes: {%s}
`

// rowsKeys describe a database of one file, whose backup lasts for as long as /tmp/hold exists.
const rowsKeys = `volumes: ["data:/data"]
    x-gitswarm:
      backup: {command: [sh, -c, "while test -e /tmp/hold; do sleep 0.2; done; cat /data/rows"], restore: [sh, -c, "cat >/data/rows"]}
      standby: {interval: 1h}`

const destructiveMigration = `
    pre_start: [{command: [sh, -c, "echo migrated >/data/rows"]}]`

// site is a real cluster of a manager and a worker. All of its stacks start on the worker.
type site struct{ ledger }

// TestActionsDoWhatTheirDialogsShow checks each outcome in the containers. The steps share a cluster and a browser.
func TestActionsDoWhatTheirDialogsShow(t *testing.T) {
	s := startSite(t)
	v := s.visit(t, s.Hosts[0], "ana")
	v.failOnConsole.Store(false) // refusals are logged
	for _, step := range []struct {
		name string
		run  func(*visitor)
	}{
		{"an approval names every stack, and refuses a plan that has changed", s.testApproval},
		{"a rollback is approved in its dialog", s.testRollbackApproval},
		{"Enter saves a value", s.testEnter},
		{"a rollback refuses after a new release", s.testOutdatedRollback},
		{"a rollback names the values that return", s.testRollbackOfValues},
		{"a restore names the backup that it cancels", s.testRestoreDuringBackup},
		{"Bring back names the loss by the time of the data", s.testBringBack},
		{"Restore and Bring back name the migration that runs again", s.testRestoreBeforeMigration},
	} {
		if !t.Run(step.name, func(t *testing.T) { v.T = t; step.run(v) }) {
			return
		}
	}
}

func (s site) testApproval(v *visitor) {
	s.commit(v.T, "leave the volumes", map[string]string{"blog": s.stack("", ""), "wiki": s.withVolume("latter")})
	v.show("stacks/blog/changes", "gitswarm approve p-")
	v.click("Approve")
	v.waitFor("dialog", "blog/former")
	v.waitFor("dialog", "wiki/former")
	shown := v.dialogText()
	plan := regexp.MustCompile(`p-[0-9a-f]+`).FindString(shown)
	for line := range strings.Lines(s.run(v.T, "approve", plan, "--dry-run")) {
		if text := strings.ReplaceAll(strings.Trim(line, " -\n"), "`", ""); !strings.Contains(shown, text) {
			v.Errorf("the CLI prints %q, but the dialog shows:\n%s", text, shown)
		}
	}
	if status, _ := s.Hosts[0].Run(v.Context(), "status", "blog"); !strings.Contains(status, "has risks for wiki") {
		v.Errorf("the status of blog does not name the other stack:\n%s", status)
	}

	commit := s.commit(v.T, "remove docs", map[string]string{"blog": s.stack("environment: {A: b}", ""), "docs": ""})
	v.wait(stepTimeout, fmt.Sprintf(`/gitswarm approve (?!%s)p-/.test(document.querySelector("main").innerText)`, plan))
	if now := v.dialogText(); now != shown {
		v.Errorf("the dialog has changed to:\n%s", now)
	}
	v.confirmOperation()
	v.waitFor("dialog [role=alert]", "nothing was changed: the plan was superseded")
	v.expectNone("the refused dialog", "dialog button.main:enabled")
	s.awaitShell(v.T, "docs", "cat /data/rows", "docs")
	s.awaitShell(v.T, "blog", "cat /data/rows", "blog")

	v.click("Close")
	v.waitClosed()
	v.click("Approve")
	v.waitFor("dialog", "docs is removed")
	v.confirmOperation()
	v.waitClosed()
	s.run(v.T, "status", "--wait", "--revision", commit, "--timeout", "5m")
}

func (s site) testRollbackApproval(v *visitor) {
	s.write(v.T, "wiki", "newer")
	v.showHistory("wiki")
	v.click("Roll back to this")
	v.confirmOperation()
	v.waitFor("dialog h2", "Roll back needs approval")
	v.waitFor("dialog li", "wiki/latter")
	s.awaitShell(v.T, "wiki", "cat /data/rows", "newer")
	v.confirmOperation()
	v.waitClosed()
	s.awaitShell(v.T, "wiki", "cat /data/rows", "wiki")
}

func (s site) testEnter(v *visitor) {
	const field = `[aria-label="Value of PASSWORD"]`
	v.show("stacks/mail/variables", "PASSWORD")
	v.click("Change PASSWORD")
	v.typeIntoFocus(field, "new")
	v.do(chromedp.KeyEvent(kb.Enter, chromedp.KeyModifiers(kb.ModifierShift)))
	v.typeIntoFocus(field, "secret")
	v.do(chromedp.KeyEvent(kb.Enter))
	s.awaitShell(v.T, "mail", `echo "[$PASSWORD]"`, "[new\nsecret]")
	s.run(v.T, "status", "mail", "--wait")
}

func (s site) testOutdatedRollback(v *visitor) {
	v.showHistory("mail")
	v.click("Roll back to this")
	v.waitFor("dialog", "mail will be rolled back")
	s.awaitCommit(v.T, "release 2", "mail", s.mail(2))
	v.confirmOperation()
	v.waitFor("dialog [role=alert]", "mail has had a new commit or rollout")
	s.awaitShell(v.T, "mail", "echo $RELEASE", "2")
}

func (s site) testRollbackOfValues(v *visitor) {
	rollBackTo := func(change string) {
		v.showHistory("mail")
		v.wait(stepTimeout, fmt.Sprintf(`(() => {
			const button = [...document.querySelectorAll(".history li")].findLast((li) => li.innerText.includes(%q))?.querySelector(".act button");
			button?.click();
			return Boolean(button);
		})()`, change))
	}
	s.run(v.T, "var", "set", "mail", "PASSWORD=third-secret", "COLOR=blue", "--wait")
	rollBackTo("release 2") // of the same commit, so its password would return
	v.waitFor("dialog .warning", "the earlier values of COLOR, PASSWORD")
	v.confirmOperation()
	v.waitFor("dialog li", "variable PASSWORD would get back a value")
	v.click("Cancel")

	rollBackTo("first release")
	v.waitFor("dialog .warning", "the earlier values of COLOR;")
	v.confirmOperation()
	s.awaitShell(v.T, "mail", `echo $RELEASE $COLOR $PASSWORD`, "1 red third-secret")
}

func (s site) testRestoreDuringBackup(v *visitor) {
	s.run(v.T, "volume", "backup", "ledger/data")
	s.write(v.T, "ledger", "later")
	v.show("volumes/ledger/data", "Back up now")
	v.restoreOldestBackup()
	v.waitFor("dialog .loss", "are set aside")

	s.run(v.T, "exec", "ledger/app", "--", "touch", "/tmp/hold")
	var backup sync.WaitGroup
	defer backup.Wait()
	ctx, cancel := context.WithCancel(v.Context())
	defer cancel()
	backup.Go(func() { s.Hosts[0].Run(ctx, "volume", "backup", "ledger/data") })
	v.waitFor("[aria-labelledby=backups]", "Cancel backup")
	v.acceptLoss("are set aside")
	v.waitFor("dialog [role=alert]", "is running, and the restore cancels it")
	v.click("Close")
	v.waitClosed()

	v.restoreOldestBackup()
	v.waitFor("dialog", "is running, and the restore cancels it")
	v.acceptLoss("are set aside")
	s.awaitRestore(v, "ledger")
}

func (s site) testBringBack(v *visitor) {
	manager, worker := s.Hosts[0], s.Hosts[1]
	s.run(v.T, "volume", "sync", "ledger/data")
	s.write(v.T, "ledger", "before the crash")
	s.run(v.T, "cluster", "set", "--heartbeat", "2s")
	if err := worker.Crash(); err != nil {
		v.Fatal(err)
	}
	v.awaitText("Compare the ages")
	v.click("Fail over: ledger/data")
	v.acceptLoss("Everything written after")
	s.awaitShell(v.T, "ledger", "cat /data/rows", "ledger")
	s.write(v.T, "ledger", "after the failover")
	s.run(v.T, "cluster", "set", "--heartbeat", "10s")
	failedOver := v.evaluate(`new Date().toISOString()`)
	if err := worker.Boot(); err != nil {
		v.Fatal(err)
	}
	if err := worker.StartDaemon(v.Context()); err != nil {
		v.Fatal(err)
	}

	const row = `[...document.querySelectorAll("[aria-labelledby=aside] tr")].find((tr) => /ledger.*given up/s.test(tr.innerText))`
	v.show("volumes", "Set aside for a day")
	v.wait(operationTimeout, fmt.Sprintf(`Date.parse(%s?.querySelector("time").dateTime) < Date.parse(%q)`, row, failedOver))
	v.evaluate(row + `.querySelector("button").click() ?? ""`)
	v.waitFor("dialog", "the current data of ledger/data on "+manager.Name)
	v.acceptLoss("the writes to ledger/data from")
	s.awaitRestore(v, "before the crash")
}

func (s site) testRestoreBeforeMigration(v *visitor) {
	const warning = "the migrations of ledger/app run on the restored data"
	s.awaitCommit(v.T, "migrate", "ledger", s.stack(rowsKeys+destructiveMigration, "data"))
	v.show("volumes/ledger/data", "by root")
	v.restoreOldestBackup()
	v.waitFor("dialog .warning", warning)
	v.show("volumes", "Set aside for a day")
	v.click("Bring back: ledger/data")
	v.waitFor("dialog .warning", warning)
}

func startSite(t *testing.T) site {
	s := site{ledger{Cluster: startCluster(t, 1, 1)}}
	repo, url, err := s.NewRepo("stacks")
	if err == nil {
		err = s.PushBase(t.Context(), "base:1")
	}
	if err != nil {
		t.Fatal(err)
	}
	s.repo = repo
	s.run(t, "node", "pause", s.Hosts[0].Name)
	s.run(t, "var", "set", "mail", "PASSWORD=old-secret", "COLOR=red")
	commit := s.commit(t, "first release", map[string]string{
		"blog": s.withVolume("former"), "docs": s.withVolume("former"), "wiki": s.withVolume("former"), "ledger": s.stack(rowsKeys, "data"),
		"mail": s.mail(1),
	})
	s.run(t, "source", "add", "--repo", url, "--branch", "main", "--poll", "1s", "--yes")
	s.run(t, "status", "--wait", "--revision", commit, "--timeout", "5m")
	s.run(t, "node", "activate", s.Hosts[0].Name)
	for _, stack := range []string{"blog", "docs", "wiki", "ledger"} {
		s.write(t, stack, stack)
	}
	return s
}

func (s site) stack(keys, volumes string) string {
	return fmt.Sprintf(idleFile, s.Registry, keys, volumes)
}

func (s site) mail(release int) string {
	return s.stack(fmt.Sprintf(`environment: {PASSWORD: "${PASSWORD}", COLOR: "${COLOR}", RELEASE: %d}`, release), "")
}

func (s site) withVolume(name string) string { return s.stack(`volumes: ["`+name+`:/data"]`, name) }

// commit pushes the Compose files of stacks. An empty one removes its stack.
func (s site) commit(t *testing.T, subject string, stacks map[string]string) (commit string) {
	t.Helper()
	files := make(map[string]string)
	for name, content := range stacks {
		files[name+"/compose.yaml"] = content
	}
	err := s.repo.Write(files)
	if err == nil {
		commit, err = s.repo.Push(subject)
	}
	if err != nil {
		t.Fatal(err)
	}
	return commit
}

func (s site) awaitCommit(t *testing.T, subject, stack, content string) {
	t.Helper()
	s.run(t, "status", stack, "--wait", "--revision", s.commit(t, subject, map[string]string{stack: content}), "--timeout", "5m")
}

func (s site) write(t *testing.T, stack, rows string) {
	t.Helper()
	s.run(t, "exec", stack+"/app", "--", "sh", "-c", "echo "+rows+" >/data/rows")
}

// awaitShell waits until a script in a stack's container prints want.
func (s site) awaitShell(t *testing.T, stack, script, want string) {
	t.Helper()
	var got string
	if err := lab.Poll(t.Context(), operationTimeout, script+" prints "+want, func() bool {
		got, _ = s.Hosts[0].Run(t.Context(), "exec", stack+"/app", "--", "sh", "-c", script)
		return strings.TrimSpace(got) == want
	}); err != nil {
		t.Fatalf("%v; got %s", err, got)
	}
}

// awaitRestore waits until the restore that a dialog has begun is over, and has brought back the rows.
func (s site) awaitRestore(v *visitor, rows string) {
	v.Helper()
	v.waitClosed()
	const allDone = `fetch("v1/volumes/restores").then((response) => response.json()).then((all) => all.every(({ phase }) => phase === "done"))`
	if err := lab.Poll(v.ctx, operationTimeout, "the restore is done", func() bool {
		done, _ := chromedp.Run(v.ctx, chromedp.Evaluate[bool](allDone, chromedp.EvalAwaitPromise))
		return done
	}); err != nil {
		v.Fatalf("%v:\n%s", err, s.run(v.T, "events"))
	}
	s.awaitShell(v.T, "ledger", "cat /data/rows", rows)
}

// showHistory reloads the page, because a rollback is refused if the live updates are behind.
func (v *visitor) showHistory(stack string) {
	v.Helper()
	v.do(chromedp.Navigate(v.url+"/#/stacks/"+stack+"/history"), chromedp.Reload())
	v.waitText("Roll back to this")
}

// restoreOldestBackup opens the dialog for the backup that the test has taken first.
func (v *visitor) restoreOldestBackup() {
	v.Helper()
	v.wait(stepTimeout, `(() => {
		const row = [...document.querySelectorAll("[aria-labelledby=backups] tr:has(.danger)")].findLast((tr) => !tr.innerText.includes("scheduled"));
		row?.querySelector(".danger").click();
		return Boolean(row);
	})()`)
}

func (v *visitor) evaluate(expression string) string {
	v.Helper()
	result, err := chromedp.Run(v.ctx, chromedp.Evaluate[string](expression))
	if err != nil {
		v.Fatal(err)
	}
	return result
}

// dialogText returns "" if no dialog is open.
func (v *visitor) dialogText() string {
	v.Helper()
	return v.evaluate(`document.querySelector("dialog")?.innerText ?? ""`)
}

func (v *visitor) waitClosed() {
	v.Helper()
	v.wait(stepTimeout, `!document.querySelector("dialog")`)
}
