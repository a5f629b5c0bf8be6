package volumebackup

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/continuous/archive"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
	"github.com/gitswarm/gitswarm/internal/util/cron"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/blobs"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const segmentSize = 16 << 20

// logNode stands in for a node with a database. Each base backup starts in a segment of its own.
type logNode struct {
	*agents
	now      func() time.Time // the database's clock
	position atomic.Uint64
	gap      atomic.Bool // is reported once
}

func (n *logNode) Offsite(ctx context.Context, _ swarm.NodeID, r swarm.OffsiteRequest, output io.Writer) (response swarm.OffsiteResponse, err error) {
	var w continuous.Window
	if err := errors.Join(json.Unmarshal(r.Window, &w), n.enter(ctx, string(r.Task), r.Exec.Task)); err != nil {
		return response, err
	}
	client, err := offsite.Open(offsite.Config{Access: r.Access, Recipient: r.Recipient})
	if err != nil {
		return response, err
	}
	defer client.Close()
	put := func(key string) error {
		_, err := client.Put(ctx, key, offsite.PutOptions{}, func(io.Writer) error { return nil })
		return err
	}
	if r.Task == swarm.UploadBase {
		base := w.Bases[len(w.Bases)-1]
		base.Start = continuous.LSN(n.position.Add(segmentSize))
		base.End = continuous.Mark{LSN: base.Start, Time: n.now().Add(-time.Second)}
		return response, errors.Join(put(archive.BaseKey(w, base.ID)), json.NewEncoder(output).Encode(base))
	}
	w.Server = continuous.Server{System: "7", Major: "18", Timeline: 1, SegmentSize: segmentSize}
	for last := (continuous.Mark{}); err == nil; err = sleep.For(ctx, 50*time.Millisecond) {
		if n.gap.Swap(false) {
			return response, json.NewEncoder(output).Encode(continuous.Progress{Gap: true, Problem: "the slot was lost"})
		}
		mark := continuous.Mark{LSN: continuous.LSN(n.position.Load()), Time: n.now().Truncate(time.Millisecond)}
		if mark.LSN != last.LSN {
			last, err = mark, put(archive.Chunk{Start: mark.LSN, End: mark.LSN, Mark: mark, Sum: archive.Sum(nil)}.Key(w))
		}
		err = errors.Join(err, n.fault(string(r.Task)), json.NewEncoder(output).Encode(continuous.Progress{Server: w.Server, Now: n.now(), Uploaded: last}))
		if err != nil {
			break
		}
	}
	return response, err
}

// windowCluster is a cluster with a real S3 server, and so in real time. Its clock can skip. Of the term, only
// the continuous backups run, while a test awaits something.
type windowCluster struct {
	*cluster
	leader  *term
	leading context.Context
	node    *logNode
	s3      *seaweed.Server
	url     string
	key     string
}

func continuousPolicy() swarm.BackupPolicy {
	return swarm.BackupPolicy{Volume: "data", Type: swarm.Postgres, Continuous: 48 * time.Hour}
}

func newWindowCluster(t *testing.T, s3 *seaweed.Server, url string) *windowCluster {
	c := &windowCluster{s3: s3, url: url, cluster: &cluster{T: t, skipped: new(atomic.Int64), agents: &agents{
		data: map[string]string{}, faults: map[string]error{}, blocked: map[string]chan struct{}{},
	}}}
	keyring, err := seal.Create(filepath.Join(t.TempDir(), "keys"))
	c.check(err)
	wall := func() time.Time { return time.Now().Add(time.Duration(c.skipped.Load())) }
	state, err := store.Open(store.Config{Dir: t.TempDir(), Node: "m", Keyring: keyring, Clock: wall})
	c.check(err)
	t.Cleanup(func() { state.Close() })
	content, err := blobs.Open(t.TempDir(), keyring)
	c.check(err)
	t.Cleanup(func() { content.Close() })
	c.node = &logNode{agents: c.agents, now: func() time.Time { return state.Now().Add(time.Minute) }}
	c.Controller = New(Config{Store: state, Nodes: c.node, Blobs: content, Log: slog.New(slog.DiscardHandler)})
	c.do(store.Command{PutCluster: &swarm.Cluster{ID: rand.Text()}})
	c.deploy("shop", continuousPolicy())
	c.serveOn("n1", 1)
	c.beginTerm()
	return c
}

func (c *windowCluster) check(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *windowCluster) beginTerm() {
	leader := &term{Controller: c.Controller, contents: c.loadStack, users: liveTasks}
	ctx, cancel := context.WithCancel(c.Context())
	c.leader, c.leading, c.stepDown = leader, ctx, func() { cancel(); leader.jobs.Wait() }
	c.Cleanup(c.stepDown)
}

func (c *windowCluster) serveOn(node swarm.NodeID, generation uint64) {
	c.setNode(node, swarm.NodeReady)
	for range 2 { // the first marks an earlier record, and the second removes it
		if records := c.Store.View().CopiesOf("shop/data"); len(records) > 0 {
			c.do(store.Command{DropVolumes: records})
		}
	}
	c.do(store.Command{PutVolume: &swarm.KeptVolume{ID: "shop/data", Node: node, Stamp: swarm.VolumeStamp{UID: "a", Generation: generation}}})
	c.startTask(node, func(task *swarm.Task) { task.Status.Healthy = c.Store.Now().Add(-time.Hour) })
}

func (c *windowCluster) addTarget(change control.BackupTargetChange) {
	c.Helper()
	change.Name, change.URL, change.Endpoint, change.AccessKey, change.SecretKey = "s3", c.url, &c.s3.Endpoint, seaweed.AccessKey, seaweed.SecretKey
	result, err := c.BackupTargets().Set(c.Context(), change, "ana")
	c.check(err)
	c.key = result.GeneratedKey
}

func (c *windowCluster) jump(d time.Duration) {
	c.skipped.Add(int64(d))
	c.do(store.Command{At: c.Store.Now().Add(d), PutGrants: &store.PutGrants{}})
}

func (c *windowCluster) await(what string, done func() bool) {
	c.Helper()
	for limit := time.Now().Add(3 * time.Minute); !done(); time.Sleep(50 * time.Millisecond) {
		if c.leader.reconcileWindows(c.leading); time.Now().After(limit) {
			c.Fatalf("gave up waiting for %s; the windows are %+v", what, c.Store.View().Windows())
		}
	}
}

func (c *windowCluster) open() continuous.Window {
	w, _ := openWindow(c.Store.View(), "shop/data")
	return w
}

func (c *windowCluster) current(w continuous.Window) continuous.Window {
	w, _ = c.Store.View().Window(w.Volume, w.ID)
	return w
}

// awaitUsable waits for an open window other than an earlier one, with a number of bases that can all be restored.
func (c *windowCluster) awaitUsable(earlier continuous.Window, bases int) (w continuous.Window) {
	c.Helper()
	c.await("a usable window", func() bool {
		w = c.open()
		base, _ := w.BaseFor(w.Uploaded.Time)
		return w.ID != earlier.ID && len(w.Bases) == bases && base.ID == w.Bases[bases-1].ID
	})
	return w
}

func (c *windowCluster) started() continuous.Window {
	c.Helper()
	c.addTarget(control.BackupTargetChange{})
	return c.awaitUsable(continuous.Window{}, 1)
}

func (c *windowCluster) awaitCalls(op string, more int) {
	c.Helper()
	calls := func() int { return len(strings.Fields(c.targetsOf(op))) }
	want := calls() + more
	c.await(op, func() bool { return calls() >= want })
}

// wantStored cleans up the target, and checks what it has of a window.
func (c *windowCluster) wantStored(w continuous.Window, bases, segments int) {
	c.Helper()
	c.check(c.leader.cleanUpWindows(c.Context(), "s3"))
	client, err := c.backupTargets().Open(c.Context(), "s3")
	c.check(err)
	defer client.Close()
	archives, manifests, err := archive.Bases(c.Context(), client, w)
	c.check(err)
	starts, err := archive.Segments(c.Context(), client, w)
	c.check(err)
	starts = slices.DeleteFunc(starts, func(start continuous.LSN) bool {
		chunks, err := archive.Chunks(c.Context(), client, w, start)
		return err == nil && len(chunks) == 0
	})
	if len(archives) != bases || len(manifests) != bases || len(c.current(w).Bases) != bases || len(starts) != segments {
		c.Errorf("the target has bases %v, manifests %v and segments %v for %+v; want %d bases and %d segments", archives, manifests, starts, c.current(w), bases, segments)
	}
}

func TestRecoveryWindows(t *testing.T) {
	t.Parallel()
	s3 := seaweed.StartForTest(t)
	for name, run := range map[string]func(*windowCluster){
		"one continues through an update and a leader change": testWindowContinues,
		"a gap, damage, a generation or an epoch ends one":    testWindowEnds,
		"a lasting failure is recorded once":                  testWindowProblem,
		"the slot is dropped when they are switched off":      testWindowSwitchOff,
		"a slot in restored files is dropped":                 testRestoredSlot,
		"damage ends when all objects can be read again":      testWindowRepair,
		"a missing target is a problem":                       testWindowWithoutTarget,
		"retention keeps the period and what is being read":   testWindowRetention,
		"retention deletes what is no longer locked":          testLockedWindowRetention,
		"a removed one does not return":                       testWindowRemoval,
		"another cluster imports them":                        testWindowImport,
		"a superseded site stops uploading":                   testWindowSuperseded,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(newWindowCluster(t, s3, "s3://backups/"+rand.Text()))
		})
	}
}

func testWindowContinues(c *windowCluster) {
	w := c.started()
	if skew := w.DatabaseTime(w.Began).Sub(w.Began); skew < time.Second || skew > time.Minute {
		c.Errorf("the database's clock is recorded as %s ahead, want up to a minute", skew)
	}
	c.stopTasks()
	c.startTask("n1")
	c.await("the new replica", func() bool { return strings.Contains(c.targetsOf("upload log"), "t2@n1") })
	c.stepDown()
	c.beginTerm()
	c.awaitCalls("upload log", 1)
	position := continuous.LSN(c.node.position.Add(100))
	c.await("more log", func() bool {
		c.check(c.RefreshTargets(c.Context(), "shop/data"))
		return c.open().Uploaded.LSN == position
	})
	if now := c.open(); now.ID != w.ID || now.Problem != "" || c.targetsOf("upload base") != "t1@n1" {
		c.Errorf("got %+v and base backups in %q, want the same window and no other base backup", now, c.targetsOf("upload base"))
	}
}

func testWindowEnds(c *windowCluster) {
	w := c.started()
	for _, step := range []struct {
		cause   func()
		ending  continuous.Ending
		problem string
	}{
		{func() { c.node.gap.Store(true) }, continuous.Gap, "the slot was lost"},
		{func() {
			c.check(c.backupTargets().UpdateWindow(c.Context(), w, func(w *continuous.Window) { w.Damage = "a chunk is missing" }))
		}, continuous.Gap, "a chunk is missing"},
		{func() { c.stopTasks(); c.serveOn("n2", 2) }, continuous.Replaced, ""},
		{func() {
			cluster, _ := c.Store.View().Cluster()
			cluster.Epoch = cluster.Epoch.Next(c.Store.Now(), "abcdef", false)
			c.do(store.Command{PutCluster: &cluster})
		}, continuous.Replaced, ""},
	} {
		step.cause()
		next := c.awaitUsable(w, 1)
		if old := c.current(w); old.Ending != step.ending || old.Problem != step.problem || old.Slot || len(old.Bases) != 1 {
			c.Errorf("got %+v, want it to have ended as %q with problem %q", old, step.ending, step.problem)
		}
		w = next
	}
}

func testWindowProblem(c *windowCluster) {
	c.started()
	c.fail("upload log", errors.New("wal_level is minimal"))
	c.awaitCalls("upload log", 1)
	c.want("problem of a short failure", c.open().Problem, "")
	c.await("a problem", func() bool { c.jump(time.Second); return c.open().Problem != "" })
	version := c.open().Version
	for attempt := range 3 {
		c.fail("upload log", fmt.Errorf("attempt %d", attempt))
		before := c.targetsOf("upload log")
		c.await("another attempt", func() bool { c.jump(time.Second); return c.targetsOf("upload log") != before })
	}
	c.want("problem", c.open().Problem, "wal_level is minimal")
	c.want("writes of the record", c.open().Version, version)
	c.fail("upload log", nil)
	c.await("the problem to clear", func() bool { c.jump(time.Second); return c.open().Problem == "" })
}

func testWindowSwitchOff(c *windowCluster) {
	w := c.started()
	c.fail("sh", errInjected)
	c.deploy("shop", swarm.BackupPolicy{Volume: "data"}, func(s *swarm.Service) { s.Backup = nil })
	c.awaitCalls("sh", 1)
	if w = c.current(w); w.Ending != continuous.Disabled || !w.Slot {
		c.Errorf("got %+v, want a disabled window that still has its slot", w)
	}
	c.stepDown()
	c.fail("sh", nil)
	c.beginTerm()
	c.await("the slot to be dropped", func() bool { return !c.current(w).Slot })
	c.jump(1000 * time.Hour)
	c.wantStored(w, 1, 1)
}

func testRestoredSlot(c *windowCluster) {
	c.deploy("shop", swarm.BackupPolicy{Volume: "data", Type: swarm.Postgres})
	c.do(store.Command{PutWindow: &continuous.Window{Volume: "live/data", ID: testWindow, Ending: continuous.Disabled, Bases: make([]continuous.Base, 1)}})
	c.seed("dump", func(b *swarm.Backup) { b.Volume = "live/data" })
	c.seed("files", asArchive, func(b *swarm.Backup) { b.Volume = "live/data" })
	leavesSlot := func(source swarm.VolumeID, backup string) bool {
		r := swarm.Restore{Volume: "shop/data", ID: "r", Service: "shop/db", Backup: backup, Staging: swarm.Staging{Source: source}}
		c.check(c.leader.recordRestoredSlot(c.Context(), r))
		return hasSlot(c.Store.View(), "shop/data")
	}
	c.want("slot after a dump", leavesSlot("live/data", "dump"), false)
	c.want("slot after files that never had a window", leavesSlot("other/data", "files"), false)
	c.want("slot after files", leavesSlot("live/data", "files"), true)
	c.await("the record to go", func() bool { return len(c.Store.View().WindowsOf("shop/data")) == 0 })
	c.want("where the slot was dropped", c.targetsOf("sh"), "t1@n1")
}

func testWindowWithoutTarget(c *windowCluster) {
	hasProblem := func() bool { return strings.Contains(c.open().Problem, "backup target add") }
	c.await("a problem", hasProblem)
	w := c.started()
	_, err := c.BackupTargets().Remove(c.Context(), "s3", true, "ana")
	c.check(err)
	c.await("the window to be forgotten", func() bool { return hasProblem() && len(c.Store.View().Windows()) == 1 })
	c.want("slot dropped in", c.targetsOf("sh"), "t1@n1")
	c.want("record", c.current(w).ID, "")
}

func testWindowRetention(c *windowCluster) {
	w := c.started()
	c.jump(49 * time.Hour)
	c.awaitUsable(continuous.Window{}, 2)
	c.wantStored(w, 2, 2) // only the first base can restore 48 hours ago
	c.jump(49 * time.Hour)
	c.awaitUsable(continuous.Window{}, 3)
	restore := swarm.Restore{Volume: "shop/data", ID: "r", Phase: swarm.RestoreDone - 1, Staging: swarm.Staging{Window: w.ID, Drill: true, Began: c.Store.Now()}}
	c.do(store.Command{PutRestore: &restore})
	c.wantStored(w, 3, 3)
	c.wantError(c.RemoveBackup(c.Context(), "shop/data", w.ID, "ana"), "in use")
	restore.Phase = swarm.RestoreDone
	c.do(store.Command{PutRestore: &restore})
	c.wantStored(w, 2, 2)

	release := make(chan struct{})
	c.agents.mu.Lock()
	c.blocked["upload base"] = release
	c.agents.mu.Unlock()
	c.node.gap.Store(true)
	c.awaitCalls("upload base", 1)
	c.jump(49 * time.Hour)
	c.wantStored(w, 1, 1) // it has expired, but no other is usable
	close(release)
	c.await("another window", func() bool { c.jump(time.Second); _, _, ok := c.open().Period(); return ok })
	c.wantStored(w, 0, 0)
}

// If a bucket locks objects for longer than the period, some of the expired base backups are always locked.
func testLockedWindowRetention(c *windowCluster) {
	c.check(c.s3.Client.MakeBucket(c.Context(), "locking", minio.MakeBucketOptions{ObjectLocking: true}))
	c.url = "s3://locking/site"
	w := c.started()
	for bases := 2; bases <= 4; bases++ {
		c.jump(49 * time.Hour)
		w = c.awaitUsable(continuous.Window{}, bases)
	}
	hold := func(status minio.LegalHoldStatus) {
		key := "site/" + archive.ManifestKey(w, w.Bases[1].ID)
		c.check(c.s3.Client.PutObjectLegalHold(c.Context(), "locking", key, minio.PutObjectLegalHoldOptions{Status: &status}))
	}
	hold(minio.LegalHoldEnabled)
	c.wantStored(w, 3, 3)
	hold(minio.LegalHoldDisabled)
	c.wantStored(w, 2, 2)
}

func testWindowRemoval(c *windowCluster) {
	w := c.started()
	c.check(c.RemoveBackup(c.Context(), "shop/data", w.ID, "ana"))
	next := c.awaitUsable(w, 1)
	c.await("the record to go", func() bool { return c.current(w).ID == "" })
	c.check(c.RefreshTargets(c.Context(), ""))
	if _, err := c.Store.Propose(c.Context(), store.Command{PutWindow: &w}); !errors.Is(err, store.ErrStale) {
		c.Errorf("a late write of the record returned %v, want it to be stale", err)
	}
	c.wantStored(w, 0, 0)
	c.wantStored(next, 1, 2)
}

func testWindowImport(c *windowCluster) {
	w := c.started()
	other := newWindowCluster(c.T, c.s3, c.url)
	other.addTarget(control.BackupTargetChange{Key: c.key, ReadOnly: new(true)})
	position := continuous.LSN(c.node.position.Add(100))
	c.await("the newest mark", func() bool {
		c.check(other.RefreshTargets(c.Context(), "shop/data"))
		return other.current(w).Uploaded.LSN == position
	})
	found, err := copiesOf(other.Store.View(), "shop/data").At(other.current(w).Uploaded.Time, false)
	if err != nil || found.ID != w.ID || found.Window.Ending == continuous.Open || found.Window.Server != w.Server {
		c.Errorf("got %+v, %v; want window %s, which this cluster does not continue", found, err, w.ID)
	}
	// A state backup may have the record as it was before the server answered.
	other.check(other.backupTargets().UpdateWindow(c.Context(), w, func(w *continuous.Window) {
		w.Server, w.Bases, w.Uploaded = continuous.Server{}, nil, continuous.Mark{}
	}))
	c.check(other.RefreshTargets(c.Context(), "shop/data"))
	c.want("position of the completed record", other.current(w).Uploaded.LSN, position)
	c.want("its server", other.current(w).Server, w.Server)
	other.wantError(other.RemoveBackup(c.Context(), "shop/data", w.ID, "ana"), "read-only")
	c.check(c.RemoveBackup(c.Context(), "shop/data", w.ID, "ana"))
	c.awaitUsable(w, 1)
	c.wantStored(w, 0, 0)
	c.check(other.RefreshTargets(c.Context(), "shop/data"))
	c.want("bases after the owner deleted them", len(other.current(w).Bases), 0)
}

func testWindowSuperseded(c *windowCluster) {
	w := c.started()
	cluster, _ := c.Store.View().Cluster()
	cluster.SupersededBy = cluster.Epoch.Next(c.Store.Now(), "abcdef", false)
	c.do(store.Command{PutCluster: &cluster})
	c.await("the slot to be dropped", func() bool { return !c.current(w).Slot })
	c.want("open window", c.open().ID, "")
}

func TestBaseBackupIsDue(t *testing.T) {
	began := time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC)
	for _, test := range []struct {
		schedule  string
		size, log int64
		age       time.Duration
		due       bool
	}{
		{"@daily", 1 << 20, 1 << 30, 11 * time.Hour, false},
		{"@daily", 1 << 20, 0, 12 * time.Hour, true},
		{"@daily", 1 << 20, 1<<30 + 1, 0, true},
		{"@daily", 1 << 30, 2 << 30, 0, false},
		{"@daily", 1 << 30, 2<<30 + 1, 0, true},
		{"@daily", 1 << 20, -1, 0, false},
		{"@monthly", 1 << 20, 0, 47 * time.Hour, false},
		{"@monthly", 1 << 20, 0, 49 * time.Hour, true},
	} {
		w := continuous.Window{
			Bases:    []continuous.Base{{ID: swarm.NewBackupID(began), Size: test.size, End: continuous.Mark{LSN: 100}}},
			Uploaded: continuous.Mark{LSN: continuous.LSN(100 + test.log)},
		}
		if due := baseDue(w, schedule{withSchedule(continuousPolicy(), test.schedule, 1), cron.Next}, began.Add(test.age)); due != test.due {
			t.Errorf("%+v: got %t", test, due)
		}
	}
}
