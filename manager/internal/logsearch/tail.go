package logsearch

import (
	"container/list"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	maxHeldBytes = 32 << 20 // beyond that, a Tail passes on its oldest lines instead of dropping them later
	lineOverhead = 192      // bytes that a held line takes besides its text
)

// Tail keeps the last lines of each replica. A node can count only its own, but a replica's containers
// may have run on several nodes.
type Tail struct {
	count    int
	emit     func(swarm.LogLine) error
	held     list.List // of swarm.LogLine, oldest first
	bytes    int
	replicas map[replica]*heldLines
}

// replica identifies the tasks that replace each other. Those without a slot do so on one node.
type replica struct {
	name string
	node swarm.NodeID
}

// heldLines is one replica's share of Tail.held.
type heldLines struct {
	elements []*list.Element
	complete int // how many of them end a line
}

func replicaOf(line swarm.LogLine) replica {
	name, _, _ := strings.CutLast(string(line.Task), ".")
	if _, slot, ok := strings.CutLast(name, "."); ok && strings.Trim(slot, "0123456789") == "" {
		return replica{name: name}
	}
	return replica{name, line.Node}
}

// NewTail returns a Tail that keeps count lines of each replica, or passes on all if count is negative.
func NewTail(count int, emit func(swarm.LogLine) error) *Tail {
	return &Tail{count: count, emit: emit, replicas: map[replica]*heldLines{}}
}

// Take adds the next line.
func (t *Tail) Take(line swarm.LogLine) error {
	if t.count < 0 {
		return t.emit(line)
	}
	key := replicaOf(line)
	if t.replicas[key] == nil {
		t.replicas[key] = &heldLines{}
	}
	own := t.replicas[key]
	own.elements = append(own.elements, t.held.PushBack(line))
	if t.bytes += len(line.Text) + lineOverhead; !line.Part {
		own.complete++
	}
	for own.complete > t.count {
		t.removeOldest(own)
	}
	return t.release(maxHeldBytes)
}

// Flush emits the lines that were kept. Later ones are passed on at once.
func (t *Tail) Flush() error {
	t.count = -1
	return t.release(0)
}

// release emits the oldest lines until the others take at most limit bytes.
func (t *Tail) release(limit int) error {
	for t.bytes > limit {
		oldest := t.held.Front().Value.(swarm.LogLine)
		t.removeOldest(t.replicas[replicaOf(oldest)])
		if err := t.emit(oldest); err != nil {
			return err
		}
	}
	return nil
}

func (t *Tail) removeOldest(own *heldLines) {
	line := t.held.Remove(own.elements[0]).(swarm.LogLine)
	own.elements[0], own.elements = nil, own.elements[1:]
	if t.bytes -= len(line.Text) + lineOverhead; !line.Part {
		own.complete--
	}
}
