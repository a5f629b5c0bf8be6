package operations

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// backupKey identifies a backup by its volume's name on disk.
type backupKey struct{ volume, id string }

// backup is what the test knows about a backup's contents.
type backup struct {
	// rows has what the files held while the backup ran, by container.files. There are several
	// versions only if it ran during several steps.
	rows  map[string][][]string
	ended bool
}

func (w *world) backupList() (list []status.Backup) {
	w.get("/v1/volumes/backups", &list) // fails without a cluster
	return list
}

// noteRows records what the databases see now.
func (w *world) noteRows() {
	for _, k := range w.running {
		if rows, err := k.readRows(); err == nil {
			w.data.seen[k.files()], w.data.known[k.files()] = rows, true
		}
	}
}

// noteBackups records the rows of new backups, including scheduled ones. It must run before rows change.
func (w *world) noteBackups() {
	for _, listed := range w.backupList() {
		key := backupKey{w.data.onDisk(listed.Volume), listed.ID}
		b := cmp.Or(w.data.backups[key], &backup{rows: map[string][][]string{}})
		for files, rows := range w.data.seen {
			if !b.ended && withoutSlot(files) == key.volume {
				b.rows[files] = append(b.rows[files], rows)
			}
		}
		b.ended, w.data.backups[key] = listed.Ended != nil, b
	}
}

// holds reports whether a backup is of the given replica's files.
func holds(b status.Backup, files string) bool {
	slot, err := strconv.Atoi(strings.TrimPrefix(files, withoutSlot(files)+"#"))
	return err != nil || b.Replicas == "" || swarm.SlotSet(b.Replicas).Has(slot)
}

// restored is what a database must find when it next runs.
type restored struct {
	origin   string
	versions [][]string
}

var restoredFrom = regexp.MustCompile(`restored from backup (\S+)`)

// noteRestore works out which rows each replica must have after `volume restore`.
func (w *world) noteRestore(c *command) {
	if c.exit != 0 || c.has("--cancel") || c.has("--dry-run") {
		return
	}
	volume, before, pending := w.data.onDisk(c.target()), maps.Clone(w.data.seen), maps.Clone(w.data.restored)
	w.data.destroy(c.target())
	for _, files := range sortedKeys(w.data.known) {
		if withoutSlot(files) != volume {
			continue
		}
		if id := c.expectedBackup(files); id != "" {
			b := cmp.Or(w.data.backups[backupKey{volume, id}], &backup{})
			w.data.restored[files] = restored{"backup " + id, b.rows[files]}
		} else if rows, known := before[files]; known {
			w.data.restored[files] = restored{"the replica, which the restore does not cover,", [][]string{rows}}
		} else {
			w.data.restored[files] = pending[files]
		}
	}
}

// expectedBackup returns the backup that a restore must give a replica, or "": the one that the user
// named, or else the newest. If the volume has started empty in between, the command chooses
// between the earlier and the later data, and says which.
func (c *command) expectedBackup(files string) (id string) {
	named := backupID.FindString(strings.Join(c.operands, " "))
	candidates := slices.DeleteFunc(slices.Clone(c.backups), func(b status.Backup) bool {
		return b.Volume != c.target() || !holds(b, files)
	})
	uid := ""
	for _, match := range restoredFrom.FindAllStringSubmatch(c.stdout, -1) {
		if at := slices.IndexFunc(candidates, func(b status.Backup) bool { return b.ID == match[1] }); at >= 0 {
			uid = candidates[at].UID
		}
	}
	for _, b := range candidates {
		eligible := b.Usable && (uid == "" || b.UID == uid)
		if b.ID == named || named == "" && eligible {
			id = max(id, b.ID)
		}
	}
	return id
}

// checkRestored verifies that a database has exactly the restored rows when it first runs again,
// which is in a later step if its stack is stopped.
func (w *world) checkRestored() {
	for _, k := range w.running {
		want, pending := w.data.restored[k.files()]
		rows, err := k.readRows()
		if !pending || err != nil {
			continue
		}
		delete(w.data.restored, k.files())
		matches := slices.ContainsFunc(want.versions, func(version []string) bool { return slices.Equal(version, rows) })
		if w.applies("restored rows", skipIf(len(want.versions) == 0, "no database had run on the files that were backed up")) && !matches {
			w.fail("restored rows", "%s has %v in %s, but %s had %v", k.replica(), rows, k.volume, want.origin, want.versions)
		}
	}
}
