package cutover

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/migrate/cutover/mirror"
	"github.com/gitswarm/gitswarm/internal/migrate/migrationlock"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/swarm"
)

// pollInterval is how often Docker and gitswarm are polled for container state.
const pollInterval = 20 * time.Millisecond

// A phase is the progress of a migration. From phaseStarting on, gitswarm's volumes may hold new
// data and are never overwritten. In phaseBack, Docker's volumes are protected in the same way.
type phase string

const (
	phaseNone      phase = ""                     // the stack is running in Docker
	phaseStopping  phase = migrationlock.Stopping // Docker has the current data; gitswarm's containers with volumes are blocked
	phaseStarting  phase = "starting"             // gitswarm has the current data and may be running the stack
	phaseMoved     phase = "moved"                // the stack is running in gitswarm
	phaseReturning phase = "returning"            // gitswarm may be running the stack and must stop it
	phaseBack      phase = "back"                 // Docker has the current data and may be running the stack
)

// A record is the on-disk state of a migration. It is saved before each step.
type record struct {
	Phase    phase             `json:"phase"`
	Replicas map[string]uint64 `json:"replicas"`          // by Swarm service name or Compose container name
	Volumes  []string          `json:"volumes,omitempty"` // Swarm stacks only; names as in the Compose file
	Content  string            `json:"content,omitempty"` // digest of the stack that gitswarm accepted
	Project  *project          `json:"project,omitempty"`
	Partial  bool              `json:"partial,omitempty"` // see migrationlock.Locked
	Away     map[string]string `json:"away,omitempty"`    // Swarm node ID of each volume on another node
	By       string            `json:"by,omitempty"`      // the coordinator, if this node is a participant
}

// volumes returns the names of the migrated volumes as they appear in the Compose file.
func (r record) volumes() []string {
	if r.Project != nil {
		return slices.Sorted(maps.Keys(r.Project.Folders))
	}
	return r.Volumes
}

func (m *migration) recordFile() string {
	return migrationlock.File(m.dataDir, swarm.StackName(m.stack))
}

// undoFile returns the path of a hard link to the record as it was in phaseStopping. A rollback can
// restore the record from this link even on a full disk. The link is kept until the stack runs in
// gitswarm.
func (m *migration) undoFile() string { return m.recordFile() + ".stopping" }

func (m *migration) savePhase(p phase) error {
	next := m.record
	next.Phase = p
	err := os.MkdirAll(filepath.Dir(m.recordFile()), 0o700)
	if err == nil {
		err = atomicfile.WriteJSON(m.recordFile(), next, atomicfile.Options{})
	}
	if err != nil {
		return fmt.Errorf("save migration state: %w", err)
	}
	m.record = next
	return nil
}

// advance records that gitswarm may start the stack. undoAdvance reverts it.
func (m *migration) advance() error {
	m.watermark.end()
	err := os.Remove(m.undoFile())
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = os.Link(m.recordFile(), m.undoFile())
	}
	if err != nil {
		return fmt.Errorf("save migration state: %w", err)
	}
	return m.savePhase(phaseStarting)
}

func (m *migration) undoAdvance() error {
	err := os.Rename(m.undoFile(), m.recordFile())
	if errors.Is(err, fs.ErrNotExist) { // the record never advanced
		return nil
	}
	if err == nil {
		err = atomicfile.SyncFolder(filepath.Dir(m.recordFile()))
	}
	if err != nil {
		return fmt.Errorf("save migration state: %w", err)
	}
	m.record.Phase = phaseStopping
	return nil
}

// loadRecord locks the stack and reads the record of its last migration. It reports whether a
// record exists.
func (m *migration) loadRecord() (found bool, err error) {
	if err := m.lock(); err != nil {
		return false, err
	}
	m.watermark.record = m.recordFile()
	if err := m.watermark.ensure(); err != nil {
		return false, err
	}
	if found, err = atomicfile.ReadJSON(m.recordFile(), &m.record); err != nil {
		return false, fmt.Errorf("read migration state: %w", err)
	}
	return found, nil
}

// A volume pairs a Docker volume with its gitswarm counterpart.
type volume struct {
	name                     string // as in the Compose file
	dockerDir, gitswarmDir   string // the directories that containers mount
	forwardCopy, reverseCopy *mirror.Copy
}

// A volumeSet is the set of a stack's volumes on this node.
type volumeSet []volume

func newVolume(name, dockerDir, gitswarmDir string) volume {
	return volume{
		name: name, dockerDir: dockerDir, gitswarmDir: gitswarmDir,
		forwardCopy: mirror.New(dockerDir, gitswarmDir), reverseCopy: mirror.New(gitswarmDir, dockerDir+".new"),
	}
}

func (v volume) forward() *mirror.Copy { return v.forwardCopy }
func (v volume) reverse() *mirror.Copy { return v.reverseCopy }

func (m *migration) volumePath(name string) string {
	return filepath.Join(m.dataDir, "volumes", m.stack, name, "_data")
}

// copy fully syncs all volumes in the given direction.
func (vs volumeSet) copy(ctx context.Context, direction func(volume) *mirror.Copy) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, v := range vs {
		g.Go(func() error { return direction(v).Sync(ctx) })
	}
	return vs.discardIfFull(g.Wait(), direction)
}

// follow copies the changes made since the initial copy while the stack is still running, which
// shortens the downtime.
func (vs volumeSet) follow(ctx context.Context, direction func(volume) *mirror.Copy) error {
	for _, v := range vs {
		if err := direction(v).Follow(ctx); err != nil {
			return vs.discardIfFull(err, direction)
		}
	}
	return nil
}

// swap replaces Docker's data directory with the copy from gitswarm and keeps the old directory
// next to it. It is safe to call again after an interruption.
func (v volume) swap() error {
	err := fs.ErrExist
	for second := time.Now().Unix(); errors.Is(err, fs.ErrExist); second++ {
		err = os.Rename(v.dockerDir, fmt.Sprintf("%s.before-%d", v.dockerDir, second))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("rename Docker's data directory: %w", err)
	}
	if err := os.Rename(v.dockerDir+".new", v.dockerDir); err != nil {
		return fmt.Errorf("replace Docker's data with gitswarm's: %w", err)
	}
	return atomicfile.SyncFolder(filepath.Dir(v.dockerDir))
}
