package floatingip

import (
	"encoding/json"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/floatingip/election"
)

const stateFile = "state.json"

// state lets a process resume the lease and the vote of its predecessor after an upgrade or a crash.
// The two may be different builds, so fields are added and never renamed.
type state struct {
	BootID string
	Offset time.Duration // see election.Time
	Node   *election.Node
}

// loadState returns the saved state if it is of this boot, node and address, and otherwise a new one.
func loadState(s *settings) *state {
	boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	data, _ := os.ReadFile(filepath.Join(s.Dir, stateFile))
	var saved state
	if json.Unmarshal(data, &saved) == nil && len(boot) > 0 && saved.BootID == string(boot) &&
		saved.Node != nil && saved.Node.ID == s.Node && saved.Node.Config.Address == s.Config.Address {
		return &saved
	}
	fresh := &state{BootID: string(boot), Offset: time.Hour + rand.N[time.Duration](1<<61)}
	fresh.Node = election.New(s.Node, s.Config, fresh.now())
	return fresh
}

// now reads a clock that all processes share, and that advances while the machine is suspended.
func (s *state) now() election.Time {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &t) // cannot fail for this clock
	return s.Offset + time.Duration(t.Nano())
}

// save needs no fsync, since the state does not outlive a boot. A successor is safe without a state,
// but not with an outdated one, so a full disk only removes the file.
func (s *state) save(dir string) error {
	path := filepath.Join(dir, stateFile)
	data, err := json.Marshal(s)
	if err == nil && os.WriteFile(path+".new", data, 0o600) == nil && os.Rename(path+".new", path) == nil {
		return nil
	}
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
