package manager

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/internal/leases"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestAutomaticFailoverStartsServiceFromStandbyAndSetsOldDataAside(t *testing.T) {
	s, d := siteWithDisks(t, automaticPolicy)
	d.write("n1", "synced")
	s.syncNow("n1")
	d.write("n1", "synced, and more")
	d.locked(func() {
		if !d.pulled["w2"] || len(d.lastSync.Volumes) != 2 {
			t.Errorf("pulled on %v, synced %v; want the image on w2, and both volumes in one sync", d.pulled, d.lastSync.Volumes)
		}
	})
	before := s.standbyOn("w2")

	d.setState("n1", swarm.NodeDown)
	d.servesFrom("w2", "synced")
	after := s.standbyOn("w3")
	if !after.Stamp.Supersedes(before.Stamp) || after.Failover.From != "n1" || after.Failover.By != "" || after.Failover.Loss <= 0 {
		t.Errorf("volume = %+v, want the next generation after an automatic failover from n1", after)
	}

	d.setState("n1", swarm.NodeReady)
	d.await("n1 has set its data aside", func() bool { return d.aside[onNode{"n1", "shop/store"}] == "synced, and more" })
	s.untilEvent("it is deleted after")
	s.untilVolume("the expiry is visible", func(v swarm.KeptVolume) bool { return !v.Failover.SetAside.IsZero() })
	d.servesFrom("w2", "synced")
}

func TestFailoverWaitsIfItWouldLoseTooMuch(t *testing.T) {
	s, d := siteWithDisks(t, automaticPolicy)
	d.locked(func() { d.leaseAge = 3 * time.Hour })
	d.setState("n1", swarm.NodeDown)
	s.waitsToFailOver("max_data_loss is 2h")

	plan := s.failOver("n1", control.FailoverOptions{DryRun: true})
	if plan.Switchover || len(plan.Warnings) > 0 || !strings.Contains(plan.Text, "LOST") {
		t.Errorf("plan = %+v, want a stated loss and no warnings", plan)
	}
	_, err := s.manager.FailOverVolume(t.Context(), "shop/store", "n1", control.FailoverOptions{Lossless: true}, "ana")
	s.refuses(err, "writes would be lost")
	s.waitsToFailOver("max_data_loss")

	s.failOver("n1", control.FailoverOptions{})
	d.servesFrom("w2", "")
}

func TestWriterWithoutLeasePreventsAutomaticFailover(t *testing.T) {
	s, d := siteWithDisks(t, automaticPolicy)
	s.push(map[string]string{"blog/compose.yaml": web("1", "    volumes: ['theirs:/data']\nvolumes: {theirs: {external: true, name: shop/store}}\n")})
	s.healthy("blog")
	d.setState("n1", swarm.NodeDown)
	s.waitsToFailOver("blog/web.1 holds no lease")
	if plan := s.failOver("n1", control.FailoverOptions{}); len(plan.Warnings) != 1 || !strings.Contains(plan.Warnings[0], "may still be running") {
		t.Errorf("warnings = %q, want one about the old container", plan.Warnings)
	}
	d.servesFrom("w2", "")
	s.until("the other stack follows", func(v *store.View) bool { return replicas(v, "blog")["w2"] == 1 && total(replicas(v, "blog")) == 1 })
}

func TestFailoverResumesAfterLeaderChange(t *testing.T) {
	for _, step := range []string{"fenced", "promoted"} {
		t.Run(step, func(t *testing.T) {
			s, d := siteWithDisks(t, manualPolicy)
			d.write("n1", "rows")
			s.syncNow("n1")
			reached := d.pauseAt(step)
			d.setState("n1", swarm.NodeDown)
			s.failOver("n1", control.FailoverOptions{})
			reached()
			s.lead()
			d.servesFrom("w2", "rows")
		})
	}
}

func TestFailoverIsAbandonedWhenNodeReturns(t *testing.T) {
	for step, result := range map[string]error{"fenced": leases.ErrNodeBack, "promoted": nil} {
		t.Run(step, func(t *testing.T) {
			s, d := siteWithDisks(t, automaticPolicy)
			d.write("n1", "newest")
			reached := d.pauseAt(step)
			d.setState("n1", swarm.NodeDown)
			resume := reached()
			d.setState("n1", swarm.NodeReady)
			resume <- result
			s.untilEvent("did not fail over to w2: one is back")
			d.servesFrom("n1", "newest")
			d.await("w2 has a fresh copy and no stray files", func() bool {
				_, stray := d.volumes[onNode{"w2", "shop/store"}]
				return !stray && d.copies[onNode{"w2", "shop/store"}].data == "newest"
			})
		})
	}
}

func TestFailoverStartsServiceThatGaveUp(t *testing.T) {
	for _, state := range []swarm.NodeState{swarm.NodeDown, swarm.NodeReady} {
		t.Run(string(state), func(t *testing.T) {
			s, d := siteWithDisks(t, manualPolicy)
			failed := store.TaskReport{Task: s.config.Store.View().Tasks("shop")[0].ID, Status: swarm.TaskStatus{State: swarm.TaskFailed, Cause: swarm.CauseContent}}
			s.propose(store.Command{ReportStatus: &store.ReportStatus{Tasks: []store.TaskReport{failed}}})
			d.setState("n1", state)
			s.failOver("n1", control.FailoverOptions{})
			d.servesFrom("w2", "")
		})
	}
}

func TestSwitchoverAndBackLosesNothing(t *testing.T) {
	s, d := siteWithDisks(t, manualPolicy)
	d.setState("w3", swarm.NodeDown)
	d.write("n1", "not synced yet")
	if plan := s.failOver("n1", control.FailoverOptions{Lossless: true}); !plan.Switchover {
		t.Errorf("plan = %+v, want a switchover", plan)
	}
	d.servesFrom("w2", "not synced yet")
	s.standbyOn("n1")
	d.write("w2", "written on w2")
	s.failOver("w2", control.FailoverOptions{Lossless: true})
	d.servesFrom("n1", "written on w2")
}

func TestFaultyVolumeIsNotSyncedButCanFailOver(t *testing.T) {
	s, d := siteWithDisks(t, automaticPolicy)
	d.write("n1", "rows")
	s.syncNow("n1")
	d.locked(func() { d.volumes[onNode{"n1", "shop/store"}] = fakeFiles{} })
	s.untilVolume("the fault is the copy's problem", func(v swarm.KeptVolume) bool { return strings.Contains(v.Standby.Problem, "left as it is") })
	_, err := s.manager.SyncVolume(t.Context(), "shop/store", "")
	s.refuses(err, "was replaced by other files")
	_, err = s.manager.RemoveCopy(t.Context(), "shop/store", "w2", "ana")
	s.refuses(err, "may be needed")

	if plan := s.failOver("n1", control.FailoverOptions{}); len(plan.Warnings) > 0 {
		t.Errorf("warnings = %q, want none", plan.Warnings)
	}
	d.servesFrom("w2", "rows")
}

func TestFailoverFromRemovedNodeWarnsAndStatesTheLoss(t *testing.T) {
	s, d := siteWithDisks(t, manualPolicy)
	s.move("n1", "w3")
	d.servesFrom("w3", "")
	d.locked(func() {
		d.leaseAge = -time.Hour // the node was never granted a lease
		s.propose(store.Command{RemoveNode: new(swarm.NodeID("w3"))})
	})
	if plan := s.failOver("w3", control.FailoverOptions{}); len(plan.Warnings) != 1 {
		t.Errorf("warnings = %q, want one about the old container", plan.Warnings)
	}
	d.servesFrom("w2", "")
	if v := s.untilVolume("it is on w2", func(v swarm.KeptVolume) bool { return v.Node == "w2" }); v.Failover.Loss <= 0 {
		t.Errorf("loss = %s, want the time since the last sync", v.Failover.Loss)
	}
}

func TestReleasedVolumeDoesNotOverwriteItsCopy(t *testing.T) {
	s, d := siteWithDisks(t, manualPolicy)
	d.write("n1", "rows")
	s.syncNow("n1")
	d.setState("n1", swarm.NodeDown)
	for _, id := range []swarm.VolumeID{"shop/store", "shop/log"} {
		must(t, s.manager.ReleaseVolume(t.Context(), id, "n1", "ana"))
	}
	d.await("the copy is set aside", func() bool { return d.aside[onNode{"w2", "shop/store"}] == "rows" })
	s.untilEvent("volume shop/store has an old standby copy on w2")
}

func TestOutdatedCopyIsUsedOnlyWithAWarning(t *testing.T) {
	s, d := siteWithDisks(t, automaticPolicy)
	reached := d.pauseAt(string(swarm.SyncConsistent))
	s.propose(store.Command{AdoptVolume: &store.AdoptVolume{Volume: "shop/store", Node: "n1"}})
	reached()
	d.setState("n1", swarm.NodeDown)
	s.waitsToFailOver("restored or replaced")
	if plan := s.failOver("n1", control.FailoverOptions{DryRun: true}); len(plan.Warnings) != 1 {
		t.Errorf("warnings = %q, want one about the outdated copy", plan.Warnings)
	}
}

func TestDrainedStandbyNodeKeepsItsCopyUntilAnotherIsComplete(t *testing.T) {
	s, d := siteWithDisks(t, "standby: {interval: 2s}")
	seeding := make(chan struct{})
	d.locked(func() {
		d.hook = func(ctx context.Context, _ string) error {
			if slices.ContainsFunc(s.config.Store.View().VolumesOf("shop"), func(v swarm.KeptVolume) bool { return v.Standby.Next == "w3" }) {
				select {
				case <-seeding:
				case <-ctx.Done():
				}
			}
			return ctx.Err()
		}
	})
	must(t, s.manager.SetAvailability(t.Context(), "w2", swarm.NodeDrained, "ana"))
	v := s.untilVolume("w3 receives a copy", func(v swarm.KeptVolume) bool { return v.Standby.Next == "w3" })
	if !v.Standby.Usable() || v.Standby.Node != "w2" {
		t.Errorf("standby = %+v, want the copy on w2 usable meanwhile", v.Standby)
	}
	close(seeding)
	s.standbyOn("w3")
	d.await("only w3 has copies", func() bool { _, old := d.copies[onNode{"w2", "shop/store"}]; return !old && len(d.copies) == 2 })
}

func TestStandbyNodeMustBeAbleToRunTheService(t *testing.T) {
	s, d := siteWithDisks(t, "")
	_, err := s.manager.SyncVolume(t.Context(), "shop/store", "")
	s.refuses(err, "standby policy")
	d.locked(func() {
		s.set("w2", "ana", func(n *swarm.Node) { n.Labels = map[string]string{"disk": "slow"} })
	})
	constrained := strings.NewReplacer("POLICY", manualPolicy, "deploy: {", "deploy: {placement: {constraints: [node.labels.disk!=slow]}, ")
	s.push(map[string]string{"shop/compose.yaml": constrained.Replace(standbyStack)})
	s.synced()
	s.standbyOn("w3")
}

func TestCopiesGoWithThePolicy(t *testing.T) {
	s, d := siteWithDisks(t, manualPolicy)
	before := s.standbyOn("w2")
	what, err := s.manager.RemoveCopy(t.Context(), "shop/store", "w2", "ana")
	if must(t, err); what != "the standby copy" {
		t.Errorf("RemoveCopy = %q, want the standby copy", what)
	}
	s.untilVolume("a new copy is made", func(v swarm.KeptVolume) bool { return v.Standby.Taken.After(before.Standby.Taken) })

	s.pushPolicy("")
	d.await("the copies are deleted", func() bool { return len(d.copies)+len(d.aside) == 0 })
	s.untilVolume("the record is clean", func(v swarm.KeptVolume) bool { return v.Standby == swarm.StandbyCopy{} })
}

func TestFailedRemovalOfACopyIsRetried(t *testing.T) {
	s, d := siteWithDisks(t, manualPolicy)
	s.standbyOn("w2")
	d.locked(func() { d.failRemovals = 3 }) // outlasts the full sweep of a new leader
	s.pushPolicy("")
	d.await("the copies are deleted", func() bool { return len(d.copies) == 0 })
}

func TestStrayFilesCanBeRemoved(t *testing.T) {
	s, d := siteWithDisks(t, "")
	d.locked(func() { d.volumes[onNode{"w3", "shop/store"}] = fakeFiles{} })
	s.until("w3 reports the files", func(*store.View) bool {
		what, err := s.manager.RemoveCopy(t.Context(), "shop/store", "w3", "ana")
		must(t, err)
		return what != ""
	})
	d.await("only n1 has volumes", func() bool { return len(d.volumes) == 2 })
	s.waitForReplicaOn("n1")
}

func TestServiceWithAStandbyCannotBeScaledUp(t *testing.T) {
	s, _ := siteWithDisks(t, manualPolicy)
	s.refuses(s.manager.Scale(t.Context(), "shop", map[string]int{"db": 2}, "ana"), "allows only one replica")
}

func TestVolumeOfARemovedReplicaCanBeRemoved(t *testing.T) {
	s, _ := siteWithDisks(t, "")
	s.pushPolicy("quorum: true") // each replica has its own copy
	must(t, s.manager.Scale(t.Context(), "shop", map[string]int{"db": 2}, "ana"))
	var second swarm.NodeID
	s.until("a second node has the volume", func(v *store.View) bool {
		for _, volume := range v.VolumesOf("shop") {
			if volume.Node != "n1" {
				second = volume.Node
			}
		}
		return second != ""
	})
	if s.manager.RemoveVolume(t.Context(), "shop/store", second, "ana") == nil {
		t.Fatal("the volume of a replica was removed")
	}
	must(t, s.manager.Scale(t.Context(), "shop", map[string]int{"db": 0}, "ana"))
	s.until("no task is left", func(v *store.View) bool {
		return !slices.ContainsFunc(v.Tasks("shop"), func(task swarm.Task) bool { return task.Status.State.Live() })
	})
	s.refuses(s.manager.RemoveVolume(t.Context(), "shop/store", "n1", "ana"), "references it")
	must(t, s.manager.RemoveVolume(t.Context(), "shop/store", second, "ana"))
}

func TestVolumeCannotBeReleasedDuringItsRestore(t *testing.T) {
	s, d := siteWithDisks(t, "")
	d.setState("n1", swarm.NodeDown)
	restore := swarm.Restore{
		Volume: "shop/store", ID: "1", Service: "shop/db", Node: "n1", To: "w2", Phase: swarm.RestorePreparing, Staging: swarm.Staging{Began: time.Now()},
	}
	_, err := s.config.Store.Propose(t.Context(), store.Command{PutRestore: &restore})
	must(t, err)
	s.refuses(s.manager.ReleaseVolume(t.Context(), "shop/store", "n1", "ana"), "--cancel")
}

func TestRestoreKeepsLostVolumesOfAServiceTogether(t *testing.T) {
	s, d := siteWithDisks(t, manualPolicy)
	must(t, s.manager.SetAvailability(t.Context(), "w2", swarm.NodePaused, "ana"))
	s.syncNow("n1")
	s.standbyOn("w3")
	must(t, s.manager.SetAvailability(t.Context(), "w2", swarm.NodeActive, "ana"))
	d.setState("n1", swarm.NodeDown)
	record, _ := s.config.Store.View().Stack("shop")
	stack, err := s.manager.content(t.Context(), record.Healthy.Content)
	must(t, err)
	restore := swarm.Restore{
		Volume: "shop/store", ID: "1", Service: "shop/db", Node: "n1", Phase: swarm.RestorePreparing, Staging: swarm.Staging{Began: time.Now()},
	}
	if node, err := s.manager.PlaceRestore(t.Context(), restore, stack.Services[0]); node != "w3" {
		t.Errorf("restore goes to %q (%v), want w3, which has the standby copy of the other volume", node, err)
	}

	other := restore
	other.Volume, other.To = "shop/log", "w2"
	_, err = s.config.Store.Propose(t.Context(), store.Command{PutRestore: &other})
	must(t, err)
	if node, err := s.manager.PlaceRestore(t.Context(), restore, stack.Services[0]); node != "w2" {
		t.Errorf("restore goes to %q (%v), want w2, where the other volume is being restored", node, err)
	}
}

func TestRestoreOfAFaultyVolumeSetsItsStandbyCopyAside(t *testing.T) {
	s, d := siteWithDisks(t, manualPolicy)
	d.write("n1", "newer than the backup")
	s.syncNow("n1")
	d.locked(func() { d.volumes[onNode{"n1", "shop/store"}] = fakeFiles{} })
	faulty := s.untilVolume("the fault is known", func(v swarm.KeptVolume) bool { return v.Fault != "" })
	restore := swarm.Restore{
		Volume: "shop/store", ID: "1", Service: "shop/db", Node: "n1", To: "n1", After: faulty.Stamp.Next(time.Now()), Staging: swarm.Staging{Began: time.Now()},
	}
	for _, restore.Phase = range []swarm.RestorePhase{swarm.RestoreHolding, swarm.RestoreSwitching, swarm.RestoreResuming, swarm.RestoreDone} {
		s.propose(store.Command{PutRestore: new(restore)})
	}
	d.await("the copy is set aside", func() bool { return d.aside[onNode{"w2", "shop/store"}] == "newer than the backup" })
	s.standbyOn("w2")
}

func TestAdoptingOutdatedFilesSetsTheStandbyCopyAside(t *testing.T) {
	s, d := siteWithDisks(t, manualPolicy)
	d.write("n1", "newer than the adopted files")
	s.syncNow("n1")
	d.locked(func() {
		files := d.volumes[onNode{"n1", "shop/store"}]
		files.data, files.Stamp.Generation = "outdated", files.Stamp.Generation-1
		d.volumes[onNode{"n1", "shop/store"}] = files
	})
	s.untilVolume("the fault is known", func(v swarm.KeptVolume) bool { return v.Fault == swarm.VolumeStale })
	s.propose(store.Command{AdoptVolume: &store.AdoptVolume{Volume: "shop/store", Node: "n1"}})
	d.await("the copy is set aside", func() bool { return d.aside[onNode{"w2", "shop/store"}] == "newer than the adopted files" })
	s.standbyOn("w2")
}

// siteWithUnrecordedCopy returns a site as after a cluster restore: n1 has the volumes and is down,
// and the given node has a newer standby copy than the one that is recorded for w2.
func siteWithUnrecordedCopy(t *testing.T, node swarm.NodeID, change func(*swarm.StandbyInfo)) (*site, *fakeDisks) {
	s, d := siteWithDisks(t, manualPolicy)
	d.setState("n1", swarm.NodeDown)
	awaited := swarm.NodeDescription{Level: swarm.Level, Volumes: &swarm.VolumeReport{Awaited: true}}
	s.propose(store.Command{PutNode: &swarm.Node{ID: "lost", State: swarm.NodeDown, Description: awaited}})
	taken := s.config.Store.Now()
	d.locked(func() {
		for _, id := range []swarm.VolumeID{"shop/log", "shop/store"} {
			files := d.copies[onNode{"w2", id}]
			files.data, files.Taken = "newer", taken
			change(&files.StandbyInfo)
			d.copies[onNode{node, id}] = files
		}
	})
	s.lead()
	s.until("the newer copies are recorded", func(view *store.View) bool {
		return !slices.ContainsFunc(view.Volumes(), func(v swarm.KeptVolume) bool { return !v.Standby.Taken.Equal(taken) })
	})
	return s, d
}

func TestRestoredClusterLearnsAgeOfLostVolumesCopy(t *testing.T) {
	s, _ := siteWithUnrecordedCopy(t, "w2", func(*swarm.StandbyInfo) {})
	s.standbyOn("w2")
}

func TestFailoverUsesCopyThatRestoredClusterDidNotKnow(t *testing.T) {
	s, d := siteWithUnrecordedCopy(t, "w3", func(*swarm.StandbyInfo) {})
	s.failOver("n1", control.FailoverOptions{})
	d.servesFrom("w3", "newer")
}

func TestSyncDoesNotOverwriteCopyOfLaterGeneration(t *testing.T) {
	s, d := siteWithUnrecordedCopy(t, "w3", func(c *swarm.StandbyInfo) { c.From, c.Stamp = "lost", c.Stamp.Next(c.Taken) })
	d.setState("n1", swarm.NodeReady)
	s.syncNow("n1")
	d.await("w3 has set the copy aside", func() bool { return d.aside[onNode{"w3", "shop/store"}] == "newer" })
}

func TestFailoverWarnsAboutWriterThatRestoredClusterDidNotKnow(t *testing.T) {
	s, _ := siteWithUnrecordedCopy(t, "w3", func(c *swarm.StandbyInfo) { c.From, c.Stamp = "lost", c.Stamp.Next(c.Taken) })
	warnings := s.failOver("n1", control.FailoverOptions{}).Warnings
	if !strings.Contains(strings.Join(warnings, "\n"), "may still be running on another node") {
		t.Errorf("warnings = %q, want one about the node that the volume moved to", warnings)
	}
}

func (s *site) standbyIsComplete(want bool) {
	s.Helper()
	s.untilVolume(fmt.Sprintf("the copy is complete: %t", want), func(v swarm.KeptVolume) bool { return v.StandbyComplete() == want })
}

func TestStoppedServiceIsSyncedAndFailsOverOnlyOnceItStarts(t *testing.T) {
	for name, setStopped := range map[string]func(*site, bool){
		"stop": func(s *site, stopped bool) { must(s.T, s.manager.SetStopped(s.Context(), "shop", stopped, "ana")) },
		"scale": func(s *site, stopped bool) {
			replicas := map[bool]int{false: 1}[stopped]
			must(s.T, s.manager.operate(s.Context(), "ana", store.Operate{Stack: "shop", Scale: map[string]int{"db": replicas}}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, d := siteWithDisks(t, automaticPolicy)
			setStopped(s, true)
			s.standbyIsComplete(true)
			setStopped(s, false)
			s.standbyIsComplete(false)
			d.servesFrom("n1", "")

			d.write("n1", "last rows")
			setStopped(s, true)
			s.standbyIsComplete(true)
			d.locked(func() { d.leaseAge = 3 * time.Hour }) // a complete copy is never too old
			d.setState("n1", swarm.NodeDown)
			s.waitsToFailOver("needs to run")
			if plan := s.failOver("n1", control.FailoverOptions{DryRun: true, Lossless: true}); !plan.Lossless {
				t.Errorf("plan = %+v, want no loss", plan)
			}
			setStopped(s, false)
			d.servesFrom("w2", "last rows")
			s.untilEvent("no writes were lost")
		})
	}
}

func TestAutomaticFailoverIsAbandonedWhenStackStops(t *testing.T) {
	s, d := siteWithDisks(t, automaticPolicy)
	reached := d.pauseAt("fenced")
	d.setState("n1", swarm.NodeDown)
	resume := reached()
	must(t, s.manager.SetStopped(t.Context(), "shop", true, "ana"))
	resume <- nil
	s.waitsToFailOver("needs to run")
}

func TestCopyOfHaltedNodeIsCompleteUntilItBoots(t *testing.T) {
	s, d := siteWithDisks(t, automaticPolicy)
	setHalted := func(halted bool) {
		d.locked(func() { s.set("n1", "", func(n *swarm.Node) { n.Description.Halted = halted }) })
	}
	setHalted(true)
	s.standbyIsComplete(true)
	setHalted(false)
	s.standbyIsComplete(false)

	d.write("n1", "last rows")
	setHalted(true)
	s.standbyIsComplete(true)
	d.setState("n1", swarm.NodeDown)
	d.servesFrom("w2", "last rows")
	s.untilEvent("no writes were lost")
}
