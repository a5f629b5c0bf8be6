package crash

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/shim"
)

const (
	// Daemon is the process name in the daemon's own reports.
	Daemon = "daemon"

	// sessionFile exists from a daemon's start until its clean exit. The crash output follows its
	// header, so a short one fits into the header's block even if the disk has filled up since.
	sessionFile  = "running"
	headerFormat = "build %q, PID %d, boot ID %q, %d earlier OOM kills on the host\n"
)

// header describes a daemon and its host when the daemon started.
type header struct {
	build    string
	pid      int
	boot     string
	oomKills int
}

func currentHeader(build string) header {
	boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // without it, a reboot looks like a kill
	return header{build, os.Getpid(), strings.TrimSpace(string(boot)), shim.HostOOMKills()}
}

func (h header) String() string { return fmt.Sprintf(headerFormat, h.build, h.pid, h.boot, h.oomKills) }

// A Session is one run of the daemon. The nil Session records nothing.
type Session struct{ file *os.File }

// Begin directs this process's crash output to the directory. The caller must hold the data
// directory's lock until End, and must have called Recover.
func (d Dir) Begin(build string) (*Session, error) {
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return nil, fmt.Errorf("open crash output: %w", err)
	}
	file, err := os.OpenFile(d.sessionPath(), os.O_CREATE|os.O_TRUNC|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open crash output: %w", err)
	}
	s := &Session{file}
	_ = syscall.Flock(int(file.Fd()), syscall.LOCK_EX) // for Pending, which also cannot lock if this fails
	if _, err = file.WriteString(currentHeader(build).String()); err == nil {
		err = debug.SetCrashOutput(file, debug.CrashOptions{})
	}
	if err != nil {
		s.End(nil)
		return nil, fmt.Errorf("open crash output: %w", err)
	}
	return s, nil
}

// End records a clean exit, or one because of failure. It must not be deferred, because deferred calls
// also run during a panic.
func (s *Session) End(failure error) {
	if s == nil {
		return
	}
	if failure == nil {
		os.Remove(s.file.Name())
	} else {
		_, _ = s.file.Write(ErrorOutput(failure)) // the caller prints it too
	}
	_ = debug.SetCrashOutput(nil, debug.CrashOptions{}) // cannot fail without a file
	s.file.Close()
}

func (d Dir) sessionPath() string { return filepath.Join(string(d), sessionFile) }

// Recover saves a report if the previous daemon did not exit cleanly. Otherwise it returns the zero Report.
func (d Dir) Recover() (Report, error) {
	r, err := d.readSession(currentHeader(""))
	if errors.Is(err, os.ErrNotExist) {
		return Report{}, nil
	}
	if err != nil {
		return Report{}, fmt.Errorf("read crash output: %w", err)
	}
	return d.save(r)
}

// Pending returns the report about a daemon that did not exit cleanly and has not started again.
func (d Dir) Pending() (_ Report, ok bool) {
	file, err := os.Open(d.sessionPath())
	if err != nil {
		return Report{}, false
	}
	defer file.Close()
	if syscall.Flock(int(file.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) != nil { // the daemon is running
		return Report{}, false
	}
	r, err := d.readSession(currentHeader(""))
	return r, err == nil
}

// readSession explains the end of the last session, which must be over.
func (d Dir) readSession(now header) (r Report, err error) {
	file, err := os.Open(d.sessionPath())
	if err != nil {
		return r, err
	}
	defer file.Close()
	info, statErr := file.Stat()
	data, err := io.ReadAll(io.LimitReader(file, maxOutput+1))
	if err := errors.Join(statErr, err); err != nil {
		return r, err
	}
	r = newReport(Daemon, info.ModTime(), string(data))
	if r.Path = file.Name(); cause(r.Details) != "" {
		return r, nil
	}

	var then header
	_, _ = fmt.Sscanf(r.Details, headerFormat, &then.build, &then.pid, &then.boot, &then.oomKills) // a power failure may have emptied it
	switch {
	case then.boot != now.boot:
		r.Summary = "the host lost power or restarted while the daemon was running"
		r.Details += "For the end of the previous boot's log, run: journalctl -b -1 -e\n"
	case then.oomKills < now.oomKills:
		r.Summary = "the daemon was killed, possibly by the kernel's OOM killer"
		r.Details += fmt.Sprintf("To see whether it was the OOM killer, run: journalctl -k -g 'Killed process %d'\n", then.pid)
	default:
		r.Summary = "the daemon was killed or exited without a message"
		r.Details += "For the signal or exit code, run: journalctl -u gitswarm\n"
	}
	r.At = time.Now()
	return r, nil
}
