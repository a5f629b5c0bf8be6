package volumebackup

import (
	"slices"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/manager/store"
)

// leftInPlace returns the files of a host directory that were last given up, by an abandonment or by a restore to
// another node. Their node does not set them aside, so an undo takes them where they are.
func leftInPlace(view *store.View, request control.AsideRequest) (left copies.Copy, found bool) {
	if request.ID != "" && request.ID != string(copies.Moved) {
		return left, false
	}
	claims := view.HostDirectoriesOf(view.VolumeOwner(request.Volume)).Where(func(c hostdir.Claim) bool {
		_, member := view.Node(c.Node)
		selected := c.VolumeName() == view.VolumeName(request.Volume) && (request.Node == "" || request.Node == c.Node)
		return selected && member && c.Released && !c.Empty && recordOn(view, request.Volume, c.Node).ID == ""
	})
	if len(claims) == 0 {
		return left, false
	}
	last := slices.MaxFunc(claims, func(a, b hostdir.Claim) int { return a.Abandoned.Compare(b.Abandoned) })
	claims = claims.Where(func(c hostdir.Claim) bool { return c.Node == last.Node })
	for i := range claims {
		claims[i].Released, claims[i].TakenOver = false, false
	}
	record := claims.Volumes(view.ResolveVolume, nil, nil)[0]
	return copies.Copy{
		Volume: request.Volume, ID: string(copies.Moved), Kind: copies.Moved, Node: last.Node, Stamp: record.Stamp, Slots: record.Slots, Taken: last.Abandoned,
	}, true
}

// isLater reports whether the files that were left in place were in use more recently than a copy that was set aside.
// A restore to another node does both, and what it finds there was not in use.
func isLater(view *store.View, left, aside copies.Copy) bool {
	since := aside.Aside.Since
	for _, r := range view.RestoresOf(aside.Volume) {
		if r.ID == aside.ID {
			since = r.Staging.Began
		}
	}
	return aside.Defect == copies.Empty || left.Taken.After(since)
}
