package offsite

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/gitswarm/gitswarm/swarm"
)

func wantKeys(t *testing.T, target *Target, dir string, want ...string) {
	t.Helper()
	var got []string
	for _, object := range must(target.List(t.Context(), dir)) {
		got = append(got, object.Key)
	}
	if !slices.Equal(got, want) {
		t.Errorf("List(%q) = %q, want %q", dir, got, want)
	}
}

func versionedConfig(t *testing.T, bucket string) Config {
	c := config(t)
	c.Access.Bucket.Name = bucket
	check(t, server.Client.MakeBucket(t.Context(), bucket, minio.MakeBucketOptions{}))
	check(t, server.Client.EnableVersioning(t.Context(), bucket))
	return c
}

func TestLockedObjectsSurvive(t *testing.T) {
	c := config(t)
	c.Access.Bucket.Name = "survivors"
	check(t, server.CreateLockedBucket(t.Context(), "survivors"))
	testLockedObjectsSurvive(t, open(t, c))
}

func testLockedObjectsSurvive(t *testing.T, target *Target) {
	ctx, data := t.Context(), noise(200<<10)
	remove := func(key string) error { return target.deleteVersion(ctx, key, "") }
	overwrite := func(key string) error { return target.putBytes(ctx, key, []byte("junk")) }
	losses := map[string]func(key string) error{
		"dir/both":        func(key string) error { return errors.Join(overwrite(key), remove(key), overwrite(key), remove(key)) },
		"dir/deleted":     remove,
		"dir/overwritten": overwrite,
		"dir/replaced":    func(key string) error { return target.putText(ctx, key, "encrypted to the public key") },
		"dir/tombstone":   func(key string) error { return target.putBytes(ctx, key, target.tombstone("another key")) },
	}
	for key, lose := range losses {
		size := must(target.Put(ctx, key, PutOptions{}, writing(data)))
		must(target.Put(ctx, "raw/"+key, PutOptions{Raw: true}, writing(data)))
		check(t, errors.Join(lose(key), lose("raw/"+key)))
		for name, options := range map[string]GetOptions{key: {}, "raw/" + key: {Raw: true}} {
			var got bytes.Buffer
			if err := target.Get(ctx, name, options, &got); err != nil || !bytes.Equal(got.Bytes(), data) {
				t.Errorf("%s: read %d other bytes (error %v)", name, got.Len(), err)
			}
		}
		must(target.Stat(ctx, key))
		if !slices.ContainsFunc(must(target.List(ctx, "dir/")), func(o Object) bool { return o.Key == key && o.Size == size }) {
			t.Errorf("%s is not listed with its size", key)
		}
		if _, locked := errors.AsType[*LockedError](target.Delete(ctx, key)); !locked {
			t.Errorf("%s is not reported as locked", key)
		}
	}
	check(t, errors.Join(target.putText(ctx, "gone/below/object", ""), remove("gone/below/object"), target.Purge(ctx)))
	wantKeys(t, target, "", "dir/", "gone/", "raw/")
	wantKeys(t, target, "gone/", "gone/below/")

	// A backup that fell back to a node is uploaded again, with other content.
	check(t, errors.Join(target.putText(ctx, "twice", "first"), target.putText(ctx, "twice", "second"), overwrite("twice")))
	var got strings.Builder
	check(t, target.Get(ctx, "twice", GetOptions{Digest: swarm.Digest(fmt.Sprintf("sha256:%x", sha256.Sum256([]byte("second"))))}, &got))
	if got.String() != "second" {
		t.Errorf("read %q, want the version with the digest", got.String())
	}

	for _, content := range []string{"first", "second", "junk"} {
		check(t, target.putBytes(ctx, "rewritten", []byte(content)))
	}
	check(t, remove("rewritten"))
	if got := must(target.readNewest(ctx, "rewritten", func(data []byte) bool { return string(data) != "junk" })); string(got) != "second" {
		t.Errorf("read %q, want the newest valid version", got)
	}
}

func TestOwnDeletionsStayDeleted(t *testing.T) {
	c := versionedConfig(t, "tombstones")
	admin := open(t, c)
	intercept(t, &c, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.Method == http.MethodDelete && r.URL.Query().Has("versionId") {
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
	testOwnDeletionsStayDeleted(t, open(t, c), admin)
}

// The first client may not delete versions.
func testOwnDeletionsStayDeleted(t *testing.T, limited, admin *Target) {
	ctx := t.Context()
	for _, key := range []string{"again", "ours", "theirs"} {
		check(t, limited.putText(ctx, key, "old"))
	}
	check(t, errors.Join(limited.Delete(ctx, "again", "ours"), limited.deleteVersion(ctx, "theirs", ""), limited.putText(ctx, "again", "new")))
	for _, target := range []*Target{limited, admin} {
		wantKeys(t, target, "", "again", "theirs")
		if err := target.Get(ctx, "ours", GetOptions{}, io.Discard); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("Get of a deleted object = %v", err)
		}
		var got strings.Builder
		if err := target.Get(ctx, "again", GetOptions{}, &got); got.String() != "new" {
			t.Errorf("read %q (error %v) from a key that was used again", got.String(), err)
		}
		check(t, target.Purge(ctx))
	}
	wantKeys(t, admin, "", "again", "theirs")
	if left := must(admin.histories(ctx, "ours", false)); len(left) > 0 {
		t.Errorf("Purge left %v", left)
	}
}

func TestVersionsAreOptionalButAnOutageIsNoAbsence(t *testing.T) {
	c := versionedConfig(t, "optional")
	c.Timeout = 3 * time.Second
	var refusal atomic.Pointer[http.HandlerFunc]
	intercept(t, &c, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.URL.Query().Has("versions") || r.URL.Query().Has("versionId") && r.Method != http.MethodDelete {
			next = *refusal.Load()
		}
		next.ServeHTTP(w, r)
	})
	respond := func(status int, body string) *Target {
		refusal.Store(new(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, body, status) })))
		return open(t, c)
	}
	for status, body := range map[int]string{
		http.StatusForbidden:      "<Error><Code>AccessDenied</Code></Error>",
		http.StatusNotImplemented: "<Error><Code>NotImplemented</Code></Error>",
		http.StatusOK:             "<ListBucketResult><Marker/><Contents><Key>kept</Key></Contents></ListBucketResult>",
	} {
		ctx, target := t.Context(), respond(status, body)
		for _, key := range []string{"kept", "hidden", "deleted", "deleted"} {
			check(t, target.putText(ctx, key, "text"))
		}
		check(t, errors.Join(target.deleteVersion(ctx, "hidden", ""), target.Delete(ctx, "deleted"), target.Get(ctx, "kept", GetOptions{}, io.Discard)))
		wantKeys(t, target, "", "kept")
		if err := target.Get(ctx, "hidden", GetOptions{}, io.Discard); !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), "s3:ListBucketVersions") {
			t.Errorf("status %d: Get = %v", status, err)
		}
	}
	if err := respond(http.StatusServiceUnavailable, "").Get(t.Context(), "hidden", GetOptions{}, io.Discard); err == nil || errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Get during an outage = %v", err)
	}
}

func TestEveryRequestPassesOnTheProvidersReason(t *testing.T) {
	c := config(t)
	c.Access.Bucket.Region = "us-east-1"
	intercept(t, &c, func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
		_, _ = io.Copy(io.Discard, r.Body)
		http.Error(w, "<Error><Code>AccessDenied</Code><Message>Storage cap\nexceeded.</Message></Error>", http.StatusForbidden)
	})
	ctx, target := t.Context(), open(t, c)
	_, listErr := target.List(ctx, "")
	_, statErr := target.Stat(ctx, "key")
	for _, err := range []error{listErr, statErr, target.putText(ctx, "key", ""), target.Get(ctx, "key", GetOptions{}, io.Discard), target.Delete(ctx, "key")} {
		if err == nil || !strings.HasSuffix(err.Error(), ": AccessDenied: Storage cap exceeded") {
			t.Errorf("got error %v", err)
		}
	}
}
