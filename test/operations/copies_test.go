package operations

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// The test finds the copies of each volume by reading the nodes' disks and the buckets. It tells their
// age from their rows, and uses neither gitswarm's list nor any time that gitswarm has recorded.

// history is what one database's files have held. Its key is container.files.
type history struct {
	states   [][]string // the rows, oldest first; an index into it is the test's measure of time
	node     string     // where the files are in use, or were last
	replaced int        // the state that the last restore, undo, adoption or abandonment produced
	released bool       // the user has given the rows up
	stranded []string   // the nodes that lost power with the files, and have not returned
}

func (h *history) rows() []string { return h.states[len(h.states)-1] }

// lastHeld returns the last state with exactly these rows, or -1.
func (h *history) lastHeld(rows []string) int {
	for i, state := range slices.Backward(h.states) {
		if slices.Equal(state, rows) {
			return i
		}
	}
	return -1
}

// began returns the first state that has any of these rows. The files were empty before it.
func (h *history) began(rows []string) int {
	return slices.IndexFunc(h.states, func(state []string) bool { return len(state) > 0 && slices.Contains(rows, state[0]) })
}

type copyKind string

const (
	inPlace copyKind = "directory" // live, left by a move, or on a node that was down when it was replaced
	standby copyKind = "standby"
	aside   copyKind = "aside"
	backup  copyKind = "backup"
)

// dataCopy is a copy of one database's files.
type dataCopy struct {
	kind  copyKind
	id    string // of a backup, or of data that is set aside
	place string // a node or a backup target
	rows  []string
	asOf  int // the state of the history that it was made from

	doubtful bool // gitswarm may use it or pass it over
}

func (c dataCopy) String() string {
	return fmt.Sprintf("%s on %s with %v", strings.TrimSpace(string(c.kind)+" "+c.id), c.place, c.rows)
}

// copyList is the copies of one database's files.
type copyList []dataCopy

func (l copyList) where(matches func(dataCopy) bool) copyList {
	return slices.DeleteFunc(slices.Clone(l), func(c dataCopy) bool { return !matches(c) })
}

func (l copyList) ofKind(kind copyKind) copyList {
	return l.where(func(c dataCopy) bool { return c.kind == kind })
}

func (l copyList) on(place string) copyList {
	return l.where(func(c dataCopy) bool { return place == "" || c.place == place })
}

// preferring returns the copies on a node if it has any. Otherwise, --node only says where a restore goes.
func (l copyList) preferring(node string) copyList {
	if len(l.on(node)) == 0 {
		return l
	}
	return l.on(node)
}

func (l copyList) withRows() copyList {
	return l.where(func(c dataCopy) bool { return len(c.rows) > 0 })
}
func (l copyList) certain() copyList {
	return l.where(func(c dataCopy) bool { return !c.doubtful }).withRows()
}

// newest returns the copies that no certain one is newer than.
func (l copyList) newest() copyList {
	return l.where(func(c dataCopy) bool {
		return !slices.ContainsFunc(l.certain(), func(other dataCopy) bool { return other.asOf > c.asOf })
	})
}

func (l copyList) has(rows []string) bool {
	return slices.ContainsFunc(l, func(c dataCopy) bool { return slices.Equal(c.rows, rows) })
}

// isUp reports whether a node runs, or a bucket is a backup target.
func (w *world) isUp(place string) bool {
	return slices.Contains(w.nodes, place) || w.targets[place]
}

func (w *world) reachable(l copyList) copyList {
	return l.where(func(c dataCopy) bool { return w.isUp(c.place) })
}

// isLost reports whether a database's files are on a node that is down or was removed.
func (w *world) isLost(files string) bool {
	node := w.data.histories[files].node
	return node != "" && !w.isUp(node)
}

// filesOf returns the keys of a volume's histories: one, or one for each replica.
func (d *data) filesOf(volume string) []string {
	return slices.DeleteFunc(sortedKeys(d.histories), func(files string) bool { return withoutSlot(files) != volume })
}

func slotOf(files string) int {
	_, text, _ := strings.Cut(files, "#")
	slot, _ := strconv.Atoi(text)
	return slot
}

// replicaOf is slotOf for gitswarm, to which a single database is replica 1. Other services may have further copies.
func replicaOf(files string) int { return max(1, slotOf(files)) }

// rowsOf selects one database's rows among those of a volume.
func (d *data) rowsOf(files string, all []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(row string) bool {
		return slotOf(files) != 0 && d.authors[row].slot != strconv.Itoa(slotOf(files))
	})
}

// sighting is what a database's files hold now.
type sighting struct {
	node    string
	rows    []string
	running bool
}

// sightings looks at the files of each database. If it does not run, gitswarm says which node has them.
func (w *world) sightings() map[string]sighting {
	all, volumes := map[string]sighting{}, w.volumeList()
	for _, node := range w.nodes {
		for _, found := range w.readDisk(node) {
			for _, files := range w.data.filesOf(found.volume) {
				if found.kind == inPlace && slices.ContainsFunc(volumes, func(v api.Volume) bool { return v.Hostname == node && isLive(v, files) }) {
					all[files] = sighting{node: node, rows: w.data.rowsOf(files, found.rows)}
				}
			}
		}
	}
	for _, k := range w.running {
		if rows, err := k.readRows(); err == nil {
			all[k.files()] = sighting{k.node, rows, true}
		}
	}
	return all
}

func isLive(v api.Volume, files string) bool {
	moved := v.Move != nil && v.Move.Ended != nil && v.Move.Problem == ""
	current := v.Dropped == nil && !v.Unrecorded && !moved && v.Fault == ""
	return current && storedName(v) == withoutSlot(files) && (slotOf(files) == 0 && len(v.Slots) == 0 || slices.Contains(v.Slots, replicaOf(files)))
}

// survey extends the histories, and finds all copies. It must run before and after rows change.
func (w *world) survey() {
	for files, now := range w.sightings() {
		h := w.data.histories[files]
		if h == nil {
			h = &history{states: [][]string{now.rows}}
			w.data.histories[files] = h
		}
		if !slices.Equal(h.rows(), now.rows) {
			h.states, h.released = append(h.states, now.rows), h.released && len(now.rows) == 0
		}
		h.node = now.node
	}
	var stored []storedCopy
	for _, node := range slices.Concat(w.nodes, w.down) {
		stored = slices.Concat(stored, w.readDisk(node), w.readBackups(node))
	}
	for _, name := range sortedKeys(w.buckets) {
		stored = append(stored, w.buckets[name].copies(name)...)
	}
	before, listed := w.data.copies, w.backupList()
	w.data.copies = map[string]copyList{}
	for _, s := range stored {
		for _, files := range w.data.filesOf(s.volume) {
			if c, holds := w.copyOf(files, s, listed); holds {
				w.data.copies[files] = append(w.data.copies[files], w.dated(files, c, before[files]))
			}
		}
	}
}

// copyOf returns the part of a stored copy that belongs to one database. Only gitswarm can tell whether a
// backup has failed its drill, and which replicas an archive is meant for.
func (w *world) copyOf(files string, s storedCopy, listed []status.Backup) (c dataCopy, holds bool) {
	c = s.dataCopy
	c.rows = w.data.rowsOf(files, s.rows)
	holds = slotOf(files) == 0 || len(c.rows) > 0
	if c.kind != backup {
		return c, holds
	}
	for _, b := range listed {
		if b.ID == c.id && w.data.onDisk(b.Volume) == s.volume {
			c.doubtful = b.Drill != nil && b.Drill.Problem != ""
			if b.Replicas != "" {
				holds = swarm.SlotSet(b.Replicas).Has(replicaOf(files))
			}
		}
	}
	return c, holds && !w.data.removed[s.volume+" "+c.id]
}

// dated sets the age of a copy. It stays the same when the same rows come into use again, and when the
// copy is renamed on its node or a backup is copied.
func (w *world) dated(files string, c dataCopy, known copyList) dataCopy {
	h := w.data.histories[files]
	c.asOf = h.lastHeld(c.rows)
	if c.kind == inPlace && c.place == h.node {
		return c
	}
	known = known.where(func(old dataCopy) bool {
		if c.kind == backup || old.kind == backup {
			return old.kind == c.kind && old.id == c.id
		}
		return old.place == c.place && slices.Equal(old.rows, c.rows)
	})
	if same := known.where(func(old dataCopy) bool { return old.kind == c.kind && old.id == c.id }); len(same) > 0 {
		known = same
	}
	if len(known) > 0 {
		c.asOf = slices.MaxFunc(known, func(a, b dataCopy) int { return a.asOf - b.asOf }).asOf
	}
	return c
}

func (w *world) backupList() (list []status.Backup) {
	w.get("/v1/volumes/backups", &list) // fails without a cluster
	return list
}

// storedCopy is a copy of a whole volume, with the rows of all its replicas.
type storedCopy struct {
	volume string
	dataCopy
}

// modelName returns the name under which the test knows a stored volume. A host directory goes by its path.
func modelName(id swarm.VolumeID) string {
	if dir, is := hostdir.PathOf(id); is {
		return dir
	}
	return id.Shown()
}

// readDisk returns the copies that a node keeps as directories, even if it is off.
func (w *world) readDisk(node string) (found []storedCopy) {
	root := os.DirFS(filepath.Join(w.cluster.dataDir(node), "volumes"))
	add := func(kind copyKind, volume, id, dir string) {
		found = append(found, storedCopy{modelName(swarm.VolumeID(volume)), dataCopy{kind: kind, id: id, place: node, rows: rowsIn(root, dir)}})
	}
	for _, dir := range parentsOf(root, "[^.]*/*/_data") {
		add(inPlace, dir, "", dir)
	}
	for _, dir := range parentsOf(root, ".aside/*/*/*/_data") {
		if !isSeed(path.Base(dir)) { // no command may choose one
			add(aside, strings.TrimPrefix(path.Dir(dir), ".aside/"), path.Base(dir), dir)
		}
	}
	for _, dir := range parentsOf(root, ".standby/*/state.json") {
		volume, _ := url.PathUnescape(path.Base(dir))
		if holdsStandby(root, dir) {
			add(standby, volume, "", dir+"/volume")
		}
	}
	return found
}

// holdsStandby reports whether a directory has a standby copy. It has none once that has become a volume, or if a move
// has copied the files while their database wrote to them: they are then from no single instant.
func holdsStandby(root fs.FS, dir string) bool {
	var state swarm.StandbyInfo
	content, _ := fs.ReadFile(root, dir+"/state.json")
	_, missing := fs.Stat(root, dir+"/volume")
	return json.Unmarshal(content, &state) != nil || !state.Taken.IsZero() && (!state.Promoted || missing == nil)
}

func parentsOf(root fs.FS, pattern string) []string {
	names, _ := fs.Glob(root, pattern)
	for i := range names {
		names[i] = path.Dir(names[i])
	}
	return names
}

func rowsIn(root fs.FS, dir string) (rows []string) {
	fs.WalkDir(root, dir, func(_ string, entry fs.DirEntry, err error) error {
		if err == nil && (isRow(entry.Name()) || isSeedRow(entry.Name())) {
			rows = append(rows, entry.Name())
		}
		return nil
	})
	slices.Sort(rows)
	return rows
}

// readBackups returns the complete backups on a node's disk.
func (w *world) readBackups(node string) (found []storedCopy) {
	root := os.DirFS(filepath.Join(w.cluster.dataDir(node), "backups"))
	names, _ := fs.Glob(root, "*/*/*")
	for _, name := range names {
		if id := path.Base(name); id == backupTime.FindString(id) && !strings.HasPrefix(name, "_cluster/") {
			content, _ := fs.ReadFile(root, name)
			if rows, complete := w.rowsInNodeBackup(content); complete {
				found = append(found, storedCopy{modelName(swarm.VolumeID(path.Dir(name))), dataCopy{kind: backup, id: id, place: node, rows: rows}})
			}
		}
	}
	return found
}

// rowsInNodeBackup reads a file backup from a node's disk. Only a binary without `backup key` may leave it unencrypted.
func (w *world) rowsInNodeBackup(content []byte) (rows []string, complete bool) {
	if rows, known := w.nodeBackups[string(content)]; known {
		return rows, true
	}
	key, noKey := age.ParseX25519Identity(strings.TrimSpace(w.quietly("backup", "key").stdout))
	rows, err := rowsInArchive(bytes.NewReader(content))
	switch {
	case noKey != nil:
	case err == nil && len(content) > 0:
		w.fail("secrecy", "a node can read a backup that it stores, with the rows %v", rows)
	default:
		var plain io.Reader
		if plain, err = age.Decrypt(bytes.NewReader(content), key); err == nil {
			rows, err = rowsInArchive(plain)
		}
	}
	if complete = err == nil && len(content) > 0; complete {
		w.nodeBackups[string(content)] = rows
	}
	return rows, complete
}

// rowsInArchive reads a file backup as zstd and tar do.
func rowsInArchive(compressed io.Reader) (rows []string, err error) {
	plain, err := zstd.NewReader(compressed, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true))
	must(err)
	defer plain.Close()
	for archive := tar.NewReader(plain); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			slices.Sort(rows)
			return rows, nil
		} else if err != nil {
			return nil, err
		}
		if name := path.Base(header.Name); isRow(name) || isSeedRow(name) {
			rows = append(rows, name)
		}
	}
}
