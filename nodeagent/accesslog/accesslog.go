// Package accesslog stores the router's HTTP access log on the local disk, in one directory per
// service, and reads it back, also as a summary by path. It does not query other nodes.
package accesslog

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/nodeagent/router"
	"github.com/gitswarm/gitswarm/nodeagent/runtime/tasklog"
	"github.com/gitswarm/gitswarm/swarm"
)

// Retention limits per service. A service's log is deleted if it has had no requests for the
// retention period.
const (
	maxFileSize = 5 << 20 // bytes
	maxFiles    = 2
	retention   = 30 * 24 * time.Hour
)

const (
	pollInterval  = 500 * time.Millisecond // how often records are fetched from a busy router
	pruneInterval = time.Hour
	unroutedDir   = "-" // directory for requests that match no route; not a valid stack name
)

// Log is the access log of one node.
type Log struct {
	dir string
	log *slog.Logger

	mu      sync.Mutex // guards the fields below
	open    map[string]*serviceLog
	changed chan struct{} // closed and replaced when records are added
}

// serviceLog is the open log of one service.
type serviceLog struct {
	*tasklog.Writer
	dir     string
	last    time.Time // timestamp of the last line written
	current summary
}

// close saves the current summary and closes the log.
func (f *serviceLog) close() error { return errors.Join(f.saveSummary(), f.Close()) }

// New returns a Log stored in dir. The directory is created on the first write.
func New(dir string, log *slog.Logger) *Log {
	return &Log{dir: dir, log: log, open: map[string]*serviceLog{}, changed: make(chan struct{})}
}

// Keep calls the fetch function periodically and writes the returned records to disk, until ctx is
// canceled. It also deletes expired logs.
func (l *Log) Keep(ctx context.Context, fetch func() (records []router.AccessRecord, lost int, err error)) error {
	defer l.close()
	lastErr := ""
	for nextPrune := time.Now(); ; {
		records, lost, err := fetch()
		err = errors.Join(err, l.add(records, lost))
		if now := time.Now(); now.After(nextPrune) {
			err, nextPrune = errors.Join(err, l.prune(now)), now.Add(pruneInterval)
		}
		if msg := fmt.Sprint(err); err != nil && msg != lastErr {
			lastErr = msg
			l.log.Warn("failed to write access log", "err", err)
		}
		interval := pollInterval
		if len(records) == 0 {
			interval *= 2
		}
		if sleep.For(ctx, sleep.Aligned(interval)) != nil {
			return nil
		}
	}
}

func (l *Log) add(records []router.AccessRecord, lost int) error {
	if len(records) == 0 {
		return nil
	}
	byDir := map[string][]tasklog.Line{}
	for _, r := range records {
		subdir := subdirFor(r.Service)
		if lost > 0 && byDir[subdir] == nil {
			byDir[subdir] = []tasklog.Line{{
				At: time.Unix(0, r.At), Stderr: true,
				Text: fmt.Appendf(nil, "gitswarm: dropped %d access log records on this node: requests arrived faster than they could be logged", lost),
			}}
		}
		byDir[subdir] = append(byDir[subdir], tasklog.Line{At: time.Unix(0, r.At), Text: r.Text})
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	var lastErr error
	for subdir, lines := range byDir {
		f, err := l.writerFor(subdir)
		if err != nil {
			lastErr = err
			continue
		}
		f.last = f.Add(lines)
		if subdir != unroutedDir {
			lastErr = cmp.Or(f.summarize(lines), lastErr)
		}
	}
	close(l.changed)
	l.changed = make(chan struct{})
	return lastErr
}

func (l *Log) writerFor(subdir string) (*serviceLog, error) {
	if f := l.open[subdir]; f != nil {
		return f, nil
	}
	if !filepath.IsLocal(subdir) {
		return nil, fmt.Errorf("invalid service name %q", subdir)
	}
	dir := filepath.Join(l.dir, subdir)
	w, err := tasklog.Create(dir, tasklog.Options{Size: maxFileSize, Files: maxFiles})
	if err != nil {
		return nil, err
	}
	l.open[subdir] = &serviceLog{Writer: w, dir: dir}
	return l.open[subdir], nil
}

func subdirFor(service swarm.ServiceID) string {
	return cmp.Or(string(service), unroutedDir)
}

// prune closes logs that have been idle for pruneInterval and deletes those past the retention
// period.
func (l *Log) prune(now time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var errs error
	for subdir, f := range l.open {
		if now.Sub(f.last) > pruneInterval {
			errs = errors.Join(errs, f.close())
			delete(l.open, subdir)
		}
	}
	for _, subdir := range l.subdirs("") {
		if l.open[subdir] == nil && now.Sub(lastModified(filepath.Join(l.dir, subdir))) > retention {
			errs = errors.Join(errs, os.RemoveAll(filepath.Join(l.dir, subdir)))
			_ = os.Remove(filepath.Join(l.dir, filepath.Dir(subdir))) // remove the stack's directory if it is now empty
		}
	}
	return errs
}

// lastModified returns the latest modification time of the files in dir.
func lastModified(dir string) (last time.Time) {
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && info.ModTime().After(last) {
			last = info.ModTime()
		}
	}
	return last
}

// subdirs returns the log directories for a selector from swarm.LogQuery.Access: "STACK/SERVICE",
// "STACK", or "" for all.
func (l *Log) subdirs(selector string) []string {
	stack, service, isService := strings.Cut(selector, "/")
	if selector != "" && !filepath.IsLocal(selector) {
		return nil
	}
	if isService {
		return []string{filepath.Join(stack, service)}
	}
	matches, _ := filepath.Glob(filepath.Join(l.dir, "*", "*")) // fails only on a bad pattern
	var dirs []string
	for _, path := range matches {
		subdir, err := filepath.Rel(l.dir, path)
		if parent, _, _ := strings.Cut(subdir, "/"); err == nil && parent != unroutedDir && (selector == "" || parent == selector) {
			dirs = append(dirs, subdir)
		}
	}
	if selector == "" {
		dirs = append(dirs, unroutedDir)
	}
	return dirs
}

func (l *Log) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.open {
		if err := f.close(); err != nil {
			l.log.Warn("failed to write access log", "err", err)
		}
	}
	clear(l.open)
}

// Read calls emit for each request that matches the query, in order of completion. Each line's Text
// is a swarm.Exchange encoded as JSON. The exception is a line with Stderr set, which is a notice
// about dropped records.
func (l *Log) Read(ctx context.Context, query swarm.LogQuery, emit func(swarm.LogLine) error) error {
	r := &reader{log: l, query: query, last: map[string]time.Time{}}
	for {
		l.mu.Lock()
		changed := l.changed
		l.mu.Unlock()
		if err := r.readNew(ctx, emit); err != nil || !query.Follow {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// reader tracks the position of one Read call.
type reader struct {
	log     *Log
	query   swarm.LogQuery
	started bool

	mu   sync.Mutex
	last map[string]time.Time // timestamp of the last line read, by directory
}

// readNew emits the lines written since the previous call.
func (r *reader) readNew(ctx context.Context, emit func(swarm.LogLine) error) error {
	var sources []wire.Lines
	seen := map[string]bool{}
	for _, selector := range r.query.Access {
		for _, subdir := range r.log.subdirs(selector) {
			if !seen[subdir] && r.hasNewLines(subdir) {
				seen[subdir] = true
				sources = append(sources, r.source(subdir))
			}
		}
	}
	r.started = true
	return wire.MergeLines(ctx, sources, false, func(line swarm.LogLine, err error) error {
		if err != nil {
			return err
		}
		return emit(line)
	})
}

// hasNewLines reports whether subdir may have unread lines.
func (r *reader) hasNewLines(subdir string) bool {
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	f := r.log.open[subdir]
	return !r.started || f != nil && f.last.After(r.last[subdir])
}

func (r *reader) source(subdir string) wire.Lines {
	r.mu.Lock()
	query := tasklog.Query{Since: r.query.Since, Tail: -1}
	last, resumed := r.last[subdir]
	r.mu.Unlock()
	discard := false
	switch {
	case resumed:
		query.Since = last.Add(1)
	case !r.started:
		discard, query.Tail = r.query.Tail == 0, r.query.Tail
		if discard { // read one line anyway to find the starting position
			query.Tail = 1
		}
	}
	return func(ctx context.Context, emit func(swarm.LogLine) error) error {
		return tasklog.Read(ctx, filepath.Join(r.log.dir, subdir), query, func(line tasklog.Line) error {
			r.mu.Lock()
			r.last[subdir] = line.At
			r.mu.Unlock()
			if discard {
				return nil
			}
			return emit(swarm.LogLine{At: line.At, Stderr: line.Stderr, Text: bytes.Clone(line.Text)})
		})
	}
}
