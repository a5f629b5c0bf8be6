package offsite

import (
	"context"
	"crypto/hmac"
	"crypto/md5"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

// This file finds the versions that a bucket keeps of deleted and overwritten objects, and tells
// them from those that a cluster deleted on purpose. See DESIGN.md.

// version is one version of an object, or a delete marker.
type version struct {
	id       string
	etag     string
	size     int64
	modified time.Time
	current  bool
	marker   bool
}

// selector returns the version ID for a read request. The current version needs none, and so no
// permission to read versions.
func (v version) selector() string {
	if v.current {
		return ""
	}
	return v.id
}

// history is the versions of one key, oldest first.
type history []version

// histories lists the versions of the keys that start with prefix. Unless it is recursive, it
// includes directories, which have no versions. It returns nil if versions cannot be listed.
func (t *Target) histories(ctx context.Context, prefix string, recursive bool) (found map[string]history, err error) {
	listed, err := t.listVersions(ctx, prefix, recursive, func() { found = make(map[string]history) }, func(key string, v version) {
		if strings.HasSuffix(key, "/") {
			found[key] = nil
		} else {
			found[key] = append(found[key], v)
		}
	})
	if !listed {
		return nil, err
	}
	for _, versions := range found {
		slices.Reverse(versions)
	}
	return found, nil
}

// listVersions visits the versions of the keys that start with prefix, newest first, and calls begin before each
// attempt. It returns false if the provider has no versioning, or the access key may not list versions.
func (t *Target) listVersions(ctx context.Context, prefix string, recursive bool, begin func(), visit func(string, version),
) (listed bool, err error) {
	if t.noVersions.Load() {
		return false, nil
	}
	options := minio.ListObjectsOptions{Prefix: t.object(prefix), Recursive: recursive, WithVersions: true}
	err = t.request(ctx, "list versions of", prefix, func() error {
		begin()
		listed = true
		for info := range t.client.ListObjectsIter(ctx, t.bucket(), options) {
			if info.Err != nil && isOutage(info.Err) {
				return info.Err
			} else if info.Err != nil {
				listed = false
				break
			}
			visit(strings.TrimPrefix(info.Key, t.object("")),
				version{info.VersionID, info.ETag, info.Size, info.LastModified, info.IsLatest, info.IsDeleteMarker})
		}
		return ctx.Err() // the iterator ends silently when ctx is done
	})
	if err != nil {
		return false, err
	}
	t.noVersions.Store(!listed)
	return listed, nil
}

// isOutage tells a failed listing of versions from a refused one. A provider without versioning may
// also ignore the request's parameter, and respond with a listing that does not parse.
func isOutage(err error) bool {
	_, network := errors.AsType[net.Error](err)
	return network || errors.Is(err, io.ErrUnexpectedEOF) || errorCode(err) != "" && isTransient(err)
}

// versions returns the versions of an object that may be read, oldest first. The result is not known
// if versions cannot be listed.
func (t *Target) versions(ctx context.Context, key string) (live history, known bool, err error) {
	all, err := t.histories(ctx, key, false)
	if all == nil {
		return nil, false, err
	}
	live, err = t.live(ctx, key, all[key])
	return live, true, err
}

// live returns the versions that are neither delete markers nor covered by a tombstone.
func (t *Target) live(ctx context.Context, key string, all history) (history, error) {
	at, err := t.lastTombstone(ctx, key, all)
	return slices.DeleteFunc(slices.Clone(all[at+1:]), func(v version) bool { return v.marker }), err
}

// tombstone returns the content of the version that marks all earlier versions of a key as deleted
// on purpose. Only the holder of the backup key can compute it. It is part of the storage format.
func (t *Target) tombstone(key string) []byte {
	mac := hmac.New(sha256.New, []byte(t.Identity()))
	mac.Write([]byte("gitswarm tombstone " + key))
	return fmt.Appendf(nil, "deleted by gitswarm %x\n", mac.Sum(nil))
}

// lastTombstone returns the index of the newest tombstone, or -1.
func (t *Target) lastTombstone(ctx context.Context, key string, all history) (int, error) {
	if t.identity == nil {
		return -1, nil
	}
	want := t.tombstone(key)
	sum := md5.Sum(want)
	for i, v := range slices.Backward(all) {
		if v.marker || v.size != int64(len(want)) {
			continue
		}
		if v.etag == hex.EncodeToString(sum[:]) {
			return i, nil
		}
		got, err := t.readSmall(ctx, key, v.selector()) // with server-side encryption, the ETag may be no MD5
		if hmac.Equal(got, want) {
			return i, nil
		} else if err != nil && !isUnavailableVersion(err) {
			return -1, err
		}
	}
	return -1, nil
}

// isUnavailableVersion reports whether a version has gone since it was listed, or the access key may
// not read it.
func isUnavailableVersion(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errorCode(err) == "AccessDenied"
}

// readSmall returns the first 64 KiB of a version as it is stored.
func (t *Target) readSmall(ctx context.Context, key, version string) ([]byte, error) {
	from := &download{Target: t, ctx: ctx, key: key, version: version}
	defer from.close()
	return io.ReadAll(io.LimitReader(from, 64<<10))
}

// readNewest returns the newest valid version of a small object that is rewritten. If none is valid,
// it returns the current one.
func (t *Target) readNewest(ctx context.Context, key string, valid func([]byte) bool) ([]byte, error) {
	current, currentErr := t.readSmall(ctx, key, "")
	if currentErr == nil && valid(current) || currentErr != nil && !errors.Is(currentErr, fs.ErrNotExist) {
		return current, currentErr
	}
	versions, _, err := t.versions(ctx, key)
	if err != nil {
		return nil, err
	}
	for _, v := range slices.Backward(versions) {
		if data, err := t.readSmall(ctx, key, v.selector()); err == nil && valid(data) {
			return data, nil
		} else if err != nil && !isUnavailableVersion(err) {
			return nil, err
		}
	}
	return current, currentErr
}

// addEarlierVersions corrects a listing of current objects: it adds those that only a delete marker
// hides, and describes overwritten ones as they were first written.
func (t *Target) addEarlierVersions(ctx context.Context, dir string, objects map[string]Object) error {
	all, err := t.histories(ctx, dir, false)
	if err != nil {
		return err
	}
	mayRead := false
	for _, key := range slices.Sorted(maps.Keys(all)) {
		live, err := t.live(ctx, key, all[key])
		switch {
		case err != nil:
			return err
		case all[key] == nil:
			objects[key] = Object{Key: key}
			continue
		case len(live) == 0:
			delete(objects, key)
			continue
		case !live[0].current && !mayRead:
			if _, err := t.head(ctx, key, live[0].id); isUnavailableVersion(err) {
				continue
			} else if err != nil {
				return err
			}
			mayRead = true
		}
		objects[key] = Object{Key: key, Size: live[0].size, Modified: live[0].modified}
	}
	return nil
}
