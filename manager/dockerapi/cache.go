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

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/dockerapi/translate"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// stackCache caches every stack, both as Docker objects and as encoded JSON. Docker tools poll the
// full lists every few seconds, and little changes between polls. The cache is dropped when it is
// not in use.
type stackCache struct {
	mu      sync.Mutex
	manager *LocalManager
	changes Changes
	byName  map[swarm.StackName]*cachedStack
	sorted  []*cachedStack           // values of byName, sorted by name
	retry   map[swarm.StackName]bool // stacks whose content failed to load
	idle    *time.Timer
}

// cacheTTL is how long the cache is kept after its last use.
const cacheTTL = 2 * time.Minute

// cachedStack is the translation of one stack. It is immutable.
type cachedStack struct {
	name     swarm.StackName
	record   swarm.StackRecord
	content  *swarm.Stack // desired content; nil if unknown
	services []*entry[docker.Service]
	tasks    []*entry[translate.TaskRow]
	files    map[swarm.FileKind][]file
	routing  map[string]map[string]string // container labels, by service name
	redacted func() *cachedStack          // version for containers of other stacks
}

// entry is a value with its JSON encoding.
type entry[T any] struct {
	value T
	json  []byte
}

func entries[T any](values []T, toJSON func(T) any) []*entry[T] {
	list := make([]*entry[T], 0, len(values))
	for _, value := range values {
		list = append(list, &entry[T]{value, encode(toJSON(value))})
	}
	return list
}

func encode(value any) []byte {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // Docker's types always encode
	return bytes.Clone(bytes.TrimSuffix(text.Bytes(), []byte("\n")))
}

// get refreshes the stacks that changed and returns all stacks, sorted by name.
func (p *stackCache) get(ctx context.Context, m *LocalManager) []*cachedStack {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.manager != m {
		p.reset()
		p.manager, p.changes, p.byName, p.retry = m, m.Changes(), map[swarm.StackName]*cachedStack{}, map[swarm.StackName]bool{}
	}
	if p.idle != nil {
		p.idle.Stop()
	}
	p.idle = time.AfterFunc(cacheTTL, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.reset()
	})

	changed, everything, _ := p.changes.Take()
	view := m.View()
	if everything {
		clear(p.byName)
		changed = nil
		for _, record := range view.Stacks() {
			changed = append(changed, record.Name)
		}
	}
	changed = slices.AppendSeq(changed, maps.Keys(p.retry))
	clear(p.retry)
	if everything || len(changed) > 0 {
		p.refresh(ctx, view, changed)
		p.sorted = slices.SortedFunc(maps.Values(p.byName), func(a, b *cachedStack) int { return cmp.Compare(a.name, b.name) })
	}
	return p.sorted
}

func (p *stackCache) reset() {
	if p.changes != nil {
		p.changes.Close()
	}
	p.manager, p.changes, p.byName, p.sorted, p.retry = nil, nil, nil, nil, nil
}

func (p *stackCache) refresh(ctx context.Context, view View, stacks []swarm.StackName) {
	networks := translate.NewNetworks(view.Networks())
	for _, name := range stacks {
		record, ok := view.Stack(name)
		if !ok {
			delete(p.byName, name)
			continue
		}
		loader := contentLoader{ctx: ctx, blobs: p.manager.Blobs}
		p.byName[name] = newCachedStack(translateInput(view, record, networks, &loader))
		p.byName[name].routing = loader.routingLabels(p.byName[name].content)
		if loader.failed {
			p.retry[name] = true
		}
	}
}

func translateInput(view View, record swarm.StackRecord, networks translate.Networks, loader *contentLoader) translate.Original {
	return translate.Original{
		Record: record, Current: status.Target(record), Tasks: slices.Collect(view.EachTask(record.Name)), Endpoints: view.EndpointsOf(record.Name),
		Networks: networks, Content: loader.load,
	}
}

func newCachedStack(stack translate.Original) *cachedStack {
	translated := stack.Page()
	cached := &cachedStack{
		name: stack.Record.Name, record: stack.Record,
		services: entries(translated.Services, func(s docker.Service) any { s.ServiceStatus = nil; return s }),
		tasks:    entries(translated.Tasks, func(t translate.TaskRow) any { return t.Task }),
		files:    filesOf(translated.Secrets, translated.Configs),
	}
	cached.content, _ = stack.Content(stack.Current.Content)
	cached.redacted = cached.lazyRedacted()
	return cached
}

// contentLoader loads and caches rendered stacks from the blob store.
type contentLoader struct {
	ctx    context.Context
	blobs  api.Blobs
	cache  map[swarm.Digest]*swarm.Stack
	failed bool
}

func (c *contentLoader) load(digest swarm.Digest) (*swarm.Stack, bool) {
	if digest == "" {
		return nil, false
	}
	if stack, tried := c.cache[digest]; tried {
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
	if c.cache == nil {
		c.cache = map[swarm.Digest]*swarm.Stack{}
	}
	c.cache[digest] = stack
	return stack, stack != nil
}
