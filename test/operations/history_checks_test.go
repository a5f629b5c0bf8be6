package operations

import (
	"maps"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// forgetFailedVariables takes a change out of the model if its rollout has failed and was rolled back. The checks
// that follow then expect the next change to succeed.
func (w *world) forgetFailedVariables(c *command, before map[string]string) {
	stack := c.stack()
	usesMode := slices.ContainsFunc(w.before.of(stack), func(k container) bool { return k.env["MODE"] != "" })
	rolledBack := c.exit == exitFailed && !w.isUnchanged(stack) && w.stack(stack).Rollout != nil && w.stack(stack).Rollout.Phase == "rolled-back"
	if assignments(c)["MODE"] != "crash" || !usesMode || !rolledBack {
		return
	}
	if w.variables[stack]["MODE"] = before["MODE"]; !w.isResponsive(stack) {
		w.variables[stack]["MODE"] = "crash"
	}
}

// checkOnlyNamed verifies that a command has changed no variable in a container unless it names that variable.
// A rollback may change all but the password, for which it needs an approval.
func (w *world) checkOnlyNamed(c *command) {
	if w.local || !c.is("var set", "var rm", "restart", "scale", "rollback") {
		return
	}
	unnamed := map[string]bool{"MODE": !c.is("rollback"), "PASSWORD": true}
	maps.DeleteFunc(unnamed, func(name string, checked bool) bool { return !checked || c.has(name) || assignments(c)[name] != "" })
	for _, was := range w.before.of(c.stack()) {
		for _, now := range w.of(was.service()) {
			for _, name := range sortedKeys(unnamed) {
				old, value := was.env[name], now.env[name]
				wasUnset := c.is("rollback") && value == "none" // no earlier password returns
				if old == "" || value == "" || wasUnset || !w.applies("only named", w.skipUnlessResponsive(c.stack()), w.skipInOverlap()) {
					continue
				}
				if old != value {
					w.fail("only named", "%s had %s=%s, and now has %s", was.service(), name, old, value)
				}
			}
		}
	}
}

// checkRollbackTarget verifies that a rollback without a target does not return to what the previous one has left.
func (w *world) checkRollbackTarget(c, previous *command) {
	repeated := c.is("rollback") && previous.is("rollback") && previous.exit == 0 && previous.step == c.step-1 &&
		previous.stack() == c.stack() && strings.HasPrefix(c.operand(1), "-")
	if repeated && w.applies("second rollback", w.before.skipUnlessAtRest(c.stack()), w.skipInOverlap()) &&
		w.before.stack(c.stack()).Running != w.stack(c.stack()).Running {
		w.fail("second rollback", "%s went from %s to %s", c.stack(), w.before.stack(c.stack()).Running, w.stack(c.stack()).Running)
	}
}

// A migrationHold is a database whose data went back to before a change, and the commit that git had then.
type migrationHold struct{ service, commit string }

// noteMigrationHold begins or ends the time in which the steps of a database must not run.
func (w *world) noteMigrationHold(c *command) {
	switch {
	case c.is("volume restore") && c.has("--before") && c.exit == 0:
		isRestore := func(row historyRow) bool { return row.Kind == "restore" }
		if rows := w.readHistory()[c.stack()]; w.applies("history") && !slices.ContainsFunc(rows, isRestore) {
			w.fail("history", "the restore of %s is not in the history", c.target())
		}
		for _, k := range w.running {
			if k.env["ROLE"] == "db" && k.volume == w.data.onDisk(c.target()) && w.stack(k.stack()).Sync == "synced" {
				w.hold = migrationHold{k.service(), w.repo.head()}
			}
		}
	case c.is("retry", "stack apply", "volume undo", "volume restore", "source add", "source set"):
		w.hold = migrationHold{}
	}
}

// checkMigrationHold verifies that no step runs on such data until the user pushes a commit or asks for it.
func (w *world) checkMigrationHold(s event) {
	if w.hold.service != s.service() || w.hold.commit != w.repo.head() || !w.applies("migration hold") {
		return
	}
	if strings.Contains(s.id, swarm.PreStartInfix) {
		w.fail("migration hold", "%s ran on data that was restored to before a change", s.id)
	}
}

// previousRelease returns the ID of the newest change that has deployed the parent of the newest commit, or "".
func (w *world) previousRelease(stack string) string {
	parent := w.parents[w.repo.head()]
	for _, row := range w.readHistory()[stack] {
		if parent != "" && strings.Contains(row.Revision, parent) && row.outcome() == "succeeded" {
			return row.Change
		}
	}
	return ""
}

// volumeOf returns the named volume of a service in git, or "".
func (w *world) volumeOf(name string) string {
	if s := w.git.services()[name]; s != nil && s.ownsVolume() {
		return stackOf(name) + "/" + s["volume"]
	}
	return ""
}
