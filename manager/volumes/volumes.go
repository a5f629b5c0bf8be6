// Package volumes migrates volumes between nodes. It has the agents copy a volume's files while
// its tasks run, stops the tasks, sends what changed, and records the new location in the Raft log.
// Progress is stored in the log too, so a new leader resumes a move. The package does not start
// tasks; the scheduler places them where their volumes are.
package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/manager/internal/disruption"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	progressInterval = 2 * time.Second // between progress entries in the Raft log
	pollInterval     = time.Second     // while a move waits for its nodes or for another operation
)

// Agents is the interface to the nodes' daemons.
type Agents interface {
	// CopyVolume copies a volume from one node to another, atomically.
	CopyVolume(ctx context.Context, volume swarm.VolumeID, from, to swarm.NodeID, progress func(checked bool, bytes int64)) error
}

// Config holds the dependencies of a Mover. Fields are required unless they say otherwise.
type Config struct {
	Store  *store.Store
	Agents Agents
	Users  func(view *store.View, node swarm.NodeID, volumes []swarm.VolumeID) []swarm.Task // returns the live tasks that mount any of the volumes
	Log    *slog.Logger

	// Prepare readies the destination of a synced move, and returns an error if the services could
	// not run there. It is called again just before they stop. Optional.
	Prepare func(context.Context, Move) error
	// Arriving is called just before a synced move is recorded as complete. Optional.
	Arriving func(context.Context, Move)
	// Contents loads a rendered stack, for its quorum groups. Optional.
	Contents func(context.Context, swarm.Digest) (*swarm.Stack, error)
}

// A Mover executes the volume moves recorded in the Raft log. It lives for one leader term.
type Mover struct {
	Config
	copies    map[string]context.CancelFunc // keyed by Move.stage
	precopies chan struct{}                 // semaphore
	started   time.Time                     // of the term, by the cluster's clock
	done      sync.WaitGroup
}

// New returns a Mover.
func New(config Config) *Mover {
	if config.Prepare == nil {
		config.Prepare = func(context.Context, Move) error { return nil }
	}
	if config.Arriving == nil {
		config.Arriving = func(context.Context, Move) {}
	}
	if config.Contents == nil {
		config.Contents = noGroups
	}
	return &Mover{
		Config: config, copies: make(map[string]context.CancelFunc), precopies: make(chan struct{}, maxPrecopies), started: config.Store.Now(),
	}
}

func noGroups(context.Context, swarm.Digest) (*swarm.Stack, error) { return nil, nil }

// Move is a group of volumes that move together from one node to another.
type Move struct {
	Node    swarm.NodeID
	Volumes []swarm.VolumeID
	swarm.VolumeMove

	maxPause time.Duration // of the volumes' standby policy
}

func (m Move) key() string { return fmt.Sprint(m.Node, m.Began.UnixNano()) }

// Affected returns those of the volumes' users that the move stops.
func (m Move) Affected(users []swarm.Task) []swarm.Task {
	return slices.DeleteFunc(users, func(t swarm.Task) bool { return m.Slots != "" && !m.Slots.Has(t.Slot) })
}

// stage identifies the part of a move that one goroutine carries out.
func (m Move) stage() string { return fmt.Sprint(m.key(), m.Precopy) }

// Underway groups moving volumes by the move that they belong to. The volumes must be ordered by
// ID.
func Underway(volumes []swarm.KeptVolume) []Move {
	var moves []Move
	for _, v := range volumes {
		move := Move{Node: v.Node, Volumes: []swarm.VolumeID{v.ID}, VolumeMove: *v.Move, maxPause: v.Standby.Policy.MaxPause}
		at := slices.IndexFunc(moves, func(m Move) bool { return m.key() == move.key() })
		if at < 0 {
			moves = append(moves, move)
		} else {
			moves[at].Volumes = append(moves[at].Volumes, v.ID)
		}
	}
	return moves
}

// Run executes moves until ctx is done. Copies in progress are then canceled, and the next leader
// restarts them.
func (m *Mover) Run(ctx context.Context) error {
	defer m.done.Wait()
	c := controller.Poll("volume-moves", 0, m.step)
	c.Store = m.Store
	return controller.Run(ctx, m.Log, c)
}

// step advances each move as far as possible without blocking.
func (m *Mover) step(ctx context.Context) error {
	view := m.Store.View()
	moves := Underway(view.MovingVolumes())
	for key, cancel := range m.copies {
		if !slices.ContainsFunc(moves, func(move Move) bool { return move.stage() == key }) { // finished or canceled
			cancel()
			delete(m.copies, key)
		}
	}
	var errs []error
	for _, v := range view.MovedVolumes() { // a task uses such an old copy only if a node reported newer data after a cluster restore
		errs = append(errs, m.stop(ctx, view, m.Users(view, v.Node, []swarm.VolumeID{v.ID}), v.Move.To, noGroups))
	}
	for _, move := range moves {
		errs = append(errs, m.advance(ctx, view, move))
	}
	return errors.Join(errs...)
}

// advance starts the next stage of a move, if it is due.
func (m *Mover) advance(ctx context.Context, view *store.View, move Move) error {
	users := m.affected(view, move)
	run, needed := m.copy, []swarm.NodeID{move.Node, move.To}
	switch {
	case m.Agents == nil:
		return nil
	case move.Synced && m.syncer() == nil:
		return m.end(ctx, move, "this manager cannot sync volumes")
	case move.Precopy:
		run = m.precopy
	case move.Synced && len(users) == 0:
		run, needed = m.cutOver, needed[1:] // the destination may have all the data already
	}
	if problem := lostNodeProblem(view, needed); problem != "" {
		return m.end(ctx, move, problem)
	}
	if m.copies[move.stage()] != nil {
		if move.Synced && !move.Precopy && len(users) > 0 { // it was placed just as the services were asked to stop
			return m.end(ctx, move, "task "+string(users[0].ID)+" started during the final copy")
		}
		return nil
	}
	if len(users) > 0 && !move.Precopy {
		err := m.stop(ctx, view, users, move.To, m.Contents)
		switch _, blocked := errors.AsType[*disruption.BlockedError](err); {
		case !blocked:
			return err
		case move.Slots != "": // the missing member may need the copy that this move has locked
			return m.end(ctx, move, err.Error())
		}
		return nil
	}
	copyCtx, cancel := context.WithCancel(ctx)
	m.copies[move.stage()] = cancel
	m.done.Go(func() { run(copyCtx, move) })
	return nil
}

// lostNodeProblem returns a description if one of the nodes is down or removed, and "" otherwise.
func lostNodeProblem(view *store.View, nodes []swarm.NodeID) string {
	for _, id := range nodes {
		if node, known := view.Node(id); !known || node.State == swarm.NodeDown {
			return "node " + hostname(view, id) + " was lost"
		}
	}
	return ""
}

// hostname returns a node's host name, falling back to its ID.
func hostname(view *store.View, id swarm.NodeID) string {
	node, _ := view.Node(id)
	return cmp.Or(node.Description.Hostname, string(id))
}

// withHostnames replaces the IDs of the move's nodes with their host names in an error message.
func withHostnames(view *store.View, move Move, problem string) string {
	for _, id := range []swarm.NodeID{move.Node, move.To} {
		problem = strings.ReplaceAll(problem, strconv.Quote(string(id)), hostname(view, id))
	}
	return problem
}

func (m *Mover) affected(view *store.View, move Move) []swarm.Task {
	return move.Affected(m.Users(view, move.Node, move.Volumes))
}

// stop drains the tasks that use the volumes, without counting that as a failure. Jobs are left to
// finish. It returns a *disruption.BlockedError while a quorum group cannot spare one of the tasks.
func (m *Mover) stop(ctx context.Context, view *store.View, users []swarm.Task, to swarm.NodeID, contents disruption.Contents) error {
	decides, err := disruption.Drain(ctx, view, contents, users, "volume moves")
	if err != nil {
		return err
	}
	var errs []error
	for _, decide := range decides {
		for _, desire := range decide.Decision.Desire {
			task, _ := view.Task(desire.Task)
			decide.Decision.Events = append(decide.Decision.Events, swarm.Event{
				Kind: "task", Stack: task.Service.Stack(), Service: task.Service.Name(), Task: task.ID, Node: task.Node,
				Text: swarm.SlotName(task.Service.Name(), task.Slot) + " stops while its volume moves to node " + string(to),
			})
		}
		_, err := m.Store.Propose(ctx, store.Command{Decide: &decide})
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// copy copies the volumes of a move whole, through this manager, and records the result. It serves
// older nodes, and a source whose disk is too full for a sync.
func (m *Mover) copy(ctx context.Context, move Move) {
	var err error
	tracker := &progressTracker{mover: m, move: move}
	for _, volume := range move.Volumes {
		err = m.Agents.CopyVolume(ctx, volume, move.Node, move.To, func(checked bool, bytes int64) { tracker.progress(ctx, checked, bytes) })
		if err != nil {
			break
		}
		tracker.next()
	}
	m.finish(ctx, tracker.snapshot(), err)
}

// finish records the end of a move, and retries until that succeeds. A nil cause means success.
func (m *Mover) finish(ctx context.Context, move Move, cause error) {
	problem := ""
	if cause != nil {
		problem = withHostnames(m.Store.View(), move, cause.Error())
	}
	// If ctx is done first, the move was canceled or the next leader restarts it.
	controller.Persist(ctx, m.Log.With("volume", move.Volumes[0]), func() error { return m.end(ctx, move, problem) })
}

// end records that a move has finished. An empty problem means success.
func (m *Mover) end(ctx context.Context, move Move, problem string) error {
	move.Ended, move.Problem = m.Store.Now(), problem
	return m.propose(ctx, move)
}

func (m *Mover) propose(ctx context.Context, move Move) error {
	_, err := m.Store.Propose(ctx, store.Command{MoveVolumes: &store.MoveVolumes{Node: move.Node, Volumes: move.Volumes, Move: move.VolumeMove}})
	return err
}

// progressTracker tracks the progress of a copy and periodically writes it to the Raft log.
type progressTracker struct {
	mover *Mover

	mu         sync.Mutex
	move       Move
	completed  int64     // bytes of the volumes already copied and verified
	reportedAt time.Time // time of the last log entry
}

// progress records the progress of the current volume.
func (t *progressTracker) progress(ctx context.Context, checked bool, bytes int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if checked {
		t.move.Checked = max(t.move.Checked, t.completed+bytes)
	} else {
		t.move.Copied = max(t.move.Copied, t.completed+bytes)
	}
	if now := time.Now(); now.Sub(t.reportedAt) >= progressInterval {
		t.reportedAt = now
		if err := t.mover.propose(ctx, t.move); err != nil && ctx.Err() == nil && !errors.Is(err, store.ErrStale) {
			t.mover.Log.Warn("failed to record volume move progress", "err", err)
		}
	}
}

func (t *progressTracker) next() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.completed = t.move.Copied
}

func (t *progressTracker) snapshot() Move {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.move
}
