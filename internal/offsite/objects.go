package offsite

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

// Object describes an object, or a directory if its key ends with a slash.
type Object struct {
	Key      string
	Size     int64
	Modified time.Time
}

// List returns the objects and directories directly in dir, sorted by key. The argument is empty or
// ends with a slash.
func (t *Target) List(ctx context.Context, dir string) ([]Object, error) {
	var objects []Object
	err := t.request(ctx, "list", dir, func() error {
		objects = nil
		for info := range t.client.ListObjectsIter(ctx, t.bucket(), minio.ListObjectsOptions{Prefix: t.object(dir)}) {
			if info.Err != nil {
				return info.Err
			}
			if key := strings.TrimPrefix(info.Key, t.object("")); key != dir {
				objects = append(objects, Object{Key: key, Size: info.Size, Modified: info.LastModified})
			}
		}
		return ctx.Err() // the iterator ends silently when ctx is done
	})
	slices.SortFunc(objects, func(a, b Object) int { return strings.Compare(a.Key, b.Key) })
	return objects, err
}

// Stat describes an object.
func (t *Target) Stat(ctx context.Context, key string) (Object, error) {
	info, err := t.head(ctx, key)
	return Object{Key: key, Size: info.Size, Modified: info.LastModified}, err
}

func (t *Target) head(ctx context.Context, key string) (info minio.ObjectInfo, err error) {
	err = t.request(ctx, "look up", key, func() (err error) {
		info, err = t.client.StatObject(ctx, t.bucket(), t.object(key), minio.StatObjectOptions{})
		return err
	})
	return info, err
}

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

// Delete deletes objects in the given order. Missing objects are ignored. If any of them is locked,
// Delete deletes none and returns a LockedError.
func (t *Target) Delete(ctx context.Context, keys ...string) error {
	found := make(map[string]minio.ObjectInfo, len(keys))
	var locked LockedError
	for _, key := range keys {
		info, err := t.head(ctx, key)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return err
		}
		found[key] = info
		if until := lockedUntil(info); until.After(locked.Until) {
			locked.Until = until
		}
	}
	if locked.Until.After(time.Now()) {
		return &locked
	}
	for _, key := range keys {
		if info, ok := found[key]; ok {
			if err := t.deleteVersions(ctx, key, info); err != nil {
				return err
			}
		}
	}
	return nil
}

// deleteVersions deletes an object, starting with its current version. In a versioned bucket, a
// plain DELETE would only hide the object, and its storage would still be billed.
func (t *Target) deleteVersions(ctx context.Context, key string, info minio.ObjectInfo) error {
	for {
		version := info.VersionID
		err := t.deleteVersion(ctx, key, version)
		if errorCode(err) == "AccessDenied" && version != "" && lockedUntil(info).IsZero() {
			return t.deleteVersion(ctx, key, "") // the bucket's policy reserves old versions for its lifecycle rules
		}
		if err != nil || version == "" {
			return err
		}
		if info, err = t.head(ctx, key); errors.Is(err, fs.ErrNotExist) {
			return nil
		} else if err != nil || info.VersionID == version {
			return err
		}
	}
}

func (t *Target) deleteVersion(ctx context.Context, key, version string) error {
	return t.request(ctx, "delete", key, func() error {
		return t.client.RemoveObject(ctx, t.bucket(), t.object(key), minio.RemoveObjectOptions{VersionID: version})
	})
}

// AbortUploads deletes the parts of unfinished uploads whose keys start with prefix and for which
// abandoned returns true. A process that is killed during Put leaves such parts behind.
func (t *Target) AbortUploads(ctx context.Context, prefix string, abandoned func(key string, began time.Time) bool) error {
	page := minio.ListMultipartUploadsResult{IsTruncated: true}
	for page.IsTruncated {
		keyMarker, idMarker := page.NextKeyMarker, page.NextUploadIDMarker
		err := t.request(ctx, "list unfinished uploads in", prefix, func() (err error) {
			page, err = t.client.ListMultipartUploads(ctx, t.bucket(), t.object(prefix), keyMarker, idMarker, "", 1000)
			return err
		})
		if err != nil {
			return err
		}
		for _, upload := range page.Uploads {
			key, ours := strings.CutPrefix(upload.Key, t.object(""))
			if !ours || !strings.HasPrefix(key, prefix) || !abandoned(key, upload.Initiated) {
				continue
			}
			err := t.request(ctx, "abort upload of", key, func() error {
				return t.client.AbortMultipartUpload(ctx, t.bucket(), upload.Key, upload.UploadID)
			})
			if err != nil && errorCode(err) != "NoSuchUpload" {
				return err
			}
		}
	}
	return nil
}
