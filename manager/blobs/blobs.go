// Package blobs stores content by its digest, encrypted, in files: rendered stacks,
// task specs, files of the repository, secrets. What is put is on the disks of
// a majority of managers before the log may name it; what is missing or damaged
// here comes from another manager. It returns no content that does not match its
// digest, and writes nothing unencrypted.
//
// The reasons for its design are in manager/store/DESIGN.md.
package blobs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

// Reasons why a blob is not given out, or not taken.
var (
	ErrMissing = errors.New("the blob is missing")
	ErrDamaged = errors.New("the blob is damaged")
	ErrQuorum  = errors.New("the blob was replicated to too few managers")
	ErrClosed  = errors.New("the blob store is closed")
)

// MaxSize is the largest content in bytes.
const MaxSize = 1 << 30

// Peer is another manager's Blobs. Both calls use that manager's disk alone;
// *Blobs is one. Peers are compared by ==: those of one manager are equal as
// long as it has its disk.
type Peer interface {
	Take(ctx context.Context, digest swarm.Digest, from io.Reader) error
	Give(ctx context.Context, digest swarm.Digest, to io.Writer) error
}

// Config is what Blobs need.
type Config struct {
	Dir     string        // required: a folder of their own, made if it is absent
	Keyring *seal.Keyring // required
	Peers   func() []Peer // optional: the other voters as they are now; nil means that this manager is alone
	Log     *slog.Logger  // optional: nil drops warnings
}

// Blobs is a folder of sealed content, one of several with equal content. It
// is safe for concurrent use.
type Blobs struct {
	dir     string
	keyring *seal.Keyring
	peers   func() []Peer
	log     *slog.Logger

	mu    sync.RWMutex // held for writing while a file is removed, for reading while one is found or made
	holds int          // while it is above 0, no file is removed

	asking     singleflight.Group // by digest
	recent     recentPuts
	background budget
	ending     sync.Mutex // held while background work is started, or all of it stopped
	running    sync.WaitGroup
	ctx        context.Context // of background work
	stop       context.CancelFunc
}

// Open uses dir for a manager that is alone, see New.
func Open(dir string, keyring *seal.Keyring) (*Blobs, error) {
	return New(Config{Dir: dir, Keyring: keyring})
}

// New uses a folder and removes what an interrupted Put left there.
func New(config Config) (*Blobs, error) {
	if config.Dir == "" || config.Keyring == nil {
		return nil, errors.New("open blob store: Dir and Keyring are required")
	}
	if config.Peers == nil {
		config.Peers = func() []Peer { return nil }
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	if err := prepare(config.Dir); err != nil {
		return nil, fmt.Errorf("open blob store %s: %w", config.Dir, err)
	}
	b := &Blobs{dir: config.Dir, keyring: config.Keyring, peers: config.Peers, log: config.Log}
	b.ctx, b.stop = context.WithCancel(context.Background())
	return b, nil
}

// Close stops background work and waits for it. What was put stays on the managers
// that have it.
func (b *Blobs) Close() error {
	b.ending.Lock()
	b.stop()
	b.ending.Unlock()
	b.running.Wait()
	return nil
}

// begin registers background work, until it calls
// b.running.Done. After Close it returns an error.
func (b *Blobs) begin() error {
	b.ending.Lock()
	defer b.ending.Unlock()
	if b.ctx.Err() != nil {
		return ErrClosed
	}
	b.running.Add(1)
	return nil
}

// Put keeps data and returns its name, "sha256:<hex>". When it returns without
// an error, a majority of the voters has the data, this manager among them, and
// they survive a crash there; the other voters get them in the background.
// Putting content again costs a read. One of its errors is ErrQuorum.
func (b *Blobs) Put(ctx context.Context, data []byte) (swarm.Digest, error) {
	if err := fits(data); err != nil {
		return "", err
	}
	digest := codec.DigestBytes(data)
	return digest, b.put(ctx, digest, data)
}

// PutSecret keeps data as Put does, under a name that only this cluster can
// compute, "hmac-sha256:<hex>".
func (b *Blobs) PutSecret(ctx context.Context, data []byte) (swarm.Digest, error) {
	if err := fits(data); err != nil {
		return "", err
	}
	digest := b.keyring.SecretDigest(data)
	return digest, b.put(ctx, digest, data)
}

func fits(data []byte) error {
	if len(data) > MaxSize {
		return fmt.Errorf("put blob: size of %d bytes exceeds the limit of %d", len(data), MaxSize)
	}
	return nil
}

func (b *Blobs) put(ctx context.Context, digest swarm.Digest, data []byte) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("put blob %s: %w", digest, err)
	}
	peers := b.peers()
	if b.recent.includes(digest, peers, time.Now()) {
		peers = nil
	}

	sent := b.deliver(peers, digest, data)
	if err := b.PutBlob(ctx, digest, data); err != nil {
		sent.cancel()
		return err
	}
	if len(peers) == 0 {
		sent.cancel()
		return nil
	}
	if err := b.awaitMajority(ctx, sent); err != nil {
		return fmt.Errorf("put blob %s: %w", digest, err)
	}
	b.recent.note(digest, peers, time.Now())
	return nil
}

// PutBlob stores data on this manager alone, if it matches the digest. When it returns,
// the data survives a crash of this manager.
func (b *Blobs) PutBlob(ctx context.Context, digest swarm.Digest, data []byte) error {
	return b.Take(ctx, digest, bytes.NewReader(data))
}

// Take stores here what another manager sends, if it matches the digest. When it
// returns, the content survives a crash of this manager. Content that is here already is
// not read again. Only a part of it is in memory at a time.
func (b *Blobs) Take(ctx context.Context, digest swarm.Digest, from io.Reader) error {
	err := ctx.Err()
	if err == nil {
		err = b.receive(digest, func(to io.Writer) error {
			_, err := io.Copy(to, from)
			return err
		})
	}
	if err == nil || errors.As(err, new(diskFullError)) { // the digest would push the cause out of a status line
		return err
	}
	return fmt.Errorf("put blob %s: %w", digest, err)
}

// receive stores what fill writes, if it matches the digest.
func (b *Blobs) receive(digest swarm.Digest, fill func(to io.Writer) error) error {
	path, err := b.path(digest)
	if err != nil || b.refresh(path, digest) {
		return err
	}
	name := b.hasher(digest)
	temp, err := b.writeTemp(func(to io.Writer) error {
		if err := fill(io.MultiWriter(name, to)); err != nil {
			return err
		}
		if name.digest() != digest {
			return fmt.Errorf("%w: content does not match digest", ErrDamaged)
		}
		return nil
	})
	if err != nil {
		return remedy(err)
	}
	b.mu.RLock()
	defer b.mu.RUnlock()
	return remedy(rename(temp, path))
}

// refresh sets a blob's time to now, so that Sweep leaves it. It reports false if
// it is not whole here.
func (b *Blobs) refresh(path string, digest swarm.Digest) bool {
	b.mu.RLock()
	defer b.mu.RUnlock()
	if b.readFile(path, digest, io.Discard) != nil {
		return false
	}
	now := time.Now()
	return os.Chtimes(path, now, now) == nil
}

// Get returns the content of that name. If it is missing or damaged here,
// other managers are asked, and what they give is verified and kept. Its
// errors are ErrMissing, ErrDamaged, and those of ctx.
func (b *Blobs) Get(ctx context.Context, digest swarm.Digest) ([]byte, error) {
	data, err := b.GetBlob(ctx, digest)
	if !errors.Is(err, ErrMissing) && !errors.Is(err, ErrDamaged) || len(b.peers()) == 0 {
		return data, err
	}
	if asked := b.fetch(ctx, digest); asked != nil {
		return nil, fmt.Errorf("%w; fetch from other managers: %w", err, asked)
	}
	if errors.Is(err, ErrDamaged) {
		b.log.Warn("replaced damaged blob with a copy from another manager", "blob", digest, "err", err)
	}
	return b.GetBlob(ctx, digest)
}

// GetBlob returns the content of that name if it is whole here. Its errors are
// ErrMissing and ErrDamaged.
func (b *Blobs) GetBlob(ctx context.Context, digest swarm.Digest) ([]byte, error) {
	var data bytes.Buffer
	if path, err := b.path(digest); err == nil {
		if info, err := os.Stat(path); err == nil {
			data.Grow(int(min(info.Size(), MaxSize)))
		}
	}
	if err := b.Give(ctx, digest, &data); err != nil {
		return nil, err
	}
	return data.Bytes(), nil
}

// Give writes the content of a digest to to, if it is here. If it returns an error, ignore
// what was written. Its errors are GetBlob's, and to's.
func (b *Blobs) Give(ctx context.Context, digest swarm.Digest, to io.Writer) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("get blob %s: %w", digest, err)
	}
	path, err := b.path(digest)
	if err != nil {
		return fmt.Errorf("get blob: %w", err)
	}
	out := &errorWriter{Writer: to}
	err = b.readFile(path, digest, out)
	switch {
	case err == nil:
		return nil
	case out.err != nil:
		return fmt.Errorf("send blob %s: %w", digest, out.err)
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("get blob %s: %w: restore %s from a backup, or push a commit that recreates it", digest, ErrMissing, path)
	}
	return fmt.Errorf("get blob %s: %w (%w): remove %s and push a commit that recreates it, or restore it from a backup", digest, ErrDamaged, err, path)
}

// errorWriter remembers that what it writes to failed.
type errorWriter struct {
	io.Writer
	err error
}

// Write implements io.Writer.
func (o *errorWriter) Write(p []byte) (n int, err error) {
	n, o.err = o.Writer.Write(p)
	return n, o.err
}

// Has reports whether content of that name is kept here; it does not read it.
func (b *Blobs) Has(digest swarm.Digest) bool {
	path, err := b.path(digest)
	if err != nil {
		return false
	}
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// All are the names of everything that is kept here, in no useful order.
func (b *Blobs) All() ([]swarm.Digest, error) {
	var all []swarm.Digest
	err := b.walk(func(_ string, digest swarm.Digest) error {
		all = append(all, digest)
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("list blobs %s: %w", b.dir, err)
	}
	return all, nil
}

// walk calls do for each blob, by path.
func (b *Blobs) walk(do func(path string, digest swarm.Digest) error) error {
	return filepath.WalkDir(b.dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // a file may go meanwhile
			return err
		}
		digest, ok := b.digest(path)
		if !ok || err != nil {
			return nil
		}
		return do(path, digest)
	})
}

// SecretDigest returns the name that PutSecret would give to data.
func (b *Blobs) SecretDigest(data []byte) swarm.Digest { return b.keyring.SecretDigest(data) }
