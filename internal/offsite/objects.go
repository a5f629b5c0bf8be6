package offsite

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"net/http"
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
// ends with a slash. Like all readers, it includes objects of which only earlier versions remain.
func (t *Target) List(ctx context.Context, dir string) ([]Object, error) {
	objects, err := t.listCurrent(ctx, dir, false)
	if err == nil {
		err = t.addEarlierVersions(ctx, dir, objects)
	}
	if err != nil {
		return nil, err
	}
	return sorted(objects, dir), nil
}

// ListCurrent is like List, but returns only what other S3 clients see.
func (t *Target) ListCurrent(ctx context.Context, dir string) ([]Object, error) {
	objects, err := t.listCurrent(ctx, dir, false)
	return sorted(objects, dir), err
}

func sorted(objects map[string]Object, dir string) []Object {
	delete(objects, dir)
	return slices.SortedFunc(maps.Values(objects), func(a, b Object) int { return strings.Compare(a.Key, b.Key) })
}

// listCurrent returns the current objects whose keys start with prefix.
func (t *Target) listCurrent(ctx context.Context, prefix string, recursive bool) (objects map[string]Object, err error) {
	err = t.request(ctx, "list", prefix, func() error {
		objects = make(map[string]Object)
		for info := range t.client.ListObjectsIter(ctx, t.bucket(), minio.ListObjectsOptions{Prefix: t.object(prefix), Recursive: recursive}) {
			if info.Err != nil {
				return info.Err
			}
			key := strings.TrimPrefix(info.Key, t.object(""))
			objects[key] = Object{Key: key, Size: info.Size, Modified: info.LastModified}
		}
		return ctx.Err() // the iterator ends silently when ctx is done
	})
	return objects, err
}

// Stat describes an object.
func (t *Target) Stat(ctx context.Context, key string) (Object, error) {
	info, err := t.head(ctx, key, "")
	if errors.Is(err, fs.ErrNotExist) {
		versions, _, listErr := t.versions(ctx, key)
		if listErr != nil {
			return Object{}, listErr
		}
		if len(versions) > 0 {
			if first, versionErr := t.head(ctx, key, versions[0].selector()); !isUnavailableVersion(versionErr) {
				info, err = first, versionErr
			}
		}
	}
	return Object{Key: key, Size: info.Size, Modified: info.LastModified}, err
}

// head returns the metadata of a version, or of the current object if version is empty.
func (t *Target) head(ctx context.Context, key, version string) (info minio.ObjectInfo, err error) {
	options := minio.GetObjectOptions{VersionID: version}
	err = t.request(ctx, "look up", key, func() (err error) {
		info, err = t.client.StatObject(ctx, t.bucket(), t.object(key), options)
		if response, ok := errors.AsType[minio.ErrorResponse](err); !ok || response.StatusCode == http.StatusNotFound {
			return err
		}
		// The response to HEAD has no body, so only GET gives the provider's reason.
		body, _, _, reason := t.client.GetObject(ctx, t.bucket(), t.object(key), options)
		if reason == nil {
			body.Close()
		}
		return cmp.Or(reason, err)
	})
	return info, err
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
