package logstore

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/tasklog"
	"github.com/gitswarm/gitswarm/swarm"
)

var (
	epoch     = time.Now().Add(-time.Hour).Truncate(time.Second).UTC()
	shopOwner = swarm.LogOwner{Key: "shop@7", Source: "apps"}
	shop      = []swarm.LogSelector{{Key: "shop@7", Stack: "shop", Sources: []swarm.SourceID{"apps"}}}
)

func second(n int) time.Time { return epoch.Add(time.Duration(n) * time.Second) }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// node is a store whose background work the test does itself.
type node struct {
	*Store
	t *testing.T
}

func newNode(t *testing.T) *node { return openNode(t, filepath.Join(t.TempDir(), "logs")) }

func openNode(t *testing.T, dir string) *node {
	n := &node{Open(dir, slog.New(slog.DiscardHandler)), t}
	n.setDisk(1<<40, 1<<40)
	t.Cleanup(func() { n.rotations.close(); n.releaseBacklog() })
	return n
}

func (n *node) restarted() *node { return openNode(n.t, n.dir) }

func (n *node) setDisk(size, free uint64) {
	n.statDisk = func() (unix.Statfs_t, error) {
		return unix.Statfs_t{Bsize: 1, Blocks: size, Bfree: free, Bavail: free}, nil
	}
}

// shim writes the log of a container.
type shim struct {
	*tasklog.Writer
	origin Origin
	dir    string
}

// originOf describes a task such as "shop/web.1.a".
func originOf(task string) Origin {
	parts := strings.Split(task, ".")
	return Origin{Task: swarm.TaskID(task), Created: epoch, Service: swarm.ServiceID(parts[0]), Slot: int(parts[1][0] - '0'), Owner: shopOwner}
}

func (n *node) start(origin Origin, options tasklog.Options) *shim {
	dir := filepath.Join(n.t.TempDir(), "log")
	w, err := tasklog.Create(dir, options)
	must(n.t, err)
	n.t.Cleanup(func() { w.Close() })
	n.Track(origin, dir)
	return &shim{w, origin, dir}
}

func (s *shim) say(at int, text string) { s.Add([]tasklog.Line{{At: second(at), Text: []byte(text)}}) }

func (n *node) remove(s *shim) {
	n.Finish(s.origin.Task)
	must(n.t, os.RemoveAll(s.dir))
}

// ran is a container that wrote one line a second and was removed.
func (n *node) ran(origin Origin, at int, lines ...string) {
	s := n.start(origin, tasklog.Options{})
	for i, text := range lines {
		s.say(at+i, text)
	}
	n.remove(s)
}

func (n *node) read(query swarm.LogQuery) (texts []string, gaps []swarm.LogGap) {
	n.t.Helper()
	var parts [2]string
	must(n.t, n.Read(n.t.Context(), query, func(line swarm.LogLine) error {
		stream := map[bool]int{true: 1}[line.Stderr]
		switch parts[stream] += string(line.Text); {
		case line.Gap != nil:
			gaps = append(gaps, *line.Gap)
		case !line.Part:
			texts, parts[stream] = append(texts, parts[stream]), ""
		}
		return nil
	}))
	return texts, gaps
}

func (n *node) want(query swarm.LogQuery, lines string, gaps ...swarm.LogGap) {
	n.t.Helper()
	texts, found := n.read(query)
	if got := strings.Join(texts, " "); got != lines {
		n.t.Errorf("got the lines %.200q, want %q", got, lines)
	}
	if fmt.Sprint(found) != fmt.Sprint(gaps) {
		n.t.Errorf("got the gaps %v, want %v", found, gaps)
	}
}

func all(selectors ...swarm.LogSelector) swarm.LogQuery {
	return swarm.LogQuery{Stacks: selectors, Tail: -1}
}

func TestLogsOutliveContainersAndTheDaemon(t *testing.T) {
	n := newNode(t)
	db := n.start(originOf("shop/db.1.a"), tasklog.Options{})
	db.say(2, "b")
	db.say(6, "e")
	n.ran(originOf("shop/web.1.a"), 1, "a")
	n.ran(originOf("shop/web.1.b"), 3, "c")
	rebooted := originOf("shop/web.1.b")
	rebooted.Created = second(4)
	n.ran(rebooted, 5, "d")
	n.want(all(shop...), "a b c d e")

	n = n.restarted()
	n.Track(db.origin, db.dir)
	n.want(all(shop...), "a b c d e")
	n.want(swarm.LogQuery{Stacks: shop, Tail: -1, Since: second(2), Until: second(5)}, "b c d")
	n.want(swarm.LogQuery{Stacks: shop, Tail: -1, Until: second(0).AddDate(1000, 0, 0)}, "a b c d e")
	n.want(swarm.LogQuery{Tasks: []swarm.TaskID{"shop/web.1.b"}, Tail: -1}, "c d")
}

func TestAStackHasOnlyItsOwnLogs(t *testing.T) {
	n := newNode(t)
	renamed, other := originOf("store/web.2.a"), originOf("shop/web.1.x")
	renamed.Revision = "main@sha1:abcdef"
	other.Owner = swarm.LogOwner{Key: "shop@3", Source: "theirs"}
	n.ran(other, 1, "theirs")
	n.ran(originOf("shop/web.1.a"), 2, "before")
	n.ran(renamed, 3, "after")
	n.ran(originOf("store/db.1.a"), 4, "db")

	n.want(all(swarm.LogSelector{Key: "shop@7", Stack: "store", Sources: []swarm.SourceID{"apps"}}), "before after db")
	n.want(all(swarm.LogSelector{Key: "shop@7", Stack: "store", Service: "web"}), "before after")
	n.want(all(swarm.LogSelector{Key: "shop@7", Stack: "store", Service: "web", Slot: 2}), "after")
	n.want(all(swarm.LogSelector{Key: "shop@7", Stack: "store", Service: "web.2.a", Task: "store/web.2.a"}), "after")
	n.want(all(swarm.LogSelector{Key: "shop@9", Stack: "shop", Sources: []swarm.SourceID{"third"}}), "")
	n.want(all(swarm.LogSelector{Key: "shop@9", Stack: "shop", Sources: []swarm.SourceID{"third"}, Task: other.Task}), "")
	n.want(all(swarm.LogSelector{Stack: "shop", Sources: []swarm.SourceID{"theirs"}}), "theirs")
	n.want(all(swarm.LogSelector{Stack: "shop", AnySource: true}), "theirs before")
	n.want(swarm.LogQuery{Stacks: shop, Tail: -1, Revision: swarm.NewRevision("", "abcd")}, "after")
	n.want(swarm.LogQuery{Stacks: shop, Tail: -1, Revision: swarm.NewRevision("dev", "abcd")}, "")
}

func TestTheLogOfAnEarlierReleaseGetsItsOwner(t *testing.T) {
	n := newNode(t)
	origin := originOf("old/web.1.a")
	origin.Owner = swarm.LogOwner{Key: "old"}
	s := n.start(origin, tasklog.Options{})
	s.say(1, "a")
	n.Relabel(swarm.AssignedTask{ID: origin.Task, Service: "shop/web", LogOwner: shopOwner})
	n.remove(s)
	n.want(all(shop...), "a")
	n.want(all(swarm.LogSelector{Key: "old", Stack: "old"}), "")
}

func TestRemovedTasksOnlyFillUpTheTail(t *testing.T) {
	n := newNode(t)
	n.ran(originOf("shop/web.1.a"), 1, "a1", "a2")
	n.ran(originOf("shop/web.1.b"), 3, "b1", "b2")
	n.ran(originOf("shop/web.2.a"), 5, "x1")
	n.ran(originOf("shop/web.1.c"), 6, "c1")
	current := []swarm.TaskID{"shop/web.1.c"}
	n.want(swarm.LogQuery{Stacks: shop, Tasks: current, Tail: 0}, "")
	n.want(swarm.LogQuery{Stacks: shop, Tasks: current, Tail: 2}, "b2 x1 c1")
	n.want(swarm.LogQuery{Stacks: shop, Tasks: current, Tail: 2, Grep: "2"}, "a2 b2")
	n.want(swarm.LogQuery{Stacks: shop, Tasks: append(current, "shop/web.1.a"), Tail: 1}, "a2 x1 c1")
}

// onePerFile makes a shim rotate before each line, and keep three files.
var onePerFile = tasklog.Options{Size: 1}

func TestRotatedFilesAreArchivedWhileTheContainerRuns(t *testing.T) {
	n := newNode(t)
	n.sweep = math.MaxInt64 // only a notification finds the files
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { n.Run(ctx) })

	s := n.start(originOf("shop/web.1.a"), onePerFile)
	for i, text := range strings.Fields("a b c d e f") {
		s.say(i+1, text)
		for ; ; time.Sleep(time.Millisecond) {
			if found, _ := filepath.Glob(filepath.Join(n.dir, "*.zst")); len(found) >= i {
				break
			}
		}
	}
	n.want(all(shop...), "a b c d e f")
}

func TestABurstSurvivesUpToTheLimitOfHeldFiles(t *testing.T) {
	n := newNode(t)
	s := n.start(originOf("shop/web.1.a"), onePerFile)
	for i := 1; i <= 30; i++ {
		s.say(i, fmt.Sprint(i))
		n.holdRotated(n.tracked()[0])
	}
	n.want(all(shop...), "1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 28 29 30",
		swarm.LogGap{Service: "shop/web", Reason: swarm.LogRotated, From: second(16), To: second(28)})
	n.want(swarm.LogQuery{Stacks: shop, Tail: -1, Since: second(29)}, "29 30")
}

func TestMaxSizeAndMaxFileLimitAContainersLog(t *testing.T) {
	n := newNode(t)
	origin := originOf("shop/web.1.a")
	origin.Capped = true
	s := n.start(origin, onePerFile)
	for i, text := range strings.Fields("a b c d e") {
		s.say(i+1, text)
		n.holdRotated(n.tracked()[0])
	}
	gap := swarm.LogGap{Service: "shop/web", Reason: swarm.LogRotated, From: epoch, To: second(3)}
	n.want(all(shop...), "c d e", gap)
	n.remove(s)
	n.want(all(shop...), "c d e", gap)
}

func (n *node) archiveBytes() (total int64) {
	entries, err := os.ReadDir(n.dir)
	must(n.t, err)
	for _, entry := range entries {
		info, err := entry.Info()
		must(n.t, err)
		total += info.Size()
	}
	return total
}

func TestANoisyServiceEvictsOnlyItself(t *testing.T) {
	n := newNode(t)
	const limit = 512 << 10
	n.setDisk(limit*floorDivisor*100/maxDiskPercent, 0) // a full disk, which leaves the floor
	n.ran(originOf("shop/quiet.1.a"), 1, "rare")
	s := n.start(originOf("shop/noisy.1.a"), tasklog.Options{Size: 100 << 10})
	for i := range 400 {
		noise := make([]byte, 8<<10)
		rand.Read(noise)
		s.say(2+i, string(bytes.ReplaceAll(noise, newline, nil)))
		n.holdRotated(n.tracked()[0])
		n.flush(n.tracked()[0])
		if n.enforceRetention(time.Now()); n.archiveBytes() > limit {
			t.Fatalf("the archive has %d bytes, want at most %d", n.archiveBytes(), limit)
		}
	}
	n.remove(s)

	n = n.restarted()
	n.want(all(swarm.LogSelector{Key: "shop@7", Service: "quiet"}), "rare")
	lines, gaps := n.read(all(swarm.LogSelector{Key: "shop@7", Service: "noisy"}))
	want := swarm.LogGap{Service: "shop/noisy", Reason: swarm.LogEvicted, From: second(2), To: second(401 - len(lines))}
	if len(lines) < 40 || !slices.Equal(gaps, []swarm.LogGap{want}) {
		t.Errorf("got %d lines and the gaps %v, want the newest lines and %v", len(lines), gaps, want)
	}
}

func TestLogsExpire(t *testing.T) {
	n := newNode(t)
	n.ran(originOf("shop/web.1.a"), 1, "a", "b")
	n.ran(originOf("shop/web.1.b"), 10, "c")
	n.enforceRetention(second(5).Add(maxAge))
	n.restarted().want(all(shop...), "c", swarm.LogGap{Service: "shop/web", Reason: swarm.LogExpired, From: second(1), To: second(2)})
	n.want(swarm.LogQuery{Stacks: shop, Tail: -1, Since: second(3)}, "c")
	n.want(swarm.LogQuery{Stacks: shop, Tail: 5}, "c")

	for range 2 {
		n.enforceRetention(second(11).Add(maxTombstoneAge))
	}
	if size := n.archiveBytes(); size != 0 || len(n.services) != 0 {
		t.Errorf("%d bytes and %d services are left", size, len(n.services))
	}
}

func TestTheArchiveYieldsToDiskPressure(t *testing.T) {
	const gib = 1 << 30
	for name, tt := range map[string]struct{ size, free, freeInodes, used, want int64 }{
		"large disk":         {1000 * gib, 900 * gib, 100, 0, maxBytes},
		"small disk":         {25 * gib, 20 * gib, 100, 0, 5 * gib / 2},
		"filling up":         {100 * gib, 19 * gib, 100, 3 * gib, 2 * gib},
		"full":               {100 * gib, 0, 100, 3 * gib, maxBytes / floorDivisor},
		"running low inodes": {100 * gib, 90 * gib, 5, 3 * gib, maxBytes / floorDivisor},
	} {
		disk := unix.Statfs_t{Bsize: 1, Blocks: uint64(tt.size), Bfree: uint64(tt.free), Bavail: uint64(tt.free), Files: 100, Ffree: uint64(tt.freeInodes)}
		if got := budget(disk, tt.used); got < tt.want-100 || got > tt.want+100 {
			t.Errorf("%s: got %d MiB, want %d", name, got>>20, tt.want>>20)
		}
	}
}

func TestASegmentDecompressesToTheShimsFile(t *testing.T) {
	n := newNode(t)
	s := n.start(originOf("shop/web.1.a"), tasklog.Options{})
	must(t, s.Copy(strings.NewReader(strings.Repeat("GET /cart 200\n", 50_000)), false))
	want, err := os.ReadFile(filepath.Join(s.dir, "0000000001.log"))
	must(t, err)
	n.remove(s)

	paths, _ := filepath.Glob(filepath.Join(n.dir, "shop-web-1-a-*.zst"))
	stored, err := os.ReadFile(paths[0])
	must(t, err)
	decoder, err := zstd.NewReader(bytes.NewReader(stored))
	must(t, err)
	defer decoder.Close()
	if got, err := io.ReadAll(decoder); err != nil || !bytes.Equal(got, want) || len(stored) > len(want)/10 {
		t.Errorf("%d stored bytes gave %d bytes, %v; want %d", len(stored), len(got), err, len(want))
	}
}

func TestDamageLosesOnlyWhatIsDamaged(t *testing.T) {
	n := newNode(t)
	n.ran(originOf("shop/web.1.a"), 1, "lost")
	paths, _ := filepath.Glob(filepath.Join(n.dir, "*.zst"))
	must(t, os.Truncate(paths[0], n.archiveBytes()-3))
	must(t, os.WriteFile(filepath.Join(n.dir, "empty.zst"), nil, 0o600))

	s := n.start(originOf("shop/web.1.b"), tasklog.Options{})
	s.say(2, "kept")
	must(t, os.Truncate(filepath.Join(s.dir, "0000000001.log"), 3*maxBlockBytes)) // zeros, as after a power loss
	n.remove(s)
	n.restarted().want(all(shop...), "kept", swarm.LogGap{Service: "shop/web", Reason: swarm.LogDamaged, From: second(1), To: second(1)})
}

func TestAContainerIsRemovedEvenIfItsLogCannotBeArchived(t *testing.T) {
	n := newNode(t)
	must(t, os.WriteFile(n.dir, nil, 0o600))
	n.ran(originOf("shop/web.1.a"), 1, "lost")
	if len(n.tracked()) != 0 {
		t.Error("the container is still tracked")
	}
}

func TestALogThatDoesNotFitOnTheDiskIsReportedAsGone(t *testing.T) {
	n := newNode(t)
	s := n.start(originOf("shop/web.1.a"), tasklog.Options{})
	s.say(1, "lost")
	f, err := os.Open(filepath.Join(s.dir, "0000000001.log"))
	must(t, err)
	defer f.Close()
	seg, _ := n.describe(n.containers[s.origin.Task], heldFile{f, 1})
	n.load()
	must(t, os.MkdirAll(n.dir, 0o700))
	must(t, os.Symlink("/dev/full", seg.path+partialSuffix))
	n.remove(s)
	n.want(all(shop...), "", swarm.LogGap{Service: "shop/web", Reason: swarm.LogEvicted, From: second(1), To: second(1)})
}

// The shims of earlier releases do not start a new file when the clock is set back.
func TestARangeIsFoundInAFileWhoseClockWasSetBack(t *testing.T) {
	n := newNode(t)
	s := n.start(originOf("shop/web.1.a"), tasklog.Options{})
	var records []byte
	for _, at := range []int{100, 200, 10, 20} {
		records = fmt.Appendf(records, "%016x o %d\n", second(at).UnixNano(), at)
	}
	must(t, os.WriteFile(filepath.Join(s.dir, "0000000001.log"), records, 0o600))
	check := func() {
		n.want(swarm.LogQuery{Stacks: shop, Tail: -1, Since: second(150)}, "200")
		n.want(swarm.LogQuery{Stacks: shop, Tail: -1, Until: second(15)}, "10")
		n.want(swarm.LogQuery{Stacks: shop, Tail: 1}, "20")
	}
	check()
	n.remove(s)
	check()
}
