package operations

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// inspectedCopy returns the arguments that name the nth of the copies that `volume inspect` offers, or nil.
func (w *world) inspectedCopy(volume string, n int) []string {
	var inspected []struct{ Copies []status.VolumeCopy }
	if json.Unmarshal([]byte(w.quietly("volume", "inspect", volume, "-o", "json").stdout), &inspected) != nil || len(inspected) == 0 {
		return nil
	}
	all := inspected[0].Copies
	offered := slices.DeleteFunc(slices.Clone(all), func(c status.VolumeCopy) bool { return c.Kind == "live" || !c.Reachable })
	if len(offered) == 0 {
		return nil
	}
	chosen := offered[(n-1)%len(offered)]
	if slices.ContainsFunc(all, func(c status.VolumeCopy) bool { return c.ID == chosen.ID && c.Node != chosen.Node }) {
		return []string{chosen.ID, "--node", chosen.Hostname}
	}
	return []string{chosen.ID}
}

// isListedAs reports whether an entry of gitswarm's list describes a copy.
func (c dataCopy) isListedAs(entry status.VolumeCopy) bool {
	switch c.kind {
	case backup:
		return entry.Kind == "backup" && entry.ID == c.id
	case inPlace:
		return entry.Hostname == c.place && slices.Contains(list("live, moved, found"), entry.Kind)
	}
	return entry.Hostname == c.place && entry.Kind == string(c.kind) && (c.kind == standby || entry.ID == c.id)
}

// checkLists verifies that gitswarm lists the copies that exist, and no others, the newest data first.
func (w *world) checkLists() {
	for _, files := range sortedKeys(w.data.histories) {
		if strings.HasPrefix(files, "/") || len(w.data.copies[files]) < 2 && len(w.data.copies[files].ofKind(inPlace)) > 0 {
			continue
		}
		w.applies("list of copies")
		for began := time.Now(); w.listDifference(files) != ""; w.survey() { // nodes report their disks periodically
			if time.Since(began) > w.pace.busy {
				w.fail("list of copies", "for %s, %s; the test knows %v", files, w.listDifference(files), w.data.copies[files])
				return
			}
			time.Sleep(2 * w.pace.poll)
		}
	}
}

func (w *world) listDifference(files string) string {
	volume := w.data.nameOf(withoutSlot(files))
	var listed []status.VolumeCopy
	if w.get("/v1/volumes/copies?volume="+url.QueryEscape(volume), &listed) != nil || w.data.onDisk(volume) != withoutSlot(files) {
		return "" // there is no cluster, an older one, or no such volume
	}
	// A split gives a replica of another service its own live copy of a single database's files.
	split := slices.DeleteFunc(slices.Clone(listed), func(entry status.VolumeCopy) bool {
		return slotOf(files) != 0 || entry.Kind != "live" || !entry.Reachable || entry.Hostname == w.data.histories[files].node
	})
	listed = slices.DeleteFunc(listed, func(entry status.VolumeCopy) bool {
		ofAny := slotOf(files) == 0 && entry.Replicas == ""
		return !entry.Reachable || entry.Kind == "seed" || !ofAny && !swarm.SlotSet(entry.Replicas).Has(replicaOf(files))
	})
	known := w.reachable(w.data.copies[files])
	for _, c := range known.withRows() {
		mayBeLeftover := slotOf(files) != 0 && c.kind != backup // a replica's directory in the copy of others
		if !mayBeLeftover && !slices.ContainsFunc(slices.Concat(listed, split), c.isListedAs) {
			return fmt.Sprint("the list lacks the ", c)
		}
	}
	var older copyList // than all that follow
	for _, entry := range listed {
		matches := known.where(func(c dataCopy) bool { return c.isListedAs(entry) })
		if len(matches) == 0 && entry.Defect == "" && slotOf(files) == 0 {
			return fmt.Sprintf("the list has the %s copy %s on %s, which does not exist", entry.Kind, entry.ID, entry.Where)
		}
		if matches = matches.withRows(); len(matches) == 0 || entry.Defect != "" || matches[0].isFormerStandby() {
			continue
		}
		if len(older) > 0 && w.data.histories[files].lastHeld(older[0].rows) < matches[0].asOf {
			return fmt.Sprintf("the list has the %v before the newer %v", older[0], matches[0])
		}
		older = matches
	}
	return ""
}
