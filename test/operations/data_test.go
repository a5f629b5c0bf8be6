package operations

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/swarm"
)

// data is the model of what databases have written. After each step, each of them writes a row, which
// is an empty file.
type data struct {
	ledgers  map[string]*ledger   // by identity
	contents map[string][]string  // rows by named volume, and by slot for a member
	shown    map[string]string    // the current names of renamed volumes; all else here uses their names on disk
	authors  map[string]container // who wrote each row
	written  int

	writtenAt map[string]time.Time // by row

	consents map[string]container // by container.place: the user has agreed that it is left, and that is yet to happen

	abandoned map[hostDirectory]bool // the user gave the files up, and no database has written them since

	// By container.files.
	histories map[string]*history
	copies    map[string]copyList    // as of the last survey
	expected  map[string]expectation // until a database has run on the result of a command
	permitted map[string]expectation // what lost data may come back as

	stackStates []stackState
	removed     map[string]bool // "VOLUME ID" of the backups that the user deleted; a node that is down still has them
}

type hostDirectory struct{ path, node string }

// ledger is what one database must see.
type ledger struct {
	rows            []string
	service, volume string
	confirmed       bool // the user accepted a message that named the volume
}

func newData() data {
	return data{
		ledgers: map[string]*ledger{}, contents: map[string][]string{}, shown: map[string]string{}, abandoned: map[hostDirectory]bool{},
		authors: map[string]container{}, writtenAt: map[string]time.Time{}, consents: map[string]container{}, removed: map[string]bool{},
		histories: map[string]*history{}, expected: map[string]expectation{}, permitted: map[string]expectation{},
	}
}

// names reports whether text mentions a volume, and not just one with a longer name.
func names(text, volume string) bool {
	return regexp.MustCompile(`(^|[^\w-])` + regexp.QuoteMeta(volume) + `($|[^\w-])`).MatchString(text)
}

// onDisk returns the name under which the nodes keep a volume.
func (d *data) onDisk(volume string) string {
	for stored, shown := range d.shown {
		if shown == volume {
			return modelName(swarm.VolumeID(stored))
		}
	}
	return modelName(swarm.VolumeID(volume))
}

// nameOf reverses onDisk.
func (d *data) nameOf(stored string) string { return cmp.Or(d.shown[stored], stored) }

// confirm allows databases to lose sight of the volumes that a message names.
func (d *data) confirm(message string) {
	for _, l := range d.ledgers {
		l.confirmed = l.confirmed || names(message, l.volume) || names(message, cmp.Or(d.shown[l.volume], l.volume))
	}
}

// place identifies a database together with the files that it runs on.
func (c container) place() string {
	if strings.HasPrefix(c.volume, "/") {
		return c.identity() + " " + c.volume + " " + c.node
	}
	return c.identity() + " " + c.volume // a named volume is the same on any node
}

// confirm records the user's consent to a message. It also covers rows that are written until the change happens.
func (w *world) confirm(message string) {
	w.data.confirm(message)
	for _, c := range w.running {
		if c.dir != "" && (names(message, c.volume) || names(message, w.data.nameOf(c.volume))) {
			w.data.consents[c.place()] = c
		}
	}
}

// awaitsChange reports whether a commit or a drain has yet to reach a container.
func (w *world) awaitsChange(c container) bool {
	return w.stack(c.stack()).Sync != "synced" || slices.ContainsFunc(w.status.Problems, func(p api.Problem) bool {
		return p.Subject == c.node && strings.Contains(p.Text, "is drained but still runs")
	})
}

var abandonedDirectory = regexp.MustCompile(`abandoned (?:host directory|its data in) (/\S+) on (\w+)`)

// noteAbandoned records the host directories that a command gave up.
func (d *data) noteAbandoned(c *command) {
	for _, match := range abandonedDirectory.FindAllStringSubmatch(c.stdout, -1) {
		d.abandoned[hostDirectory{match[1], match[2]}] = true
	}
}

// destroy allows a volume to lose its contents.
func (d *data) destroy(volume string) {
	volume = d.onDisk(volume)
	d.confirm(volume)
	maps.DeleteFunc(d.contents, func(files string, _ []string) bool { return withoutSlot(files) == volume })
	for _, files := range d.filesOf(volume) {
		d.forget(files)
	}
}

// forget allows one database's files to lose their rows.
func (d *data) forget(files string) {
	delete(d.contents, files)
	delete(d.expected, files)
	d.histories[files].released = true
	for identity, l := range d.ledgers {
		l.confirmed = l.confirmed || l.volume == withoutSlot(files) && slotOf(identity) == slotOf(files)
	}
}

func containsAll(have, want []string) bool {
	return !slices.ContainsFunc(want, func(row string) bool { return !slices.Contains(have, row) })
}

// checkData verifies that no database has lost sight of its rows and no volume has lost any.
func (w *world) checkData(c *command) {
	for _, p := range w.before.status.Problems {
		if p.Code == "restore-running" { // it waited for its quorum group, and can complete in any later step
			w.data.destroy(p.Subject)
		}
	}
	w.checkSources()
	w.checkRecoveryPoints()
	w.checkCopies(c)
	w.survey()
	w.checkAdvice()
	w.checkLists()
	maps.DeleteFunc(w.data.consents, func(place string, agreed container) bool {
		at := slices.IndexFunc(w.running, func(c container) bool { return c.place() == place })
		if at < 0 { // its node may be down, or its stack stopped
			return w.stack(agreed.stack()).Sync != "waiting"
		}
		return !w.awaitsChange(w.running[at])
	})
	holders := map[string][]container{}
	for _, c := range w.running {
		if c.dir != "" {
			holders[c.identity()] = append(holders[c.identity()], c)
		}
	}
	for _, identity := range sortedKeys(w.data.ledgers) {
		w.checkLedger(identity, holders[identity])
	}
	for _, identity := range sortedKeys(holders) {
		c := holders[identity][0]
		if slices.Contains(c.rows(), rehearsalRow) {
			w.fail("rehearsal data", "%s runs on the data of a rehearsal", c.service())
		}
		w.checkAuthors(c, c.rows())
		if want := w.data.contents[c.files()]; !containsAll(c.rows(), want) {
			w.fail(dataCheck(c), "volume %s has %v, but %v were written to it", c.files(), c.rows(), want)
			delete(w.data.contents, c.files())
		}
		// A rollout in progress may still be rolled back automatically, which never waits.
		if rollout := w.stack(c.stack()).Rollout; len(holders[identity]) == 1 && !w.hasRival(c) && rollout != nil && rollout.Over != nil {
			w.writeRow(c)
		}
	}
	w.survey()
}

// dataCheck returns the name of the check that guards a container's rows.
func dataCheck(c container) string {
	if c.isMember() {
		return "identity"
	}
	return "data"
}

// checkAuthors verifies that a member sees no row of another replica. No command allows that.
func (w *world) checkAuthors(c container, rows []string) {
	for _, row := range rows {
		if author := w.data.authors[row]; c.isMember() && !c.oneOff && author.isMember() && author.slot != c.slot {
			w.fail("identity", "%s on %s sees the row %s, which %s wrote on %s", c.replica(), c.node, row, author.replica(), author.node)
			return
		}
	}
}

// checkSources verifies that a container that mounts its project writes to the working tree itself.
func (w *world) checkSources() {
	for _, c := range w.running {
		if c.source == "" || os.WriteFile(filepath.Join(c.source, "written"), []byte(c.id), 0o644) != nil && !isMain(strings.TrimSuffix(c.source, "/root/src")) {
			continue // it has just ended
		}
		w.applies("working tree")
		if got, _ := os.ReadFile(filepath.Join(c.env["SOURCE_DIR"], "written")); string(got) != c.id {
			w.fail("working tree", "what %s wrote to /src is not in %s", c.service(), c.env["SOURCE_DIR"])
		}
	}
}

func (w *world) checkLedger(identity string, holders []container) {
	l := w.data.ledgers[identity]
	check := "data"
	if identity != withoutSlot(identity) {
		check = "identity"
	}
	if w.stack(stackOf(l.service)).Stopped != nil { // a namesake that ran beside it has not taken its place
		holders = slices.DeleteFunc(slices.Clone(holders), func(c container) bool {
			return len(w.before.of(c.service())) > 0
		})
	}
	sees := slices.IndexFunc(holders, func(c container) bool { return containsAll(c.rows(), l.rows) })
	switch {
	case sees >= 0:
		w.applies(check)
		l.service, l.volume = holders[sees].service(), holders[sees].volume
		l.confirmed = l.confirmed && w.awaitsChange(holders[sees])
		return
	case len(holders) == 0 && (w.isDeployed(identity) || w.asksAbout(l.volume)):
		w.applies(check, "the database does not run")
		return
	case len(holders) == 0 && (w.label == "rollback" || w.endsRollback(stackOf(l.service))): // git still has the service, and contents guards its volume
		w.applies(check, "a rollback removed the database")
	case l.confirmed && !slices.ContainsFunc(holders, func(c container) bool { return w.isSuccessor(c, l.volume) }):
		w.applies(check, "the user confirmed a message that names the volume")
	case len(holders) > 0:
		w.applies(check)
		c := holders[0]
		w.fail(dataCheck(c), "%s wrote %v to %s, and now sees %v in %s on %s", c.perReplica(l.service), l.rows, l.volume, c.rows(), c.volume, c.node)
	case w.applies(check, skipIf(strings.HasPrefix(l.volume, "/") || w.isShared(l.volume), "the removed database's files are shared or on the host")):
		w.fail("data", "%s was removed, and nobody confirmed a message that names its volume %s", l.service, l.volume)
	}
	delete(w.data.ledgers, identity)
}

// endsRollback reports whether a manual rollback from an earlier step has completed in this one.
func (w *world) endsRollback(stack string) bool {
	rollout := w.before.stack(stack).Rollout
	pending := rollout != nil && rollout.Over == nil || w.before.stack(stack).Suspended != ""
	return pending && slices.ContainsFunc(w.status.Problems, func(p api.Problem) bool {
		return p.Kind == "HOLD" && p.Subject == stack && strings.Contains(p.Text, "rolled back by")
	})
}

// isSuccessor reports whether git declares that a container's volume is the given one under a new name.
// No confirmation lets such a volume start empty.
func (w *world) isSuccessor(c container, volume string) bool {
	s := w.git.services()[c.service()]
	return s.has("was") && c.volume == c.stack()+"/"+s["volume"] && (volume == s["was"] || volume == c.stack()+"/"+s["was"])
}

// isDeployed reports whether status lists a service under any of its names.
func (w *world) isDeployed(identity string) bool {
	for _, st := range w.status.Stacks {
		for _, s := range st.Services {
			id, staging := strings.CutSuffix(withoutSlot(identity), stagingSuffix)
			if staging == strings.HasSuffix(st.Name, stagingSuffix) && slices.Contains(w.names[id], strings.Replace(s.ID, stagingSuffix, "", 1)) {
				return true
			}
		}
	}
	return false
}

// hasRival reports whether a Compose file puts another database on the same files, so that neither has its own rows.
func (w *world) hasRival(c container) bool {
	return slices.ContainsFunc(w.running, func(k container) bool { return k.dir != "" && k.files() == c.files() && k.identity() != c.identity() })
}

// asksAbout reports whether a pending approval names a volume.
func (w *world) asksAbout(volume string) bool {
	return slices.ContainsFunc(w.status.Problems, func(p api.Problem) bool {
		return p.Kind == "ASK" && names(p.Text, cmp.Or(w.data.shown[volume], volume))
	})
}

// isShared reports whether another service still mounts a volume.
func (w *world) isShared(volume string) bool {
	for _, v := range w.volumeList() {
		if w.data.onDisk(v.ID) == volume && len(v.Services) > 0 {
			return true
		}
	}
	return false
}

// isRow reports whether a database has written the file with a name.
var isRow = regexp.MustCompile(`^(r\d+|` + rehearsalRow + `)$`).MatchString

func (w *world) writeRow(c container) {
	w.data.written++
	row := fmt.Sprint("r", w.data.written)
	if os.WriteFile(filepath.Join(c.dir, row), nil, 0o644) != nil {
		return // the container has just ended, so the row was not acknowledged
	}
	w.cluster.noteWrite(c.node)
	w.data.writtenAt[row] = time.Now().Truncate(time.Microsecond) // as the CLI prints times
	delete(w.data.abandoned, hostDirectory{c.volume, c.node})
	l := w.data.ledgers[c.identity()]
	if l == nil {
		_, agreed := w.data.consents[c.place()]
		l = &ledger{service: c.service(), volume: c.volume, confirmed: agreed}
		w.data.ledgers[c.identity()] = l
	}
	if w.data.authors[row] = c; l.service == c.service() { // the ledger may be that of a stopped namesake
		l.rows = append(l.rows, row)
	}
	if !strings.HasPrefix(c.volume, "/") {
		w.data.contents[c.files()] = c.rows()
	}
}
