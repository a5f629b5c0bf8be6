//go:build data

package dbdump_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/continuous/archive"
	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/swarm"
)

// A history is a real server's log in a bucket. The test cuts the chunks itself, so that it decides where they end.
type history struct {
	*testing.T
	source, idle *container
	target       *offsite.Target
	window       continuous.Window
	marks        []continuous.Mark
	chunks       []archive.Chunk
	data         map[archive.Chunk][]byte
	owner        string // of the recovered files
}

const (
	segmentSize  = 16 << 20
	recoveredDir = "/mnt/data/18/docker"
	markQuery    = "SELECT floor(extract(epoch FROM clock_timestamp()) * 1000), pg_current_wal_insert_lsn() - '0/0';"
)

func newHistory(t *testing.T, s server, bucket *seaweed.Server) *history {
	s.command = append(slices.Clone(s.command), "-c", "max_connections=300", "-c", "wal_keep_size=1GB", "-c", "track_commit_timestamp=on",
		"-c", "max_prepared_transactions=5", "-c", "autovacuum=off")
	h := &history{T: t, source: newContainer(t, s, oldPassword), data: make(map[archive.Chunk][]byte)}
	_, err := h.source.query(s.ping)
	must(t, err)
	s.command, s.env = []string{"sleep", "infinity"}, []string{"PGDATA=" + recoveredDir}
	h.idle = newContainer(t, s, oldPassword)
	identity, err := offsite.NewIdentity()
	must(t, err)
	h.target, err = offsite.Open(offsite.Config{Access: bucket.Access(strings.ReplaceAll(t.Name(), "/", "-")), Identity: identity})
	must(t, err)
	t.Cleanup(h.target.Close)
	major := strings.TrimSpace(h.source.client("SELECT current_setting('server_version_num')::int / 10000"))
	h.window = continuous.Window{Volume: "shop/data", ID: "window", Server: continuous.Server{Major: major, Timeline: 1, SegmentSize: segmentSize}}
	return h
}

// do runs statements that print only marks, and returns the last mark.
func (h *history) do(statements string) continuous.Mark {
	for line := range strings.Lines(h.source.client(statements + "\n" + markQuery)) {
		var millis int64
		var mark continuous.Mark
		_, err := fmt.Sscanf(line, "%d|%d", &millis, &mark.LSN)
		must(h.T, err)
		if mark.LSN%segmentSize == 40 || mark.LSN%8192 == 24 { // a page header, after the end of the last record
			mark.LSN -= mark.LSN % 8192
		}
		mark.Time = time.UnixMilli(millis).UTC()
		h.marks = append(h.marks, mark)
	}
	return h.marks[len(h.marks)-1]
}

func (h *history) put(key string, data []byte) {
	_, err := h.target.Put(h.Context(), key, offsite.PutOptions{Compress: true}, func(to io.Writer) error {
		_, err := to.Write(data)
		return err
	})
	must(h.T, err)
}

func (h *history) takeBase() continuous.Base {
	files, err := h.source.exec(nil, "sh", "-c", `PGPASSWORD=$PASSWORD pg_basebackup -h 127.0.0.1 -p 5544 -U "$POSTGRES_USER" -D - -Ft -X none -c fast`)
	must(h.T, err)
	var high, low uint64
	_, label, _ := bytes.Cut(files, []byte("START WAL LOCATION: "))
	_, err = fmt.Sscanf(string(label[:20]), "%X/%X", &high, &low)
	must(h.T, err)
	base := continuous.Base{
		ID: fmt.Sprint(len(h.window.Bases)), Start: continuous.LSN(high<<32 | low), End: h.do(""),
		Digest: swarm.Digest(fmt.Sprintf("sha256:%x", sha256.Sum256(files))),
	}
	h.put(archive.BaseKey(h.window, base.ID), files)
	h.window.Bases = append(h.window.Bases, base)
	return base
}

// upload stores the log with one chunk for each mark and segment. Most chunks end within a record, and some overlap.
func (h *history) upload() {
	h.source.client("CHECKPOINT")
	h.window.Uploaded = h.marks[len(h.marks)-1]
	position, satisfied := h.window.Bases[0].Start/segmentSize*segmentSize, continuous.Mark{}
	for i, mark := range h.marks {
		for end := max(position, min(mark.LSN+13, h.window.Uploaded.LSN)); satisfied != mark; {
			segment := position / segmentSize * segmentSize
			c := archive.Chunk{Start: max(segment, position-continuous.LSN(i%2*100)), End: min(end, segment+segmentSize)}
			if c.End == end {
				satisfied = mark
			}
			log, err := os.ReadFile(filepath.Join(h.source.dir, "data/pg_wal", h.window.Server.Segment(segment)))
			must(h.T, err)
			data := slices.Clone(log[c.Start-segment : c.End-segment])
			c.Mark, c.Sum, position = satisfied, archive.Sum(data), c.End
			h.put(c.Key(h.window), data)
			h.chunks, h.data[c] = append(h.chunks, c), data
		}
	}
}

// run is like the container's, but applies the request's user and variables. Programs may be where only root can read.
func (h *history) run(ctx context.Context, request swarm.ExecRequest, input io.Reader, output io.Writer) error {
	if request.Compressed {
		decoder, err := zstd.NewReader(input, zstd.WithDecoderConcurrency(1))
		if err != nil {
			return err
		}
		input = decoder
	}
	request.Args = slices.Concat([]string{"env"}, request.Env, request.Args)
	if uid, gid, ok := strings.Cut(request.User, ":"); ok {
		h.owner = request.User
		request.Args = append([]string{"/usr/bin/setpriv", "--reuid", uid, "--regid", gid, "--clear-groups",
			"--inh-caps", "+dac_read_search", "--ambient-caps", "+dac_read_search"}, request.Args...)
	}
	return h.idle.run(ctx, request, input, output)
}

func (h *history) recoverAs(user, volume string, at time.Time) error {
	plan, err := archive.Plan(h.Context(), h.target, h.window, at)
	if err != nil {
		return err
	}
	recovery := dbdump.Recovery{
		Server: h.window.Server, At: at, Command: h.source.command,
		From: plan.From, To: plan.To, Base: plan.WriteBase, Log: plan.WriteLog,
	}
	return recovery.Run(h.Context(), h.run, swarm.ExecRequest{User: user, Env: []string{dbdump.VolumeEnv([]string{volume})}})
}

func (h *history) recover(at time.Time) error { return h.recoverAs("", "/mnt", at) }

// ask starts a server with the default limits on the recovered files, and returns the output of statements.
func (h *history) ask(statements string) string {
	var output bytes.Buffer
	err := h.run(h.Context(), swarm.ExecRequest{User: h.owner, Env: []string{"PGPASSWORD=" + oldPassword}, Args: []string{"sh", "-ec", `
		pg_ctl -s -l "$PGDATA/log" -o "-k '' -c fsync=off -c max_prepared_transactions=5 -c track_commit_timestamp=on" start </dev/null ||
			{ cat "$PGDATA/log" >&2; false; }
		trap 'pg_ctl -s -m immediate stop' EXIT
		psql -qAt -v ON_ERROR_STOP=1 -h 127.0.0.1 -U 'Shop Owner' shop`}}, strings.NewReader(statements), &output)
	must(h.T, err)
	return output.String()
}

// wantRows checks that a recovery has exactly the rows that had been committed by its time.
func (h *history) wantRows(at time.Time) {
	h.Helper()
	const rows = "SELECT pg_is_in_recovery(), count(*), sum(id), max(pg_xact_commit_timestamp(xmin)) FROM item"
	want := h.source.client(rows + " WHERE pg_xact_commit_timestamp(xmin) <= '" + at.Format(time.RFC3339Nano) + "' IS NOT FALSE")
	if got := h.ask(rows); got != want {
		h.Errorf("at %s: got %q, want %q", at, got, want)
	}
}

func (h *history) wantRecovered(at time.Time) {
	h.Helper()
	must(h.T, h.recover(at))
	h.wantRows(at)
}

func (h *history) wantDamage(at time.Time) *archive.DamageError {
	h.Helper()
	err := h.recover(at)
	damage, ok := errors.AsType[*archive.DamageError](err)
	if !ok {
		h.Fatalf("got %v, want a DamageError", err)
	}
	return damage
}

func (h *history) wantFailure(err error, text string) {
	h.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		h.Errorf("got %v, want an error with %q", err, text)
	}
}

// without hides the chunks that match until the subtest ends.
func (h *history) without(matches func(archive.Chunk) bool) {
	for _, c := range h.chunks {
		if matches(c) {
			must(h.T, h.target.Delete(h.Context(), c.Key(h.window)))
			h.Cleanup(func() { h.restore(c) })
		}
	}
}

// withoutFirstAfter hides the first chunk of some size that begins after a position, and returns it.
func (h *history) withoutFirstAfter(position continuous.LSN) archive.Chunk {
	first := h.chunks[slices.IndexFunc(h.chunks, func(c archive.Chunk) bool { return c.Start > position+1000 && c.End-c.Start > 5000 })]
	h.without(func(c archive.Chunk) bool { return c == first })
	return first
}

func (h *history) restore(c archive.Chunk) {
	_, err := h.target.Put(context.WithoutCancel(h.Context()), c.Key(h.window), offsite.PutOptions{Compress: true}, func(to io.Writer) error {
		_, err := to.Write(h.data[c])
		return err
	})
	must(h.T, err)
}

func (h *history) subtest(name string, test func(h *history)) {
	h.Run(name, func(t *testing.T) {
		own := *h
		own.T = t
		test(&own)
	})
}

// writes inserts a row per transaction for a quarter of a second, and takes a mark. One row is rolled back.
const writes = `DO $$ BEGIN FOR i IN 1..25 LOOP
		INSERT INTO item (note) VALUES (repeat('x', 500));
		IF i = 7 THEN ROLLBACK; ELSE COMMIT; END IF;
		PERFORM pg_sleep(0.01);
	END LOOP; END $$;` + markQuery

const (
	switchSegment = "DO $$ BEGIN PERFORM pg_switch_wal(); END $$;"
	pause         = "DO $$ BEGIN PERFORM pg_sleep(1.1); END $$;"
)

func TestRecoveryReachesItsTimeOrFails(t *testing.T) {
	bucket := seaweed.StartForTest(t)
	for _, name := range []string{"postgres", "postgres 18 busybox"} {
		t.Run(name, func(t *testing.T) {
			h := newHistory(t, servers[name], bucket)
			// None of these may apply. The server only reads them when it restarts or reloads.
			h.source.client(`CREATE DATABASE dropped; ALTER SYSTEM SET recovery_target_name = 'stale';
				ALTER SYSTEM SET recovery_end_command = 'touch acted'; ALTER SYSTEM SET ssl_cert_file = 'absent';`)
			first := h.takeBase()
			early := h.do(strings.Repeat(writes, 6) + switchSegment)
			middle := h.do(strings.Repeat(writes, 3) + switchSegment + writes + pause)
			second := h.takeBase()
			beforeDrop := h.do(writes + "BEGIN; CREATE TABLE prepared (); PREPARE TRANSACTION 'p';" + pause).Time.Add(-time.Second)
			h.do("DROP DATABASE dropped;" + writes)
			quiet := h.do(pause + markQuery + pause + markQuery + pause)
			h.upload()
			testExactness(h, first.End.Time, middle.Time)
			testEnds(h, beforeDrop, quiet.Time)
			testDamage(h, early, middle, second)
			testRefusals(h, quiet.Time)
		})
	}
}

func testExactness(h *history, from, until time.Time) {
	h.subtest("times under a writer", func(h *history) {
		for i := range 5 {
			h.wantRecovered(from.Add(until.Sub(from) * time.Duration(i) / 5).Truncate(time.Microsecond))
		}
	})
	h.subtest("the microsecond of a commit", func(h *history) {
		var micros int64
		_, err := fmt.Sscan(h.source.client("SELECT (extract(epoch FROM pg_xact_commit_timestamp(xmin)) * 1e6)::bigint FROM item WHERE id = 40"), &micros)
		must(h.T, err)
		h.wantRecovered(time.UnixMicro(micros))
		h.wantRecovered(time.UnixMicro(micros - 1))
	})
}

func testEnds(h *history, beforeDrop, newest time.Time) {
	h.subtest("after the last commit, in a partial segment", func(h *history) {
		must(h.T, h.recover(newest))
		dir := filepath.Join(h.idle.dir, strings.TrimPrefix(recoveredDir, "/mnt"))
		for _, pattern := range []string{"*.signal", "backup_*", "acted", "gitswarm*", "postmaster.*", "pg_wal/00000001*"} {
			if left, _ := filepath.Glob(filepath.Join(dir, pattern)); len(left) > 0 {
				h.Errorf("left behind: %v", left)
			}
		}
		got, _ := os.ReadFile(filepath.Join(dir, "postgresql.auto.conf"))
		if want, _ := os.ReadFile(filepath.Join(h.source.dir, "data/postgresql.auto.conf")); !bytes.Equal(got, want) {
			h.Errorf("postgresql.auto.conf has changed to %q", got)
		}
		h.wantRows(newest)
	})
	h.subtest("before DROP DATABASE, with a prepared transaction", func(h *history) {
		must(h.T, h.recover(beforeDrop))
		if got := h.ask("SELECT gid FROM pg_prepared_xacts;\n\\connect dropped\nSELECT current_database()"); got != "p\ndropped\n" {
			h.Errorf("got %q", got)
		}
	})
	h.subtest("a user without a name", func(h *history) {
		must(h.T, os.RemoveAll(filepath.Join(h.idle.dir, "data/18")))
		must(h.T, os.Chmod(filepath.Join(h.idle.dir, "data"), 0o777))
		must(h.T, h.recoverAs("4711:4711", "/mnt", newest))
	})
}

func testDamage(h *history, early, middle continuous.Mark, second continuous.Base) {
	h.subtest("missing segment", func(h *history) {
		h.without(func(c archive.Chunk) bool { return c.Start/segmentSize == early.LSN/segmentSize })
		damage := h.wantDamage(middle.Time)
		if !damage.After.Equal(second.End.Time) {
			h.Errorf("offered %s, want the end of the next base backup", damage.After)
		}
		h.wantRecovered(damage.Before)
		h.wantRecovered(damage.After)
	})
	h.subtest("corrupt chunk", func(h *history) {
		c := h.withoutFirstAfter(early.LSN)
		h.put(c.Key(h.window), make([]byte, c.End-c.Start))
		h.wantRecovered(h.wantDamage(middle.Time).Before)
	})
	h.subtest("missing end", func(h *history) {
		h.without(func(c archive.Chunk) bool { return c.Mark == h.window.Uploaded })
		h.wantDamage(h.window.Uploaded.Time)
	})
	h.subtest("base without its own log", func(h *history) {
		h.without(func(c archive.Chunk) bool { return c.Start <= second.Start && second.Start < c.End })
		h.wantDamage(second.End.Time)
	})
	h.subtest("base with another digest", func(h *history) {
		h.window.Bases = slices.Clone(h.window.Bases)
		h.window.Bases[1].Digest = h.window.Bases[0].Digest
		if !h.wantDamage(h.window.Uploaded.Time).Base {
			h.Error("the base backup was not blamed")
		}
		h.window.Bases = h.window.Bases[:1]
		h.wantRecovered(h.window.Uploaded.Time)
	})
	// The checksums are right, so only PostgreSQL can notice. It ends recovery at the first invalid record.
	h.subtest("invalid log", func(h *history) {
		c := h.withoutFirstAfter(second.End.LSN)
		zeros := make([]byte, c.End-c.Start)
		c.Sum = archive.Sum(zeros)
		h.put(c.Key(h.window), zeros)
		h.wantFailure(h.recover(h.window.Uploaded.Time), "replay the log")
		h.wantFailure(h.recover(c.Mark.Time), "replay the log")
		must(h.T, h.target.Delete(h.Context(), c.Key(h.window)))
	})
}

func testRefusals(h *history, at time.Time) {
	h.subtest("data directory outside the volume", func(h *history) {
		h.wantFailure(h.recoverAs("", "/run", at), "mount the volume there")
	})
	h.subtest("another major version", func(h *history) {
		h.window.Server.Major = "14"
		h.wantFailure(h.recover(at), "is of PostgreSQL 14")
	})
}
