package firststart

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The images of PostgreSQL, MySQL, MariaDB, MongoDB and others share a convention. On empty data, their
// entrypoint script runs a server for local clients only, loads the files in initScripts, stops that
// server, and then replaces itself with the real one.
const initScripts = "/docker-entrypoint-initdb.d"

const (
	// execDelay is how long the OCI runtime may take to execute the entrypoint after the start.
	execDelay = time.Second
	// firstFileDelay is how long such an entrypoint may take to write its first file. Containers that
	// only use the image's client programs never write one.
	firstFileDelay = 15 * time.Second
)

// Started records the container's first process, and reports whether its image follows that convention.
func (s *Start) Started(pid int) (database bool) {
	s.pid = pid
	root, err := os.Open(fmt.Sprintf("/proc/%d/root", pid))
	if err != nil {
		return false // it has ended already
	}
	defer root.Close()
	dir, err := openDirectory(root, initScripts)
	s.database = err == nil && dir.Close() == nil
	return s.database
}

// Initializing reports whether a database's entrypoint script is creating its data. The argument is how
// long the container has run.
func (s *Start) Initializing(age time.Duration) bool {
	if !s.database || !s.Pending() {
		return false
	}
	return age < execDelay || (age < firstFileDelay || s.Wrote()) && slices.ContainsFunc(s.mainProcesses(), runsEntrypoint)
}

// mainProcesses returns the IDs of the processes that may be the container's command. An init process
// without children is about to start it or to exit, and stands in for it.
func (s *Start) mainProcesses() (pids []string) {
	if s.container.Init {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", s.pid)) // the pattern is valid
		for _, file := range threads {
			children, _ := os.ReadFile(file) // the thread may have ended
			pids = append(pids, strings.Fields(string(children))...)
		}
	}
	if len(pids) == 0 {
		return []string{strconv.Itoa(s.pid)}
	}
	return pids
}

// runsEntrypoint also reports true for a process without a command line: it is in the middle of an exec,
// or it has just exited, and neither means that the entrypoint has succeeded.
func runsEntrypoint(pid string) bool {
	line, _ := os.ReadFile("/proc/" + pid + "/cmdline")
	return len(line) == 0 || slices.ContainsFunc(strings.Split(string(line), "\x00"), func(arg string) bool {
		return strings.Contains(path.Base(arg), "entrypoint")
	})
}
