package store

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/swarm"
)

// abandonmentKept is how long an abandonment is stored if its volume has no backups. By then, no node has
// the data set aside anymore.
const abandonmentKept = 90 * 24 * time.Hour

func abandonmentKey(volume swarm.VolumeID, slots swarm.SlotSet) string {
	return string(volume) + "\x00" + string(slots)
}

// Abandonments returns the records of the data that users gave up, sorted by volume.
func (v *View) Abandonments() []copies.Abandonment {
	return list[copies.Abandonment](v.txn, tableAbandonments, byID)
}

func (v *View) abandonmentsOf(id swarm.VolumeID) []copies.Abandonment {
	return list[copies.Abandonment](v.txn, tableAbandonments, byIDPrefix, abandonmentKey(id, ""))
}

// abandon records that a user gave up data, and applies the deletion that goes with it, if any.
func (ch *change) abandon(data []copies.Abandonment, drop []swarm.KeptVolume) error {
	for _, a := range data {
		ch.putAbandonment(a)
		if len(drop) == 0 {
			text := "volume " + ch.shownPart(a.Volume, a.Slots) + " was abandoned" + ch.byWhom() + " and may start empty"
			ch.event(swarm.Event{Kind: "volume", Stack: ch.view().VolumeOwner(a.Volume), Text: text})
		}
	}
	return ch.dropVolumes(drop)
}

// abandonApproved records the empty volumes that the command's approved risks name.
func (ch *change) abandonApproved() {
	for _, risk := range ch.approved {
		if risk.Empty != "" && !slices.ContainsFunc(ch.copiesOf(risk.Empty), swarm.KeptVolume.Current) {
			ch.putAbandonment(copies.Abandonment{Volume: risk.Empty})
		}
	}
}

func (ch *change) putAbandonment(a copies.Abandonment) {
	for _, old := range ch.view().Abandonments() {
		backups := len(ch.view().BackupsOf(old.Volume)) + len(ch.view().WindowsOf(old.Volume))
		if ch.now.Sub(old.At) > abandonmentKept && backups == 0 {
			remove(ch.txn, tableAbandonments, old)
		}
	}
	a.At = ch.now
	put(ch.txn, tableAbandonments, a)
	ch.markOwner(a.Volume)
}
