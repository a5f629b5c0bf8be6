package runtime

import (
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/nodeagent/runtime/shim"
	"github.com/gitswarm/gitswarm/swarm"
)

// State files in a container's directory. They let a restarted daemon recover the container's
// state.
const (
	startedFile  = "started"
	reportedFile = "told"
	volumesFile  = "mounted"
	preparesFile = "prepares" // Container.VolumesOf
)

// startedAt returns the time at which Start was called for the container, or the zero time.
func (p paths) startedAt(cid string) time.Time {
	data, err := os.ReadFile(filepath.Join(p.dir(cid), startedFile))
	if err != nil {
		return time.Time{}
	}
	at, err := time.Parse(time.RFC3339Nano, string(data))
	if err != nil { // torn write after a power failure
		return time.Unix(0, 0)
	}
	return at
}

func (r *Runtime) writeStarted(cid string, at time.Time) error {
	return writeRecord(filepath.Join(r.dir(cid), startedFile), []byte(at.UTC().Format(time.RFC3339Nano)))
}

func (r *Runtime) readExit(id swarm.TaskID, cid string) (Exit, bool) {
	exit, ok := shim.ReadExit(r.dir(cid))
	exit.Lost = exit.Lost || ok && r.stoppedForShutdown(cid)
	return asExit(id, exit), ok
}

func asExit(id swarm.TaskID, e shim.Exit) Exit {
	return Exit{ID: id, Code: e.Code, At: e.At, OOM: e.OOM, Lost: e.Lost, Fenced: e.Fenced}
}

// recordExit persists exit so that it survives a daemon restart.
func (r *Runtime) recordExit(t *task, exit Exit) {
	err := shim.WriteExit(r.dir(t.cid), shim.Exit{Code: exit.Code, At: exit.At, OOM: exit.OOM, Lost: exit.Lost})
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		r.log.Warn("failed to record exit", "task", t.id, "err", err)
	}
}

// reportExitOnce sends a container's exit to the Exits channel unless it was already reported. It
// marks the exit as reported on disk. If the daemon stops before cleanup finishes, the next daemon
// finds the container again and must not repeat the report.
func (r *Runtime) reportExitOnce(t *task, exit Exit) {
	if _, err := os.Stat(filepath.Join(r.dir(t.cid), reportedFile)); err == nil {
		return
	}
	select {
	case r.exits <- exit:
	case <-r.ctx.Done():
		return
	}
	if err := writeRecord(filepath.Join(r.dir(t.cid), reportedFile), nil); err != nil && !errors.Is(err, os.ErrNotExist) {
		r.log.Warn("failed to mark exit as reported", "task", t.id, "err", err)
	}
}

// writeRecord atomically replaces a small file. It does not fsync, so a power failure can leave the
// file incomplete.
func writeRecord(path string, data []byte) error {
	return atomicfile.Write(path, data, atomicfile.Options{NoSync: true})
}
