// Package crash keeps reports about gitswarm processes that ended unexpectedly, in a node's data
// directory. It restarts nothing and sends nothing: the daemon does.
package crash

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/shorten"
)

const (
	maxReports = 10        // per process name, so that one crash loop does not evict the reports of others
	maxOutput  = 256 << 10 // bytes; the Go runtime prints the failing goroutine first

	loopInterval = time.Minute
	summaryStart = "the "
	truncated    = "\n[truncated]\n"

	timeLayout   = "20060102T150405.000Z"
	reportSuffix = ".log"
	unsentSuffix = ".unsent" // an empty file next to a report that no manager has accepted yet
)

// A Report describes one unexpected exit.
type Report struct {
	Path    string
	Process string    // such as "daemon" or "router"
	At      time.Time // of the crash, or of its discovery if the process left no output
	Summary string    // contains no panic value or error text, so viewers may read it
	Details string    // may contain a secret
	Unsent  bool
}

// Dir is the directory that holds a node's reports.
type Dir string

// In returns the directory for reports in a data directory.
func In(dataDir string) Dir { return Dir(filepath.Join(dataDir, "crashes")) }

// Save records that a process has ended with the given output, which may be empty.
func (d Dir) Save(process string, output []byte) (Report, error) {
	return d.save(newReport(process, time.Now(), string(output)))
}

func newReport(process string, at time.Time, output string) Report {
	name := process
	if process == "proxy" {
		name = "DNS proxy" // users know the router as the proxy
	}
	r := Report{Process: process, At: at, Details: output}
	r.Summary = summaryStart + name + " " + cmp.Or(cause(output), "exited unexpectedly")
	if len(output) > maxOutput {
		r.Details = shorten.Prefix(output, maxOutput-len(truncated)) + truncated
	}
	return r
}

// save does not wait for the disk, because a supervisor calls it before it restarts a proxy. If the
// report cannot be written, save falls back to renaming the file with the output, if there is one:
// that needs no free space.
func (d Dir) save(r Report) (Report, error) {
	output := r.Path
	r.Path = filepath.Join(string(d), r.At.UTC().Format(timeLayout)+"-"+r.Process+reportSuffix)
	earlier, _ := d.List() // the write that follows reports the error
	earlier = slices.DeleteFunc(earlier, func(e Report) bool { return e.Process != r.Process })
	r.Unsent = len(earlier) == 0 || !r.repeats(earlier[len(earlier)-1])
	prune(earlier)
	err := os.MkdirAll(string(d), 0o700)
	if err == nil {
		err = os.WriteFile(r.Path, []byte(r.Summary+"\n\n"+r.Details), 0o600)
	}
	if err != nil && output != "" {
		err = os.Rename(output, r.Path)
	}
	if err == nil && r.Unsent {
		err = os.WriteFile(r.Path+unsentSuffix, nil, 0o600)
	}
	if err != nil {
		return r, fmt.Errorf("save crash report: %w", err)
	}
	return r, nil
}

// repeats reports whether r continues a restart loop, which needs only one event.
func (r Report) repeats(previous Report) bool {
	return r.Summary == previous.Summary && r.At.Sub(previous.At) < loopInterval
}

// prune makes room for one more report among those about a process. It deletes repetitions first, so
// that a restart loop does not evict the crash that started it.
func prune(reports []Report) {
	for len(reports) >= maxReports {
		seen := make(map[string]bool)
		i := max(0, slices.IndexFunc(reports, func(r Report) bool {
			repeated := seen[r.Summary]
			seen[r.Summary] = true
			return repeated
		}))
		os.Remove(reports[i].Path + unsentSuffix)
		os.Remove(reports[i].Path)
		reports = slices.Delete(reports, i, i+1)
	}
}

// List returns the saved reports, oldest first.
func (d Dir) List() ([]Report, error) {
	entries, err := os.ReadDir(string(d))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list crash reports: %w", err)
	}
	var reports []Report
	for _, entry := range entries {
		name, isReport := strings.CutSuffix(entry.Name(), reportSuffix)
		stamp, process, _ := strings.Cut(name, "-")
		at, err := time.Parse(timeLayout, stamp)
		if !isReport || err != nil {
			continue
		}
		path := filepath.Join(string(d), entry.Name())
		text, err := os.ReadFile(path)
		if err != nil { // just pruned
			continue
		}
		r := Report{Process: process, At: at}
		if r.Summary, r.Details, _ = strings.Cut(string(text), "\n\n"); !strings.HasPrefix(r.Summary, summaryStart) {
			r = newReport(process, at, string(text)) // renamed output, or emptied by a power failure
		}
		_, err = os.Stat(path + unsentSuffix)
		r.Path, r.Unsent = path, err == nil
		reports = append(reports, r)
	}
	return reports, nil
}

// MarkSent records that the cluster knows of the report.
func (r Report) MarkSent() error { return os.RemoveAll(r.Path + unsentSuffix) }

// Clear removes all reports. It does not affect a Session.
func (d Dir) Clear() error {
	entries, err := os.ReadDir(string(d))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		if entry.Name() != sessionFile {
			err = errors.Join(err, os.RemoveAll(filepath.Join(string(d), entry.Name())))
		}
	}
	return err
}
