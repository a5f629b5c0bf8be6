package operations

import (
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// masking is a mask that has run to its end in a container.
type masking struct {
	container
	mask string
}

// String identifies the seed that it makes.
func (m masking) String() string {
	return fmt.Sprintf("the rows %v with the mask %s in version %s%s", m.found, m.mask, m.env["VERSION"], m.env["BUILT"])
}

func isSeed(id string) bool { return strings.HasPrefix(id, "seed-") }

// storedSeed is a seed on a node's disk.
type storedSeed struct {
	volume, id, node, dir string
	rows                  []string
}

func (w *world) seedsOnDisk() (all []storedSeed) {
	for _, node := range w.nodes {
		root := filepath.Join(w.cluster.dataDir(node), "volumes", ".aside")
		for _, dir := range parentsOf(os.DirFS(root), "*/*/seed-*/_data") {
			s := storedSeed{swarm.VolumeID(path.Dir(dir)).Shown(), path.Base(dir), node, filepath.Join(root, dir), nil}
			s.rows = seedRowsIn(s.dir)
			all = append(all, s)
		}
	}
	return all
}

func seedRowsIn(dir string) (rows []string) {
	filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err == nil && isSeedRow(entry.Name()) {
			rows = append(rows, entry.Name())
		}
		return nil
	})
	return rows
}

// seedOf returns the ID of one of a volume's seeds, or "".
func (w *world) seedOf(volume string) (id string) {
	for _, s := range w.seedsOnDisk() {
		if s.volume == w.data.onDisk(volume) {
			id = s.id
		}
	}
	return id
}

// ageSeeds dates the last use of all seeds back by more than nodes keep them, which would take too long to simulate.
func (w *world) ageSeeds() {
	if w.previews != nil {
		w.awaitPreviews() // after `hurry`, one may be about to use a seed, which renews it
	}
	seeds := w.seedsOnDisk()
	for _, s := range seeds {
		must(os.Chtimes(s.dir, time.Time{}, time.Now().Add(-swarm.SetAsideFor-time.Hour)))
	}
	expired := func() bool {
		return !slices.ContainsFunc(seeds, func(s storedSeed) bool {
			info, err := os.Stat(s.dir)
			return err == nil && info.ModTime().Before(time.Now())
		})
	}
	if len(seeds) > 0 && w.applies("seed expiry") && !w.eventually(expired) {
		w.fail("seed expiry", "seeds that were last used more than a day ago are still there: %v", w.seedsOnDisk())
	}
	w.endPreviewStep()
}

// judgeSeeds adds the checks of seeds and data that hold once the cluster has caught up.
func (w *world) judgeSeeds(all *verdicts, view previewView, stuck exemption) {
	if !w.usesSeeds() && len(w.previews.obsolete) == 0 {
		return
	}
	for _, c := range view.running {
		if c.dir == "" || !view.named(c.preview()).isUp() {
			continue
		}
		kept := slices.DeleteFunc(c.rows(), func(row string) bool { return !w.previews.obsolete[row] })
		all.add("preview reset", unless(len(kept) == 0, "%s still has the rows %v after a reset", c.service(), kept))
		if c.migration() != "" {
			all.add("preview migration", unless(c.schema() != "", "%s runs on data that was not migrated", c.service()))
		}
	}
	all.add("seed leftovers", w.seedLeftovers(view), stuck)
	all.add("list of seeds", w.seedListDifference())
}

// seedLeftovers names something that only a preparation, a copy or a rehearsal in progress needs.
func (w *world) seedLeftovers(view previewView) string {
	if len(view.temporary) > 0 {
		return fmt.Sprintf("%s still runs on %s", view.temporary[0].id, view.temporary[0].volume)
	}
	for _, p := range view.listed { // one that has failed on a volume still loads the others
		for _, v := range p.Data {
			if v.State == "loading" {
				return fmt.Sprintf("%s still loads %s", p.Name, v.Volume)
			}
		}
	}
	for _, node := range w.nodes {
		root := os.DirFS(filepath.Join(w.cluster.dataDir(node), "volumes"))
		for _, pattern := range []string{".staged/*/_data", ".staged/*/*/_data", "*" + rehearsalSuffix + "-*/*", ".aside/*" + rehearsalSuffix + "-*/*/*"} {
			if dirs, _ := fs.Glob(root, pattern); len(dirs) > 0 {
				return fmt.Sprintf("%s still has %v", node, dirs)
			}
		}
	}
	return ""
}

// seedListDifference compares the seeds on the nodes' disks with the lists of their volumes' copies.
func (w *world) seedListDifference() string {
	seeds := w.seedsOnDisk()
	for _, volume := range w.volumes() {
		var copies []status.VolumeCopy
		var listed, stored []string
		w.get("/v1/volumes/copies?volume="+url.QueryEscape(volume), &copies)
		for _, c := range copies {
			if c.Kind == "seed" && c.Reachable {
				listed = append(listed, c.ID+" on "+c.Hostname)
			}
		}
		for _, s := range seeds {
			if s.volume == w.data.onDisk(volume) {
				stored = append(stored, s.id+" on "+s.node)
			}
		}
		if !containsAll(listed, stored) || !containsAll(stored, listed) {
			return fmt.Sprintf("%s has the seeds %v, but its list has %v", volume, stored, listed)
		}
	}
	return ""
}

// checkSeeds judges what has happened since the last rest, and what is on the disks now.
func (w *world) checkSeeds(view previewView) {
	w.noteRolledBackOffers()
	w.noteOffers()
	for _, c := range w.previews.started {
		w.checkReleased(c.service(), c.preview(), c.found)
		w.checkInitialData(c)
	}
	w.previews.started = nil
	w.checkMaskings()
	if w.usesSeeds() {
		w.checkDisks()
	}
	w.previews.lastRest = len(w.previews.moments) - 1
	for name, win := range w.previews.windows {
		if p := view.named(name); p.Name == "" {
			delete(w.previews.windows, name)
		} else if p.isUp() && len(view.temporary) == 0 && w.canPlace() {
			win.since = w.previews.lastRest
		}
	}
}

// checkReleased verifies that a grant has covered the rows of production that are somewhere else. An unmasked
// row needs the explicit grant, and a volume without a mask.
func (w *world) checkReleased(place, preview string, rows []string) {
	rows = seedRows(rows)
	secret := slices.DeleteFunc(slices.Clone(rows), func(row string) bool { return w.previews.released[row] && !w.isFork(preview) })
	if len(rows) > 0 && w.applies("seed grant") && len(secret) > 0 {
		w.fail("seed grant", "%s has the rows %v, which nobody has released to it", place, secret)
	}
}

// checkInitialData verifies the rows of production that a container of a preview has found at its start.
func (w *world) checkInitialData(c container) {
	if c.isStaged() || c.env["ROLE"] != "db" {
		return
	}
	got, win, identity := seedRows(c.found), w.windowOf(c.preview()), c.env["IDENTITY"]
	for _, row := range c.found {
		if base, written := w.previews.bases[row]; written {
			if c.isRehearsal() && w.applies("rehearsal seed") {
				w.fail("rehearsal seed", "%s has found the row %s of a reviewer", c.service(), row)
			} else if w.applies("preview seed") && !slices.Equal(got, base) {
				w.fail("preview seed", "%s had the rows %v of production, and now has %v", c.service(), base, got)
			}
			return
		}
	}
	earlier, known := win.accepted[identity]
	if known && !c.isRehearsal() && slices.Equal(got, earlier) {
		return
	}
	o := w.offerTo(c.preview(), identity, w.previews.moments[win.since:])
	offered := len(got) == 0 && o.optional || slices.ContainsFunc(o.rows, func(rows []string) bool { return slices.Equal(rows, got) })
	check := map[bool]string{false: "preview seed", true: "rehearsal seed"}[c.isRehearsal()]
	if w.applies(check) && !offered {
		w.fail(check, "%s has started with %v, but production offered %v", c.id, got, slices.CompactFunc(o.rows, slices.Equal))
	}
	if !c.isRehearsal() {
		win.accepted[identity] = got
	}
	if len(got) > 0 {
		w.counts["containers that started on a fresh seed"]++
	}
}

// checkMaskings verifies that a mask runs on a copy, without a network, and only if its seed does not exist.
func (w *world) checkMaskings() {
	seeds, prepared := w.seedsOnDisk(), w.previews.prepared
	disturbed := skipIf(!w.isPreviewStep() || w.previews.productionHurried || w.label == "age-seeds", "a seed may have been lost")
	var made []masking
	for _, m := range w.cluster.maskings() {
		if w.applies("mask") && (!m.isStaged() || len(m.networks) > 0) {
			w.fail("mask", "a mask ran in %s on %s, with the networks %v", m.id, m.volume, m.networks)
		}
		if w.applies("seed reuse", disturbed, w.skipIfRepeatedBackup(m.found)) && prepared[m.String()] {
			w.fail("seed reuse", "a second seed was prepared of %v", m)
		}
		prepared[m.String()], made = true, append(made, m)
	}
	w.previews.maskings = slices.DeleteFunc(append(w.previews.maskings, made...), func(m masking) bool {
		prepared[m.String()] = slices.ContainsFunc(seeds, func(s storedSeed) bool { return slices.Equal(s.rows, allMasked(m.mask, m.found)) })
		return !prepared[m.String()]
	})
}

func (w *world) skipIfRepeatedBackup(rows []string) exemption {
	ids := map[string]bool{}
	for _, node := range w.nodes {
		for _, b := range w.readBackups(node) {
			if slices.Equal(b.rows, rows) {
				ids[b.volume+b.id] = true
			}
		}
	}
	return skipIf(len(ids) != 1 || len(rows) == 0, "several backups have the same rows")
}

// checkDisks applies checkReleased to the seeds and to all files of previews, and looks for masked rows in production.
func (w *world) checkDisks() {
	for _, s := range w.seedsOnDisk() {
		w.checkReleased(s.dir, "", s.rows)
	}
	for _, node := range w.nodes {
		for _, pattern := range []string{"*", ".aside/*"} {
			dirs, _ := filepath.Glob(filepath.Join(w.cluster.dataDir(node), "volumes", pattern))
			for _, dir := range dirs {
				if name := previewName.FindString(filepath.Base(dir)); name != "" {
					w.checkReleased(dir, name, seedRowsIn(dir))
				}
			}
		}
	}
	for _, c := range w.running {
		if c.dir != "" && w.applies("seed in production") && slices.ContainsFunc(seedRows(c.rows()), func(row string) bool { return !isRow(row) }) {
			w.fail("seed in production", "%s has masked rows: %v", c.service(), c.rows())
		}
	}
}

// checkQuotes verifies that the forge shows no row.
func (w *world) checkQuotes(text string) {
	if row := quotedRow.FindString(text); w.applies("quoted rows") && row != "" {
		w.fail("quoted rows", "the forge shows the row %s: %s", row, text)
	}
}
