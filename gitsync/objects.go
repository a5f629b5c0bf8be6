package gitsync

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-git/go-billy/v5"
	"github.com/go-git/go-billy/v5/memfs"
	"github.com/go-git/go-billy/v5/osfs"
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/cache"
	"github.com/go-git/go-git/v5/plumbing/format/objfile"
	"github.com/go-git/go-git/v5/storage/filesystem"
	"github.com/go-git/go-git/v5/storage/filesystem/dotgit"

	"github.com/gitswarm/gitswarm/gitsync/pack"
)

// Limits on single objects, in bytes.
const (
	maxCommit = 1 << 20
	maxFolder = 32 << 20
)

// Errors that a caller may want to tell apart.
var (
	// ErrTooLarge marks a file that is larger than the caller's limit.
	ErrTooLarge = errors.New("file is too large")
	// errDamaged marks an object that is missing, or is not what its name says.
	errDamaged = errors.New("object is missing or corrupt")
)

// objects reads the objects of one repository folder. Each is checked against
// its name, so what is read is what was committed.
type objects struct {
	remedy  string     // what to do about a damaged object
	damaged func()     // told when one is met; may be nil
	beside  []*objects // of a merged tree: they have what merging did not make

	borrowed []plumbing.Hash // of an upload: the trees that it only names

	promisor *store       // optional; fetches the files that partial commits lack
	external ObjectReader // optional; replaces git
	indexed  bool         // every pack has passed pack.Index, which limits delta bases

	mu      sync.Mutex // go-git's storage is for one goroutine
	git     *filesystem.Storage
	loose   *dotgit.DotGit
	recent  cache.Object              // git's cache
	folders map[plumbing.Hash][]Entry // decoded, checked
	held    int                       // entries in folders
	largest int                       // entries in the largest of them
	bases   map[plumbing.Hash]bool    // delta bases that checkBases has accepted
	closing bool                      // a timer will close the open packs

	facts    *objectCache
	failures atomic.Int64 // how often a damaged object was met
}

// maxHeld is how many decoded folder entries are kept in memory, besides those of the largest folder. If
// that one counted, it and its parent would evict each other for every file that is read.
const maxHeld = 50_000

// Opening a pack costs more than reading a small object, so a few packs stay open for a moment.
const (
	maxOpenPacks = 8
	packsOpenFor = time.Second
)

// inClear is a folder with packs as git writes them. What is outside of it is out
// of reach, by links too.
func inClear(dir string) billy.Filesystem { return osfs.New(dir, osfs.WithBoundOS()) }

// openObjects reads the repository whose HEAD and objects are in a folder, and
// none that it names as alternates.
func openObjects(folder billy.Filesystem, remedy string) *objects {
	recent := cache.NewObjectLRU(8 * cache.MiByte)
	git := filesystem.NewStorageWithOptions(
		folder,
		recent,
		filesystem.Options{AlternatesFS: memfs.New(), MaxOpenDescriptors: maxOpenPacks, LargeObjectThreshold: pack.MaxBase},
	)
	return &objects{
		git: git, loose: dotgit.New(folder), recent: recent, remedy: remedy,
		folders: map[plumbing.Hash][]Entry{}, bases: map[plumbing.Hash]bool{}, facts: newObjectCache(),
	}
}

// storedSize is EncodedObjectSize, which in go-git 5.19 leaves the file of a loose object open.
func (o *objects) storedSize(id plumbing.Hash) (int64, error) {
	if o.indexed { // a cache of fetched packs has no loose objects
		return o.git.EncodedObjectSize(id)
	}
	file, err := o.loose.Object(id)
	if err != nil {
		return o.git.EncodedObjectSize(id)
	}
	defer file.Close()
	r, err := objfile.NewReader(file)
	if err != nil {
		return 0, err
	}
	defer r.Close()
	_, size, err := r.Header()
	return size, err
}

// closeSoon must be called, with mu held, before packs are read. Trees are never closed, so
// nothing else releases the files.
func (o *objects) closeSoon() {
	if o.closing {
		return
	}
	o.closing = true
	time.AfterFunc(packsOpenFor, func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.closing = false
		_ = o.git.Close() // the files were only read
	})
}

// refresh looks for packs that are new.
func (o *objects) refresh() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.refreshLocked()
}

func (o *objects) refreshLocked() {
	_ = o.git.Close() // the files were only read
	o.recent.Clear()  // like open packs, its objects would keep the old indexes in memory
	o.git.Reindex()
}

// read returns the content of an object of at most limit bytes. The size is
// looked at before the content.
func (o *objects) read(kind plumbing.ObjectType, id plumbing.Hash, limit int64) ([]byte, error) {
	if kind == plumbing.BlobObject {
		if err := o.provide(id); err != nil {
			return nil, err
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.readLocked(kind, id, limit)
}

func (o *objects) readLocked(kind plumbing.ObjectType, id plumbing.Hash, limit int64) ([]byte, error) {
	if other := o.owner(id); other != nil {
		return other.read(kind, id, limit)
	}
	data, err := o.load(kind, id, limit)
	if err != nil && !errors.Is(err, ErrTooLarge) {
		_ = o.git.Close()
		o.git.Reindex() // git may have packed the repository anew
		data, err = o.load(kind, id, limit)
	}

	if err == nil && plumbing.ComputeHash(kind, data) != id {
		err = errors.New("content does not match its hash")
	}
	if err == nil || errors.Is(err, ErrTooLarge) {
		return data, err
	}
	o.noteDamage()
	return nil, fmt.Errorf("%s %s: %w (%w): %s", kind, id, errDamaged, err, o.remedy)
}

func (o *objects) noteDamage() {
	o.failures.Add(1)
	if o.damaged != nil {
		o.damaged()
	}
}

func (o *objects) load(kind plumbing.ObjectType, id plumbing.Hash, limit int64) (data []byte, err error) {
	defer recovered(&err)

	if o.external != nil {
		return o.loadExternal(id, limit)
	}
	o.closeSoon()
	size, err := o.storedSize(id)
	if err != nil {
		return nil, err
	}
	if size > limit {
		return nil, fmt.Errorf("%w: %d bytes, the limit is %d", ErrTooLarge, size, limit)
	}
	if err := o.checkBases(id); err != nil {
		return nil, err
	}

	object, err := o.git.EncodedObject(kind, id)
	if err != nil {
		return nil, err
	}
	r, err := object.Reader()
	if err != nil {
		return nil, err
	}
	defer r.Close()
	data = make([]byte, size)
	_, err = io.ReadFull(r, data)
	return data, err
}

// any returns an object of whichever kind.
func (o *objects) any(id plumbing.Hash, limit int64) (plumbing.ObjectType, []byte, error) {
	for _, kind := range []plumbing.ObjectType{plumbing.BlobObject, plumbing.TreeObject, plumbing.CommitObject} {
		o.mu.Lock()
		data, err := o.load(kind, id, limit)
		o.mu.Unlock()
		if err == nil && plumbing.ComputeHash(kind, data) == id {
			return kind, data, nil
		}
	}
	return plumbing.InvalidObject, nil, plumbing.ErrObjectNotFound
}

// checkBases refuses a small object that is kept as the difference from a huge
// one, which would have to be held in memory.
func (o *objects) checkBases(id plumbing.Hash) error {
	if o.indexed {
		return nil
	}
	var chain []plumbing.Hash
	for !o.bases[id] {
		object, err := o.git.DeltaObject(plumbing.AnyObject, id)
		if err != nil {
			return err
		}
		delta, ok := object.(plumbing.DeltaObject)
		if !ok {
			break
		}
		id = delta.BaseHash()
		size, err := o.storedSize(id)
		if err != nil {
			return err
		}
		if size > pack.MaxBase {
			return fmt.Errorf("its delta base has %d bytes, the limit is %d", size, pack.MaxBase)
		}
		if chain = append(chain, id); len(chain) == 4096 {
			return errors.New("delta chain is too long")
		}
	}
	if len(o.bases) > maxHeld {
		clear(o.bases)
	}
	for _, base := range chain {
		o.bases[base] = true
	}
	return nil
}

// size returns how long an object is, without reading it.
func (o *objects) size(id plumbing.Hash) (size int64, err error) {
	if err := o.provide(id); err != nil {
		return 0, err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	defer recovered(&err)

	if other := o.owner(id); other != nil {
		return other.size(id)
	}
	if o.external != nil {
		return o.external.ObjectSize(id.String())
	}
	o.closeSoon()
	if size, err = o.storedSize(id); err != nil {
		o.git.Reindex()
		size, err = o.storedSize(id)
	}
	if err != nil {
		o.noteDamage()
		return 0, fmt.Errorf("%s: %w (%w): %s", id, errDamaged, err, o.remedy)
	}
	return size, nil
}

// has reports whether the object is there, without reading it.
func (o *objects) has(id plumbing.Hash) (there bool, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	defer recovered(&err)

	if o.git.HasEncodedObject(id) == nil {
		return true, nil
	}
	o.git.Reindex()
	return o.git.HasEncodedObject(id) == nil, nil
}

// folder returns the entries of a tree object, by name.
func (o *objects) folder(id plumbing.Hash) ([]Entry, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if entries, ok := o.folders[id]; ok {
		return entries, nil
	}

	entries, err := o.readFolder(id)
	if err != nil {
		return nil, err
	}
	o.held, o.largest = o.held+len(entries)+1, max(o.largest, len(entries))
	if o.held-o.largest > maxHeld {
		clear(o.folders)
		o.held, o.largest = len(entries)+1, len(entries)
	}
	o.folders[id] = entries
	return entries, nil
}

// readFolder has whoever holds the folder remember it, too: a merged tree is soon gone.
func (o *objects) readFolder(id plumbing.Hash) ([]Entry, error) {
	if other := o.owner(id); other != nil {
		return other.folder(id)
	}
	data, err := o.readLocked(plumbing.TreeObject, id, maxFolder)
	if err != nil {
		return nil, err
	}
	entries, err := parseFolder(data)
	if err != nil {
		return nil, fmt.Errorf("tree %s: %w", id, err)
	}
	return entries, nil
}

// recovered turns a panic of a library into an error: what it reads comes from
// outside.
func recovered(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("malformed git data: %v", p)
	}
}
