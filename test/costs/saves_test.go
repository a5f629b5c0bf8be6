package costs

import (
	"bytes"
	"encoding/binary"
	"errors"

	"golang.org/x/sys/unix"
)

// saveWatcher counts how often the agent appends to its saved assignment. Tracing every write would
// slow the daemon down too much.
type saveWatcher struct{ inotify int }

func watchSaves(dir string) (*saveWatcher, error) {
	fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	if err != nil {
		return nil, err
	}
	// The kernel merges equal events that follow each other. The closes keep the writes apart.
	if _, err := unix.InotifyAddWatch(fd, dir, unix.IN_MODIFY|unix.IN_CLOSE_WRITE); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return &saveWatcher{fd}, nil
}

func (w *saveWatcher) close() { _ = unix.Close(w.inotify) } // it was only read

// read adds the saves since the last read to a sample.
func (w *saveWatcher) read(into *sample) error {
	for buffer := make([]byte, 4096); ; {
		n, err := unix.Read(w.inotify, buffer)
		if errors.Is(err, unix.EAGAIN) {
			return nil
		}
		if err != nil {
			return err
		}
		for events := buffer[:n]; len(events) > 0; { // struct inotify_event: wd, mask, cookie, len, name
			mask, end := binary.NativeEndian.Uint32(events[4:]), unix.SizeofInotifyEvent+binary.NativeEndian.Uint32(events[12:])
			if name := string(bytes.TrimRight(events[unix.SizeofInotifyEvent:end], "\x00")); name == "changes" && mask&unix.IN_MODIFY != 0 {
				into.add(assignmentSaves, name)
			}
			events = events[end:]
		}
	}
}
