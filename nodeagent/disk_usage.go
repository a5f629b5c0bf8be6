package nodeagent

import (
	"cmp"
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/backupkey"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/internal/datasize"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	measureWait      = 500 * time.Millisecond // for sizes that have expired; after that, the earlier ones are used
	fullDiskInterval = 5 * time.Second

	// Data is named as what fills a disk if it takes this much of the used space.
	minFillPercent = 10
	// A reported size is renewed when it is off by this much, because each change is a Raft entry.
	sizeTolerancePercent = 10
)

// diskUsage is what the agent knows about the sizes of its data.
type diskUsage struct {
	cache   *datasize.Cache
	largest atomic.Pointer[swarm.DataSize] // see swarm.NodeHealth; nil for none
	renewal sizeRenewal
	renew   chan struct{} // the history wants new sizes
}

func (a *Agent) newSizeCache() *datasize.Cache {
	return datasize.New(datasize.Measure, func(measure func(context.Context)) { a.working.Go(func() { measure(a.life) }) })
}

// measureData returns the sizes of the node's data, as far as they are known by now.
func (a *Agent) measureData(ctx context.Context) []datasize.Item {
	store := a.standbyStore()
	if store == nil {
		return nil
	}
	var items []datasize.Item
	add := func(kind swarm.DataKind, id swarm.VolumeID, dir string) {
		items = append(items, datasize.Item{DataSize: swarm.DataSize{Kind: kind, Volume: id}, Dirs: []string{dir}})
	}
	a.runtime.copies.EachDataDir(add)
	backups, _ := fs.Glob(os.DirFS(a.config.Backups), "[^.]*/*") // the pattern is valid
	for _, name := range backups {
		if id := swarm.VolumeID(name); id != backupkey.States && id != backupkey.SpareKeys {
			add(swarm.DataBackups, id, filepath.Join(a.config.Backups, name))
		}
	}
	ctx, cancel := context.WithTimeout(ctx, measureWait)
	defer cancel()
	items = a.disk.cache.Sizes(ctx, append(items, a.anonymousDirs()...))

	copies, _ := store.Inspect(nil) // their sizes are then unknown
	for _, c := range copies {
		if !c.Promoted && !c.Taken.IsZero() {
			add(swarm.DataStandby, c.Volume, a.runtime.copies.StandbyDir())
			items[len(items)-1].Size = c.Size
		}
	}
	return items
}

// anonymousDirs returns the directories of the node's lineages, by service.
func (a *Agent) anonymousDirs() (items []datasize.Item) {
	dirs := make(map[swarm.ServiceID][]string)
	for _, w := range a.everyone() {
		w.mu.Lock()
		service, lineage := w.task.Service, lineageOf(w.task)
		w.mu.Unlock()
		dir := a.runtime.copies.LineageDir(lineage)
		if _, err := os.Lstat(dir); err == nil && lineage != "" && !slices.Contains(dirs[service], dir) {
			dirs[service] = append(dirs[service], dir)
		}
	}
	for service, of := range dirs {
		items = append(items, datasize.Item{DataSize: swarm.DataSize{Kind: swarm.DataAnonymous, Service: service}, Dirs: of})
	}
	slices.SortFunc(items, func(a, b datasize.Item) int { return cmp.Compare(a.Service, b.Service) })
	return items
}

func (a *Agent) serveDiskUsage(ctx context.Context, _ bool) (*swarm.DiskUsage, error) {
	usage := new(swarm.DiskUsage)
	for _, item := range a.measureData(ctx) {
		usage.Data = append(usage.Data, item.DataSize)
	}
	var disk unix.Statfs_t
	if a.runtime.copies != nil && unix.Statfs(filepath.Dir(a.runtime.copies.StandbyDir()), &disk) == nil {
		usage.Free = int64(disk.Bavail) * disk.Bsize
	}
	return usage, nil
}

// watchFullDisk finds out what fills a disk that is low on space. While there is none, it reads no files.
func (a *Agent) watchFullDisk(ctx context.Context) error {
	for a.config.FullDisk != nil && sleep.For(ctx, sleep.Aligned(fullDiskInterval)) == nil {
		var next swarm.DataSize
		if dir := a.config.FullDisk(); dir != "" {
			next = largestOn(dir, a.measureData(ctx))
		}
		if !isSimilar(a.disk.reported(), next) {
			a.disk.largest.Store(&next)
			a.Redescribe()
		}
	}
	return nil
}

func (d *diskUsage) reported() swarm.DataSize { return *cmp.Or(d.largest.Load(), new(swarm.DataSize)) }

// largestOn returns the largest item on the file system of dir, or the zero value if none is significant.
func largestOn(dir string, items []datasize.Item) (largest swarm.DataSize) {
	var full, own unix.Stat_t
	var disk unix.Statfs_t
	if unix.Stat(dir, &full) != nil || unix.Statfs(dir, &disk) != nil {
		return largest
	}
	least := int64(disk.Blocks-disk.Bfree) * disk.Bsize * minFillPercent / 100
	for _, item := range items {
		// Similar sizes go to the first item, so that two of them do not take turns.
		larger := item.Size > max(least, largest.Size+largest.Size*sizeTolerancePercent/100)
		if larger && unix.Stat(item.Dirs[0], &own) == nil && own.Dev == full.Dev {
			largest = item.DataSize
		}
	}
	return largest
}

func isSimilar(a, b swarm.DataSize) bool {
	near := max(a.Size-b.Size, b.Size-a.Size) <= a.Size*sizeTolerancePercent/100
	a.Size = b.Size
	return near && a == b
}
