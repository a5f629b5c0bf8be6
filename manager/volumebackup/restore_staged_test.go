package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// stagingNodes adds staged copies to agents, under the key "n1:staged". It also starts the tasks of
// restores. The operations "pull", "place", "start" and "crash" can fail.
type stagingNodes struct {
	*agents
	Runs
	c       *cluster
	started atomic.Int32
	free    atomic.Int64
}

func stagedKey(node swarm.NodeID) string { return string(node) + ":staged" }

func (n *stagingNodes) Command(ctx context.Context, request swarm.ExecRequest, input io.Reader, output io.Writer) error {
	task, _ := n.c.Store.View().Task(request.Task)
	switch {
	case !task.ForRestore():
		return n.agents.Command(ctx, request, input, output)
	case input == nil:
		fmt.Fprintf(output, "count\n%s\n", n.get(stagedKey(task.Node)))
	case !request.ReadsAll:
		return errors.New("a restore command must be made to read its input")
	default:
		data, err := io.ReadAll(input)
		if n.set(stagedKey(task.Node), string(data)); err != nil {
			return err
		}
	}
	return n.enter(ctx, request.Args[0], request.Task)
}

func (n *stagingNodes) UnpackVolume(ctx context.Context, node swarm.NodeID, id swarm.VolumeID, from io.ReadCloser, files swarm.Digest) error {
	if id == "shop/data" {
		return errors.New("the volume itself was overwritten")
	}
	return n.agents.UnpackVolume(ctx, swarm.NodeID(stagedKey(node)), id, from, files)
}

func (n *stagingNodes) ServeBackup(ctx context.Context, node swarm.NodeID, request swarm.BackupRequest) error {
	if err := n.agents.ServeBackup(ctx, node, request); err != nil {
		return err
	}
	staged := n.get(stagedKey(node))
	if request.Undo != "" {
		staged = n.get(fileKey(node, request.Undo))
	}
	if request.Task == swarm.SwitchToStaged && staged != "" {
		n.set(fileKey(node, request.ID), n.get(string(node)))
		n.set(string(node), staged)
	}
	if request.Task == swarm.SwitchToStaged || request.Task == swarm.DiscardStaged {
		n.set(stagedKey(node), "")
	}
	return nil
}

func (n *stagingNodes) MeasureVolume(context.Context, swarm.NodeID, swarm.VolumeID) (size, free int64, err error) {
	return 0, n.free.Load(), nil
}

func (n *stagingNodes) PlaceRestore(_ context.Context, r swarm.Restore, _ swarm.Service) (swarm.NodeID, error) {
	if r.Staging.Drill {
		return r.Node, nil
	}
	return cmp.Or(r.To, "n2"), n.fault("place")
}

func (n *stagingNodes) PullImage(ctx context.Context, node swarm.NodeID, _ swarm.Service) error {
	return n.enter(ctx, "pull", node)
}

func (n *stagingNodes) StartRestoreTask(ctx context.Context, r swarm.Restore, _ swarm.Service, idle bool) (swarm.TaskID, error) {
	task := swarm.Task{
		ID: swarm.TaskID(fmt.Sprintf("r%d@%s", n.started.Add(1), r.To)), Service: r.Service, Node: r.To, Job: true, Desired: swarm.DesiredRun,
		Run: &swarm.Run{Restore: r.Key()}, Status: swarm.TaskStatus{State: swarm.TaskHealthy},
	}
	if r.Phase == swarm.RestoreVerifying && n.fault("crash") != nil || n.fault("crash when empty") != nil {
		task.Status = swarm.TaskStatus{State: swarm.TaskFailed, Message: "exited 1"}
	}
	if err := n.enter(ctx, "start", map[bool]string{true: "idle", false: "service"}[idle]); err != nil {
		return "", err
	}
	n.c.decide(r.Service.Stack(), swarm.Decision{Create: []swarm.Task{task}})
	return task.ID, nil
}

// reconcile plays the agents and the reconciler for shop/db, whose restart policy is "no".
func (n *stagingNodes) reconcile(ctx context.Context) {
	for c := n.c; ctx.Err() == nil; time.Sleep(130 * time.Millisecond) {
		view := c.Store.View()
		for _, task := range view.Tasks("shop") {
			if task.Status.State.Live() && task.Desired > swarm.DesiredRun && nodeReady(view, task.Node) {
				c.endTask(task.ID, swarm.TaskStopped)
			}
		}
		last, _ := newestReplica(view, swarm.Restore{Service: "shop/db"})
		replace := !last.Status.State.Live() && last.Excused != "" || !nodeReady(view, last.Node)
		for _, v := range view.VolumesOf("shop") {
			if replace && v.Current() && !v.Held && v.Fault == "" && nodeReady(view, v.Node) {
				c.startTask(v.Node)
			}
		}
	}
}

func (c *cluster) endTask(id swarm.TaskID, state swarm.TaskState) {
	c.do(store.Command{ReportStatus: &store.ReportStatus{Tasks: []store.TaskReport{{Task: id, Status: swarm.TaskStatus{State: state}}}}})
}

// restorable is a cluster that can run staged restores. It has backup "1" on n2.
type restorable struct {
	*cluster
	nodes *stagingNodes
}

var liveStamp = swarm.VolumeStamp{UID: "live", Generation: 4}

func inRestorable(t *testing.T, policy swarm.BackupPolicy, test func(restorable)) {
	inCluster(t, policy, func(c *cluster) {
		c.stepDown()
		nodes := &stagingNodes{agents: c.agents, c: c}
		nodes.free.Store(1 << 30)
		c.Nodes, c.Runs = nodes, nodes
		c.deploy("shop", policy, func(s *swarm.Service) { s.Replicas = 1 })
		c.reportVolume(liveStamp)
		c.seed("1", func(b *swarm.Backup) { b.Files, b.Stamp, b.Size = !policy.Dumps(), liveStamp, 1000 })
		c.lead()
		ctx, cancel := context.WithCancel(c.Context())
		var loop sync.WaitGroup
		loop.Go(func() { nodes.reconcile(ctx) })
		defer loop.Wait()
		defer cancel()
		test(restorable{c, nodes})
	})
}

func (c restorable) beginRestore(request control.RestoreRequest) swarm.Restore {
	c.Helper()
	request.Volume = cmp.Or(request.Volume, "shop/data")
	r, err := c.BeginRestore(c.Context(), request, "ana")
	if err != nil {
		c.Fatal(err)
	}
	return r
}

// serving returns the nodes of the replicas that run.
func (c restorable) serving() (nodes string) {
	for _, task := range c.Store.View().Tasks("shop") {
		if task.Run == nil && task.Status.State.Live() && nodeReady(c.Store.View(), task.Node) {
			nodes += string(task.Node)
		}
	}
	return nodes
}

// wantUnchanged checks that a restore has failed and left no trace.
func (c restorable) wantUnchanged(problem string) {
	c.Helper()
	c.wantPhase(swarm.RestoreFailed, problem)
	c.want("volume", c.get("n1"), "rows")
	c.want("staged copy", c.get(stagedKey("n1")), "")
	c.want("stamp", c.record("n1").Stamp, liveStamp)
	c.want("serving", c.serving(), "n1")
	c.want("a task of the restore runs", slices.ContainsFunc(tasksOf(c.Store.View(), c.Restores()[0]), func(t swarm.Task) bool { return t.Status.State.Live() }), false)
}

func verified(policy swarm.BackupPolicy) swarm.BackupPolicy {
	policy.Verify.Command = []string{"query"}
	return policy
}

func TestRestoreSwitchesOnlyAfterVerification(t *testing.T) {
	for name, tt := range map[string]struct {
		policy swarm.BackupPolicy
		to     swarm.NodeID
		starts string
	}{
		"dump":               {dumps(), "n1", "service service"},
		"files":              {archives(), "n1", "service"},
		"dump on other node": {dumps(), "n2", "service service"},
	} {
		t.Run(name, func(t *testing.T) {
			inRestorable(t, verified(tt.policy), func(c restorable) {
				release := c.block("query")
				r := c.beginRestore(control.RestoreRequest{Node: tt.to})
				c.advance(time.Minute)
				c.wantPhase(swarm.RestoreVerifying, "")
				c.want("serving", c.serving(), "")
				c.want("volume before the switch", c.get("n1"), "rows")
				release()
				c.advance(5 * time.Second)
				c.wantPhase(swarm.RestoreDone, "")
				c.want("warning", c.Restores()[0].Staging.Warning, "")
				c.want("tasks", c.targetsOf("start"), tt.starts)
				c.want("volume", c.get(string(tt.to)), "backup 1")
				c.want("serving", c.serving(), string(tt.to))
				c.want("the stamp supersedes the old one", c.record(tt.to).Stamp.Supersedes(liveStamp), true)
				if tt.to == "n2" {
					c.want("n1 sets its copy aside", c.record("n1").Aside, true)
					return
				}
				c.skip(23 * time.Hour)
				c.want("set-aside data", c.get("n1/"+r.ID), "rows")
				c.skip(time.Hour)
				c.want("set-aside data after a day", c.get("n1/"+r.ID), "")
			})
		})
	}
}

func TestRestoreThatCannotWorkStopsNothing(t *testing.T) {
	for op, policy := range map[string]swarm.BackupPolicy{"pull": dumps(), "read": dumps(), "unpack": archives(), "space": dumps()} {
		t.Run(op, func(t *testing.T) {
			inRestorable(t, policy, func(c restorable) {
				problem := "injected"
				if c.fail(op, errInjected); op == "space" {
					c.nodes.free.Store(999)
					problem = "the restored copy needs"
				}
				c.beginRestore(control.RestoreRequest{})
				c.advance(5 * time.Second)
				c.wantUnchanged(problem)
				c.want("replicas ever started", c.tasks, 1)
			})
		})
	}
}

// The command's exit and the container's status reach the leader on different streams.
func TestRestoreReportsTheContainerExitThatKilledItsCommand(t *testing.T) {
	for op, command := range map[string]string{"load": "restore", "query": "verify"} {
		t.Run(command, func(t *testing.T) {
			inRestorable(t, verified(dumps()), func(c restorable) {
				c.fail(op, errors.New("it was killed"))
				release := c.block(op)
				c.beginRestore(control.RestoreRequest{})
				c.advance(time.Minute)
				release()
				c.advance(time.Second)
				c.do(store.Command{ReportStatus: &store.ReportStatus{Tasks: []store.TaskReport{{
					Task:   swarm.TaskID(c.targetsOf(op)),
					Status: swarm.TaskStatus{State: swarm.TaskFailed, Message: "exited 3 after 2s: ERROR: syntax error"},
				}}}})
				c.advance(time.Minute)
				c.wantUnchanged("the " + command + " command failed: the service stopped unexpectedly: exited 3 after 2s: ERROR: syntax error")
			})
		})
	}
}

func TestFailedRestoreLeavesVolumeAsItWas(t *testing.T) {
	duringLoad := func(event func(restorable)) func(restorable) {
		return func(c restorable) {
			c.block("load")
			c.advance(time.Minute)
			c.wantPhase(swarm.RestoreLoading, "")
			event(c)
		}
	}
	failing := func(op string) func(restorable) { return func(c restorable) { c.fail(op, errInjected) } }
	for name, tt := range map[string]struct {
		run     func(restorable)
		problem string
		kind    swarm.RestoreFailure
	}{
		"command fails":        {failing("load"), "restore command failed", ""},
		"service crashes":      {failing("crash"), "did not start on the restored data: exited 1", ""},
		"verify command fails": {failing("query"), "verify command failed", ""},
		"switch fails":         {failing("switch"), "switch to the restored data", ""},
		"disk fills up":        {duringLoad(func(c restorable) { c.nodes.free.Store(4096) }), "ran out of space", ""},
		"canceled": {duringLoad(func(c restorable) {
			c.want("cancel", c.CancelRestore(c.Context(), "shop/data", "ben"), nil)
		}), "canceled by ben", swarm.RestoreCanceled},
		"leader changes": {duringLoad(func(c restorable) { c.stepDown(); c.lead() }), "leader change", swarm.RestoreInterrupted},
		"node reboots": {duringLoad(func(c restorable) {
			c.setNode("n1", swarm.NodeDown)
			c.advance(2 * time.Minute)
			c.wantPhase(swarm.RestoreFailed, "unreachable")
			c.setNode("n1", swarm.NodeReady)
		}), "unreachable", swarm.RestoreInterrupted},
	} {
		t.Run(name, func(t *testing.T) {
			inRestorable(t, verified(dumps()), func(c restorable) {
				c.beginRestore(control.RestoreRequest{})
				c.advance(5 * time.Second)
				tt.run(c)
				c.advance(2 * time.Minute)
				c.wantUnchanged(tt.problem)
				c.want("kind", c.Restores()[0].Staging.Failure, tt.kind)
			})
		})
	}
}

func TestRestoreFailsIfTheDumpIsLoadedOutsideTheVolume(t *testing.T) {
	inRestorable(t, dumps(), func(c restorable) {
		c.deploy("shop", dumps(), func(s *swarm.Service) { s.Replicas, s.Image.Volumes = 1, []string{"/elsewhere"} })
		c.beginRestore(control.RestoreRequest{})
		c.advance(2 * time.Minute)
		c.wantUnchanged("the image keeps its data in /elsewhere")
	})
}

func TestSwitchSurvivesLeaderChangeAndCannotBeCanceled(t *testing.T) {
	inRestorable(t, dumps(), func(c restorable) {
		release := c.block("switch")
		c.beginRestore(control.RestoreRequest{})
		c.advance(time.Minute)
		c.wantError(c.CancelRestore(c.Context(), "shop/data", "ben"), "already begun")
		c.stepDown()
		release()
		c.lead()
		c.advance(5 * time.Second)
		c.wantPhase(swarm.RestoreDone, "")
		c.want("volume", c.get("n1"), "backup 1")
	})
}

func TestRestoreStartsServiceThatGaveUp(t *testing.T) {
	inRestorable(t, archives(), func(c restorable) {
		c.endTask("t1@n1", swarm.TaskFailed)
		c.beginRestore(control.RestoreRequest{})
		c.advance(time.Minute)
		c.want("serving", c.serving(), "n1")
	})
}

func TestRestoreDoesNotRunJob(t *testing.T) {
	inRestorable(t, archives(), func(c restorable) {
		c.deploy("shop", verified(archives()), func(s *swarm.Service) { s.Schedule.Line = "@daily" })
		c.beginRestore(control.RestoreRequest{})
		c.advance(5 * time.Second)
		c.wantPhase(swarm.RestoreDone, "")
		c.want("tasks", c.targetsOf("start"), "idle")
	})
}

func TestRestoreCancelsHungBackup(t *testing.T) {
	inRestorable(t, dumps(), func(c restorable) {
		c.block("dump")
		c.backUp()
		c.beginRestore(control.RestoreRequest{})
		c.advance(time.Minute)
		c.wantPhase(swarm.RestoreDone, "")
		c.want("failure", c.lastBackup().Failure, swarm.BackupCanceled)
	})
}

func TestServiceNeverStartsEmptyAfterFailedRestore(t *testing.T) {
	for name, lose := range map[string]func(restorable){
		"node is down":     func(restorable) {},
		"node was removed": func(c restorable) { c.do(store.Command{RemoveNode: new(swarm.NodeID("n1"))}) },
		"no record": func(c restorable) {
			c.do(store.Command{DropVolumes: []swarm.KeptVolume{{ID: "shop/data", Node: "n1"}}})
			c.do(store.Command{RemoveNode: new(swarm.NodeID("n1"))})
		},
	} {
		t.Run(name, func(t *testing.T) {
			inRestorable(t, dumps(), func(c restorable) {
				c.do(store.Command{PutNode: &swarm.Node{ID: "n2", Description: swarm.NodeDescription{Level: swarm.Level, Volumes: &swarm.VolumeReport{}}}})
				c.setNode("n1", swarm.NodeDown)
				lose(c)
				c.fail("load", errInjected)
				c.beginRestore(control.RestoreRequest{})
				c.advance(time.Minute)
				c.wantPhase(swarm.RestoreFailed, "injected")
				c.want("replicas ever started", c.tasks, 1)
				c.want("a record pins the service", slices.ContainsFunc(recordsOf(c.Store.View(), "shop/data"), swarm.KeptVolume.Current), true)

				c.fail("load", nil)
				c.beginRestore(control.RestoreRequest{})
				c.advance(time.Minute)
				c.want("volume", c.get("n2"), "backup 1")
				c.want("serving", c.serving(), "n2")
				c.want("n1 sets its copy aside", c.record("n1").Aside, name == "node is down")
			})
		})
	}
}

func TestRestoreOnlyIfLostYieldsToReturningNode(t *testing.T) {
	inRestorable(t, dumps(), func(c restorable) {
		c.setNode("n1", swarm.NodeDown)
		c.beginRestore(control.RestoreRequest{OnlyIfLost: true})
		c.advance(5 * time.Second)
		c.setNode("n1", swarm.NodeReady)
		c.reportVolume(liveStamp)
		c.advance(time.Minute)
		c.wantUnchanged("back with the volume's data")
		c.want("staged copy on n2", c.get(stagedKey("n2")), "")
	})
}

func TestLostFilesAreRestoredWithoutTheImage(t *testing.T) {
	inRestorable(t, archives(), func(c restorable) {
		c.setNode("n1", swarm.NodeDown)
		c.fail("pull", errInjected)
		c.beginRestore(control.RestoreRequest{OnlyIfLost: true, SkipVerify: true})
		c.advance(time.Minute)
		c.want("volume", c.get("n2"), "backup 1")
	})
}

func TestRestoreFromAnotherVolumeKeepsIdentity(t *testing.T) {
	inRestorable(t, dumps(), func(c restorable) {
		c.seed("7", func(b *swarm.Backup) { b.Volume, b.Stamp = "prod/data", swarm.VolumeStamp{UID: "prod", Generation: 1} })
		c.beginRestore(control.RestoreRequest{From: "prod/data"})
		c.advance(time.Minute)
		c.want("volume", c.get("n1"), "backup 7")
		c.want("UID", c.record("n1").Stamp.UID, liveStamp.UID)
	})
}

func TestDumpOfAnotherKindOfDatabaseIsRefusedBeforeTheServiceStops(t *testing.T) {
	s := target{volume: "shop/data", policy: swarm.BackupPolicy{Type: swarm.MariaDB}}
	for kind, refused := range map[swarm.DatabaseType]bool{swarm.Postgres: true, swarm.MySQL: false, swarm.MariaDB: false} {
		if _, err := policyFor(s, swarm.Backup{Volume: "blog/data", Type: kind}); (err != nil) != refused {
			t.Errorf("%s dump: got %v", kind, err)
		}
	}
}

func TestRestoreIntoPreviewMustBeAllowed(t *testing.T) {
	inRestorable(t, dumps(), func(c restorable) {
		revision := c.deploy("blog", dumps())
		c.do(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{{Name: "shop-pr-1", Head: revision, Preview: &swarm.Preview{}}}}})
		request := control.RestoreRequest{Volume: "shop-pr-1/data", From: "shop/data"}
		_, err := c.PlanRestore(c.Context(), request)
		c.wantError(err, "--allow-preview")
		request.AllowPreview = true
		_, err = c.PlanRestore(c.Context(), request)
		c.want("error", err, nil)
	})
}

// drill runs a drill of the newest backup to its end.
func (c restorable) drill() {
	c.want("error", c.runOnLeader(c.Context(), func(ctx context.Context, t *term) error {
		s, _ := t.target(ctx, t.Store.View(), "shop/data")
		_, err := t.beginDrill(ctx, s, c.lastBackup(), "")
		return err
	}), nil)
	c.advance(time.Minute)
}

func TestDrillLeavesServiceAlone(t *testing.T) {
	for fault, problem := range map[string]string{"": "", "query": "the verify command failed: injected failure"} {
		inRestorable(t, verified(dumps()), func(c restorable) {
			c.fail(fault, errInjected)
			c.drill()
			drill := c.lastBackup().Drill
			c.want("problem", drill.Problem, problem)
			c.want("output", drill.Output, "backup 1")
			c.want("replicas ever started", c.tasks, 1)
			c.want("volume", c.get("n1"), "rows")
			c.want("staged copy", c.get(stagedKey("n1")), "")
			c.want("records", len(c.Restores()), 0)
		})
	}
}

func TestDrillDoesNotBlameBackupForItsNode(t *testing.T) {
	for step, err := range map[string]error{"pull": errInjected, "load": wire.ErrSessionOver} {
		inRestorable(t, dumps(), func(c restorable) {
			c.fail(step, err)
			c.drill()
			c.want("result after a failed "+step, c.lastBackup().Drill, swarm.Drill{})
			c.want("records", len(c.Restores()), 0)
		})
	}
}

func TestPlanListsNewerCopies(t *testing.T) {
	inRestorable(t, dumps(), func(c restorable) {
		c.advance(time.Minute)
		c.seed("2", func(b *swarm.Backup) { b.Node, b.Stamp = "n1", liveStamp })
		c.setNode("n1", swarm.NodeDown)
		plan, err := c.PlanRestore(c.Context(), control.RestoreRequest{Volume: "shop/data"})
		c.want("error", err, nil)
		c.want("backup", plan.Backup.ID, "1")
		var newer []string
		for _, found := range plan.Newer {
			newer = append(newer, fmt.Sprint(found.ID, " ", found.Node, " ", found.Reachable))
		}
		c.want("newer copies", fmt.Sprint(newer), "[live n1 false 2 n1 false]")
		c.want("records", len(c.Restores()), 0)
	})
}

func TestRestoreRequestIsRejectedWithoutSideEffects(t *testing.T) {
	for name, tt := range map[string]struct {
		backup  string
		prepare func(restorable)
		want    string
	}{
		"unknown backup":         {"9", func(restorable) {}, "no readable backup"},
		"failed backup":          {"2", func(c restorable) { c.seed("2", func(b *swarm.Backup) { b.Problem = "disk full" }) }, "incomplete"},
		"backup's node is down":  {"1", func(c restorable) { c.setNode("n2", swarm.NodeDown) }, "unreachable"},
		"volume is not mounted":  {"", func(c restorable) { c.deploy("shop", swarm.BackupPolicy{Volume: "other"}) }, "no service of stack shop mounts"},
		"network share":          {"", func(c restorable) { c.deploy("shop", dumps(), func(s *swarm.Service) { s.Task.Mounts = nil }) }, "node-local"},
		"no restore command":     {"", func(c restorable) { c.deploy("shop", archives()) }, "no restore command"},
		"type for a custom dump": {"", func(c restorable) { c.deploy("shop", swarm.BackupPolicy{Volume: "data", Type: swarm.Redis}) }, "custom command"},
		"no suitable node":       {"", func(c restorable) { c.fail("place", errInjected) }, "no node can run"},
		"log rejects the record": {"", func(c restorable) { c.fail("put restore", errInjected) }, "injected"},
		"job uses the volume": {"", func(c restorable) {
			c.startTask("n1", func(t *swarm.Task) { t.Job, t.Run = true, &swarm.Run{} })
		}, "has the volume mounted"},
		"node runs an older build": {"", func(c restorable) {
			c.do(store.Command{PutNode: &swarm.Node{ID: "n1", Description: swarm.NodeDescription{Level: swarm.RecoveryLevel - 1}}})
		}, "older build"},
		"two nodes have the volume": {"", func(c restorable) {
			record, _ := c.Store.View().Stack("shop")
			c.do(store.Command{Decide: &store.Decide{
				Decision: swarm.Decision{Stack: "shop", Version: record.Version}, Volumes: []swarm.KeptVolume{{ID: "shop/data", Node: "n2"}},
			}})
		}, "2 nodes have a volume"},
		"volume is moving": {"", func(c restorable) {
			c.do(store.Command{MoveVolumes: &store.MoveVolumes{
				Node: "n1", Volumes: []swarm.VolumeID{"shop/data"}, Move: swarm.VolumeMove{To: "n2", Began: c.Store.Now()},
			}})
		}, "being moved"},
	} {
		t.Run(name, func(t *testing.T) {
			inRestorable(t, dumps(), func(c restorable) {
				tt.prepare(c)
				before := c.record("n1")
				_, err := c.Restore(c.Context(), "shop/data", tt.backup, "", "ana")
				c.wantError(err, tt.want)
				c.want("restores", len(c.Restores()), 0)
				c.want("volume record", c.record("n1"), before)
			})
		})
	}
}

func TestRestoreBlocksOnlyItsOwnVolume(t *testing.T) {
	inRestorable(t, dumps(), func(c restorable) {
		id := swarm.NewBackupID(c.Store.Now())
		c.do(store.Command{PutRestore: &swarm.Restore{Volume: "blog/data", ID: id, Node: "n3", Phase: swarm.RestoreReturning}})
		c.want("ID", c.beginRestore(control.RestoreRequest{}).ID, id)
		_, err := c.Restore(c.Context(), "shop/data", "", "", "ben")
		c.wantError(err, "--cancel")
		_, err = c.Begin(c.Context(), "shop/data", "ben")
		c.wantError(err, "volume restore shop/data --cancel")
	})
}
