package operations

import (
	"bytes"
	"cmp"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/swarm"
)

// expectation is what a command has promised a database: exactly the rows of one of some copies.
type expectation struct {
	check  string
	reason string // why those
	copies copyList
}

// dataCommands replace a database's files. Each returns the copies that the command may choose from, and
// the reason. The copies are those from before the command.
var dataCommands = map[string]func(*world, *command, string) (copyList, string){
	"volume restore": (*world).restoreYields, "volume undo": (*world).undoYields, "volume failover": (*world).failoverYields,
	"volume adopt": (*world).adoptYields, "volume abandon": (*world).abandonYields,
}

// unchanged stands for the rows that a database has.
func (w *world) unchanged(files string) copyList {
	h := w.data.histories[files]
	return copyList{{kind: inPlace, place: h.node, rows: h.rows()}}
}

// namedCopy returns the ID that the user gave restore or undo, or "".
func (c *command) namedCopy() string {
	if strings.HasPrefix(c.operand(1), "-") {
		return c.flag("--backup")
	}
	return c.operand(1)
}

// leftByMoves returns the directories that a database has left on nodes that are up.
func (w *world) leftByMoves(files string) copyList {
	return w.reachable(w.data.copies[files]).ofKind(inPlace).where(func(c dataCopy) bool { return c.place != w.data.histories[files].node })
}

func (w *world) restoreYields(c *command, files string) (copyList, string) {
	all := w.reachable(w.data.copies[files])
	switch id := c.namedCopy(); {
	case c.has("--from"):
		return w.fromOtherStack(c, files)
	case c.has("--file"):
		return w.readDownload(files, c.flag("--file")), "the command named a file"
	case c.has("--before"):
		return w.backupsBefore(c, all), "the command named the time before a change"
	case id == "standby":
		return all.ofKind(standby).preferring(c.flag("--node")), "the command named the standby copy"
	case id == "moved" || id == "found":
		return w.leftByMoves(files).preferring(c.flag("--node")), "the command named the copy that a move left"
	case id != "":
		return all.where(func(k dataCopy) bool { return k.id == id }), "the command named " + id
	case w.isLost(files):
		return w.newestUsable(files), "the data is lost, and the newest usable copy is the default"
	}
	return w.newestBackup(files), "the newest backup is the default"
}

var beganToDeploy = regexp.MustCompile(`began to deploy at (.+ UTC)`)

// backupsBefore returns the newest backups that have no row from after the change that a restore names.
func (w *world) backupsBefore(c *command, copies copyList) copyList {
	match := beganToDeploy.FindStringSubmatch(c.stderr)
	if match == nil {
		return nil
	}
	began, err := time.Parse(time.DateTime+" MST", match[1])
	must(err)
	isLater := func(row string) bool { return w.data.writtenAt[row].After(began) }
	return copies.ofKind(backup).where(func(k dataCopy) bool { return !slices.ContainsFunc(k.rows, isLater) }).newest()
}

func (w *world) newestBackup(files string) copyList {
	return w.beforeEmptyStart(files, w.reachable(w.data.copies[files]).ofKind(backup))
}

// readDownload returns a database's part of a downloaded backup.
func (w *world) readDownload(files, path string) copyList {
	content, _ := os.ReadFile(path)
	rows, err := rowsInArchive(bytes.NewReader(content))
	if rows = w.data.rowsOf(files, rows); err != nil || len(rows) == 0 && slotOf(files) != 0 {
		return nil
	}
	return copyList{{kind: backup, place: "the user's machine", rows: rows}}
}

// checkDownload verifies that a download is the backup that a restore would take.
func (w *world) checkDownload(c *command) {
	files := w.data.onDisk(c.target())
	if w.data.histories[files] == nil {
		return // replicas have one each
	}
	want, got := w.newestBackup(files), w.readDownload(files, c.flag("-o"))
	if w.applies("copy of download") && (len(got) == 0 || !want.has(got[0].rows)) {
		w.fail("copy of download", "the download of %s is %v, but the newest backup is %v", files, got, want)
	}
}

// checkOpened verifies that `volume open` shows the rows of the copy that it names, or of the newest backup.
func (w *world) checkOpened(c *command) {
	files := w.data.onDisk(c.target())
	if c.exit != 0 || w.data.histories[files] == nil {
		return
	}
	want, reason := w.newestBackup(files), "the newest backup is the default"
	if c.namedCopy() != "" {
		want, reason = w.restoreYields(c, files)
	} else if len(want) == 0 {
		want, reason = w.undoYields(c, files)
	}
	listed := c.stdout
	if at := openedAt.FindStringSubmatch(c.stderr); at != nil && !slices.Contains(c.args, at[1]) { // no database mounts the volume
		listed = w.quietly(append(slices.Clone(c.args[:len(c.args)-1]), at[1])...).stdout
	}
	if rows := strings.Fields(listed); w.applies("copy of open") && !want.has(rows) {
		w.fail("copy of open", "the open copy of %s has %v, but %s: %v", files, rows, reason, want)
	}
}

var openedAt = regexp.MustCompile(`the copy is open at (\S+)`)

// newestUsable returns the copies that lose the least of a database whose node is gone.
func (w *world) newestUsable(files string) copyList {
	h := w.data.histories[files]
	var usable copyList
	for _, c := range w.reachable(w.data.copies[files]) {
		if c.kind == standby && c.asOf < h.replaced { // outdated, unless a sync since has found nothing to change
			if c.asOf, c.doubtful = h.lastHeld(c.rows), true; c.asOf < h.replaced {
				continue
			}
		}
		// Nothing says when a standby copy that was set aside was last synced. A replica's directory in the
		// copy of other replicas is not a copy of its own.
		c.doubtful = c.doubtful || c.isFormerStandby() || c.kind == inPlace && w.hasOtherReplica(files, c.place)
		usable = append(usable, c)
	}
	if newest := usable.certain().newest(); len(newest) > 0 {
		began := h.began(newest[0].rows)
		if len(usable.ofKind(backup).withRows().where(func(c dataCopy) bool { return c.asOf < began })) > 0 {
			return slices.Concat(usable.newest(), w.beforeEmptyStart(files, usable)) // status offers both
		}
	}
	return usable.newest()
}

func (c dataCopy) isFormerStandby() bool { return strings.HasPrefix(c.id, "standby-") }

func (w *world) hasOtherReplica(files, node string) bool {
	return slices.ContainsFunc(w.data.filesOf(withoutSlot(files)), func(other string) bool {
		return other != files && w.data.histories[other].node == node
	})
}

// beforeEmptyStart returns the newest copies, but prefers the data from before a volume started empty.
func (w *world) beforeEmptyStart(files string, copies copyList) copyList {
	for len(copies.certain()) > 0 {
		began := w.data.histories[files].began(copies.certain().newest()[0].rows)
		earlier := copies.where(func(c dataCopy) bool { return c.asOf < began })
		if len(earlier.certain()) == 0 {
			return slices.Concat(copies.newest(), earlier)
		}
		copies = earlier
	}
	return copies
}

// undoYields includes what a node that is down will set aside. If that was in use last, the command must fail.
func (w *world) undoYields(c *command, files string) (copyList, string) {
	h := w.data.histories[files]
	copies := w.data.copies[files].on(c.flag("--node")).where(func(k dataCopy) bool {
		return k.kind == aside || k.kind == inPlace && k.place != h.node && slices.Contains(h.stranded, k.place)
	})
	if id := c.namedCopy(); id != "" {
		return copies.where(func(k dataCopy) bool { return k.id == id }), "the command named " + id
	}
	for i := range copies {
		copies[i].doubtful = copies[i].isFormerStandby() // it was never in use
	}
	if len(copies.withRows()) > 0 {
		copies = copies.withRows()
	}
	return copies.newest(), "the data that was in use last is the default"
}

func (w *world) failoverYields(c *command, files string) (copyList, string) {
	if !w.isLost(files) {
		return w.unchanged(files), "a failover from a node that is up loses nothing"
	}
	return w.reachable(w.data.copies[files]).ofKind(standby), "a failover uses the standby copy"
}

func (w *world) adoptYields(c *command, files string) (copyList, string) {
	if node := c.flag("--node"); strings.HasPrefix(files, "/") {
		for _, rows := range slices.Backward(w.data.histories[files].states) {
			if slices.ContainsFunc(rows, func(row string) bool { return w.data.authors[row].node == node }) {
				return copyList{{kind: inPlace, place: node, rows: rows}}, "the command named the host directory on that node"
			}
		}
	}
	return w.data.copies[files].ofKind(inPlace).on(c.flag("--node")), "the command named that node"
}

func (w *world) abandonYields(c *command, files string) (copyList, string) {
	empty := copyList{{kind: inPlace, place: "any node"}}
	if strings.HasPrefix(files, "/") {
		return slices.Concat(empty, w.unchanged(files), w.olderFiles(c, files)), "a host directory was abandoned, which deletes no file"
	}
	if w.advised {
		return empty, "advice uses abandon only to start empty"
	}
	return slices.Concat(empty, w.data.copies[files].ofKind(inPlace).where(func(k dataCopy) bool { return k.place != w.data.histories[files].node })),
		"the volume was abandoned"
}

// olderFiles returns what a host directory has held before, if a command has warned of such files on every node
// that takes containers.
func (w *world) olderFiles(c *command, files string) (older copyList) {
	var nodes []api.Node
	w.get("/v1/nodes", &nodes)
	if slices.ContainsFunc(nodes, func(n api.Node) bool {
		return w.isUp(n.Hostname) && n.Availability == "active" && !strings.Contains(c.text(), n.Hostname+" may have older files")
	}) {
		return nil
	}
	for _, rows := range w.data.histories[files].states {
		older = append(older, dataCopy{kind: inPlace, place: "an earlier node", rows: rows})
	}
	return older
}

// expectCopies works out which rows each database must have after a command that replaces data.
func (w *world) expectCopies(c *command) {
	yields := dataCommands[c.name]
	if yields == nil || c.has("--cancel") || c.has("--dry-run") {
		return
	}
	wants, volumes := map[string]expectation{}, w.coveredVolumes(c)
	for _, volume := range volumes {
		for _, files := range w.data.filesOf(volume) {
			if want := w.expectCopy(c, files, yields); slotOf(files) == 0 || len(want.copies) > 0 {
				wants[files] = want
			}
		}
	}
	if c.exit != 0 && !switchedAnyway.MatchString(c.text()) {
		return
	}
	w.noteStackState(c)
	for _, volume := range volumes {
		w.data.destroy(w.data.nameOf(volume))
	}
	for files, want := range wants {
		if c.exit != 0 {
			want.copies = slices.Concat(want.copies, w.unchanged(files))
		}
		w.data.expected[files] = want
		w.data.histories[files].released = want.copies.has(nil)
	}
}

// switchedAnyway matches what a restore says if it fails after it has replaced some data.
var switchedAnyway = regexp.MustCompile(`bring the previous data back|(is|are) restored`)

func (w *world) expectCopy(c *command, files string, yields func(*world, *command, string) (copyList, string)) expectation {
	want := expectation{check: "copy of " + strings.TrimPrefix(c.name, "volume ")}
	if state := w.namedState(c); state.id != "" {
		want.copies, want.reason = state.rows[files], "the command named the stack's state "+state.id
	} else {
		want.copies, want.reason = yields(w, c, files)
	}
	if slotOf(files) == 0 && w.coversOtherCopy(c, files) {
		return expectation{want.check, "the command is about the copy of another service's replica", w.unchanged(files)}
	}
	if w.isLost(files) && len(want.copies) > 0 { // the command may fail after the switch, or leave this replica out
		w.data.permitted[files] = want
		w.checkAdvisedCopy(c, files, want.copies)
	}
	w.checkRefusal(c, files, want)
	if slotOf(files) != 0 {
		return w.forReplica(c, files, want)
	}
	return want
}

// coversOtherCopy reports whether a command leaves a database alone, because it concerns the copy that a second
// replica of another service has of the same volume.
func (w *world) coversOtherCopy(c *command, files string) bool {
	if node := c.flag("--node"); c.is("volume abandon") && !w.isLost(files) {
		return node != "" && node != w.data.histories[files].node
	}
	restoring := "restoring " + w.data.nameOf(files)
	return strings.Contains(c.stderr, restoring+" of replica ") && !strings.Contains(c.text(), restoring+" on ") &&
		!strings.Contains(c.text(), w.data.nameOf(files)+" from ")
}

// checkRefusal verifies that a command does not wait for a node that is down if the right copy is elsewhere.
func (w *world) checkRefusal(c *command, files string, want expectation) {
	blames := func(node string) bool {
		return strings.Contains(c.stderr, "node "+node+", which has the data, is unreachable")
	}
	available := len(want.copies) > 0 && len(w.reachable(want.copies)) == len(want.copies)
	if c.exit != 0 && slotOf(files) == 0 && available && slices.ContainsFunc(w.down, blames) {
		w.fail(want.check, "%s, but %s: %v", strings.TrimSpace(c.stderr), want.reason, want.copies)
	}
}

// forReplica adapts an expectation to a volume whose replicas have their own data, of which a command may
// replace only some. It has no copies if the replica's data is lost, and may stay so.
func (w *world) forReplica(c *command, files string, want expectation) expectation {
	h, node := w.data.histories[files], c.flag("--node")
	kept := expectation{want.check, "the command does not cover this replica", w.unchanged(files)}
	if pending, exists := w.data.expected[files]; exists {
		kept = pending
	}
	anyReplica := func(is func(string) bool) bool { return slices.ContainsFunc(w.data.filesOf(withoutSlot(files)), is) }
	startedEmpty := func(other string) bool {
		h := w.data.histories[other]
		began := h.began(h.rows())
		return slices.ContainsFunc(w.data.copies[other].withRows(), func(k dataCopy) bool { return began < 0 || k.asOf < began })
	}
	runs := slices.ContainsFunc(w.running, func(k container) bool { return k.files() == files })
	isRemoved := func(node string) bool { return !w.isUp(node) && !slices.Contains(w.down, node) }
	switch byDefault := c.is("volume restore") && c.namedCopy() == ""; {
	case c.is("volume abandon") && (node == "" || node == h.node || isRemoved(node) && isRemoved(h.node)): // then it is named by its ID
	case w.isLost(files):
		want.copies = nil
	case len(want.copies) == 0, c.is("volume abandon"), c.has("--replica") && !swarm.SlotSet(c.flag("--replica")).Has(slotOf(files)):
		return kept
	case w.coversStack(c) && !runs, // it may be scaled away
		c.is("volume undo", "volume adopt"), byDefault && (anyReplica(w.isLost) || anyReplica(startedEmpty)):
		want.copies = slices.Concat(want.copies, kept.copies)
	}
	return want
}

// checkAdvisedCopy verifies that the first advice for lost data leads to the newest copy.
func (w *world) checkAdvisedCopy(c *command, files string, offered copyList) {
	best := w.newestUsable(files)
	if !w.advised || c.exit != 0 || slotOf(files) != 0 || len(best.certain()) == 0 {
		return
	}
	if w.applies("advice") && !slices.ContainsFunc(offered, func(k dataCopy) bool { return best.has(k.rows) }) {
		w.fail("advice", "status first suggests gitswarm %s, which yields %v, but the newest copy is %v", strings.Join(c.args, " "), offered, best)
	}
}

// checkAdvice verifies that status offers abandon only as the way to start empty.
func (w *world) checkAdvice() {
	for _, p := range w.status.Problems {
		if p.Advice == nil {
			continue
		}
		for _, option := range p.Advice.Options {
			if strings.Contains(option.Command, "volume abandon") && w.applies("advice") && !strings.Contains(strings.ToLower(option.Text), "empty") {
				w.fail("advice", "status offers %s for something else than an empty start: %s", option.Command, option.Text)
			}
		}
	}
}

// mayBeUnused reports whether files are in a host directory, which is seen only through a container, while a stack is
// stopped. They are then checked when the database starts.
func (w *world) mayBeUnused(files string) bool {
	return strings.HasPrefix(files, "/") && slices.ContainsFunc(w.status.Stacks, func(st api.Stack) bool { return st.Stopped != nil })
}

// checkCopies verifies that each database has the rows that a command promised, and that none has
// started empty without the user's consent. It must run before the survey.
func (w *world) checkCopies(c *command) {
	now := w.sightings()
	for _, files := range sortedKeys(w.data.histories) {
		h := w.data.histories[files]
		seen, exists := now[files]
		w.expectAfterLoss(files, seen)
		want, pending := w.data.expected[files]
		switch {
		case pending && exists:
			w.checkExpected(files, seen, want)
		case pending && c.is("volume restore", "volume undo", "volume failover", "volume adopt") && c.exit == 0 && slotOf(files) == 0 &&
			w.data.onDisk(c.target()) == files && !w.mayBeUnused(files):
			w.fail(want.check, "the command exited with 0, but %s is on no node that is up", files)
		case seen.running && len(seen.rows) == 0 && len(h.rows()) > 0 && !strings.HasPrefix(files, "/"):
			known := w.knownCopies(files)
			if w.applies("empty start", skipIf(h.released, "the user gave the data up"), skipIf(len(known) == 0, "no copy is left")) {
				w.fail("empty start", "%s has started empty on %s, although there is %v", files, seen.node, known)
			}
		}
	}
}

// knownCopies returns the copies with rows that the cluster has, even on nodes that are down.
func (w *world) knownCopies(files string) copyList {
	return w.data.copies[files].withRows().where(func(c dataCopy) bool { return w.isUp(c.place) || slices.Contains(w.down, c.place) })
}

// expectAfterLoss notices that lost data is in use on another node, or that nothing can bring it back.
func (w *world) expectAfterLoss(files string, seen sighting) {
	h := w.data.histories[files]
	want, permitted := w.data.permitted[files]
	_, pending := w.data.expected[files]
	switch removed := w.isLost(files) && !slices.Contains(w.down, h.node); {
	case seen.node == h.node:
		delete(w.data.permitted, files)
	case permitted && seen.node != "":
		if delete(w.data.permitted, files); !pending {
			w.data.forget(files)
			w.data.expected[files] = want
		}
	case removed && !pending && len(w.knownCopies(files)) == 0:
		w.data.forget(files)
	}
}

// checkExpected judges the files on their node at once, and again when a database first runs on them.
func (w *world) checkExpected(files string, seen sighting, want expectation) {
	h := w.data.histories[files]
	delete(w.data.expected, files)
	if w.applies(want.check) && !want.copies.has(seen.rows) {
		w.fail(want.check, "%s has %v on %s, but %s: %v", files, seen.rows, seen.node, want.reason, want.copies)
		return
	}
	if want.check != "copy at the start" && want.check != "copy of failover" {
		h.states, h.replaced = append(h.states, seen.rows), len(h.states)
	}
	if !seen.running {
		w.data.expected[files] = expectation{"copy at the start", want.reason, copyList{{kind: inPlace, place: seen.node, rows: seen.rows}}}
	}
}

// madeCopy returns the effect of a command that copies the rows of a volume.
func madeCopy(kind copyKind) func(*world, *command) string {
	return func(w *world, c *command) string {
		w.survey()
		for _, k := range w.running {
			if !slices.Contains(w.coveredVolumes(c), k.volume) || k.dir == "" || w.overlap != nil {
				continue
			}
			copies := w.data.copies[k.files()].ofKind(kind)
			if kind == backup && !strings.Contains(c.text(), "is not on target") { // which it says if the server is slow
				copies = copies.on(w.defaultTarget)
			}
			if !copies.has(k.rows()) {
				return k.replica() + " has rows that no " + string(kind) + " on " + cmp.Or(w.defaultTarget, "a node") + " has"
			}
		}
		return ""
	}
}
