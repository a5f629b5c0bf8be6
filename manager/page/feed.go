package page

import (
	"bytes"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/manager/status"
)

// Contents is what the page shows of the cluster at all times, as the API's routes say it.
type Contents struct {
	Status status.Status
	Nodes  []status.Node
	Tasks  []status.Task
}

// parts names each thing that the page shows: "stack/shop", "node/n1", "tasks/shop/web/0".
// What changes with the time alone is left out.
func (c Contents) parts() map[string]any {
	head := c.Status
	head.Now, head.Index, head.Stacks, head.Previews = time.Time{}, 0, nil, nil
	head.Sources = nil
	parts := make(map[string]any, 1+len(c.Status.Stacks)+len(c.Nodes))
	parts["cluster/"] = head
	for _, source := range c.Status.Sources {
		parts["source/"+source.ID] = source
	}
	for _, stack := range slices.Concat(c.Status.Stacks, c.Status.Previews) {
		parts["stack/"+stack.Name] = withoutDigests(stack)
	}
	for _, node := range c.Nodes {
		parts["node/"+node.ID] = node
	}
	for name, group := range groupsOf(c.Tasks) {
		parts["tasks/"+name] = group
	}
	return parts
}

// withoutDigests leaves out what the page does not show, and what cannot be compressed.
func withoutDigests(stack status.Stack) status.Stack {
	stack.Services = slices.Clone(stack.Services)
	for i := range stack.Services {
		stack.Services[i].Manifest = ""
	}
	return stack
}

// feed keeps what was read last, with the version in which each part last changed. All
// who may see the same share one, so that many open pages cost one reading.
type feed struct {
	name string // versions of another feed, or of another process, say nothing here

	mu      sync.Mutex
	began   time.Time // when the last reading began
	took    time.Duration
	version uint64
	parts   map[string]part
	gone    map[string]uint64 // version in which a part went
	since   uint64            // what is gone is known from this version on
}

type part struct {
	json    []byte
	tasks   []string // ids in a group: the page asks for a stack's tasks anew when one is another
	version uint64
}

// maxGone is how many parts that went are remembered. Whoever has missed more gets
// everything anew.
const maxGone = 10_000

// refresh reads unless somebody has begun to since a change at that time. It returns how
// long a reading takes.
func (f *feed) refresh(changed time.Time, read func() Contents) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.began.After(changed) {
		return f.took
	}
	f.began = time.Now()
	f.take(read().parts())
	f.took = time.Since(f.began)
	return f.took
}

// take notes what differs from what was read before.
func (f *feed) take(now map[string]any) {
	next, parts := f.version+1, make(map[string]part, len(now))
	for name, value := range now {
		data, err := json.Marshal(value)
		if err != nil {
			continue // no type of a page holds what JSON has not
		}
		kept := part{json: data, version: next}
		if tasks, is := value.(group); is {
			kept.tasks = tasks.ids()
		}
		if before, known := f.parts[name]; known && bytes.Equal(before.json, data) && slices.Equal(before.tasks, kept.tasks) {
			kept = before
		} else {
			f.version = next
		}
		parts[name] = kept
		delete(f.gone, name)
	}
	for name := range f.parts {
		if _, still := parts[name]; !still {
			f.gone[name], f.version = next, next
		}
	}
	if len(f.gone) > maxGone {
		clear(f.gone)
		f.since = next
	}
	f.parts = parts
}

// Change is one message of the stream: parts that are new or different, and names of
// parts that are gone.
type change struct {
	At   time.Time                  `json:"at"`
	All  bool                       `json:"all,omitempty"` // forget what you knew
	Set  map[string]json.RawMessage `json:"set,omitempty"`
	Gone []string                   `json:"gone,omitempty"`
}

// after lists what changed after a version, and the version that this leads to.
func (f *feed) after(version uint64) (change, uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	news := change{At: time.Now().UTC(), Set: map[string]json.RawMessage{}}
	if version < f.since || version > f.version || version == 0 {
		news.All, version = true, 0
	}
	for name, part := range f.parts {
		if part.version > version {
			news.Set[name] = part.json
		}
	}
	for name, went := range f.gone {
		if went > version && !news.All {
			news.Gone = append(news.Gone, name)
		}
	}
	return news, f.version
}
