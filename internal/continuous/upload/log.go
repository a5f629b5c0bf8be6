package upload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/continuous/archive"
	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// Intervals, in ticks.
const (
	reportTicks  = 2
	uploadTicks  = 3
	limitTicks   = 10
	idleTicks    = 60
	warningTicks = 600 // at most; see warn
)

const (
	maxChunkSize = 16 << 20
	maxMarks     = 4096
)

// A gapError says why the window cannot be continued.
type gapError string

func (e gapError) Error() string { return string(e) }

const (
	errOtherServer = gapError("the server has another system identifier, version or timeline than before")
	errOtherLog    = gapError("the server's log differs from the uploaded one, as it does after a return to older files")
	errLogDeleted  = gapError("the newest part of the uploaded log is missing from the backup target")
	errSlotLost    = gapError("replication slot " + continuous.Slot + " was dropped, or fell behind by more than a quarter of " +
		"the free disk space or max_slot_wal_keep_size, so the server has discarded log that was not uploaded yet")
)

// logUpload is the state of one call of Log.
type logUpload struct {
	Uploader
	session *session

	mu       sync.Mutex
	marks    []continuous.Mark // not uploaded yet, oldest first
	progress continuous.Progress
}

// Log uploads the server's log until the context ends or the session fails. It retries failures of the target
// forever. It returns nil only after it has reported a gap.
func (u Uploader) Log(ctx context.Context, report func(continuous.Progress) error) error {
	group, ctx := errgroup.WithContext(ctx)
	session, err := u.connect(ctx)
	if err != nil {
		return err
	}
	defer session.close()
	u.Tick = cmp.Or(u.Tick, time.Second)
	l := &logUpload{Uploader: u, session: session, progress: continuous.Progress{Warning: u.Window.Warning}}
	if err := session.require(slotRequirements...); err != nil {
		return err
	}
	if err = l.prepare(ctx); err == nil {
		group.Go(func() error { return l.protectDisk(ctx) })
		group.Go(func() error { return l.watch(ctx, report) })
		group.Go(func() error { return l.upload(ctx) })
		group.Go(func() error { return l.warn(ctx) })
		err = group.Wait()
	} else if _, unsupported := errors.AsType[unsupportedError](err); unsupported { // nothing would advance the slot
		return errors.Join(err, session.query(nil, dropSlot))
	}
	if gap, ok := errors.AsType[gapError](err); ok {
		l.progress.Gap, l.progress.Problem = true, gap.Error()
		return report(l.progress)
	}
	return err
}

// prepare makes the server retain its log for the window.
func (l *logUpload) prepare(ctx context.Context) (err error) {
	if l.progress.Server, err = l.session.identify(); err != nil {
		return err
	}
	isNew := l.Window.Server == continuous.Server{}
	if isNew { // log without a base backup restores nothing, so such a server is left as it is
		if err := l.session.require(baseRequirement, sendersRequirement); err != nil {
			return err
		}
		if err := l.Run(ctx, checkReplication, nil, io.Discard); err != nil {
			return err
		}
	}
	if err := l.session.limitSlots(); err != nil {
		return err
	}
	if err := l.session.takeOver(); err != nil {
		return fmt.Errorf("open a replication connection: %w", err)
	}
	if isNew {
		l.Window.Server = l.progress.Server
		if err := l.session.createSlot(); err != nil {
			return err
		}
	} else if l.Window.Server != l.progress.Server {
		return errOtherServer
	}
	if err := l.startGuard(ctx); err != nil {
		return err
	}
	return l.sample() // last, because the leader takes any delay of the first report for clock skew
}

// protectDisk keeps the slot's limit current and its guard running. It never waits for the target.
func (l *logUpload) protectDisk(ctx context.Context) error {
	for {
		if err := sleep.For(ctx, limitTicks*l.Tick); err != nil {
			return err
		}
		if err := l.session.limitSlots(); err != nil {
			return err
		}
		lacks, err := l.session.lacksGuard()
		if lacks {
			err = l.startGuard(ctx)
		}
		if err != nil {
			return err
		}
	}
}

func (l *logUpload) locked(do func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	do()
}

// sample reads the state of the log, and remembers its mark. Only prepare and watch call it, so marks are in order.
func (l *logUpload) sample() error {
	now, err := l.session.sample()
	if err != nil {
		return err
	} else if now.Retained == 0 {
		return errSlotLost
	}
	l.mu.Lock()
	mark := now.mark(l.progress.Server)
	var previous continuous.Mark
	if n := len(l.marks); n > 0 {
		if previous = l.marks[n-1]; previous.LSN == mark.LSN || n == maxMarks {
			l.marks = l.marks[:n-1]
		}
	}
	l.marks, l.progress.Now = append(l.marks, mark), mark.Time
	l.mu.Unlock()
	if previous.LSN > now.Flushed { // records without a commit can stay in memory for long, and hold back the mark
		err = l.session.flush()
	}
	return err
}

// watch takes samples and reports progress. It never waits for the target.
func (l *logUpload) watch(ctx context.Context, report func(continuous.Progress) error) error {
	for tick := 0; ; tick++ {
		if tick%reportTicks == 0 {
			var progress continuous.Progress
			l.locked(func() { progress, l.progress.Stored = l.progress, 0 })
			if err := report(progress); err != nil {
				return err
			}
		}
		if err := sleep.For(ctx, l.Tick); err != nil {
			return err
		}
		if err := l.sample(); err != nil {
			return err
		}
	}
}

// upload stores one chunk after another, so the log in the bucket never has a hole.
func (l *logUpload) upload(ctx context.Context) error {
	last, err := l.resume(ctx)
	if err != nil {
		return err
	}
	var stored time.Time
	for {
		began := time.Now()
		now, err := l.session.sample()
		if err != nil {
			return err
		} else if now.Flushed < last.End {
			return errOtherLog
		}
		segmentEnd := l.segmentStart(last.End) + continuous.LSN(l.Window.Server.SegmentSize)
		next := archive.Chunk{Start: last.End, End: min(now.Flushed, segmentEnd, last.End+maxChunkSize)}
		// The last write may be later than the mark of its own chunk, so an empty one follows.
		if active := next.End > last.Start; active || time.Since(stored) >= idleTicks*l.Tick {
			next.Mark = l.takeMark(next.End, last.Mark)
			if err := l.store(ctx, next); err != nil {
				return err
			}
			last, stored = next, began
		}
		if last.End == now.Flushed {
			if err := sleep.For(ctx, uploadTicks*l.Tick-time.Since(began)); err != nil {
				return err
			}
		}
	}
}

func (l *logUpload) segmentStart(at continuous.LSN) continuous.LSN {
	return at - at%continuous.LSN(l.Window.Server.SegmentSize)
}

// takeMark returns the latest mark that the log up to end satisfies, and forgets the earlier ones.
func (l *logUpload) takeMark(end continuous.LSN, mark continuous.Mark) continuous.Mark {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.marks) > 0 && l.marks[0].LSN <= end {
		mark, l.marks = l.marks[0], l.marks[1:]
	}
	return mark
}

// read returns a chunk's bytes. It checks the slot afterwards, because a file that the slot no longer retains
// can be recycled while it is read.
func (l *logUpload) read(c archive.Chunk) ([]byte, error) {
	start, length := l.segmentStart(c.Start), int64(c.End-c.Start)
	data, err := l.session.readLog(l.Window.Server.Segment(start), int64(c.Start-start), length)
	if err != nil {
		return nil, err
	}
	switch now, err := l.session.sample(); {
	case err != nil:
		return nil, err
	case now.Retained == 0 || l.segmentStart(now.Retained) > start:
		return nil, errSlotLost
	case now.Flushed < c.End:
		return nil, errOtherLog
	case int64(len(data)) != length:
		return nil, errSlotLost
	}
	return data, nil
}

// store uploads a chunk. The slot keeps the segment of the last chunk with bytes, which resume compares.
func (l *logUpload) store(ctx context.Context, c archive.Chunk) error {
	data, err := l.read(c)
	if err != nil {
		return err
	}
	c.Sum = archive.Sum(data)
	var size int64
	err = l.retry(ctx, func() (err error) {
		size, err = l.Target.Put(ctx, c.Key(l.Window), offsite.PutOptions{Compress: true}, func(to io.Writer) error {
			_, err := to.Write(data)
			return err
		})
		return err
	})
	if err != nil {
		return err
	}
	l.locked(func() { l.progress.Uploaded, l.progress.Stored = c.Mark, l.progress.Stored+size })
	return l.session.advanceSlot(c.End - 1)
}

// retry repeats a request to the target until it succeeds. Meanwhile, reports say why it has not.
func (l *logUpload) retry(ctx context.Context, request func() error) error {
	for {
		err := request()
		if !offsite.IsStorageError(err) {
			l.locked(func() { l.progress.Problem = "" })
			return err
		}
		l.locked(func() { l.progress.Problem = err.Error() })
		if err := sleep.For(ctx, uploadTicks*l.Tick); err != nil {
			return err
		}
	}
}

// resume returns the chunk after which the upload continues, if the server's log is the uploaded one.
func (l *logUpload) resume(ctx context.Context) (last archive.Chunk, err error) {
	var chunks []archive.Chunk
	if err := l.retry(ctx, func() (err error) { chunks, err = l.newestChunks(ctx); return err }); err != nil {
		return last, err
	}
	if len(chunks) > 0 {
		last = chunks[len(chunks)-1]
	}
	if last.End < l.Window.Uploaded.LSN {
		return last, errLogDeleted
	}
	if len(chunks) == 0 {
		now, err := l.session.sample()
		if err == nil && now.Retained == 0 {
			err = errSlotLost
		}
		start := l.segmentStart(now.Retained)
		return archive.Chunk{Start: start, End: start}, err
	}
	for _, c := range slices.Backward(chunks) {
		if c.Start == c.End {
			continue
		}
		data, err := l.read(c)
		if err != nil {
			return last, err
		} else if archive.Sum(data) != c.Sum {
			return last, errOtherLog
		}
		// After a segment switch, the rest of the file is zeros in any log.
		if slices.ContainsFunc(data, func(b byte) bool { return b != 0 }) {
			break
		}
	}
	l.locked(func() { l.progress.Uploaded = last.Mark })
	return last, nil
}

// newestChunks returns the chunks from the start of the last segment of which the bucket has bytes.
func (l *logUpload) newestChunks(ctx context.Context) (chunks []archive.Chunk, err error) {
	segments, err := archive.Segments(ctx, l.Target, l.Window)
	if err != nil {
		return nil, err
	}
	for _, start := range slices.Backward(segments) {
		earlier, err := archive.Chunks(ctx, l.Target, l.Window, start)
		if err != nil {
			return nil, err
		}
		if chunks = append(earlier, chunks...); len(chunks) > 0 && chunks[len(chunks)-1].End > start {
			break
		}
	}
	return chunks, nil
}

const listUnlogged = psql + ` -c 'SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2 ORDER BY 1' |
	while IFS= read -r name; do
		PGDATABASE=$name ` + psql + ` -c "SELECT format('%I.%s', current_database(), oid::regclass) FROM pg_class
			WHERE relpersistence = 'u' AND relkind = 'r' ORDER BY 1 LIMIT 6" || exit
	done`

// warn keeps the warning about unlogged tables current. If they cannot be listed, it stays as it is. It looks
// more often at first, because migrations usually follow the start of a database.
func (l *logUpload) warn(ctx context.Context) error {
	for ticks := time.Duration(limitTicks); ; ticks = min(2*ticks, warningTicks) {
		var output strings.Builder
		if l.Run(ctx, listUnlogged, nil, &output) == nil {
			l.locked(func() { l.progress.Warning = unloggedWarning(output.String()) })
		}
		if err := sleep.For(ctx, ticks*l.Tick); err != nil {
			return err
		}
	}
}

func unloggedWarning(lines string) string {
	const maxNames = 5
	if lines == "" {
		return ""
	}
	names := strings.Split(strings.TrimSpace(lines), "\n")
	if len(names) > maxNames {
		names = append(names[:maxNames], "and more")
	}
	return "unlogged tables are empty after a restore to a point in time: " + strings.Join(names, ", ") +
		"; to keep their rows, run ALTER TABLE ... SET LOGGED"
}
