package operations

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// previewValue begins the stored variables that are meant for previews.
const previewValue = "test-"

// removedPreview takes the place of a preview's name in the records of what it had.
const removedPreview = "a removed preview"

// previewKeys lets a container tell which preview it is in.
func previewKeys(s service, env object) {
	env["PREVIEW"] = "${GITSWARM_PREVIEW:-}"
	env["SERVICE"] = fmt.Sprint("${GITSWARM_PREVIEW:-}${GITSWARM_PREVIEW:+-}", env["SERVICE"])
	if s.has("stamped") {
		env["COMMIT"] = "${GITSWARM_PREVIEW_COMMIT:-}"
	}
}

// previewOverride renders a stack's override file for previews, or returns "".
func previewOverride(st stack) (text string) {
	for _, name := range sortedKeys(st.services) {
		if st.services[name].has("tuned") {
			text += "  " + name + ": {environment: {TUNED: \"on\"}}\n"
		}
	}
	if text == "" {
		return ""
	}
	return "services:\n" + text
}

// checkProduction verifies that a step that concerns only previews has left production as it was.
func (w *world) checkProduction() {
	for _, p := range w.status.Problems {
		if w.applies("production") && previewName.MatchString(p.Subject) {
			w.fail("production", "status reports a preview: %s %s: %s", p.Kind, p.Subject, p.Text)
		}
	}
	if !w.isPreviewStep() {
		return
	}
	mixed := skipIf(w.previews.productionHurried || w.overlap != nil, "production was changed meanwhile")
	settled := true
	for _, st := range w.before.status.Stacks {
		final := w.before.atRest(st.Name) && !w.before.isWorking() && len(w.before.status.Problems) == 0
		settled = settled && final
		if !w.applies("production", mixed, w.before.skipUnlessAtRest(st.Name), skipIf(w.before.isWorking(), "a rollout has not ended"),
			skipIf(w.previews.couldSeparate, "replicas may separate by themselves")) {
			continue
		}
		if before, now := w.before.only(st.Name), w.only(st.Name); before != now {
			w.fail("production", "%s was\n%sand is now\n%s", st.Name, before, now)
		}
	}
	if w.applies("production", mixed, skipIf(!settled, "production has a problem or is changing")) {
		r, before := w.quietly("status"), w.previews.productionExit
		newProblem := len(w.status.Problems) > 0 && w.unhealthy() != ""
		if r.exit != before || len(w.status.Stacks) != len(w.before.status.Stacks) || newProblem {
			w.fail("production", "status exited with %d, and now exits with %d: %s", before, r.exit, r.text())
		}
	}
}

// only summarizes the status and the containers of one stack.
func (o observation) only(stack string) string {
	st := o.stack(stack)
	one := observation{running: o.of(stack)}
	one.status.Stacks = append(one.status.Stacks, st)
	return one.summary() + fmt.Sprintf("    runs %s at %v\n", st.Running, st.URLs)
}

// checkIsolation verifies that production and each preview have their own networks, rows and variables.
func (w *world) checkIsolation(view previewView) {
	users := map[string]container{}
	for _, c := range slices.Concat(w.running, view.running) {
		w.applies("preview isolation")
		for _, network := range c.networks {
			if other, used := users[network]; used && other.preview() != c.preview() {
				w.fail("preview isolation", "%s and %s are both on the network %s", c.service(), other.service(), network)
			}
			users[network] = c
		}
		w.checkSeparate(c)
	}
	for _, c := range view.running {
		owners := observation{running: view.running}.of(c.preview() + "-" + c.env["NETWORK_OF"])
		failed := skipIf(!view.named(c.preview()).isUp(), "the preview has failed")
		if len(owners) == 0 || len(c.networks) == 0 || !w.applies("preview network", failed) {
			continue
		}
		if !slices.ContainsFunc(owners[0].networks, func(network string) bool { return slices.Contains(c.networks, network) }) {
			w.fail("preview network", "%s is on %v, and %s on %v", c.service(), c.networks, owners[0].service(), owners[0].networks)
		}
	}
}

// checkSeparate verifies that a container has nothing that is meant for production or for another preview.
func (w *world) checkSeparate(c container) {
	if c.preview() != "" {
		w.checkReleased(c.service(), c.preview(), c.rows())
	}
	for _, row := range c.rows() {
		if author := w.previews.rows[row]; author != "" && author != c.preview() { // see checkReleased for the others
			w.fail("preview isolation", "%s sees the row %s, which it has not written", c.service(), row)
		}
	}
	inPreview := c.preview() != ""
	switch password := c.env["PASSWORD"]; {
	case inPreview && (strings.HasPrefix(password, secretPrefix) || c.secret != "" || c.env["TOKEN"] != ""):
		w.fail("preview isolation", "%s has a variable or secret of production", c.service())
	case !inPreview && (strings.HasPrefix(password, previewValue) || c.env["TUNED"] != "" || c.env["COMMIT"] != ""):
		w.fail("preview isolation", "%s has a variable that is meant for previews: %v", c.service(), c.env)
	}
}

// checkPreviewData verifies that the databases of previews keep their rows, and lets each write another.
func (w *world) checkPreviewData(view previewView) {
	for row, author := range w.previews.rows {
		if view.named(author).Name == "" {
			w.previews.rows[row] = removedPreview
		}
	}
	for _, c := range view.running {
		want := w.expectedPreview(c.preview())
		s := w.servicesOf(*want)[strings.TrimPrefix(c.service(), c.preview()+"-")]
		undeployed := skipIf(!w.isOf(*want, c) || !view.named(c.preview()).isUp(), "the commit is not deployed")
		if c.dir == "" || !w.applies("preview data", skipIf(want.unsure, noSource), undeployed) {
			continue
		}
		volume := strings.TrimPrefix(c.stack(), c.preview()+"-") + "/" + s["volume"]
		rows, err := c.readRows()
		if err == nil && !containsAll(rows, want.rows[volume]) {
			w.fail("preview data", "%s wrote %v, and now sees %v in %s", c.service(), want.rows[volume], rows, c.volume)
		}
		row := fmt.Sprint("p", len(w.previews.rows))
		if os.WriteFile(filepath.Join(c.dir, row), nil, 0o644) == nil {
			w.previews.rows[row], want.rows[volume] = c.preview(), append(rows, row)
			w.previews.bases[row] = seedRows(rows)
		}
	}
}

// showsSecret reports whether a text has a password or a generated value.
func (p *previews) showsSecret(text string) bool {
	return slices.ContainsFunc(append(p.allPasswords(), sortedKeys(p.values)...), func(secret string) bool {
		return secret != "" && strings.Contains(text, secret)
	})
}

func (p *previews) allPasswords() []string {
	return slices.AppendSeq(slices.Clone(p.retired), maps.Values(p.passwords))
}

// checkReading verifies that a command that reads previews changes none.
func (w *world) checkReading(read func()) {
	state := func() string {
		var listed []map[string]any
		w.get("/v1/previews", &listed)
		for _, p := range listed {
			maps.DeleteFunc(p, func(key string, _ any) bool {
				return !slices.Contains(list("name, revision, change, until, stacks, idle"), key)
			})
		}
		return fmt.Sprint(listed)
	}
	before := state()
	read()
	if after := state(); w.applies("preview reading", w.skipInOverlap()) && after != before {
		w.fail("preview reading", "the previews were\n%s\nand are now\n%s", before, after)
	}
}
