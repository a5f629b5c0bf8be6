package tasklog

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"
	"unicode/utf8"
)

// The bounds of a task's log unless its Options say otherwise.
const (
	DefaultSize  = 10 << 20
	DefaultFiles = 3
)

// Options bound a task's log.
type Options struct {
	Size  int64 // bytes of one file; 0 means DefaultSize
	Files int   // how many files are kept; 0 means DefaultFiles, less than 0 that nothing is
}

// Writer writes one task's log. What cannot be written, because the disk is
// full, is counted and dropped: a task never stands still for its log.
type Writer struct {
	dir  string
	opts Options
	now  func() time.Time
	off  bool // what the task writes is dropped

	mu     sync.Mutex
	file   *os.File
	number int
	size   int64
	last   time.Time
	lost   int
	buf    []byte

	midLine map[bool]bool // by Line.Stderr: the last record that was flushed is a Part
}

// Create opens the log in dir for writing and makes dir if needed.
func Create(dir string, opts Options) (*Writer, error) {
	if opts.Size <= 0 {
		opts.Size = DefaultSize
	}
	off := opts.Files < 0
	if opts.Files <= 0 {
		opts.Files = DefaultFiles
	}
	if opts.Files == 1 { // half of what is allowed is there at any time
		opts.Size, opts.Files = (opts.Size+1)/2, 2
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create log directory: %w", err)
	}

	w := &Writer{dir: dir, opts: opts, now: time.Now, off: off, midLine: make(map[bool]bool)}
	names, err := files(dir)
	if err != nil {
		return nil, err
	}
	w.number = 1
	if len(names) > 0 {
		w.number = numberOf(names[len(names)-1])
	}
	if err := w.open(); err != nil {
		return w, err
	}
	if w.endsTorn() { // the next record would become part of the torn one
		w.rotate()
	}
	if off && w.size == 0 {
		w.buf = appendRecord(nil, Line{At: w.time(), Stderr: true, Text: []byte("gitswarm: logs are not stored: the service's logging driver is none")})
		w.flush(1)
	}
	return w, nil
}

// open opens the file of w.number behind what it holds.
func (w *Writer) open() error {
	f, err := os.OpenFile(w.path(w.number), os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o600)
	if err != nil {
		return fmt.Errorf("open log: %w", err)
	}
	info, err := f.Stat()
	if err != nil {
		f.Close()
		return fmt.Errorf("open log: %w", err)
	}

	if last, err := lastTime(f); err == nil && last.After(w.last) {
		w.last = last
	}
	w.file, w.size = f, info.Size()
	return nil
}

// endsTorn reports whether the file ends in the middle of a record or in zeros, as after a power loss.
func (w *Writer) endsTorn() bool {
	var last [1]byte
	_, err := w.file.ReadAt(last[:], w.size-1)
	return err == nil && last[0] != '\n'
}

func (w *Writer) path(number int) string {
	return filepath.Join(w.dir, fmt.Sprintf("%010d%s", number, suffix))
}

// Copy writes all lines of r, a stream of the task, until it ends. Its last
// line needs no newline.
func (w *Writer) Copy(r io.Reader, stderr bool) error {
	if w.off {
		if _, err := io.Copy(io.Discard, r); err != nil {
			return fmt.Errorf("read task output: %w", err)
		}
		return nil
	}
	var pending []byte
	chunk := make([]byte, MaxText)
	for {
		n, err := r.Read(chunk)
		pending = append(pending, chunk[:n]...)
		done := w.write(pending, stderr, err != nil)
		pending = append(pending[:0], pending[done:]...)
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read task output: %w", err)
		}
	}
}

// write takes the whole lines of data, and its rest if the stream ended or the
// rest fills a record. It returns how many bytes it took.
func (w *Writer) write(data []byte, stderr, ended bool) (done int) {
	if len(data) == 0 {
		return 0
	}
	w.mu.Lock()
	defer w.mu.Unlock()

	w.buf = w.buf[:0]
	line := Line{At: w.time(), Stderr: stderr}
	lines := 0
	flush := func() {
		if w.flush(lines); lines > 0 {
			w.midLine[stderr] = line.Part
		}
		w.buf, lines = w.buf[:0], 0
	}
	for done < len(data) {
		end := bytes.IndexByte(data[done:], '\n')
		next := done + end + 1
		switch {
		case end > MaxText || end < 0 && len(data)-done > MaxText:
			end = partLength(data[done:])
			next, line.Part = done+end, true
		case end < 0 && ended:
			end, next, line.Part = len(data)-done, len(data), false
		case end < 0:
			flush()
			return done
		default:
			line.Part = false
		}
		line.Text = data[done : done+end]
		w.buf = appendRecord(w.buf, line)
		done, lines = next, lines+1
		if len(w.buf) > maxRecord || w.midLine[stderr] && !line.Part { // the file may be waiting to rotate
			flush()
		}
	}
	flush()
	return done
}

// partLength returns how much of a line of more than MaxText bytes goes into one record. It keeps UTF-8
// characters whole, because logging drivers encode each record on its own.
func partLength(line []byte) int {
	for n := MaxText; n > MaxText-utf8.UTFMax; n-- {
		if utf8.RuneStart(line[n]) {
			return n
		}
	}
	return MaxText
}

// Add writes whole lines that have their own times. One that is not later than the line
// before becomes so. It returns the time of the last one.
func (w *Writer) Add(lines []Line) time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.buf = w.buf[:0]
	waiting := 0
	for _, line := range lines {
		if !line.At.After(w.last) {
			line.At = w.last.Add(1)
		}
		w.last = line.At
		w.buf, waiting = appendRecord(w.buf, line), waiting+1
		if len(w.buf) > maxRecord {
			w.flush(waiting)
			w.buf, waiting = w.buf[:0], 0
		}
	}
	w.flush(waiting)
	return w.last
}

// maxClockStep is how far the clock can be set back without a new file. Lines then keep the time of the last
// record until the clock has caught up.
const maxClockStep = 5 * time.Second

// time returns the time for the next record, which is never before the last record of the file.
func (w *Writer) time() time.Time {
	now := w.now().Round(0) // records have the wall clock's time, so the monotonic clock must not decide
	setBack := w.last.Sub(now) > maxClockStep
	if setBack && w.size > 0 {
		w.rotate()
	}
	if setBack || now.After(w.last) {
		w.last = now
	}
	return w.last
}

// maxOvershoot is how far a full file grows to finish a line, because a search looks at each file on its own.
const maxOvershoot = 512 << 10

// flush writes w.buf, which holds whole records, and turns to the next file
// when this one is full.
func (w *Writer) flush(lines int) {
	if lines == 0 {
		return
	}
	if w.lost > 0 {
		text := fmt.Appendf(nil, "gitswarm: %d lines were lost: the log could not be written", w.lost)
		w.buf = append(appendRecord(nil, Line{At: w.last, Stderr: true, Text: text}), w.buf...)
	}
	limit := w.opts.Size
	if w.midLine[false] || w.midLine[true] {
		limit += min(limit, maxOvershoot)
	}
	if w.size >= limit {
		w.rotate()
	}

	n, err := w.file.Write(w.buf)
	if err != nil {
		w.lost += lines
		if n > 0 { // a torn record must not swallow the next one
			_ = w.file.Truncate(w.size)
		}
		return
	}
	w.size += int64(n)
	w.lost = 0
}

// rotate starts the next file and drops the oldest. When it fails, the old
// file grows on: too long a log is better than none.
func (w *Writer) rotate() {
	old := w.file
	w.number++
	if err := w.open(); err != nil {
		w.number--
		w.file = old
		return
	}
	old.Close()

	names, err := files(w.dir)
	for err == nil && len(names) > w.opts.Files {
		err = os.Remove(names[0])
		names = names[1:]
	}
}

// Close ends the log.
func (w *Writer) Close() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.file.Close()
}
