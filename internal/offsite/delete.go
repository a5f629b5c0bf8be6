package offsite

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/minio/minio-go/v7"
)

// LockedError means that an object lock prevents a deletion.
type LockedError struct {
	Until time.Time // for a legal hold, which has no end, this is when to check again
}

// Error implements error.
func (e *LockedError) Error() string {
	return "the bucket's object lock prevents deletion until " + e.Until.UTC().Format("2006-01-02 15:04 MST")
}

// lockedUntil returns the end of an object's lock, which may be in the past, or the zero time.
func lockedUntil(info minio.ObjectInfo) time.Time {
	until, _ := time.Parse(time.RFC3339, info.Metadata.Get("X-Amz-Object-Lock-Retain-Until-Date"))
	if recheck := time.Now().Add(24 * time.Hour); info.Metadata.Get("X-Amz-Object-Lock-Legal-Hold") == "ON" && recheck.After(until) {
		return recheck
	}
	return until
}

// Delete deletes objects in the given order, with all their versions. Missing objects are ignored.
// If any of them is locked, Delete deletes none and returns a LockedError.
func (t *Target) Delete(ctx context.Context, keys ...string) error {
	found := make(map[string]history, len(keys))
	var locked LockedError
	for _, key := range keys {
		versions, until, err := t.inspect(ctx, key)
		if err != nil {
			return err
		}
		if found[key] = versions; until.After(locked.Until) {
			locked.Until = until
		}
	}
	if locked.Until.After(time.Now()) {
		return &locked
	}
	for _, key := range keys {
		err := t.deleteVersions(ctx, key, found[key])
		if errorCode(err) == "AccessDenied" && found[key][0].id != "" {
			err = t.hide(ctx, key) // the bucket's policy reserves old versions for its lifecycle rules
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// inspect returns the known versions of an object, and the end of their last lock.
func (t *Target) inspect(ctx context.Context, key string) (versions history, until time.Time, err error) {
	info, err := t.head(ctx, key, "")
	if err == nil {
		versions, until = history{{id: info.VersionID, current: true}}, lockedUntil(info)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, until, err
	}
	if err == nil && info.VersionID == "" { // the bucket has no versioning
		return versions, until, nil
	}
	all, err := t.histories(ctx, key, false)
	if err != nil || all[key] == nil {
		return versions, until, err
	}
	for _, v := range all[key] {
		if v.marker || v.current {
			continue
		}
		if info, err := t.head(ctx, key, v.id); err != nil && !isUnavailableVersion(err) {
			return nil, until, err
		} else if end := lockedUntil(info); end.After(until) {
			until = end
		}
	}
	return all[key], until, nil
}

// deleteVersions deletes versions, oldest first, so that a failure never uncovers one. In a versioned
// bucket, a plain DELETE would only hide the object, and its storage would still be billed.
func (t *Target) deleteVersions(ctx context.Context, key string, versions history) error {
	for _, v := range versions {
		if err := t.deleteVersion(ctx, key, v.id); err != nil || v.id == "" {
			return err
		}
	}
	if len(versions) == 0 || !t.noVersions.Load() {
		return nil
	}
	// Without a listing, each version shows only once the next one is gone.
	info, err := t.head(ctx, key, "")
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil || info.VersionID == versions[0].id {
		return err
	}
	return t.deleteVersions(ctx, key, history{{id: info.VersionID}})
}

// hide deletes an object whose versions have to stay. The tombstone keeps readers from using them.
func (t *Target) hide(ctx context.Context, key string) error {
	if t.identity != nil {
		// A bucket that is over its quota refuses the tombstone, and needs deletions most of all.
		if err := t.putBytes(ctx, key, t.tombstone(key)); err != nil && isTransient(err) {
			return err
		}
	}
	return t.deleteVersion(ctx, key, "")
}

func (t *Target) deleteVersion(ctx context.Context, key, version string) error {
	err := t.request(ctx, "delete", key, func() error {
		return t.client.RemoveObject(ctx, t.bucket(), t.object(key), minio.RemoveObjectOptions{VersionID: version})
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

const (
	// maxRefusals ends Purge. It goes oldest first, so the remaining objects would be refused too.
	maxRefusals = 10

	// maxPurged bounds the memory of one Purge. A busy database's log has about 1,200 objects an hour.
	maxPurged = 20_000
)

// Purge deletes the versions that Delete could only hide, as far as their locks have ended and the
// access key may. It leaves alone whatever someone else has deleted.
func (t *Target) Purge(ctx context.Context) error {
	hidden, err := t.oldestHidden(ctx)
	if err != nil {
		return err
	}
	refusals := 0
	for _, object := range hidden {
		all, err := t.histories(ctx, object.Key, false)
		if err != nil {
			return err
		}
		versions := all[object.Key]
		at, err := t.lastTombstone(ctx, object.Key, versions)
		if err != nil {
			return err
		} else if at < 0 || slices.ContainsFunc(versions[at+1:], func(v version) bool { return !v.marker }) {
			continue
		}
		if err := t.deleteVersions(ctx, object.Key, versions); err != nil && isTransient(err) {
			return err
		} else if err != nil {
			refusals++
		}
		if refusals == maxRefusals {
			break
		}
	}
	return nil
}

// oldestHidden returns up to maxPurged versions that have the size of a tombstone, oldest first.
func (t *Target) oldestHidden(ctx context.Context) (hidden []Object, err error) {
	if t.identity == nil {
		return nil, nil
	}
	trim := func() {
		slices.SortStableFunc(hidden, func(a, b Object) int { return a.Modified.Compare(b.Modified) })
		hidden = hidden[:min(len(hidden), maxPurged)]
	}
	size := int64(len(t.tombstone("")))
	_, err = t.listVersions(ctx, "", true, func() { hidden = nil }, func(key string, v version) {
		if v.marker || v.size != size {
			return
		}
		if hidden = append(hidden, Object{Key: key, Modified: v.modified}); len(hidden) == 2*maxPurged {
			trim()
		}
	})
	trim()
	return hidden, err
}
