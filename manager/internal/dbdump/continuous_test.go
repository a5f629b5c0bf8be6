//go:build data

package dbdump_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/continuous/archive"
	"github.com/gitswarm/gitswarm/internal/continuous/upload"
	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/swarm"
)

// The cases share a server, so each one undoes its settings.
func TestContinuousBackups(t *testing.T) {
	bucket := seaweed.StartForTest(t)
	identity, err := offsite.NewIdentity()
	must(t, err)
	for _, name := range []string{"postgres", "postgres 18 busybox"} {
		t.Run(name, func(t *testing.T) {
			c := newContainer(t, servers[name], newPassword)
			for _, test := range []struct {
				name string
				run  func(*capture)
			}{
				{"a partial segment is uploaded", uploadsPartialSegment},
				{"no byte is missing after a switch, a restart and a crash", resumes},
				{"an older copy of the files is a gap", detectsOlderFiles},
				{"the upload catches up after an outage, unless the slot is lost", survivesOutage},
				{"a stalled upload delays no shutdown", allowsShutdown},
				{"the upload is no synchronous standby", isNoStandby},
				{"the mark passes an open transaction", passesOpenTransaction},
				{"an idle database uploads little", uploadsLittleWhenIdle},
				{"unlogged tables get a warning", warnsOfUnloggedTables},
				{"the limit is set and removed", limitsSlot},
				{"the limit follows the free space, and spares other slots", followsFreeSpace},
				{"without an upload, the slot is dropped before it fills the disk", guardsDisk},
				{"a base backup does not wait for the server's archive", ignoresArchive},
				{"uploads add no statement statistics", addsNoStatistics},
				{"unsupported setups get advice", refusesSetups},
			} {
				t.Run(test.name, func(t *testing.T) {
					target, err := offsite.Open(offsite.Config{Access: bucket.Access("test"), Identity: identity, Timeout: 2 * time.Second})
					must(t, err)
					defer target.Close()
					defer func(parent *testing.T) { c.t = parent }(c.t)
					c.t = t
					x := &capture{container: c, bucket: bucket}
					window := continuous.Window{Volume: "shop/data", ID: fmt.Sprint("window-", time.Now().UnixNano())}
					x.Uploader = upload.Uploader{Run: x.runScript, Target: target, Window: window, Tick: 50 * time.Millisecond}
					x.awaitServer()
					defer func() {
						x.stopLog()
						for _, undo := range slices.Backward(x.undo) {
							undo()
						}
					}()
					test.run(x)
				})
			}
		})
	}
}

// A capture is a window of a server, and the leader's part in it.
type capture struct {
	*container
	upload.Uploader
	bucket *seaweed.Server
	undo   []func() // run after the upload has ended

	reports chan continuous.Progress // closed when the call has ended
	cancel  context.CancelFunc
	err     error
}

// runScript is an upload.Runner.
func (x *capture) runScript(ctx context.Context, script string, input io.Reader, output io.Writer) error {
	stdin, feed, err := os.Pipe() // os/exec would wait for the end of any other reader
	if err != nil {
		return err
	}
	defer stdin.Close()
	defer feed.Close()
	defer context.AfterFunc(ctx, func() { feed.Close() })()
	if input != nil {
		go func() { _, _ = io.Copy(feed, input) }()
	}
	return x.run(ctx, swarm.ExecRequest{Args: append(dbdump.Continuous(), script)}, stdin, output)
}

func (x *capture) sql(statements string) string {
	x.t.Helper()
	return strings.TrimSpace(x.client(statements))
}

func (x *capture) awaitServer() {
	_, err := x.exec(nil, dbdump.Connect(swarm.Postgres)...)
	must(x.t, err)
}

// stopServer signals the server and waits for its end.
func (x *capture) stopServer(signal syscall.Signal) {
	must(x.t, x.process.Process.Signal(signal))
	if err := x.process.Wait(); signal != syscall.SIGKILL {
		must(x.t, err)
	}
}

func (x *capture) startServer() {
	x.start()
	x.awaitServer()
}

// onVolume runs a shell script in the directory that has the stopped server's "data".
func (x *capture) onVolume(input []byte, script string) {
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir, cmd.Stdin, cmd.Stderr = x.dir, bytes.NewReader(input), os.Stderr
	must(x.t, cmd.Run())
}

// callLog starts an upload, after it has ended the previous one.
func (x *capture) callLog() {
	x.stopLog()
	ctx, cancel := context.WithCancel(x.t.Context())
	x.reports, x.cancel = make(chan continuous.Progress, 1000), cancel
	go func(u upload.Uploader, reports chan continuous.Progress) {
		defer close(reports)
		x.err = u.Log(ctx, func(p continuous.Progress) error {
			select {
			case reports <- p:
			case <-ctx.Done():
			}
			return nil
		})
	}(x.Uploader, x.reports)
}

func (x *capture) startLog() {
	x.t.Helper()
	x.callLog()
	x.Window.Server = x.await(func(continuous.Progress) bool { return true }).Server
}

func (x *capture) stopLog() {
	if x.cancel != nil {
		x.cancel()
		_ = x.awaitEnd()
	}
}

func (x *capture) awaitEnd() error {
	for range x.reports {
	}
	return x.err
}

func (x *capture) await(wanted func(continuous.Progress) bool) (last continuous.Progress) {
	x.t.Helper()
	for last = range x.reports {
		if wanted(last) {
			return last
		}
	}
	x.t.Fatalf("the upload ended with error %v after %+v", x.err, last)
	return last
}

// awaitUpload waits until the window includes the present moment.
func (x *capture) awaitUpload() {
	x.t.Helper()
	now := time.Now()
	x.Window.Uploaded = x.await(func(p continuous.Progress) bool { return p.Uploaded.Time.After(now) }).Uploaded
}

func (x *capture) expectGap(reason string) {
	x.t.Helper()
	now := time.Now()
	p := x.await(func(p continuous.Progress) bool { return p.Gap || p.Uploaded.Time.After(now) })
	if !p.Gap || !strings.Contains(p.Problem, reason) {
		x.t.Fatalf("got %+v, want a gap because of %q", p, reason)
	}
	must(x.t, x.awaitEnd())
}

func (x *capture) takeBase() error {
	x.Window.Bases = []continuous.Base{{ID: "base"}}
	base, _, err := x.Base(x.t.Context(), 0)
	x.Window.Bases = []continuous.Base{base}
	return err
}

func (x *capture) download(key string) []byte {
	var data bytes.Buffer
	must(x.t, x.Target.Get(x.t.Context(), key, offsite.GetOptions{Decompress: true}, &data))
	return data.Bytes()
}

func (x *capture) chunks() (all []archive.Chunk) {
	segments, err := archive.Segments(x.t.Context(), x.Target, x.Window)
	must(x.t, err)
	for _, start := range segments {
		chunks, err := archive.Chunks(x.t.Context(), x.Target, x.Window, start)
		must(x.t, err)
		all = append(all, chunks...)
	}
	return all
}

// expectRecovery replaces the server's files with what the bucket has, and checks that no row is missing.
func (x *capture) expectRecovery() {
	x.t.Helper()
	const state = "SELECT count(*), md5(string_agg(note, '' ORDER BY id)) FROM item"
	want := x.sql(state)
	x.awaitUpload()
	x.stopLog()
	x.stopServer(syscall.SIGKILL)

	base, ok := x.Window.BaseFor(x.Window.Uploaded.Time)
	tar := x.download(archive.BaseKey(x.Window, "base"))
	if !ok || base.Size != int64(len(tar)) || string(base.Digest) != fmt.Sprintf("sha256:%x", sha256.Sum256(tar)) {
		x.t.Fatalf("window %+v does not describe a usable base backup of %d bytes", x.Window, len(tar))
	}
	x.onVolume(tar, "rm -r data; mkdir -m 700 data; tar -x --no-same-owner -C data")
	chunks := x.chunks()
	end, size := chunks[0].Start, x.Window.Server.SegmentSize
	if end > base.Start || base.Start == 0 || int64(end)%size != 0 {
		x.t.Fatalf("the log starts at %s, and the base backup at %s", end, base.Start)
	}
	for _, c := range chunks {
		data := x.download(c.Key(x.Window))
		if c.Start > end || c.Mark.LSN > c.End || archive.Sum(data) != c.Sum {
			x.t.Fatalf("chunk %+v is invalid, or does not follow %s", c, end)
		}
		end = max(end, c.End)
		file, err := os.OpenFile(filepath.Join(x.dir, "data/pg_wal", x.Window.Server.Segment(c.Start)), os.O_CREATE|os.O_WRONLY, 0o600)
		must(x.t, err)
		_, err = file.WriteAt(data, int64(c.Start)%size)
		must(x.t, err)
		must(x.t, file.Truncate(size))
		must(x.t, file.Close())
	}
	x.startServer()
	if got := x.sql(state); got != want {
		x.t.Errorf("recovered %s, want %s", got, want)
	}
}

const (
	insertRows = "INSERT INTO item (note) SELECT md5(random()::text) FROM generate_series(1, 50);"
	// newSegment also lets the server remove the segments that nothing retains.
	newSegment = insertRows + "SELECT pg_switch_wal(); CHECKPOINT;"
)

func uploadsPartialSegment(x *capture) {
	// As in the official image, other hosts may log in, but not for replication.
	x.onVolume([]byte("local all all scram-sha-256\nlocal replication all trust\nhost all all all scram-sha-256\n"), "cat >data/pg_hba.conf")
	x.sql("SELECT pg_reload_conf()")
	x.startLog()
	must(x.t, x.takeBase())
	x.sql(insertRows)
	x.expectRecovery()
}

func resumes(x *capture) {
	x.startLog()
	must(x.t, x.takeBase())
	x.sql(insertRows + "SELECT pg_switch_wal()")
	x.awaitUpload()
	for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGKILL} {
		x.sql(insertRows)
		x.stopServer(signal)
		if x.awaitEnd() == nil {
			x.t.Error("the upload ended without an error when the server stopped")
		}
		x.startServer()
		x.sql(newSegment + newSegment)
		x.startLog()
		x.awaitUpload()
	}
	x.expectRecovery()
}

func detectsOlderFiles(x *capture) {
	x.startLog()
	x.sql(newSegment)
	x.awaitUpload()
	x.stopServer(syscall.SIGINT)
	x.onVolume(nil, "cp -a data older")
	x.startServer()
	x.startLog()
	x.sql(insertRows)
	x.awaitUpload()
	x.stopServer(syscall.SIGKILL)
	x.onVolume(nil, "rm -r data; mv older data")
	x.startServer()
	x.callLog()
	x.expectGap("log differs") // it is shorter
	x.sql(strings.Repeat(insertRows, 20))
	x.callLog()
	x.expectGap("log differs") // it is longer
	x.Window.Server.Timeline++
	x.callLog()
	x.expectGap("timeline")
}

func survivesOutage(x *capture) {
	outage := func() {
		resume := x.bucket.Pause()
		defer resume()
		x.sql(insertRows)
		x.await(func(p continuous.Progress) bool { return p.Problem != "" })
		x.sql(strings.Repeat(newSegment, 4))
	}
	x.startLog()
	must(x.t, x.takeBase())
	outage()
	x.await(func(p continuous.Progress) bool { return p.Problem == "" })
	x.expectRecovery()

	x.sql("ALTER SYSTEM SET max_slot_wal_keep_size = '16MB'; SELECT pg_reload_conf()")
	defer x.sql("ALTER SYSTEM RESET max_slot_wal_keep_size; SELECT pg_reload_conf()")
	x.Window = continuous.Window{Volume: x.Window.Volume, ID: x.Window.ID + "-2"}
	x.startLog()
	x.awaitUpload()
	outage()
	x.expectGap("max_slot_wal_keep_size")
	x.callLog()
	x.expectGap("max_slot_wal_keep_size")
}

// writerFunc is an io.Writer.
type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// The daemon hangs in the middle of a chunk and of a base backup. Without timeouts, a delay would last forever.
func allowsShutdown(x *capture) {
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} { // smart and fast
		x.sql("ALTER SYSTEM SET wal_sender_timeout = 0; SELECT pg_reload_conf()")
		stalled, release := make(chan struct{}, 2), make(chan struct{})
		x.Run = func(ctx context.Context, script string, input io.Reader, output io.Writer) error {
			total := 0
			return x.runScript(ctx, script, input, writerFunc(func(p []byte) (int, error) {
				if total += len(p); total > 1<<20 && total-len(p) <= 1<<20 {
					stalled <- struct{}{}
					<-release
				}
				return output.Write(p)
			}))
		}
		x.Window = continuous.Window{Volume: x.Window.Volume, ID: x.Window.ID + "-next"}
		x.sql(newSegment)
		x.startLog()
		var base sync.WaitGroup
		base.Go(func() { _ = x.takeBase() }) // it switches to a new segment, so a large chunk follows
		<-stalled
		<-stalled
		x.stopServer(signal)
		close(release)
		base.Wait()
		x.stopLog()
		x.startServer()
	}
}

func isNoStandby(x *capture) {
	x.sql("ALTER SYSTEM SET synchronous_standby_names = '*'; SELECT pg_reload_conf()")
	defer x.sql("ALTER SYSTEM RESET synchronous_standby_names; SELECT pg_reload_conf()")
	x.startLog()
	must(x.t, x.takeBase()) // its commits must not wait for a standby either
	x.awaitUpload()
	if got := x.sql("SELECT sync_state FROM pg_stat_replication WHERE application_name = 'gitswarm-log'"); got != "async" {
		x.t.Errorf("sync_state is %q, want async", got)
	}
}

// The background writer, which flushes such records every 15 seconds, is stopped.
func passesOpenTransaction(x *capture) {
	writer := x.sql("SELECT pid FROM pg_stat_activity WHERE backend_type = 'background writer'")
	signal := func(name string) {
		_, err := x.exec(nil, "sh", "-c", "kill -"+name+" "+writer)
		must(x.t, err)
	}
	signal("STOP")
	defer signal("CONT")
	x.startLog()
	input, feed := io.Pipe()
	inserted := make(chan struct{})
	var open sync.WaitGroup
	open.Go(func() {
		done := sync.OnceFunc(func() { close(inserted) })
		_ = x.runScript(x.t.Context(), "psql -qAt shop", input, writerFunc(func(p []byte) (int, error) { done(); return len(p), nil }))
	})
	fmt.Fprintln(feed, "BEGIN; INSERT INTO item (note) VALUES ('open') RETURNING id;")
	<-inserted
	x.awaitUpload()
	fmt.Fprintln(feed, `\quit`)
	open.Wait()
	feed.Close()
}

func uploadsLittleWhenIdle(x *capture) {
	x.Tick = 10 * time.Millisecond
	x.startLog()
	x.awaitUpload()
	// Autovacuum may write at any time, so this waits for four uploads in a row without new log.
	var previous continuous.Mark
	var idle, stored int64
	x.await(func(p continuous.Progress) bool {
		if p.Uploaded.LSN != previous.LSN {
			idle, stored = 0, 0
		} else if p.Uploaded != previous {
			idle, stored = idle+1, stored+p.Stored
		}
		previous = p.Uploaded
		return idle == 4
	})
	x.stopLog()
	var marks []time.Time
	for _, c := range x.chunks() {
		if c.Start == previous.LSN && c.Start == c.End {
			marks = append(marks, c.Mark.Time)
		}
	}
	// A mark is a little older than its upload, by an amount that varies.
	if period := marks[len(marks)-1].Sub(marks[0]); period < time.Duration(len(marks)-2)*30*x.Tick {
		x.t.Errorf("%d empty chunks in %s, want one in 60 ticks", len(marks), period)
	}
	daily := stored / idle * 24 * 60
	if x.t.Logf("%d bytes a day", daily); daily == 0 || daily > 1<<20 {
		x.t.Error("want at most 1 MiB")
	}
}

func warnsOfUnloggedTables(x *capture) {
	x.sql(`CREATE UNLOGGED TABLE "Cache" (id serial PRIMARY KEY)`)
	defer x.sql(`DROP TABLE "Cache"`)
	x.startLog()
	if p := x.await(func(p continuous.Progress) bool { return p.Warning != "" }); !strings.Contains(p.Warning, `: shop."Cache";`) {
		x.t.Errorf("the warning does not name just the table: %s", p.Warning)
	}
}

func limitsSlot(x *capture) {
	const limit = "SELECT setting FROM pg_settings WHERE name = 'max_slot_wal_keep_size'"
	end := func(want string) {
		x.t.Helper()
		x.stopLog()
		_, err := x.exec(nil, dbdump.EndContinuous()...)
		must(x.t, err)
		x.awaitTrue("SELECT count(*) = 0 FROM pg_stat_activity WHERE application_name LIKE 'gitswarm-%'")
		const left = `SELECT count(*) FROM pg_replication_slots; SELECT setting FROM pg_file_settings WHERE name = 'max_slot_wal_keep_size'`
		if got := x.sql(left); got != want {
			x.t.Errorf("slots and limit are %q, want %q", got, want)
		}
	}
	x.startLog()
	var disk syscall.Statfs_t
	must(x.t, syscall.Statfs(x.dir, &disk))
	if mb, _ := strconv.ParseInt(x.sql(limit), 10, 64); mb < 64 || mb<<20 > int64(disk.Bavail)*disk.Bsize/2 {
		x.t.Errorf("the limit is %d MB, want a part of the free space", mb)
	}
	x.sql(newSegment + newSegment)
	x.awaitUpload()
	retained := x.sql("SELECT pg_current_wal_lsn() - restart_lsn < 16 << 20 FROM pg_replication_slots")
	for retained != "t" { // the slot advances after the report may have been sent
		x.awaitUpload()
		retained = x.sql("SELECT pg_current_wal_lsn() - restart_lsn < 16 << 20 FROM pg_replication_slots")
	}
	end("0")
	end("0")
	x.callLog()
	x.expectGap("gitswarm_backup was dropped")

	x.sql("ALTER SYSTEM SET max_slot_wal_keep_size = 777; SELECT pg_reload_conf()")
	defer x.sql("ALTER SYSTEM RESET max_slot_wal_keep_size; SELECT pg_reload_conf()")
	for x.sql(limit) != "777" { // the reload is asynchronous
	}
	x.Window.Server = continuous.Server{}
	x.Window.ID += "-2"
	x.startLog()
	end("0\n777")
}

// restartWith restarts the server with more options, until the end of the test.
func (x *capture) restartWith(options ...string) {
	restart := func(command []string) {
		x.stopServer(syscall.SIGINT)
		x.command = command
		x.startServer()
	}
	before := x.command
	restart(slices.Concat(before, options))
	x.undo = append(x.undo, func() { restart(before) })
}

// useSmallDisk moves the log to a file system of 600 MB until the end of the test. It returns a function that
// leaves only some of that free.
func (x *capture) useSmallDisk() (leave func(mb int)) {
	x.stopServer(syscall.SIGINT)
	x.onVolume(nil, "mkdir small; mount -t tmpfs -o size=600m tmpfs small; mv data/pg_wal small; ln -s ../small/pg_wal data")
	x.startServer()
	x.undo = append(x.undo, func() {
		x.stopServer(syscall.SIGINT)
		x.onVolume(nil, "rm data/pg_wal; mv small/pg_wal data; umount small; rmdir small")
		x.startServer()
	})
	return func(mb int) {
		x.onVolume(nil, fmt.Sprintf(`rm -f small/other; fallocate -l $(($(df -Pm small | awk 'NR == 2 { print $4 }') - %d))M small/other`, mb))
	}
}

func (x *capture) awaitTrue(query string) {
	x.t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); x.sql(query) != "t"; time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			x.t.Fatalf("still false: %s", query)
		}
	}
}

func followsFreeSpace(x *capture) {
	const limit = "SELECT setting::int BETWEEN %d AND %d FROM pg_settings WHERE name = 'max_slot_wal_keep_size'"
	leave := x.useSmallDisk()
	leave(480)
	x.startLog()
	x.awaitTrue(fmt.Sprintf(limit, 100, 140))
	defer x.bucket.Pause()()
	leave(280)
	x.awaitTrue(fmt.Sprintf(limit, 64, 85))
	x.sql("SELECT pg_create_physical_replication_slot('standby')")
	defer x.sql("SELECT pg_drop_replication_slot('standby')")
	x.awaitTrue(fmt.Sprintf(limit, 220, 290))
}

// The limit is that of a disk with far more room.
func guardsDisk(x *capture) {
	leave := x.useSmallDisk()
	x.startLog()
	const fromGuard = " FROM pg_stat_activity WHERE application_name = 'gitswarm-slot-guard'"
	killed := x.sql("SELECT pid" + fromGuard)
	x.sql("SELECT pg_terminate_backend(" + killed + ")")
	x.awaitTrue("SELECT pid <> " + killed + fromGuard)
	x.startLog()
	x.awaitUpload()
	x.stopLog()
	x.sql(strings.Repeat(newSegment, 3))
	// The guard has seen those segments after two more transactions.
	const ofGuard = " FROM pg_locks WHERE pid = (SELECT pid" + fromGuard + ") LIMIT 1"
	for range 2 {
		x.awaitTrue("SELECT virtualtransaction <> '" + x.sql("SELECT virtualtransaction"+ofGuard) + "'" + ofGuard)
	}
	x.awaitTrue("SELECT count(*) = 1 FROM pg_replication_slots")
	leave(60)
	x.awaitTrue("SELECT count(*) = 0 FROM pg_replication_slots")
	x.awaitTrue("SELECT count(*) = 0" + fromGuard)
	x.sql(strings.Repeat(newSegment, 8)) // more than is free
	x.callLog()
	x.expectGap(continuous.Slot)
}

func ignoresArchive(x *capture) {
	x.restartWith("-c", "archive_mode=on", "-c", "archive_command=false")
	x.startLog()
	must(x.t, x.takeBase())
	if bytes.Contains(x.download(archive.BaseKey(x.Window, "base")), []byte("pg_wal/"+x.Window.Server.Segment(x.Window.Bases[0].Start)+"\x00\x00")) {
		x.t.Error("the base backup contains log")
	}
	x.sql(insertRows)
	x.expectRecovery()
}

func addsNoStatistics(x *capture) {
	x.restartWith("-c", "shared_preload_libraries=pg_stat_statements")
	x.sql("CREATE EXTENSION pg_stat_statements")
	defer x.sql("DROP EXTENSION pg_stat_statements")
	x.startLog()
	x.sql(insertRows)
	x.awaitUpload()
	if got := x.sql("SELECT query FROM pg_stat_statements WHERE query ~ 'pg_read_binary_file|slot_advance'"); got != "" {
		x.t.Errorf("pg_stat_statements has %s", got)
	}
}

func refusesSetups(x *capture) {
	expect := func(err error, advice string) {
		x.t.Helper()
		if err == nil || !strings.Contains(err.Error(), advice) {
			x.t.Errorf("got error %v, want %q", err, advice)
		}
	}
	x.startLog()
	x.sql("SET allow_in_place_tablespaces = on; CREATE TABLESPACE fast LOCATION ''")
	expect(x.takeBase(), "additional tablespaces")
	x.sql("DROP TABLESPACE fast")
	x.onVolume(nil, "sed -i /replication/d data/pg_hba.conf")

	command := x.command
	for _, setup := range []struct{ files, options, advice string }{
		{"", "-c max_slot_wal_keep_size=-1", "could fill the disk"}, // it drops the slot, which the next one needs
		{"", "-c wal_level=minimal -c max_wal_senders=0", "set wal_level=replica"},
		{"touch data/patroni.dynamic.json", "", "Patroni"},
		{"rm data/patroni.dynamic.json", "", ""},
		{"touch data/standby.signal", "", "is a standby"},
	} {
		x.stopServer(syscall.SIGINT)
		x.onVolume(nil, setup.files)
		x.command = append(command[:len(command):len(command)], strings.Fields(setup.options)...)
		x.startServer()
		if setup.advice == "" {
			expect(x.takeBase(), "to pg_hba.conf")
			x.Window.Server, setup.advice = continuous.Server{}, "to pg_hba.conf"
		}
		x.callLog()
		expect(x.awaitEnd(), setup.advice)
		if slots := x.sql("SELECT slot_name FROM pg_replication_slots"); slots != "" {
			x.t.Errorf("after %q, the server has slot %s", setup.advice, slots)
		}
	}
}
