package nodeagent

import (
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/converge"
)

// A file that is hidden is checked again, because some entrypoints update it: often at first, then less and less.
const (
	minHiddenInterval = time.Second
	maxHiddenInterval = 5 * time.Minute
)

// hiddenCheck is the last look for the files that a container's volumes hide. Only worker.run uses it.
type hiddenCheck struct {
	started time.Time // of the container
	reload  uint64
	again   *time.Timer // nil if no file is hidden
}

// checkHiddenFiles is called whenever the worker wakes.
func (w *worker) checkHiddenFiles() {
	w.mu.Lock()
	running, now := w.seen.Container == converge.Running, hiddenCheck{started: w.seen.Started, reload: w.seen.Reload}
	w.mu.Unlock()
	if !running || w.hidden == now || w.agent.runtime.copies == nil {
		return
	}
	if w.hidden.again != nil {
		w.hidden.again.Stop()
	}
	file := w.agent.runtime.copies.HiddenFile(w.id)
	if file.Volume != "" {
		now.again = time.AfterFunc(min(max(time.Since(now.started)/10, minHiddenInterval), maxHiddenInterval), func() { poke(w.wake) })
	}
	w.hidden = now
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen.Hidden = file
}
