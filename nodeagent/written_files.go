package nodeagent

import (
	"time"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// minWriterLife is how long a container that crashed must have run for its files to be set aside. A crash
// loop would otherwise leave a copy of its log each time.
const minWriterLife = time.Minute

// writtenFiles extends Runtime. One that lacks it mounts no directories.
type writtenFiles interface {
	SetAsideWritten(task swarm.TaskID, files []swarm.File, volume swarm.VolumeID) (path string, err error)
}

var _ writtenFiles = (*runtime.Runtime)(nil)

// setAsideWritten keeps for a day what a replica's container, which has ended, wrote into mounted directories
// of the repository.
func (w *worker) setAsideWritten() {
	w.mu.Lock()
	task, spec := w.task, w.spec
	asked := w.want == nil || w.want.Desired >= swarm.DesiredStop
	crashedEarly := !asked && !w.seen.Again && !w.seen.Lost && w.seen.Ended.Sub(w.seen.Started) < minWriterLife
	w.mu.Unlock()
	store := extend[writtenFiles](w.agent.config.Runtime, nil)
	if store == nil || spec == nil || task.Job || crashedEarly {
		return
	}
	volume := hostdir.WrittenVolume(task.Service)
	path, err := store.SetAsideWritten(w.id, spec.Files, volume)
	if err != nil {
		w.agent.log.Error("failed to set aside the files that a container wrote into a mounted directory", "task", w.id, "err", err)
	} else if path != "" {
		w.agent.log.Info("set aside the files that a container wrote into a mounted directory", "task", w.id, "volume", volume, "path", path)
		poke(w.agent.stamps.changed)
	}
}
