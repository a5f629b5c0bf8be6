package manager

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const awaitsRestore = "Run `gitswarm volume restore shop/store`"

// siteWithoutShop has the volume shop/store and a backup of it. Its stack was removed.
func siteWithoutShop(t *testing.T) *site {
	s, _ := siteWithVolume(t, database("store"))
	s.recordBackup("shop/store")
	s.push(map[string]string{"shop/compose.yaml": "", "blog/compose.yaml": web("1", "")})
	s.approve(s.asks("shop", ""))
	s.until("shop is removed", func(v *store.View) bool { _, exists := v.Stack("shop"); return !exists })
	return s
}

func (s *site) recordBackup(id swarm.VolumeID) {
	now := time.Now()
	s.propose(store.Command{PutBackup: &swarm.Backup{Volume: id, ID: swarm.NewBackupID(now), Node: "spare", Began: now, Ended: now}})
}

// returnWithoutVolume pushes the stack again, once the node has deleted the dropped volume.
func (s *site) returnWithoutVolume() {
	s.propose(store.Command{DropVolumes: s.config.Store.View().DroppedVolumes()})
	s.push(database("store"))
}

func TestStackThatReturnsAfterItsVolumeExpiredWaitsForARestore(t *testing.T) {
	s := siteWithoutShop(t)
	expiry := s.manager.volumes.Expiry(t.Context(), s.config.Store.View(), time.Now().Add(2*swarm.VolumeKept))
	s.propose(store.Command{DropVolumes: expiry.Delete})
	s.returnWithoutVolume()
	s.rolloutWaitsFor(awaitsRestore)
	if problems := s.statusProblems(); !strings.Contains(problems, "volume-awaits-restore") {
		t.Errorf("status reports %s", problems)
	}
	must(t, s.manager.AbandonCopies(t.Context(), "shop/store", "", "ana"))
	s.healthy("shop")
	if problems := s.statusProblems(); strings.Contains(problems, "volume-awaits-restore") {
		t.Errorf("status still reports %s", problems)
	}
}

func TestBackupsOfADeletedVolumeHoldNothing(t *testing.T) {
	s := siteWithoutShop(t)
	must(t, s.manager.RemoveVolume(t.Context(), "shop/store", "", "ana"))
	s.lead()
	s.returnWithoutVolume()
	s.healthy("shop")
}

func TestApprovedSwitchToAnotherVolumeIsNotHeldByItsBackups(t *testing.T) {
	s, _ := siteWithVolume(t, database("store"))
	s.recordBackup("shop/other")
	s.push(database("other"))
	s.approve(s.asks("shop", "becomes volume shop/other"))
	s.settlesOn("shop", "other")
}

func TestOnlyAnUnknownBucketHoldsANewVolumeWhileItCannotBeRead(t *testing.T) {
	for name, listed := range map[string]bool{"never listed": false, "listed": true} {
		t.Run(name, func(t *testing.T) {
			s, _ := siteWithVolume(t, database("store"))
			s.propose(store.Command{PutBackupTarget: &swarm.BackupTarget{Name: "s3", Unlisted: true}}) // as if just added; it has no credentials
			s.propose(store.Command{ImportBackups: &store.ImportBackups{Target: "s3", Complete: listed}})
			s.push(map[string]string{"blog/compose.yaml": database("store")["shop/compose.yaml"]})
			if !listed {
				s.waits("blog", "`gitswarm volume abandon blog/store`")
				must(t, s.manager.AbandonCopies(t.Context(), "blog/store", "", "ana"))
			}
			s.healthy("blog")
		})
	}
}
