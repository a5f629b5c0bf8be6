package daemon

import (
	"fmt"
	"io"
	"os"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/security/seal"
)

// keyPipe names, in the environment of a build that takes over, the descriptor
// that it reads its unlock key from.
const keyPipe = "GITSWARM_KEY_PIPE"

// passUnlockKey gives the unlock key to the program that this process becomes next.
// It lies in a pipe: that is never on a disk, as memory may be that is swapped
// out, and what was read is gone. Children would inherit it as well: whoever
// calls holds syscall.ForkLock, and closes the pipe if this process stays.
func passUnlockKey(key []byte) (pipe int, err error) {
	var ends [2]int
	if err := unix.Pipe2(ends[:], unix.O_CLOEXEC); err != nil {
		return 0, fmt.Errorf("create pipe: %w", err)
	}
	_, err = unix.Write(ends[1], key) // an empty pipe takes it whole
	unix.Close(ends[1])
	if err == nil {
		_, err = unix.FcntlInt(uintptr(ends[0]), unix.F_SETFD, 0)
	}
	if err != nil {
		unix.Close(ends[0])
		return 0, fmt.Errorf("write to pipe: %w", err)
	}
	return ends[0], nil
}

// receiveUnlockKey is the unlock key that the build before this one passed on, or nil.
// It is there once, and to be taken before any child begins.
func receiveUnlockKey() []byte {
	text, given := os.LookupEnv(keyPipe)
	os.Unsetenv(keyPipe)
	fd, err := strconv.Atoi(text)
	if !given || err != nil {
		return nil
	}
	pipe := os.NewFile(uintptr(fd), "unlock key")
	if pipe == nil {
		return nil
	}
	defer pipe.Close()
	key := make([]byte, seal.UnlockKeySize)
	if _, err := io.ReadFull(pipe, key); err != nil {
		return nil
	}
	return key
}

// takeOver makes this process the build that was installed, which opens the
// keys that this one had open. It returns only if that fails.
func (s *successor) takeOver() error {
	key, environment := s.key(), os.Environ()
	syscall.ForkLock.Lock()
	defer syscall.ForkLock.Unlock()
	if key != nil {
		pipe, err := passUnlockKey(key)
		if err != nil {
			s.log.Warn("failed to pass the unlock key to the new version; this manager needs `gitswarm cluster unlock`", "err", err)
		} else {
			defer unix.Close(pipe)
			environment = append(environment, fmt.Sprintf("%s=%d", keyPipe, pipe))
		}
	}
	err := syscall.Exec(s.own, os.Args, environment)
	return fmt.Errorf("start %s: %w: restore the previous binary from %s", s.own, err, s.own+previous)
}
