package operations

import (
	"slices"
	"strings"
)

// generatedName is the variable that each stack declares after the change `generate on`.
const generatedName = "DB_KEY"

func (c container) generated() string { return c.env[generatedName] }

// checkGenerated verifies that a generated value stays while its stack or data does, and that neither a
// preview nor production has the value of another.
func (w *world) checkGenerated(view previewView) {
	for value, owner := range w.previews.values {
		if owner != "" && view.named(owner).Name == "" {
			w.previews.values[value] = removedPreview
		}
	}
	for _, c := range slices.Concat(w.running, view.running) {
		if c.generated() == "" {
			continue
		}
		if owner, known := w.previews.values[c.generated()]; w.applies("generated") && known && owner != c.preview() {
			w.fail("generated", "%s has the value that was generated for %q", c.service(), owner)
		}
		w.previews.values[c.generated()] = c.preview()
		if c.preview() == "" {
			w.checkGeneratedInProduction(c)
		} else {
			w.checkGeneratedInPreview(c)
		}
	}
}

func (w *world) checkGeneratedInProduction(c container) {
	for _, old := range w.before.of(c.stack()) {
		if old.generated() != "" && w.applies("generated", w.skipInOverlap(), w.skipIfRegenerated()) &&
			old.generated() != c.generated() {
			w.fail("generated", "%s has another value than %s had", c.service(), old.service())
		}
	}
	for _, row := range c.rows() {
		author := w.data.authors[row]
		borrowed := stackOf(w.data.nameOf(c.volume)) != c.stack() || !w.git.services()[c.service()].ownsVolume()
		moved := author.stack() != c.stack() && w.git.stacks[c.stack()].was != author.stack()
		foreign := skipIf(borrowed || moved, "the data is from another stack")
		if author.generated() != "" && w.applies("generated", w.skipIfRegenerated(), foreign) &&
			author.generated() != c.generated() {
			w.fail("generated", "%s has a new value for the row %s, which %s wrote", c.service(), row, author.service())
		}
	}
}

func (w *world) skipIfRegenerated() exemption {
	return skipIf(w.previews.regenerated, "the user has asked for a new value")
}

func (w *world) checkGeneratedInPreview(c container) {
	want, stack := w.expectedPreview(c.preview()), strings.TrimPrefix(c.stack(), c.preview()+"-")
	if !w.applies("generated", skipIf(want.unsure || !slices.Contains(want.stacks, stack), noSource)) {
		return
	}
	if was := want.generated[stack]; was != "" && was != c.generated() {
		w.fail("generated", "the value of %s has changed", c.stack())
	}
	want.generated[stack] = c.generated()
}

// checkValueRead verifies that `var get` prints what the containers have.
func (w *world) checkValueRead(c *command) {
	for _, k := range w.cluster.containers() {
		if k.stack() == c.stack() && k.generated() != "" && w.applies("generated", w.skipInOverlap(), w.skipIfRegenerated()) &&
			strings.TrimSpace(c.stdout) != k.generated() {
			w.fail("generated", "var get does not print the value that %s has: %s", k.service(), c.text())
		}
	}
}
