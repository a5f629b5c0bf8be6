// Package datasize measures the directories in which a node keeps data, and caches the results, so that a
// caller never waits long for a large one. It measures only on request, and changes no files.
package datasize

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// restFactor is how many times longer a result is reused than it took to get. A small directory is
	// therefore always current, and a large one takes at most 2% of the disk's time.
	restFactor    = 50
	maxConcurrent = 4
)

// Item is some data and the directories that hold it. Its Size is ignored.
type Item struct {
	swarm.DataSize
	Dirs []string
}

// A Cache holds the last measurement of each item. It is safe for concurrent use.
type Cache struct {
	measure func(ctx context.Context, dir string) (int64, error)
	spawn   func(func(context.Context))
	turns   chan struct{} // semaphore

	mu      sync.Mutex
	entries map[swarm.DataSize]*entry // the keys have no size
}

type entry struct {
	size    int64
	known   bool
	expires time.Time
	running chan struct{} // closed when the measurement in progress ends; nil if there is none
}

// New returns a Cache. The spawn function runs a measurement in a goroutine that its caller owns.
func New(measure func(ctx context.Context, dir string) (int64, error), spawn func(func(context.Context))) *Cache {
	return &Cache{measure: measure, spawn: spawn, turns: make(chan struct{}, maxConcurrent)}
}

// Sizes returns those items that have been measured, with their sizes, and forgets all others. It renews the
// results that have expired, but waits for that only until ctx is done.
func (c *Cache) Sizes(ctx context.Context, items []Item) []Item {
	for _, running := range c.refresh(items) {
		select {
		case <-running:
		case <-ctx.Done():
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	var measured []Item
	for _, item := range items {
		if e := c.entries[item.key()]; e != nil && e.known {
			item.Size = e.size
			measured = append(measured, item)
		}
	}
	return measured
}

// Known returns the last size of each item that has one, by the item without its size. It measures nothing.
func (c *Cache) Known() map[swarm.DataSize]int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	sizes := make(map[swarm.DataSize]int64, len(c.entries))
	for key, e := range c.entries {
		if e.known {
			sizes[key] = e.size
		}
	}
	return sizes
}

func (i Item) key() swarm.DataSize {
	i.Size = 0
	return i.DataSize
}

// refresh returns the measurements that it has started. An earlier one is slow, and not worth waiting for.
func (c *Cache) refresh(items []Item) (started []chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	entries := make(map[swarm.DataSize]*entry, len(items))
	for _, item := range items {
		e := c.entries[item.key()]
		if e == nil {
			e = new(entry)
		}
		if entries[item.key()] = e; e.running == nil && !time.Now().Before(e.expires) {
			e.running = make(chan struct{})
			started = append(started, e.running)
			dirs := slices.Clone(item.Dirs)
			c.spawn(func(ctx context.Context) { c.update(ctx, e, dirs) })
		}
	}
	c.entries = entries
	return started
}

// update keeps the previous result if a directory cannot be read.
func (c *Cache) update(ctx context.Context, e *entry, dirs []string) {
	c.turns <- struct{}{}
	began, total, complete := time.Now(), int64(0), true
	for _, dir := range dirs {
		size, err := c.measure(ctx, dir)
		total, complete = total+size, complete && err == nil
	}
	<-c.turns

	c.mu.Lock()
	defer c.mu.Unlock()
	if complete {
		e.size, e.known = total, true
	}
	e.expires = time.Now().Add(restFactor * time.Since(began))
	close(e.running)
	e.running = nil
}
