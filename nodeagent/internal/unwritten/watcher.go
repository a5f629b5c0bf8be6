package unwritten

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/fsnotify/fsnotify"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// maxWatches bounds the inotify watches of one volume. A volume with more directories is polled as well.
	maxWatches = 256

	// The pause after a check is a multiple of its duration, which bounds the CPU time that a volume takes.
	eventPauseFactor = 10
	pollPauseFactor  = 200
	minEventPause    = 5 * time.Millisecond
	minPollPause     = 5 * time.Second

	// probeGrace is how long a new file may stay empty. Entrypoints create and remove one to test their permissions.
	probeGrace = time.Second
)

// Watcher reports the first write to each of some volumes. It does no work while nothing changes, except for
// volumes that inotify cannot cover. Writes through mmap cause no event, so callers also use Is when a
// container has ended.
type Watcher struct {
	onWritten func(volumeDir string)
	wake      chan struct{}

	mu      sync.Mutex
	notify  *fsnotify.Watcher // nil before Run, and if the host has no inotify instance left
	volumes map[string]*watched
}

type watched struct {
	dirs      []string  // that have a watch
	due       time.Time // of the next check; zero if none is needed
	notBefore time.Time // an event causes no earlier check
}

// NewWatcher returns a watcher that calls onWritten from Run, once for each watched volume that is written,
// and then forgets the volume.
func NewWatcher(onWritten func(volumeDir string)) *Watcher {
	return &Watcher{onWritten: onWritten, wake: make(chan struct{}, 1), volumes: map[string]*watched{}}
}

// Watch adds a volume unless it is watched already. One that is written or missing is reported at once.
func (w *Watcher) Watch(volumeDir string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.volumes[volumeDir] != nil {
		return
	}
	w.volumes[volumeDir] = &watched{due: time.Now()}
	signal(w.wake)
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Forget stops watching a volume.
func (w *Watcher) Forget(volumeDir string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if v := w.volumes[volumeDir]; v != nil {
		w.unwatch(v.dirs)
		delete(w.volumes, volumeDir)
	}
}

func (w *Watcher) unwatch(dirs []string) {
	for _, dir := range dirs {
		_ = w.notify.Remove(dir) // a deleted directory has lost its watch already
	}
}

// Run blocks until ctx is done, and then returns nil.
func (w *Watcher) Run(ctx context.Context) error {
	var events <-chan fsnotify.Event
	overflows := make(chan struct{}, 1)
	var draining sync.WaitGroup
	defer draining.Wait()
	if notify, err := fsnotify.NewWatcher(); err == nil { // otherwise all volumes are polled
		defer notify.Close()
		events = notify.Events
		draining.Go(func() { // fsnotify sends some errors while it holds the lock that Add takes
			for range notify.Errors {
				signal(overflows)
			}
		})
		w.mu.Lock()
		w.notify = notify
		w.mu.Unlock()
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case event := <-events:
			if event.Op == fsnotify.Chmod || isPIDFile(event.Name) || !w.noteEvent(event) {
				continue
			}
		case <-overflows:
			w.noteOverflow()
		case <-w.wake:
		case <-timer.C:
		}
		dir, due := w.next()
		if dir == "" {
			continue
		}
		if !due.After(time.Now()) {
			w.check(dir)
		}
		timer.Reset(time.Until(due))
	}
}

// noteEvent schedules a check of the volume that contains a path, and reports whether that changed anything.
func (w *Watcher) noteEvent(event fsnotify.Event) bool {
	var earliest time.Time
	if event.Op == fsnotify.Create && VersionOf(event.Name).IsEmptyFile() {
		earliest = time.Now().Add(probeGrace)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for path := event.Name; path != filepath.Dir(path); path = filepath.Dir(path) {
		if v := w.volumes[path]; v != nil {
			return v.schedule(earliest)
		}
	}
	return false
}

func (w *Watcher) noteOverflow() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, v := range w.volumes {
		v.schedule(time.Time{})
	}
}

// schedule reports whether it has brought the next check forward.
func (v *watched) schedule(earliest time.Time) bool {
	if earliest.Before(v.notBefore) {
		earliest = v.notBefore
	}
	if neverChecked := v.notBefore.IsZero(); neverChecked || !v.due.IsZero() && !v.due.After(earliest) {
		return false
	}
	v.due = earliest
	return true
}

// next returns the volume whose check is due first, or "".
func (w *Watcher) next() (volumeDir string, due time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for dir, v := range w.volumes {
		if !v.due.IsZero() && (volumeDir == "" || v.due.Before(due)) {
			volumeDir, due = dir, v.due
		}
	}
	return volumeDir, due
}

// check adds the watches before it compares, so that no write falls between the two.
func (w *Watcher) check(volumeDir string) {
	began := time.Now()
	mark, _ := Load(filepath.Join(volumeDir, markFile)) // Is handles an error
	covered := w.addWatches(volumeDir, mark.Sources)
	unwritten := Is(volumeDir)
	took := time.Since(began)

	w.mu.Lock()
	v := w.volumes[volumeDir]
	if v != nil {
		v.due, v.notBefore = time.Time{}, time.Now().Add(max(minEventPause, eventPauseFactor*took))
		if !covered {
			v.due = time.Now().Add(max(minPollPause, pollPauseFactor*took))
		}
	}
	w.mu.Unlock()
	if v != nil && !unwritten {
		w.Forget(volumeDir)
		w.onWritten(volumeDir)
	}
}

// addWatches watches a volume's directories, the shallowest first, and reports whether it covered them all.
// The volume's own directory shows when the mark or _data is replaced.
func (w *Watcher) addWatches(volumeDir string, sources bool) (covered bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	v := w.volumes[volumeDir]
	if v == nil || w.notify == nil {
		return false
	}
	covered = true
	dirs := []string{volumeDir, filepath.Join(volumeDir, dataDir)}
	for i := 0; i < len(dirs); i++ {
		err := w.notify.Add(dirs[i])
		var entries []os.DirEntry
		if err == nil && i > 0 && covered {
			entries, err = os.ReadDir(dirs[i])
		}
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			covered = false
		}
		for _, entry := range entries {
			if !entry.IsDir() || sources && swarm.IsBuildOutput(entry.Name()) {
				continue
			}
			if covered = covered && len(dirs) < maxWatches; covered {
				dirs = append(dirs, filepath.Join(dirs[i], entry.Name()))
			}
		}
	}
	w.unwatch(slices.DeleteFunc(v.dirs, func(dir string) bool { return slices.Contains(dirs, dir) }))
	v.dirs = dirs
	return covered
}
