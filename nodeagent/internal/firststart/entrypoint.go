package firststart

import (
	"errors"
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

	maxProcesses = 32 // limits the search for the entrypoint
)

// Started records the container's first process, and stops tracking a first start whose end cannot be
// detected. A database's first start ends with its entrypoint, wherever it keeps its data. Any other is
// tracked only in the task's DataDirs, and only if checked is set: its health check detects the end.
func (s *Start) Started(pid int, checked bool) (err error) {
	s.pid, s.database = pid, hasInitScriptDirectory(pid)
	s.filling = slices.DeleteFunc(s.filling, func(dir directory) bool {
		followed := s.database || checked && s.container.declares(dir.path)
		if !followed {
			err = errors.Join(err, dir.removeMark(), dir.Close())
		}
		return !followed
	})
	return err
}

// Database reports whether the container follows that convention. It is false before Started.
func (s *Start) Database() bool { return s.database }

func hasInitScriptDirectory(pid int) bool {
	root, err := os.Open(fmt.Sprintf("/proc/%d/root", pid))
	if err != nil {
		return false // the process has already exited
	}
	defer root.Close()
	dir, err := openDirectory(root, initScripts)
	return err == nil && dir.Close() == nil
}

// Initializing reports whether a database's entrypoint script is creating its data. The argument is how
// long the container has run. Until the first file exists, any script may be a wrapper of the entrypoint.
func (s *Start) Initializing(age time.Duration) bool {
	if !s.database || !s.Pending() {
		return false
	}
	isEntrypoint := func(name string) bool { return strings.Contains(name, "entrypoint") }
	switch {
	case age < execDelay:
		return true
	case s.Wrote():
		return s.runs(isEntrypoint)
	}
	return age < firstFileDelay && s.runs(func(name string) bool { return isEntrypoint(name) || path.Ext(name) == ".sh" })
}

// runs reports whether the container's command or one of its descendants has an argument with such a base
// name. It also reports true if the command has no arguments: it is in the middle of an exec, or has just
// exited, and neither means that the entrypoint has succeeded.
func (s *Start) runs(matches func(name string) bool) bool {
	pids := []string{strconv.Itoa(s.pid)}
	if s.container.Init { // the arguments of the init process always name the entrypoint
		if pids = childrenOf(pids[0]); len(pids) == 0 {
			return true
		}
	}
	for i := 0; i < min(len(pids), maxProcesses); i++ {
		line, _ := os.ReadFile("/proc/" + pids[i] + "/cmdline")
		named := slices.ContainsFunc(strings.Split(string(line), "\x00"), func(arg string) bool { return matches(path.Base(arg)) })
		if named || i == 0 && len(line) == 0 {
			return true
		}
		pids = append(pids, childrenOf(pids[i])...)
	}
	return false
}

func childrenOf(pid string) (children []string) {
	threads, _ := filepath.Glob("/proc/" + pid + "/task/*/children") // the pattern is valid
	for _, file := range threads {
		list, _ := os.ReadFile(file) // the thread may have ended
		children = append(children, strings.Fields(string(list))...)
	}
	return children
}
