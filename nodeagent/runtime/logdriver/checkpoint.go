package logdriver

import (
	"encoding/json"
	"os"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
)

// checkpointInterval is how often the checkpoint is saved. Lines sent within the last interval may
// be sent again after a crash.
const checkpointInterval = time.Second

// checkpoint records how much of a log has been sent: a timestamp and the number of lines sent with
// that timestamp.
type checkpoint struct {
	path string
	at   time.Time // timestamp when the checkpoint was opened
	skip int       // remaining lines with that timestamp that were already sent

	mu      sync.Mutex
	current position
	timer   *time.Timer // non-nil while current has unsaved changes
}

type position struct {
	At    time.Time `json:"at"`
	Lines int       `json:"lines"`
}

// openCheckpoint loads the checkpoint at path. If the file is missing or corrupt, forwarding starts
// at the beginning of the log.
func openCheckpoint(path string) *checkpoint {
	c := &checkpoint{path: path}
	if data, err := os.ReadFile(path); err == nil && json.Unmarshal(data, &c.current) != nil {
		c.current = position{}
	}
	c.at, c.skip = c.current.At, c.current.Lines
	return c
}

// alreadySent reports whether the next line was sent before the checkpoint was opened. The argument
// is the line's timestamp.
func (c *checkpoint) alreadySent(at time.Time) bool {
	if c.skip == 0 || !at.Equal(c.at) {
		return false
	}
	c.skip--
	return true
}

// advance records that a line was sent.
func (c *checkpoint) advance(at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !at.Equal(c.current.At) {
		c.current = position{At: at}
	}
	c.current.Lines++
	if c.timer == nil {
		c.timer = time.AfterFunc(checkpointInterval, c.save)
	}
}

func (c *checkpoint) save() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.timer == nil {
		return
	}
	c.timer = nil
	data, err := json.Marshal(c.current)
	if err == nil {
		_ = atomicfile.WriteFile(c.path, data) // the directory may be gone with its container; at worst, lines are resent
	}
}

// close saves any pending change.
func (c *checkpoint) close() {
	c.mu.Lock()
	if c.timer != nil {
		c.timer.Stop()
	}
	c.mu.Unlock()
	c.save()
}
