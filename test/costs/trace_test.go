package costs

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// tracedScript runs a program and all its descendants under strace. The seccomp filter stops them
// only at the calls that are counted. The priority keeps heartbeats on time on a busy machine.
const tracedScript = `#!/bin/sh
exec nice -n -20 strace --follow-forks --seccomp-bpf --successful-only -qq -y -s 256 -e signal=none \
	-e trace=fsync,fdatasync,syncfs,sync,sync_file_range,msync,execve,execveat,sendto,sendmsg,sendmmsg \
	-o '%s' '%s' "$@"
`

// traceLine matches the thread, the call and, if there is one, the path in its first argument.
var traceLine = regexp.MustCompile(`^(\d+) +(\w+)\((?:(?:\d+<|")([^>"]*))?`)

// trace follows the system calls of a daemon, its embedded containerd, its shims and their children.
type trace struct {
	wrapper string // runs the binary under strace
	file    *os.File
	partial string          // a line that strace has not finished
	started map[string]bool // by process ID; crun executes itself a second time
}

func newTrace(dir, binary string) (*trace, error) {
	file, err := os.Create(filepath.Join(dir, "trace"))
	if err != nil {
		return nil, err
	}
	t := &trace{wrapper: filepath.Join(dir, "traced"), file: file, started: map[string]bool{}}
	return t, os.WriteFile(t.wrapper, fmt.Appendf(nil, tracedScript, file.Name(), binary), 0o755)
}

// read adds the calls since the last read to a sample.
func (t *trace) read(into *sample) error {
	for lines := bufio.NewReader(t.file); ; {
		line, err := lines.ReadString('\n')
		t.partial += line
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		t.count(t.partial, into)
		t.partial = ""
	}
}

func (t *trace) count(line string, into *sample) {
	match := traceLine.FindStringSubmatch(line)
	if match == nil {
		return
	}
	pid, call, path := match[1], match[2], match[3]
	switch {
	case strings.HasPrefix(call, "send"):
		into.counts[netlinkMessages] += float64(strings.Count(line, "nlmsg_len="))
	case strings.HasPrefix(call, "exec"):
		if !t.started[pid] {
			t.started[pid] = true
			into.add(processes, path)
		}
	case !strings.Contains(call, "sync"): // strace reports a call that was interrupted by an exit as unknown
	case call == "fsync" && strings.HasSuffix(path, ".db"): // bbolt has doubled its file; it commits with fdatasync
	case strings.Contains(path, "/raft/log/"):
		into.add(fsyncsRaft, path)
	case strings.HasSuffix(path, "/agent/changes"):
		into.add(fsyncsAssignment, path)
	case strings.Contains(path, "/containerd/"):
		into.add(fsyncsContainerd, path)
	default:
		into.add(fsyncsOther, call+" "+path)
	}
}
