package dockerapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	docker "github.com/moby/moby/api/types/swarm"

	"github.com/gitswarm/gitswarm/internal/codec"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/dockerapi/translate"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// pages keeps all stacks in Docker's words, and as JSON: tools ask for everything every few
// seconds, and little has changed since. Nothing is kept while nobody asks.
type pages struct {
	mu      sync.Mutex
	of      *LocalManager
	changes Changes
	kept    map[swarm.StackName]*page
	sorted  []*page                  // kept, by name
	again   map[swarm.StackName]bool // their content could not be read
	idle    *time.Timer
}

// keptFor is how long pages are kept that nobody asks for.
const keptFor = 2 * time.Minute

// page is one stack. It is replaced, never changed.
type page struct {
	name     swarm.StackName
	record   swarm.StackRecord
	content  *swarm.Stack // what it should run; nil if that is not known
	services []*entry[docker.Service]
	tasks    []*entry[translate.TaskRow]
	files    map[swarm.FileKind][]file
	redacted func() *page // for containers of other stacks
}

// entry is something with its JSON.
type entry[T any] struct {
	value T
	json  []byte
}

func entries[T any](values []T, shown func(T) any) []*entry[T] {
	list := make([]*entry[T], 0, len(values))
	for _, value := range values {
		list = append(list, &entry[T]{value, encode(shown(value))})
	}
	return list
}

func encode(value any) []byte {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // Docker's types are plain
	return bytes.Clone(bytes.TrimSuffix(text.Bytes(), []byte("\n")))
}

// read returns the pages of all stacks as they are now, by name.
func (p *pages) read(ctx context.Context, m *LocalManager) []*page {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.of != m {
		p.forget()
		p.of, p.changes, p.kept, p.again = m, m.Changes(), map[swarm.StackName]*page{}, map[swarm.StackName]bool{}
	}
	if p.idle != nil {
		p.idle.Stop()
	}
	p.idle = time.AfterFunc(keptFor, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.forget()
	})

	touched, everything, _ := p.changes.Take()
	view := m.View()
	if everything {
		clear(p.kept)
		touched = nil
		for _, record := range view.Stacks() {
			touched = append(touched, record.Name)
		}
	}
	touched = slices.AppendSeq(touched, maps.Keys(p.again))
	clear(p.again)
	if everything || len(touched) > 0 {
		p.renew(ctx, view, touched)
		p.sorted = slices.SortedFunc(maps.Values(p.kept), func(a, b *page) int { return cmp.Compare(a.name, b.name) })
	}
	return p.sorted
}

func (p *pages) forget() {
	if p.changes != nil {
		p.changes.Close()
	}
	p.of, p.changes, p.kept, p.sorted, p.again = nil, nil, nil, nil, nil
}

func (p *pages) renew(ctx context.Context, view View, stacks []swarm.StackName) {
	networks := translate.NewNetworks(view.Networks())
	for _, name := range stacks {
		record, there := view.Stack(name)
		if !there {
			delete(p.kept, name)
			continue
		}
		contents := contents{ctx: ctx, blobs: p.of.Blobs}
		p.kept[name] = newPage(original(view, record, networks, &contents))
		if contents.failed {
			p.again[name] = true
		}
	}
}

func original(view View, record swarm.StackRecord, networks translate.Networks, contents *contents) translate.Original {
	return translate.Original{
		Record: record, Current: status.Target(record), Tasks: slices.Collect(view.EachTask(record.Name)), Endpoints: view.EndpointsOf(record.Name),
		Networks: networks, Content: contents.read,
	}
}

func newPage(stack translate.Original) *page {
	translated := stack.Page()
	made := &page{
		name: stack.Record.Name, record: stack.Record,
		services: entries(translated.Services, func(s docker.Service) any { s.ServiceStatus = nil; return s }),
		tasks:    entries(translated.Tasks, func(t translate.TaskRow) any { return t.Task }),
		files:    filesOf(translated.Secrets, translated.Configs),
	}
	made.content, _ = stack.Content(stack.Current.Content)
	made.redacted = made.redact()
	return made
}

// contents reads rendered stacks.
type contents struct {
	ctx    context.Context
	blobs  api.Blobs
	known  map[swarm.Digest]*swarm.Stack
	failed bool
}

func (c *contents) read(digest swarm.Digest) (*swarm.Stack, bool) {
	if digest == "" {
		return nil, false
	}
	if stack, tried := c.known[digest]; tried {
		return stack, stack != nil
	}
	stack := new(swarm.Stack)
	data, err := c.blobs.Get(c.ctx, digest)
	if err == nil {
		err = codec.Decode(data, stack)
	}
	if err != nil {
		stack, c.failed = nil, true
	}
	if c.known == nil {
		c.known = map[swarm.Digest]*swarm.Stack{}
	}
	c.known[digest] = stack
	return stack, stack != nil
}
