package dbdump

import (
	"bufio"
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

//go:embed postgres_observer.sh
var postgresObserver string

const (
	// SampleInterval is how often locks are read. A shorter lock may go unnoticed.
	SampleInterval = 50 * time.Millisecond

	maxSampleGap = 5 * time.Second // a longer one makes the observation incomplete
	maxRelations = 200_000
	maxLineSize  = 4 << 20
)

// ErrIncomplete means that tables may have been locked or changed unnoticed.
var ErrIncomplete = errors.New("the observation is incomplete")

// TableEffect is what happened to a table, including its partitions and indexes, while it was observed.
type TableEffect struct {
	Database, Name string // from before the observation, so a migration cannot put rows into them
	Size           int64  // bytes before the observation

	Lock          string        // the strongest lock that blocks writes, such as "ACCESS EXCLUSIVE", or ""
	Held          time.Duration // the longest uninterrupted time of Lock
	WritesBlocked time.Duration // likewise for all locks that block writes, so it is at least Held

	Rewritten bool // it has new files, as after a change of a column's type or TRUNCATE
	Dropped   bool
}

// BlocksReads reports whether Lock also blocks reads.
func (e TableEffect) BlocksReads() bool { return e.Lock == lockNames[len(lockNames)-1] }

// The lock modes that block writes, from the weakest, as pg_locks and as SQL name them.
var (
	lockModes = [...]string{"ShareLock", "ShareRowExclusiveLock", "ExclusiveLock", "AccessExclusiveLock"}
	lockNames = [...]string{"SHARE", "SHARE ROW EXCLUSIVE", "EXCLUSIVE", "ACCESS EXCLUSIVE"}
)

// Runner runs a command in a task until it exits or the context ends. The input may be nil.
type Runner = func(ctx context.Context, request swarm.ExecRequest, input io.Reader, output io.Writer) error

// Observe watches the tables of a PostgreSQL server until stop is called or ctx ends. It returns after the
// first sample. Its errors can quote the container's output, so they must not be published.
//
// stop takes the task that runs the server by then. It returns the tables that were locked, rewritten or
// dropped, the longest blocked first. Its error is an ErrIncomplete, and comes with what was observed.
func Observe(ctx context.Context, run Runner, task swarm.TaskID) (
	stop func(context.Context, swarm.TaskID) ([]TableEffect, error), err error,
) {
	before, err := listRelations(ctx, run, task, true)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	locks := &lockHistory{relations: before, tables: map[string]*tableLocks{}, started: make(chan struct{})}
	stopping, done := make(chan struct{}), make(chan error, 1)
	go func() {
		defer cancel()
		done <- observerCommand(ctx, run, task, "sample_locks", &sampleRequests{ctx: ctx, stop: stopping}, locks.add)
	}()
	select {
	case err := <-done:
		return nil, fmt.Errorf("read locks: %w", cmp.Or(err, io.ErrUnexpectedEOF))
	case <-locks.started:
	}
	return func(ctx context.Context, current swarm.TaskID) ([]TableEffect, error) {
		defer context.AfterFunc(ctx, cancel)()
		close(stopping)
		interrupted := <-done
		after, unlisted := listRelations(ctx, run, current, false)
		effects := locks.effects(after)
		if current != task {
			interrupted = errors.New("the server's container was replaced")
		}
		if err := cmp.Or(interrupted, locks.gap, unlisted); err != nil {
			return effects, fmt.Errorf("%w: %w", ErrIncomplete, err)
		}
		return effects, nil
	}, nil
}

// observerCommand calls a function of postgres_observer.sh, and passes each line that it prints to handle.
func observerCommand(ctx context.Context, run Runner, task swarm.TaskID, call string, input io.Reader,
	handle func(line string) error,
) error {
	args := []string{"sh", "-c", script(swarm.Postgres) + postgresObserver + call, string(swarm.Postgres)}
	reader, writer := io.Pipe()
	exited := make(chan error, 1)
	go func() {
		exited <- run(ctx, swarm.ExecRequest{Task: task, Args: args, Whole: true}, input, writer)
		writer.Close()
	}()
	lines := bufio.NewScanner(reader)
	lines.Buffer(nil, maxLineSize)
	var err error
	for err == nil && lines.Scan() {
		err = handle(lines.Text())
	}
	reader.Close() // ends a command that still writes
	return cmp.Or(err, lines.Err(), <-exited)
}

// sampleRequests is the input of sample_locks: a statement per SampleInterval, and a last one after stop is
// closed. The session then ends by itself, so exit code 0 proves that every sample has arrived.
type sampleRequests struct {
	ctx  context.Context
	stop <-chan struct{}
}

func (r *sampleRequests) Read(p []byte) (n int, err error) {
	select {
	case <-time.After(SampleInterval):
	case <-r.stop:
		err = io.EOF
	case <-r.ctx.Done():
		return 0, r.ctx.Err()
	}
	return copy(p, "EXECUTE sample;\n"), err
}

// relation is a table, a partition or an index.
type relation struct {
	ID       string `json:"id"`   // the object IDs of the database and the relation
	Root     string `json:"root"` // the ID of the table that it belongs to, which may be its own
	Database string `json:"database"`
	Name     string `json:"name"`   // of Root
	File     int64  `json:"file"`   // relfilenode; 0 for an index
	Size     int64  `json:"size"`   // includes the indexes, so 0 for an index
	System   int64  `json:"system"` // identifies the initdb within which ID and File have a meaning
}

func listRelations(ctx context.Context, run Runner, task swarm.TaskID, sizes bool) (map[string]relation, error) {
	relations := map[string]relation{}
	err := observerCommand(ctx, run, task, fmt.Sprint("list_relations ", sizes), nil, func(line string) error {
		if len(relations) == maxRelations {
			return fmt.Errorf("the server has more than %d tables and indexes", maxRelations)
		}
		var r relation
		err := json.Unmarshal([]byte(line), &r)
		relations[r.ID] = r
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list tables: %w", err)
	}
	return relations, nil
}

// lockHistory summarizes samples. Its size depends only on the number of tables.
type lockHistory struct {
	relations map[string]relation    // before the observation
	tables    map[string]*tableLocks // by relation.Root
	last      time.Time              // of the latest sample, by the server's clock
	gap       error                  // set if samples were too far apart
	started   chan struct{}          // closed at the first sample
}

// tableLocks is indexed like lockModes. A lock counts for its own mode and for the weaker ones.
type tableLocks [len(lockModes)]struct {
	since   time.Time // zero while it is not held
	longest time.Duration
	seen    bool
}

// add records a line of sample_locks. A lock lasts from the first sample that has it to the first that does not.
func (h *lockHistory) add(line string) error {
	clock, held, _ := strings.Cut(line, " ")
	millis, err := strconv.ParseInt(clock, 10, 64)
	if err != nil {
		return fmt.Errorf("parse sample: %w", err)
	}
	now := time.UnixMilli(millis)
	if h.last.IsZero() {
		close(h.started)
	} else if gap := now.Sub(h.last); gap > maxSampleGap {
		h.gap = fmt.Errorf("no locks were read for %s", gap)
	}
	h.last = now

	strength := map[string]int{} // by table: how many of lockModes its strongest lock includes
	for lock := range strings.FieldsSeq(held) {
		id, mode, _ := strings.Cut(lock, "=")
		if r, known := h.relations[id]; known {
			strength[r.Root] = max(strength[r.Root], slices.Index(lockModes[:], mode)+1)
			h.tables[r.Root] = cmp.Or(h.tables[r.Root], &tableLocks{})
		}
	}
	for root, locks := range h.tables {
		for i := range locks {
			lock := &locks[i]
			if !lock.since.IsZero() {
				lock.longest = max(lock.longest, now.Sub(lock.since))
			}
			if i >= strength[root] {
				lock.since = time.Time{}
			} else if lock.since.IsZero() {
				lock.since, lock.seen = now, true
			}
		}
	}
	return nil
}

// effects combines the locks with the relations that exist afterwards, which are nil if they are unknown.
func (h *lockHistory) effects(after map[string]relation) (effects []TableEffect) {
	type tableName struct{ database, name string }
	remaining, system := map[tableName]bool{}, int64(0)
	for _, r := range after {
		remaining[tableName{r.Database, r.Name}], system = true, r.System
	}
	tables := map[string]TableEffect{}
	for id, r := range h.relations {
		e := tables[r.Root]
		e.Database, e.Name, e.Size = r.Database, r.Name, e.Size+r.Size
		if after != nil && system != r.System { // a major upgrade has given all tables new IDs
			e.Dropped = !remaining[tableName{r.Database, r.Name}]
		} else if current, exists := after[id]; exists {
			e.Rewritten = e.Rewritten || current.File != r.File
		} else if after != nil && id == r.Root {
			e.Dropped = true
		}
		tables[r.Root] = e
	}
	for root, e := range tables {
		for i, lock := range cmp.Or(h.tables[root], &tableLocks{}) {
			if lock.seen {
				e.Lock, e.Held, e.WritesBlocked = lockNames[i], lock.longest, max(e.WritesBlocked, lock.longest)
			}
		}
		if e.Lock != "" || e.Rewritten || e.Dropped {
			effects = append(effects, e)
		}
	}
	slices.SortFunc(effects, func(a, b TableEffect) int {
		return cmp.Or(cmp.Compare(b.WritesBlocked, a.WritesBlocked), cmp.Compare(a.Database, b.Database), cmp.Compare(a.Name, b.Name))
	})
	return effects
}
