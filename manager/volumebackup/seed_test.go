package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/seeding"
	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// seedingNodes adds seeds to stagingNodes. Production is on n1, and everything else is placed on n2. Like a real
// database, the command "mask" leaves the original next to the masked rows, and "dump" prints only the rows.
type seedingNodes struct{ *stagingNodes }

func (n seedingNodes) Command(ctx context.Context, request swarm.ExecRequest, input io.Reader, output io.Writer) error {
	task, _ := n.c.Store.View().Task(request.Task)
	if slices.Contains(request.Env, dbdump.MaskedEnv) {
		request.Args = request.Args[len(request.Args)-1:] // the function of a built-in command
		_ = n.enter(ctx, "masking", request.Args[0])
	}
	staged := n.get(stagedKey(task.Node))
	switch rows, _, _ := strings.Cut(staged, " | log: "); {
	case request.Args[0] == "mask":
		n.set(stagedKey(task.Node), "masked "+strings.TrimPrefix(staged, "backup ")+" | log: "+staged)
	case request.Args[0] == "dump" && task.ForRestore():
		_, _ = io.WriteString(output, rows)
	default:
		return n.stagingNodes.Command(ctx, request, input, output)
	}
	return n.enter(ctx, request.Args[0], task.Node)
}

func (n seedingNodes) ServeBackup(ctx context.Context, node swarm.NodeID, request swarm.BackupRequest) error {
	if err := n.stagingNodes.ServeBackup(ctx, node, request); err != nil {
		return err
	}
	switch request.Task {
	case swarm.KeepSeed:
		n.set(fileKey(node, request.Seed), n.get(stagedKey(node)))
	case swarm.CopySeed:
		n.set(stagedKey(node), cmp.Or(n.get(fileKey(node, request.Seed)), "nothing"))
	}
	return nil
}

func (n seedingNodes) AsideCopies(_ context.Context, node swarm.NodeID, volume swarm.VolumeID) (seeds []swarm.AsideCopy, _ error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for key := range n.data {
		if id, _ := strings.CutPrefix(key, string(node)+"/"); strings.HasPrefix(id, "seed-") && volume == "shop/data" {
			seeds = append(seeds, swarm.AsideCopy{Volume: volume, ID: id, Reason: swarm.AsideSeed, Size: 1000})
		}
	}
	return seeds, nil
}

func (n seedingNodes) PlaceRestore(_ context.Context, r swarm.Restore, _ swarm.Service) (swarm.NodeID, error) {
	if r.To == "n1" {
		return "", errors.New("constraint")
	}
	return "n2", nil
}

type seedable struct{ restorable }

func masked(policy swarm.BackupPolicy) swarm.BackupPolicy {
	policy.Mask = &swarm.MaskPolicy{Command: []string{"mask"}}
	return policy
}

func inSeedable(t *testing.T, policy swarm.BackupPolicy, rule string, test func(seedable)) {
	inRestorable(t, policy, func(r restorable) {
		c := seedable{r}
		c.stepDown()
		nodes := seedingNodes{c.nodes}
		c.Nodes, c.Runs = nodes, nodes
		record, _ := c.Store.View().Stack("shop")
		c.do(store.Command{PutSource: &swarm.Source{ID: "git"}})
		c.do(store.Command{AcceptStacks: &store.AcceptStacks{Source: "git", Stacks: []store.AcceptStack{{Name: "shop", Head: record.Head}}}})
		c.grant(rule)
		c.lead()
		test(c)
	})
}

func (c seedable) grant(rule string) {
	c.do(store.Command{PutGrants: &store.PutGrants{Grants: []swarm.Grant{{Stack: "shop", Rule: rule, Value: seeding.Previews}}}})
}

// open requests a preview of the stack, with the data of the given source.
func (c seedable) open(name string, from swarm.SourceID) {
	db := swarm.Service{Name: "db", Replicas: 1, Task: swarm.TaskSpec{Mounts: []swarm.Mount{{Kind: swarm.MountVolume, Source: "data"}}}}
	c.stacks.Store(swarm.Digest("preview"), &swarm.Stack{Services: []swarm.Service{db}})
	c.do(store.Command{AcceptStacks: &store.AcceptStacks{
		LogKeys: true,
		Stacks: []store.AcceptStack{{
			Name: previewenv.StackName(name, "shop"), Head: swarm.Rendered{Content: "preview"}, Preview: &swarm.Preview{Name: name, Source: "git"},
		}},
		Preview: &previewenv.Record{Source: "git", Name: name, Request: previewenv.Request{DataFrom: from, Members: []previewenv.Member{{Stack: "shop"}}}},
	}})
}

// wantData lets the leader work, and checks the state of a preview's volume and the files that n2 got last.
func (c seedable) wantData(name string, state previewenv.VolumeState, reason, files string) {
	c.Helper()
	c.advance(2 * time.Minute)
	preview, _ := c.Store.View().PreviewEnvironment("git", name)
	v := preview.Data.Volume(swarm.NewVolumeID(previewenv.StackName(name, "shop"), "data"))
	if v.State != state || !strings.Contains(v.Reason, reason) || strings.Contains(v.Reason, "ana@example.org") {
		c.Errorf("volume = %+v, want state %q and reason %q", v, state, reason)
	}
	c.want("files of the preview", c.get("n2"), files)
	c.want("production's files", c.get("n1"), "rows")
	c.want("production's replicas", c.serving(), "n1")
	c.want("staged copy", c.get(stagedKey("n2")), "")
}

func TestPreviewsShareOneSeedThatWasLoadedAgainAfterMasking(t *testing.T) {
	inSeedable(t, masked(dumps()), seeding.MaskedData, func(c seedable) {
		c.open("pr-1", "git")
		c.open("pr-2", "git")
		c.wantData("pr-1", previewenv.Seeded, "", "masked 1")
		c.wantData("pr-2", previewenv.Seeded, "", "masked 1")
		c.want("runs of the mask", c.targetsOf("mask"), "n2")
		c.want("copies", c.targetsOf(string(swarm.CopySeed)), "n2 n2")
		c.want("the backup is verified", c.lastBackup().Drill.Ended.IsZero(), false)
	})
}

func TestDatabaseIsMaskedAndDumpedWithItsJobsPaused(t *testing.T) {
	inSeedable(t, masked(swarm.BackupPolicy{Volume: "data", Type: swarm.MariaDB}), seeding.MaskedData, func(c seedable) {
		c.seed("2", func(b *swarm.Backup) { b.Type = swarm.MariaDB })
		c.open("pr-1", "git")
		c.advance(2 * time.Minute)
		c.want("commands that know of the mask", c.targetsOf("masking"), "pause_jobs mask scrub dump")
	})
}

func TestPreviewKeepsItsRowsUntilItIsReset(t *testing.T) {
	inSeedable(t, masked(dumps()), seeding.MaskedData, func(c seedable) {
		c.open("pr-1", "git")
		c.wantData("pr-1", previewenv.Seeded, "", "masked 1")
		c.set("n2", "a reviewer's rows")
		c.seed("2")
		c.open("pr-1", "git")
		c.wantData("pr-1", previewenv.Seeded, "", "a reviewer's rows")

		c.grant("privileged")
		c.wantError(c.ResetPreview(c.Context(), "git", "pr-1", "ana"), "needs a grant")
		c.grant(seeding.MaskedData)
		c.wantData("pr-1", previewenv.Seeded, "", "a reviewer's rows")

		reset := func() {
			if err := c.ResetPreview(c.Context(), "git", "pr-1", "ana"); err != nil {
				c.Fatal(err)
			}
		}
		reset()
		c.wantData("pr-1", previewenv.Seeded, "", "masked 2")
		c.open("pr-1", "")
		reset()
		c.wantData("pr-1", previewenv.Empty, "", "nothing")
	})
}

func TestOldPullRequestFindsAVolumeThatWasRenamedWithItsStack(t *testing.T) {
	owner := swarm.StackRecord{Name: "store", FormerNames: map[swarm.StackName]uint64{"shop": 7}}
	names := ownership.Names{}.Rename("shop/data", "store/pgdata")
	if found := volumesNamed(names, owner, "data"); !slices.Contains(found, "shop/data") {
		t.Errorf("found %v, want the renamed volume shop/data", found)
	}
	if found := volumesNamed(names, owner, "files"); slices.Contains(found, "shop/files") {
		t.Errorf("found %v, although shop/files belongs to a new stack with the former name", found)
	}
}

func TestFailedResetRecordsThatTheRowsRemain(t *testing.T) {
	inSeedable(t, masked(dumps()), seeding.MaskedData, func(c seedable) {
		c.open("pr-1", "git")
		c.wantData("pr-1", previewenv.Seeded, "", "masked 1")
		c.fail("mask", failedCommand{errors.New("syntax error")})
		c.seed("2")
		c.open("pr-2", "git")
		for name, hasRows := range map[string]bool{"pr-1": true, "pr-2": false} {
			c.want("error of the reset", c.ResetPreview(c.Context(), "git", name, "ana"), nil)
			c.wantData(name, previewenv.LoadFailed, "was not masked", "masked 1")
			preview, _ := c.Store.View().PreviewEnvironment("git", name)
			c.want(name+" keeps its data", preview.Data.Volumes[0].KeepsData, hasRows)
		}
	})
}

func TestVolumeThatIsAddedToARunningServiceIsSeeded(t *testing.T) {
	inSeedable(t, masked(dumps()), seeding.MaskedData, func(c seedable) {
		c.open("pr-1", "git")
		running := swarm.Task{ID: "old@n2", Service: "pr-1-shop/db", Slot: 1, Node: "n2", Desired: swarm.DesiredRun}
		running.Status.State = swarm.TaskHealthy
		c.decide("pr-1-shop", swarm.Decision{Create: []swarm.Task{running}})
		c.stepDown()
		defer c.leadWith(func(*store.View, swarm.NodeID, []swarm.VolumeID) []swarm.Task { return nil })() // it does not mount the volume yet
		c.wantData("pr-1", previewenv.Seeded, "", "masked 1")
	})
}

// Lead waits for its jobs, so a job must not wait for Lead.
func TestSeedIsAbandonedOnceItsTermHasEnded(t *testing.T) {
	inSeedable(t, masked(dumps()), seeding.MaskedData, func(c seedable) {
		c.stepDown()
		ctx, cancel := context.WithCancel(c.Context())
		cancel()
		c.current.seeding <- struct{}{}
		if err := c.current.prepareSeed(ctx, recipe{}, ""); !errors.Is(err, context.Canceled) || len(c.current.seeding) > 0 {
			t.Errorf("got %v, with %d seeds being prepared", err, len(c.current.seeding))
		}
	})
}

// leadWith leads with another view of the tasks that mount a volume, until stop is called.
func (c seedable) leadWith(users Users) (stop func()) {
	ctx, cancel := context.WithCancel(c.Context())
	done := make(chan error)
	go func() { done <- c.Lead(ctx, c.loadStack, users) }()
	return func() { cancel(); <-done }
}

func TestPreviewGetsOnlyWhatWasGranted(t *testing.T) {
	inSeedable(t, dumps(), seeding.MaskedData, func(c seedable) {
		c.open("pr-1", "git")
		c.wantData("pr-1", previewenv.LoadFailed, "gitswarm policy grant shop/db unmasked-data previews", "")
		c.grant(seeding.UnmaskedData)
		c.wantData("pr-1", previewenv.Seeded, "", "backup 1")
	})
}

func TestGrantOfAVolumeWithoutAPolicyLetsOthersStartEmpty(t *testing.T) {
	inSeedable(t, dumps(), seeding.MaskedData, func(c seedable) {
		head := c.deploy("blog", dumps(), func(s *swarm.Service) { s.Backup = nil })
		c.do(store.Command{AcceptStacks: &store.AcceptStacks{Source: "git", Stacks: []store.AcceptStack{{Name: "blog", Head: head}}}})
		grant := func(service string) {
			grants := []swarm.Grant{{Stack: "blog", Service: service, Rule: seeding.UnmaskedData, Value: seeding.Previews}}
			c.do(store.Command{PutGrants: &store.PutGrants{Grants: grants}})
		}
		grant("web") // which has no volume
		c.open("pr-1", "git")
		c.wantData("pr-1", previewenv.LoadFailed, "has no mask", "")
		grant("db")
		c.wantData("pr-1", previewenv.Empty, "has no mask", "")
	})
}

func TestDataIsWithheldIfItsPermissionEndsWhileItIsPrepared(t *testing.T) {
	for name, tt := range map[string]struct {
		end   func(seedable)
		state previewenv.VolumeState
	}{
		"revoked grant": {func(c seedable) { c.grant("privileged") }, previewenv.LoadFailed},
		"fork's commit": {func(c seedable) { c.open("pr-1", "") }, previewenv.Empty},
	} {
		t.Run(name, func(t *testing.T) {
			inSeedable(t, masked(dumps()), seeding.MaskedData, func(c seedable) {
				release := c.block("mask")
				c.open("pr-1", "git")
				c.advance(time.Minute)
				tt.end(c)
				release()
				c.wantData("pr-1", tt.state, "", "")
			})
		})
	}
}

// failedCommand is the error of a command that has exited with 3.
type failedCommand struct{ error }

func (failedCommand) ExitCode() int { return 3 }

func TestFailedMaskLeavesNoSeedAndIsNotRepeated(t *testing.T) {
	inSeedable(t, masked(dumps()), seeding.MaskedData, func(c seedable) {
		c.fail("mask", failedCommand{errors.New("duplicate key ana@example.org")})
		c.open("pr-1", "git")
		c.open("pr-2", "git")
		c.advance(time.Hour)
		c.wantData("pr-1", previewenv.LoadFailed, "was not masked: mask.command: the command exited with 3", "")
		c.wantData("pr-2", previewenv.LoadFailed, "was not masked", "")
		c.want("runs of the mask", c.targetsOf("mask"), "n2")
		c.want("seeds", c.targetsOf(string(swarm.KeepSeed)), "")
		c.want("the backup is blamed", c.lastBackup().Drill.Failed(), false)
		c.want("an event quotes a row", slices.ContainsFunc(c.Store.View().Events(0, 1000), func(e swarm.Event) bool { return strings.Contains(e.Text, "ana@") }), false)

		c.fail("mask", nil)
		c.seed("2")
		c.wantData("pr-1", previewenv.Seeded, "", "masked 2")
		record, _ := c.Store.View().Stack("shop")
		c.want("problem", record.Drills["shop/data"].SeedProblem, "")
	})
}

func TestSeedIsMadeOfTheNewestBackupThatLoads(t *testing.T) {
	inSeedable(t, masked(dumps()), seeding.MaskedData, func(c seedable) {
		c.seed("2")
		release := c.block("load")
		c.fail("load", errors.New("syntax error at ana@example.org"))
		c.open("pr-1", "git")
		c.advance(time.Minute)
		c.fail("load", nil)
		release()
		c.wantData("pr-1", previewenv.Seeded, "", "masked 1")
		c.want("the newest backup has failed a drill", c.lastBackup().Drill.Failed(), true)
	})
}

func TestNewLeaderPreparesAnInterruptedSeedAgain(t *testing.T) {
	inSeedable(t, masked(dumps()), seeding.MaskedData, func(c seedable) {
		release := c.block("mask")
		c.open("pr-1", "git")
		c.advance(time.Minute)
		c.stepDown()
		release()
		c.lead()
		c.wantData("pr-1", previewenv.Seeded, "", "masked 1")
	})
}

func TestPreviewWithoutRoomSaysSoAndRecovers(t *testing.T) {
	inSeedable(t, masked(dumps()), seeding.MaskedData, func(c seedable) {
		c.nodes.free.Store(minFreeSpace)
		c.open("pr-1", "git")
		c.wantData("pr-1", previewenv.LoadFailed, "free some space", "")
		c.want("containers", c.targetsOf("start"), "")
		c.nodes.free.Store(1 << 30)
		c.advance(seedRetryDelay)
		c.wantData("pr-1", previewenv.Seeded, "", "masked 1")

		c.set("n2", "")
		c.nodes.free.Store(1999)
		c.open("pr-2", "git")
		c.wantData("pr-2", previewenv.LoadFailed, "not enough disk space", "")
		c.nodes.free.Store(2000)
		c.wantData("pr-2", previewenv.Seeded, "", "masked 1")
	})
}

func TestMaskedRestoreNeverReplacesTheVolumesOwnData(t *testing.T) {
	inSeedable(t, masked(dumps()), seeding.MaskedData, func(c seedable) {
		c.open("pr-1", "git")
		c.wantData("pr-1", previewenv.Seeded, "", "masked 1")
		_, err := c.BeginRestore(c.Context(), control.RestoreRequest{Volume: "shop/data", Mask: true}, "ana")
		c.wantError(err, "--from")
		seeds, _ := seedingNodes{c.nodes}.AsideCopies(c.Context(), "n2", "shop/data")
		_, err = c.BeginRestore(c.Context(), control.RestoreRequest{Volume: "shop/data", Copy: seeds[0].ID}, "ana")
		c.wantError(err, "a seed may be masked")
	})
}
