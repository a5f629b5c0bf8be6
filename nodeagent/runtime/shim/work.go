package shim

import (
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strconv"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/tasklog"
)

// scheme is that of the URLs that URL makes.
const scheme = "gitswarm-log"

// Work is what a shim is told of its container beyond what containerd tells.
type Work struct {
	Dir     string // absolute: of the exit record; the log is in LogDir of it
	Log     tasklog.Options
	Stdin   bool   // the task has a standard input that stays open and empty
	Waits   bool   // the first process waits for a client instead, see awaitClient
	Cgroup  string // path of the task's control group
	HostPID bool   // the task has no process namespace of its own
	Runner  string // path of the OCI runtime that makes the container
	Root    string // folder of that runtime's records
	Process string // optional: file in memory with a Process
	Relay   Relay  // optional
	KV      KV     // optional
	Lease   string // optional: file with the lease without which the container must not run
}

// LogDir is where the log of a task is whose Work has the given Dir.
func LogDir(dir string) string { return filepath.Join(dir, "log") }

// URL is what the task's stdout is set to.
func (w Work) URL() *url.URL {
	query := url.Values{}
	query.Set("size", strconv.FormatInt(w.Log.Size, 10))
	query.Set("files", strconv.Itoa(w.Log.Files))
	query.Set("stdin", strconv.FormatBool(w.Stdin))
	query.Set("cgroup", w.Cgroup)
	query.Set("host-pid", strconv.FormatBool(w.HostPID))
	query.Set("runner", w.Runner)
	query.Set("root", w.Root)
	if w.Process != "" {
		query.Set("process", w.Process)
	}
	if w.Waits {
		query.Set("waits", "true")
	}
	if w.Lease != "" {
		query.Set("lease", w.Lease)
	}
	if w.Relay != (Relay{}) {
		query["relay"] = []string{w.Relay.Socket, w.Relay.Daemon, w.Relay.Name}
	}
	if w.KV != (KV{}) {
		query["kv"] = []string{w.KV.NetNS, w.KV.Address, w.KV.Daemon, w.KV.Task}
	}
	return &url.URL{Scheme: scheme, Path: w.Dir, RawQuery: query.Encode()}
}

// parseWork reads what URL wrote.
func parseWork(text string) (Work, error) {
	u, err := url.Parse(text)
	if err != nil {
		return Work{}, fmt.Errorf("parse log URL: %w", err)
	}
	if u.Scheme != scheme {
		return Work{}, fmt.Errorf("parse log URL: %q is not a gitswarm URL", text)
	}
	query := u.Query()
	size, err1 := strconv.ParseInt(query.Get("size"), 10, 64)
	files, err2 := strconv.Atoi(query.Get("files"))
	stdin, err3 := strconv.ParseBool(query.Get("stdin"))
	hostPID, err4 := strconv.ParseBool(query.Get("host-pid"))
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return Work{}, fmt.Errorf("parse log URL: %w", err)
	}
	relay := Relay{}
	if told := query["relay"]; len(told) == 3 {
		relay = Relay{told[0], told[1], told[2]}
	}
	var kv KV
	if fields := query["kv"]; len(fields) == 4 {
		kv = KV{fields[0], fields[1], fields[2], fields[3]}
	}
	return Work{
		Dir: u.Path, Relay: relay, Log: tasklog.Options{Size: size, Files: files}, Stdin: stdin, Cgroup: query.Get("cgroup"),
		HostPID: hostPID, Runner: query.Get("runner"), Root: query.Get("root"), Process: query.Get("process"),
		Lease: query.Get("lease"), KV: kv, Waits: query.Has("waits"),
	}, nil
}
