package store

import (
	"errors"
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// previewRestore drives a restore into the volume of a preview's stack.
type previewRestore struct {
	*log
	restore swarm.Restore
}

const restoredPreview = "pr-42-shop"

func newPreviewRestore(l *log) *previewRestore {
	p := &previewRestore{log: l}
	p.deploy()
	record, _ := l.view().Stack(restoredPreview)
	p.restore = swarm.Restore{
		Volume: restoredPreview + "/data", ID: "1", Service: restoredPreview + "/db", Node: "n1", To: "n1",
		After:   swarm.VolumeStamp{UID: "a", Generation: 2},
		Staging: swarm.Staging{Began: l.view().Now(), Preview: record.LogKey},
	}
	return p
}

func (p *previewRestore) deploy() {
	preview := &swarm.Preview{Name: "pr-42", Source: "main"}
	accept := acceptAll(AcceptStack{Name: restoredPreview, Head: revision("1"), Preview: preview})
	accept.AcceptStacks.LogKeys = true
	p.do(accept)
}

func (p *previewRestore) remove() {
	p.do(acceptAll(AcceptStack{Name: restoredPreview, Removed: true}))
	record, _ := p.view().Stack(restoredPreview)
	p.do(Command{Decide: &Decide{Decision: swarm.Decision{Stack: restoredPreview, Version: record.Version, Gone: true}}})
}

func (p *previewRestore) enter(phases ...swarm.RestorePhase) {
	for _, phase := range phases {
		next := p.restore
		next.Phase = phase
		p.do(Command{PutRestore: &next})
	}
}

func (p *previewRestore) keepsVolume() bool {
	return slices.ContainsFunc(p.view().CopiesOf(p.restore.Volume), swarm.KeptVolume.Current)
}

func TestVolumeOfPreviewThatIsRemovedDuringASwitchGoesAfterIt(t *testing.T) {
	for _, end := range []swarm.RestorePhase{swarm.RestoreResuming, swarm.RestoreReturning} {
		for _, reopened := range []bool{false, true} {
			l := newLog(t)
			p := newPreviewRestore(l)
			p.enter(swarm.RestorePreparing, swarm.RestoreHolding, swarm.RestoreSwitching)
			if p.remove(); !p.keepsVolume() {
				t.Error("the volume was released while its node may still switch it")
			}
			if reopened {
				p.deploy()
			}
			p.enter(end)
			if v := l.view().Volumes(); len(v) != 1 || v[0].Dropped.IsZero() || v[0].Stamp != p.restore.After {
				t.Errorf("%s, reopened=%t: got %+v, want the restored data released", end, reopened, v)
			}
		}
	}
}

func TestRestoreDoesNotBeginForARemovedPreview(t *testing.T) {
	l := newLog(t)
	p := newPreviewRestore(l)
	p.remove()
	p.restore.Phase = swarm.RestorePreparing
	if err := l.try(Command{PutRestore: &p.restore}); !errors.Is(err, ErrStale) || p.keepsVolume() {
		t.Errorf("got error %v and volumes %+v, want ErrStale and none", err, l.view().Volumes())
	}
}

func TestRestoreDoesNotSwitchTheVolumeOfALaterPreview(t *testing.T) {
	l := newLog(t)
	p := newPreviewRestore(l)
	p.enter(swarm.RestorePreparing)
	p.remove()
	l.do(Command{DropVolumes: l.view().Volumes()}) // the node has deleted it
	p.deploy()
	l.do(Command{Decide: &Decide{
		Decision: swarm.Decision{Stack: restoredPreview, Version: l.stack(restoredPreview).Version},
		Volumes:  []swarm.KeptVolume{{ID: p.restore.Volume, Node: "n1"}},
	}})
	p.enter(swarm.RestoreHolding, swarm.RestoreSwitching)
	if phase := l.view().Restores()[0].Phase; phase != swarm.RestoreReturning || !p.keepsVolume() {
		t.Errorf("got phase %s and volumes %+v, want the restore given up and the volume kept", phase, l.view().Volumes())
	}
}
