package blobs_test

import (
	"errors"
	"io/fs"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestFullDiskErrorIsShortAndTheSameOnEveryAttempt(t *testing.T) {
	b, _, _ := open(t)
	const want = "a manager's disk is full (no space left on device). Free up space; commits are then retried, but a command has to be repeated"
	for _, temp := range []string{"put-1", "put-2"} {
		full := &fs.PathError{Op: "write", Path: temp, Err: syscall.ENOSPC}
		err := b.Take(t.Context(), swarm.Digest("sha256:"+strings.Repeat("a", 64)), iotest.ErrReader(full))
		if !errors.Is(err, syscall.ENOSPC) || err.Error() != want {
			t.Errorf("got %v, want %q wrapping ENOSPC", err, want)
		}
	}
}
