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

	"github.com/gitswarm/gitswarm/internal/shorten"
)

const (
	maxReports = 10        // per process name, so that one crash loop does not evict the reports of others
	maxOutput  = 256 << 10 // bytes; the Go runtime prints the failing goroutine first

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
	return Report{
		Process: process, At: at, Details: shorten.Prefix(output, maxOutput),
		Summary: "the " + process + " " + cmp.Or(cause(output), "exited unexpectedly"),
	}
}

// save does not wait for the disk, because a supervisor calls it before it restarts a proxy.
func (d Dir) save(r Report) (Report, error) {
	r.Path = filepath.Join(string(d), r.At.UTC().Format(timeLayout)+"-"+r.Process+reportSuffix)
	err := os.MkdirAll(string(d), 0o700)
	if err == nil {
		d.prune(r.Process)
		err = os.WriteFile(r.Path, []byte(r.Summary+"\n\n"+r.Details), 0o600)
	}
	if err == nil {
		err = os.WriteFile(r.Path+unsentSuffix, nil, 0o600)
	}
	if err != nil {
		return r, fmt.Errorf("save crash report: %w", err)
	}
	return r, nil
}

// prune makes room for one more report about a process.
func (d Dir) prune(process string) {
	entries, _ := os.ReadDir(string(d)) // the write that follows reports the error
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool {
		return !strings.HasSuffix(e.Name(), "Z-"+process+reportSuffix)
	})
	for _, entry := range entries[:max(0, len(entries)-maxReports+1)] {
		path := filepath.Join(string(d), entry.Name())
		os.Remove(path + unsentSuffix)
		os.Remove(path)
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
		r := Report{Path: filepath.Join(string(d), entry.Name()), Process: process, At: at}
		_, err = os.Stat(r.Path + unsentSuffix)
		r.Unsent = err == nil
		text, _ := os.ReadFile(r.Path) // empty if it was just pruned, or cut short by a power failure
		if r.Summary, r.Details, _ = strings.Cut(string(text), "\n\n"); r.Summary != "" {
			reports = append(reports, r)
		}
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
