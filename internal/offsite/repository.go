package offsite

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Repository is a read-only view of a volume's restic repository that includes the files that were
// deleted or overwritten, as they were first written. It is safe for concurrent use.
type Repository struct {
	target *Target
	dir    string
	files  map[string]version // by name below dir
}

// OpenRepository returns the repository that a snapshot was written to.
func (t *Target) OpenRepository(ctx context.Context, volume swarm.VolumeID, snapshot string) (*Repository, error) {
	r := &Repository{target: t, dir: RepositoryKey(volume) + "/", files: make(map[string]version)}
	all, err := t.repositoryHistories(ctx, r.dir)
	if err != nil {
		return nil, err
	}
	var from, to time.Time
	if versions := all["snapshots/"+snapshot]; len(versions) > 0 {
		from, to = lifetime(all, versions[0].modified)
	}
	for name, versions := range all {
		if v, ok := original(name, versions, from, to); ok {
			r.files[name] = v
		}
	}
	return r, nil
}

// original returns the version of a file that belongs to the repository with the given lifetime.
func original(name string, versions history, from, to time.Time) (version, bool) {
	if name == "config" && from.IsZero() { // its first version has expired, and its name is no checksum
		return versions[len(versions)-1], true
	}
	for _, v := range versions {
		if !v.modified.Before(from) && (to.IsZero() || v.modified.Before(to)) {
			return v, true
		}
	}
	return version{}, false
}

// checkFile reads a version of a file. The name of every file but the config is the SHA-256 of its content.
func (t *Target) checkFile(ctx context.Context, key, version string) (size int64, intact bool, err error) {
	sum, from := sha256.New(), &download{Target: t, ctx: ctx, key: key, version: version}
	defer from.close()
	size, err = io.Copy(sum, from)
	return size, hex.EncodeToString(sum.Sum(nil)) == path.Base(key), err
}

// skipJunk drops the versions of an overwritten file up to the first intact one.
func (t *Target) skipJunk(ctx context.Context, key string, versions history) (history, error) {
	for path.Base(key) != "config" && len(versions) > 1 && versions[0].etag != versions[len(versions)-1].etag {
		if _, intact, err := t.checkFile(ctx, key, versions[0].id); intact || err != nil && !errors.Is(err, fs.ErrNotExist) {
			return versions, err
		}
		versions = versions[1:]
	}
	return versions, nil
}

// repositoryHistories returns the readable versions of a repository's files, by name below dir.
func (t *Target) repositoryHistories(ctx context.Context, dir string) (map[string]history, error) {
	all, err := t.histories(ctx, dir, true)
	if err != nil {
		return nil, err
	}
	files, mayRead := make(map[string]history), false
	for key, versions := range all {
		if strings.HasPrefix(key, dir+"locks/") {
			continue
		}
		live, err := t.live(ctx, key, versions)
		if err == nil {
			live, err = t.skipJunk(ctx, key, live)
		}
		if err == nil && len(live) > 0 && !live[0].current && !mayRead {
			_, err = t.head(ctx, key, live[0].id)
			mayRead = err == nil
		}
		if errorCode(err) == "AccessDenied" {
			all = nil
			break
		} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if len(live) > 0 {
			files[strings.TrimPrefix(key, dir)] = live
		}
	}
	if all != nil {
		return files, nil
	}
	clear(files)
	objects, err := t.listCurrent(ctx, dir, true)
	for key, object := range objects {
		files[strings.TrimPrefix(key, dir)] = history{{size: object.Size, current: true}}
	}
	return files, err
}

// lifetime returns when the repository that existed at the given time was created, and when another
// one took its place. Either may be zero. `restic init` writes a key and then the config.
func lifetime(files map[string]history, at time.Time) (from, to time.Time) {
	for name, versions := range files {
		created := versions[0].modified
		initialized := func(config version) bool {
			return !config.modified.Before(created) && config.modified.Sub(created) < time.Minute
		}
		switch {
		case path.Dir(name) != "keys" || !slices.ContainsFunc(files["config"], initialized):
		case !created.After(at) && created.After(from):
			from = created
		case created.After(at) && (to.IsZero() || created.Before(to)):
			to = created
		}
	}
	return from, to
}

// HasEarlierVersions reports whether the view differs from the bucket's current objects.
func (r *Repository) HasEarlierVersions() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(r.files)), func(v version) bool { return !v.current })
}

// Sizes returns the size of each file by its name, such as "config" or "data/3f/3f9a…".
func (r *Repository) Sizes() map[string]int64 {
	sizes := make(map[string]int64, len(r.files))
	for name, v := range r.files {
		sizes[name] = v.size
	}
	return sizes
}

// Read copies a part of a file to the writer.
func (r *Repository) Read(ctx context.Context, name string, offset, length int64, to io.Writer) error {
	from := &download{Target: r.target, ctx: ctx, key: r.dir + name, version: r.files[name].selector(), offset: offset, end: offset + length}
	defer from.close()
	_, err := io.CopyN(to, from, length)
	return err
}

// RepairRepository makes a repository usable for new backups after someone has deleted or
// overwritten its files.
func (t *Target) RepairRepository(ctx context.Context, volume swarm.VolumeID) error {
	dir := RepositoryKey(volume) + "/"
	if err := t.rewriteOriginals(ctx, dir); err != nil {
		return err
	}
	return t.removeCorruptSnapshots(ctx, dir)
}

// removeCorruptSnapshots removes the snapshot files that restic cannot read, each of which fails every
// backup. It leaves their earlier versions alone.
func (t *Target) removeCorruptSnapshots(ctx context.Context, dir string) error {
	snapshots, err := t.ListCurrent(ctx, dir+"snapshots/")
	if err != nil {
		return err
	}
	for _, snapshot := range snapshots {
		size, intact, err := t.checkFile(ctx, snapshot.Key, "")
		if err == nil && !intact && size == snapshot.Size { // an error page has another size
			err = t.deleteVersion(ctx, snapshot.Key, "")
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// rewriteOriginals writes the first versions of overwritten files again. Of the deleted files, it brings
// back only the config and the keys: restic itself deletes the others, and stores again what it lacks.
func (t *Target) rewriteOriginals(ctx context.Context, dir string) error {
	if info, err := t.head(ctx, dir+"config", ""); err == nil && info.VersionID == "" {
		return nil // no versioning
	}
	all, err := t.repositoryHistories(ctx, dir)
	if err != nil {
		return err
	}
	from, _ := lifetime(all, time.Now().Add(time.Hour))                   // the provider's clock may be ahead
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(all))) { // the config comes last
		first, ok := original(name, all[name], from, time.Time{})
		last := all[name][len(all[name])-1]
		needed := name == "config" || path.Dir(name) == "keys" && !hasCurrentKey(all)
		if !ok || last.current && last.etag == first.etag || !last.current && !needed {
			continue
		}
		if err := t.rewrite(ctx, dir+name, first); err != nil {
			return err
		}
	}
	return nil
}

func hasCurrentKey(files map[string]history) bool {
	for name, versions := range files {
		if path.Dir(name) == "keys" && slices.ContainsFunc(versions, func(v version) bool { return v.current }) {
			return true
		}
	}
	return false
}

// rewrite makes the content of an earlier version the current one, unless it is already.
func (t *Target) rewrite(ctx context.Context, key string, v version) error {
	read := func(version string) ([]byte, error) {
		from := &download{Target: t, ctx: ctx, key: key, version: version}
		defer from.close()
		return io.ReadAll(io.LimitReader(from, v.size+1))
	}
	data, err := read(v.id)
	if err != nil {
		return err
	}
	if current, err := read(""); err == nil && slices.Equal(current, data) { // ETags can differ for equal content
		return nil
	}
	return t.putBytes(ctx, key, data)
}
