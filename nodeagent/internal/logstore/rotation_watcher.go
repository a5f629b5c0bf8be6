package logstore

import (
	"encoding/binary"
	"fmt"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// rotationWatcher reports when a shim starts a new log file. Unlike tasklog.Watcher, it does not wake
// the daemon for writes. A nil rotationWatcher reports nothing.
type rotationWatcher struct {
	events *os.File

	mu      sync.Mutex
	fd      int                // of events; -1 once closed
	watched map[int]*container // by watch descriptor
}

func newRotationWatcher() (*rotationWatcher, error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("create inotify instance: %w", err)
	}
	return &rotationWatcher{events: os.NewFile(uintptr(fd), "inotify"), fd: fd, watched: make(map[int]*container)}, nil
}

// watch adds a container. The watch ends when its directory is removed.
func (w *rotationWatcher) watch(c *container) error {
	if w == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	wd, err := unix.InotifyAddWatch(w.fd, c.dir, unix.IN_CREATE)
	if err != nil {
		return fmt.Errorf("watch %s: %w", c.dir, err)
	}
	w.watched[wd] = c
	return nil
}

// run calls rotated for each new file until close is called.
func (w *rotationWatcher) run(rotated func(*container)) {
	if w == nil {
		return
	}
	buf := make([]byte, 4096)
	for {
		n, err := w.events.Read(buf)
		if err != nil {
			return
		}
		for event := buf[:n]; len(event) >= unix.SizeofInotifyEvent; { // see inotify(7)
			wd, mask := int(int32(binary.NativeEndian.Uint32(event))), binary.NativeEndian.Uint32(event[4:])
			event = event[unix.SizeofInotifyEvent+binary.NativeEndian.Uint32(event[12:]):]
			w.mu.Lock()
			c := w.watched[wd]
			if mask&unix.IN_IGNORED != 0 {
				delete(w.watched, wd)
			}
			w.mu.Unlock()
			if c != nil && mask&unix.IN_CREATE != 0 {
				rotated(c)
			}
		}
	}
}

func (w *rotationWatcher) close() {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fd = -1
	w.events.Close()
}
