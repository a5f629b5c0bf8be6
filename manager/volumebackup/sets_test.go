package volumebackup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// shop is a cluster whose stack has two volumes: db dumps shop/data on n1, and web has shop/uploads on n2,
// without a policy.
type shop struct{ restorable }

func inShop(t *testing.T, policy swarm.BackupPolicy, test func(shop)) {
	inCluster(t, policy, func(c *cluster) {
		c.stepDown()
		nodes := &stagingNodes{agents: c.agents, c: c}
		nodes.free.Store(1 << 30)
		c.Nodes, c.Runs = nodes, nodes
		revision := c.deploy("shop", policy, func(s *swarm.Service) { s.Replicas = 1 })
		stack, _ := c.loadStack(c.Context(), revision.Content)
		stack.Services[0].Replicas, stack.Services[0].Task.Mounts = 1, []swarm.Mount{
			{Kind: swarm.MountVolume, Source: "uploads"}, {Kind: swarm.MountBind, Source: "/srv/media", Target: "/media"},
		}
		c.do(store.Command{PutVolume: &swarm.KeptVolume{ID: "shop/uploads", Node: "n2"}})
		c.set("n2", "photos")
		c.lead()
		s := shop{restorable{c, nodes}}
		ctx, cancel := context.WithCancel(c.Context())
		var loop sync.WaitGroup
		loop.Go(func() { s.reconcile(ctx) })
		defer loop.Wait()
		defer cancel()
		c.advance(time.Minute)
		test(s)
	})
}

// reconcile plays the agents and the reconciler. A service runs unless its stack is stopped or its volume is held.
func (c shop) reconcile(ctx context.Context) {
	for ; ctx.Err() == nil; time.Sleep(130 * time.Millisecond) {
		view := c.Store.View()
		record, _ := view.Stack("shop")
		for _, task := range view.Tasks("shop") {
			if stops := task.Desired > swarm.DesiredRun || record.IsStopped() && task.Run == nil; stops && task.Status.State.Live() {
				c.endTask(task.ID, swarm.TaskStopped)
			}
		}
		for _, v := range view.VolumesOf("shop") {
			service := map[swarm.VolumeID]swarm.ServiceID{"shop/data": "shop/db", "shop/uploads": "shop/web"}[v.ID]
			runs := func(task swarm.Task) bool {
				return task.Service == service && task.Run == nil && task.Status.State.Live()
			}
			if !record.IsStopped() && !v.Held && !slices.ContainsFunc(view.Tasks("shop"), runs) {
				c.startTask(v.Node, func(task *swarm.Task) {
					if task.Service = service; c.fault("run "+service.Name()) != nil {
						task.Status.State, task.Status.Message = swarm.TaskFailed, "exited 1"
					}
				})
			}
		}
	}
}

func (c shop) backUpStack() string {
	c.Helper()
	set, err := c.BackUpStack(c.Context(), control.StackBackupRequest{Stack: "shop"}, "ana")
	if err != nil {
		c.Fatal(err)
	}
	c.advance(time.Minute)
	return set.ID
}

// damageAndRestore takes a backup, changes both volumes, and begins to restore the stack.
func (c shop) damageAndRestore(before func()) {
	c.Helper()
	c.backUpStack()
	c.set("n1", "bad rows")
	c.set("n2", "bad photos")
	before()
	if _, err := c.RestoreStack(c.Context(), control.StackRestoreRequest{Stack: "shop"}, "ana"); err != nil {
		c.Fatal(err)
	}
	c.advance(time.Minute)
}

// state returns the data of both volumes, the phases of their restores, and the nodes on which replicas run.
func (c shop) state() string {
	var phases []string
	for _, r := range c.Restores() {
		phases = append(phases, r.Phase.String())
	}
	return fmt.Sprintf("%s, %s; %v; %d running", c.get("n1"), c.get("n2"), phases, len(c.serving())/2)
}

func TestStackBackupDumpsWhileTheWritersOfFilesAreStopped(t *testing.T) {
	inShop(t, dumps(), func(c shop) {
		release := c.block("dump")
		var set control.StackBackup
		var err error
		go func() { set, err = c.BackUpStack(c.Context(), control.StackBackupRequest{Stack: "shop"}, "ana") }()
		c.advance(time.Minute)
		c.want("archived during the dump", c.targetsOf("pack"), "n2")
		c.want("running during the dump", c.serving(), "n1")
		release()
		c.advance(time.Minute)
		c.want("result", fmt.Sprint(err, set.Stops, set.Skipped), "<nil> [shop/web] [{/srv/media it is a host directory that cannot be restored separately}]")
		c.want("state", c.state(), "rows, photos; []; 2 running")
		c.want("backups", len(only(c.Backups(), isManual)), 2)
		for _, b := range only(c.Backups(), isManual) {
			c.want(string(b.Volume), fmt.Sprint(b.Good(), " ", b.ID, " ", b.Set), "true "+set.ID+" "+set.ID)
		}
	})
}

func TestFailedDumpLeavesNoPartialSet(t *testing.T) {
	inShop(t, dumps(), func(c shop) {
		c.fail("dump", errInjected)
		_, err := c.BackUpStack(c.Context(), control.StackBackupRequest{Stack: "shop"}, "ana")
		c.wantError(err, "volume shop/data: injected failure")
		c.advance(time.Minute)
		c.want("backups that remain in the set", slices.ContainsFunc(c.Backups(), func(b swarm.Backup) bool { return b.Set != "" }), false)
		c.want("state", c.state(), "rows, photos; []; 2 running")
	})
}

func TestRetentionKeepsASetWhileAnyOfItsVolumesDoes(t *testing.T) {
	inShop(t, withSchedule(dumps(), "", 1), func(c shop) {
		set := c.backUpStack()
		c.backUp()
		c.advance(time.Minute)
		newest, _ := c.Begin(c.Context(), "shop/data", "ana")
		c.advance(time.Minute)
		var ids []string
		for _, b := range only(c.Store.View().BackupsOf("shop/data"), isManual) {
			ids = append(ids, b.ID)
		}
		c.want("backups of shop/data", fmt.Sprint(ids), fmt.Sprint([]string{set, newest.ID}))
	})
}

func TestStackRestoreSwitchesEveryVolumeAndStartsTheStack(t *testing.T) {
	inShop(t, dumps(), func(c shop) {
		var release func()
		c.damageAndRestore(func() { release = c.block("load") })
		c.want("while the dump loads", c.state(), "bad rows, bad photos; [filling stopping]; 0 running")
		_, err := c.Store.Propose(c.Context(), store.Command{Operate: &store.Operate{Stack: "shop", Start: true}})
		c.wantError(err, "being restored")
		release()
		c.advance(time.Minute)
		c.want("afterwards", c.state(), "rows, photos; [done done]; 2 running")
		c.want("problem", c.Restores()[0].Problem, "")
	})
}

func TestStackRestoreChangesNoVolumeIfOneCannotBeStaged(t *testing.T) {
	for name, interrupt := range map[string]func(shop){
		"failure":       func(c shop) { c.fail("crash", errInjected) },
		"cancel":        func(c shop) { c.want("cancel", c.CancelRestore(c.Context(), "shop/uploads", "ana"), nil) },
		"leader change": func(c shop) { c.stepDown(); c.lead() },
	} {
		t.Run(name, func(t *testing.T) {
			inShop(t, dumps(), func(c shop) {
				var release func()
				c.damageAndRestore(func() { release = c.block("load") })
				interrupt(c)
				release()
				c.advance(3 * time.Minute)
				c.want("state", c.state(), "bad rows, bad photos; [failed failed]; 2 running")
			})
		})
	}
}

func TestUnreadableBackupDoesNotStopTheStack(t *testing.T) {
	inShop(t, dumps(), func(c shop) {
		c.damageAndRestore(func() { c.fail("unpack", errInjected) })
		c.want("state", c.state(), "bad rows, bad photos; [failed failed]; 2 running")
		record, _ := c.Store.View().Stack("shop")
		c.want("stop", record.Stop, swarm.StackStop{})
	})
}

func TestNewLeaderFinishesTheSwitchOfAStack(t *testing.T) {
	inShop(t, dumps(), func(c shop) {
		var release func()
		c.damageAndRestore(func() { release = c.block(string(swarm.SwitchToStaged)) })
		c.stepDown()
		release()
		synctest.Wait()
		c.want("between the leaders", c.state(), "bad rows, bad photos; [filling filling]; 0 running")
		c.lead()
		c.advance(time.Minute)
		c.want("afterwards", c.state(), "rows, photos; [done done]; 2 running")
	})
}

func TestStackRestoreReportsAServiceThatDoesNotRun(t *testing.T) {
	inShop(t, dumps(), func(c shop) {
		c.damageAndRestore(func() { c.fail("run web", errInjected) })
		c.want("state", c.state(), "rows, photos; [done done]; 1 running")
		c.wantError(fmt.Errorf("%s", c.Restores()[0].Problem), "does not run: shop/web: exited 1")
	})
}

func TestStackIsNotRestoredIfAVolumeHasNoBackup(t *testing.T) {
	inShop(t, dumps(), func(c shop) {
		c.backUp()
		_, err := c.RestoreStack(c.Context(), control.StackRestoreRequest{Stack: "shop"}, "ana")
		c.wantError(err, "volume shop/uploads: no readable backup")
		c.want("state", c.state(), "rows, photos; []; 2 running")
	})
}

func TestRemovedPreviewLosesWhatItsRestoreSetAside(t *testing.T) {
	inShop(t, dumps(), func(c shop) {
		c.set("n1/1", "production's rows")
		accept := func(stack store.AcceptStack) {
			c.do(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{stack}}})
		}
		accept(store.AcceptStack{Name: "pr-1", Head: swarm.Rendered{Content: "preview"}, Preview: &swarm.Preview{}})
		restore := swarm.Restore{
			Volume: "pr-1/data", ID: "1", Service: "pr-1/db", Node: "n1", To: "n1", Phase: swarm.RestoreDone,
			Staging: swarm.Staging{Began: c.Store.Now()},
		}
		restore.Staging.Preview = filledPreview(c.Store.View(), restore)
		c.do(store.Command{PutRestore: &restore})
		c.advance(3 * restorePollInterval)
		c.want("while the preview exists", c.get("n1/1"), "production's rows")
		accept(store.AcceptStack{Name: "pr-1", Removed: true})
		c.advance(3 * restorePollInterval)
		c.want("data that was set aside", c.get("n1/1"), "")
	})
}

func TestClientIsJudgedByItsReplicasAndNotByItsSteps(t *testing.T) {
	inCluster(t, dumps(), func(c *cluster) {
		mark := swarm.RestoreMark{Index: 1, At: c.Store.Now().Add(-time.Hour)}
		task := func(state swarm.TaskState, run *swarm.Run) swarm.Task {
			status := swarm.TaskStatus{State: state, Healthy: mark.At}
			return swarm.Task{Service: "shop/web", Slot: 1, Node: "n1", Created: mark.At, Desired: swarm.DesiredRun, Run: run, Status: status}
		}
		judge := func(tasks ...swarm.Task) string {
			state := c.current.judgeClient(c.Store.View(), swarm.Service{}, tasks, mark, 1, false)
			return fmt.Sprintf("works %t, failed %t, migration %t", state.err == nil, state.failed, state.migration)
		}
		step := &swarm.Run{Step: "web.pre_start[0]"}
		waiting, failed, completed := task(swarm.TaskPrepared, nil), task(swarm.TaskFailed, step), task(swarm.TaskComplete, step)
		c.want("after one failure", judge(waiting, failed), "works false, failed false, migration true")
		c.want("after three", judge(waiting, failed, failed, failed), "works false, failed true, migration true")
		c.want("before the replica runs", judge(waiting, failed, completed), "works false, failed false, migration false")
		c.want("once it runs", judge(task(swarm.TaskHealthy, nil), failed, completed), "works true, failed false, migration false")
	})
}

func TestRestoreFailsIfItsServiceDoesNotStartAfterTheSwitch(t *testing.T) {
	inShop(t, dumps(), func(c shop) {
		c.backUpStack()
		c.fail("run web", errInjected)
		c.beginRestore(control.RestoreRequest{Volume: "shop/uploads"})
		c.advance(time.Minute)
		c.want("state", c.state(), "rows, photos; [done]; 1 running")
		c.wantError(fmt.Errorf("%s", c.Restores()[0].Problem), "does not run: shop/web: exited 1")
	})
}

func TestRestoreOnlyWarnsIfTheApplicationWaitsForAnotherLostVolume(t *testing.T) {
	inShop(t, dumps(), func(c shop) {
		c.setNode("n2", swarm.NodeDown)
		r := swarm.Restore{Volume: "shop/data", Service: "shop/db"}
		c.current.judgeApplication(c.Context(), &r, clientState{err: errInjected})
		c.want("problem", r.Problem, "")
		c.wantError(fmt.Errorf("%s", r.Staging.Warning), "volume shop/uploads has lost its data")
	})
}

func TestStackRestoreNamesDeletedDataThatIsNewerThanItsBackup(t *testing.T) {
	inShop(t, dumps(), func(c shop) {
		at := func(kind copies.Kind, id, uid string, second int64) copies.Copy {
			return copies.Copy{Volume: "shop/data", Kind: kind, ID: id, Stamp: swarm.VolumeStamp{UID: uid}, Taken: time.Unix(second, 0), Reachable: true}
		}
		notes := func(liveUID string) []string {
			list := copies.List{at(copies.Live, "live", liveUID, 3), at(copies.Aside, "deleted", "a", 2), at(copies.Backup, "1", "a", 1)}
			p := setPlan{lists: map[swarm.VolumeID]copies.List{"shop/data": list}, chosen: list[2:]}
			p.addNotes(c.Store.View())
			return p.Notes
		}
		c.want("notes if the data lives on", len(notes("a")), 0)
		c.want("notes after an empty start", fmt.Sprint(notes("b")),
			"[shop/data had newer data when it was deleted; to bring that back, run `gitswarm volume restore shop/data deleted`]")
	})
}

func TestStackRestoreKeepsIntactVolumesIfTheLostOnesHaveNewerCopiesThanABackup(t *testing.T) {
	inShop(t, dumps(), func(c shop) {
		at := func(kind copies.Kind, second int64) copies.Copy {
			return copies.Copy{Kind: kind, ID: string(kind), Taken: time.Unix(second, 0), Reachable: true}
		}
		keepsData := func(uploads ...copies.Copy) bool {
			data := copies.List{at(copies.Live, 3), at(copies.Backup, 1)}
			p := setPlan{lists: map[swarm.VolumeID]copies.List{"shop/data": data, "shop/uploads": uploads}}
			p.data.volumes = []swarm.VolumeID{"shop/data", "shop/uploads"}
			_, err := p.choose(c.Store.View(), layout{id: "shop/data"}, "shop/data", data)
			return err != nil && strings.Contains(err.Error(), "its data is intact")
		}
		c.want("with a standby copy", keepsData(at(copies.Standby, 2), at(copies.Backup, 1)), true)
		c.want("with only a backup", keepsData(at(copies.Backup, 1)), false)
		c.want("with nothing lost", keepsData(at(copies.Live, 3), at(copies.Standby, 2), at(copies.Backup, 1)), false)
	})
}

func TestRestoreOfAStackThatWaitsForItsFirstDeploymentSaysSo(t *testing.T) {
	d := stackData{record: swarm.StackRecord{Name: "shop"}}
	if err := d.errNothing(); !strings.Contains(err.Error(), "gitswarm status shop") {
		t.Errorf("got %q, want the command that shows why", err)
	}
}
