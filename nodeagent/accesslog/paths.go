package accesslog

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"time"

	"github.com/gitswarm/gitswarm/internal/pathstats"
	"github.com/gitswarm/gitswarm/nodeagent/runtime/tasklog"
	"github.com/gitswarm/gitswarm/swarm"
)

// A busy service fills its access log within minutes. So that last night's slow and failing paths are still known,
// each interval's notable paths are also written as one line of a second log, which holds about a month.
const (
	summaryInterval = 15 * time.Minute
	summaryPaths    = 8  // per ranking, in a stored summary
	reportPaths     = 50 // per ranking, in a response
	summaryDir      = "paths"
	summaryFileSize = 1 << 20 // bytes
	summaryFiles    = 4
)

// summary counts a service's requests during one interval.
type summary struct {
	first time.Time // of the first request
	paths pathstats.Table
}

func intervalEnd(at time.Time) time.Time { return at.Truncate(summaryInterval).Add(summaryInterval) }

// summarize counts lines in the current summary of a service, after it has saved one of an earlier interval.
func (f *serviceLog) summarize(lines []tasklog.Line) (err error) {
	for _, line := range lines {
		if !line.At.Before(intervalEnd(f.current.first)) {
			err = errors.Join(err, f.saveSummary())
			f.current = summary{first: line.At, paths: pathstats.Table{}}
		}
		observe(f.current.paths, line)
	}
	return err
}

func (f *serviceLog) saveSummary() error {
	if len(f.current.paths) == 0 {
		return nil
	}
	text, err := json.Marshal(f.current.paths.Notable(summaryPaths))
	if err != nil {
		return fmt.Errorf("encode summary of paths: %w", err)
	}
	w, err := tasklog.Create(filepath.Join(f.dir, summaryDir), tasklog.Options{Size: summaryFileSize, Files: summaryFiles})
	if err != nil {
		return fmt.Errorf("save summary of paths: %w", err)
	}
	w.Add([]tasklog.Line{{At: f.current.first, Text: text}})
	return w.Close()
}

// observe counts the request in a line. It runs for every request, so it picks a few fields instead of decoding JSON.
func observe(paths pathstats.Table, line tasklog.Line) {
	if line.Stderr {
		return // a notice
	}
	status, statusErr := strconv.Atoi(string(field(line.Text, `"status":`, `,`)))
	latency := field(line.Text, `"opened":`, `,`) // a stream counts until its response began
	if len(latency) == 0 {
		latency = field(line.Text, `"seconds":`, `}`)
	}
	seconds, secondsErr := strconv.ParseFloat(string(latency), 64)
	if statusErr == nil && secondsErr == nil {
		took := time.Duration(seconds * float64(time.Second)).Round(time.Microsecond)
		paths.Observe(field(line.Text, `"method":"`, `"`), field(line.Text, `"url":"`, `","`), status, took)
	}
}

// field returns the text between key and end. A key cannot occur in a string, whose quotes are escaped.
func field(text []byte, key, end string) []byte {
	_, text, _ = bytes.Cut(text, []byte(key))
	text, _, _ = bytes.Cut(text, []byte(end))
	return text
}

// Paths returns the notable paths of each service that the query selects.
func (l *Log) Paths(ctx context.Context, query pathstats.Query) (*pathstats.Report, error) {
	report := &pathstats.Report{Services: map[swarm.ServiceID][]pathstats.Path{}}
	for _, period := range query.Periods {
		for _, subdir := range l.subdirs(string(period.Stack)) {
			paths, err := l.paths(ctx, subdir, period.Since, period.Until)
			if err != nil {
				return nil, fmt.Errorf("read access log of %s: %w", subdir, err)
			}
			id := swarm.ServiceID(subdir)
			report.Services[id] = append(report.Services[id], paths.Notable(reportPaths)...)
		}
	}
	return report, ctx.Err()
}

// paths counts the requests that the log still has. For earlier ones, it adds the summaries that overlap the period.
func (l *Log) paths(ctx context.Context, subdir string, since, until time.Time) (pathstats.Table, error) {
	dir, paths := filepath.Join(l.dir, subdir), pathstats.Table{}
	var oldest time.Time
	err := tasklog.Read(ctx, dir, tasklog.Query{Tail: -1}, func(line tasklog.Line) error {
		oldest = line.At
		return errEnd
	})
	if err != nil && !errors.Is(err, errEnd) {
		return nil, err
	}
	if since.Before(oldest) {
		end := oldest
		if until.Before(end) {
			end = until
		}
		if since, err = l.mergeSummaries(ctx, paths, subdir, since, end); err != nil {
			return nil, err
		}
	}
	return paths, readPeriod(ctx, dir, since, until, func(line tasklog.Line) { observe(paths, line) })
}

// mergeSummaries adds the summaries of the intervals that overlap a period. It returns when the last of those
// intervals ends, or since if there is none.
func (l *Log) mergeSummaries(ctx context.Context, paths pathstats.Table, subdir string, since, until time.Time) (time.Time, error) {
	start, savedUntil := since.Truncate(summaryInterval), intervalEnd(until)
	var merged time.Time // after a restart, an interval has a second summary, which may begin after the period
	merge := func(first time.Time, summary []pathstats.Path) {
		if !first.Before(start) && (first.Before(until) || first.Before(merged)) {
			paths.Merge(summary)
			merged = intervalEnd(first)
		}
	}
	first, current := l.currentSummary(subdir)
	if current != nil && first.Before(savedUntil) {
		savedUntil = first // it may be saved while the others are read
	}
	err := readPeriod(ctx, filepath.Join(l.dir, subdir, summaryDir), start, savedUntil, func(line tasklog.Line) {
		var saved []pathstats.Path
		if json.Unmarshal(line.Text, &saved) == nil { // a damaged line must not hide the others
			merge(line.At, saved)
		}
	})
	merge(first, current)
	if merged.IsZero() {
		return since, err
	}
	return merged, err
}

func (l *Log) currentSummary(subdir string) (first time.Time, paths []pathstats.Path) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if f := l.open[subdir]; f != nil {
		return f.current.first, f.current.paths.Notable(reportPaths)
	}
	return first, nil
}

var errEnd = errors.New("end of the period")

func readPeriod(ctx context.Context, dir string, since, until time.Time, visit func(tasklog.Line)) error {
	err := tasklog.Read(ctx, dir, tasklog.Query{Since: since, Tail: -1}, func(line tasklog.Line) error {
		if !line.At.Before(until) {
			return errEnd
		}
		visit(line)
		return nil
	})
	if errors.Is(err, errEnd) {
		return nil
	}
	return err
}
