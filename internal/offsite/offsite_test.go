package offsite

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"log"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
	"github.com/gitswarm/gitswarm/swarm"
)

var (
	server      *seaweed.Server
	startServer sync.Once
	serverDir   string
)

func TestMain(m *testing.M) {
	m.Run()
	if server != nil {
		server.Stop()
	}
	os.RemoveAll(serverDir)
}

// config returns the configuration for a new prefix on the shared server.
func config(t *testing.T) Config {
	t.Helper()
	if testing.Short() {
		t.Skip("starts an S3 server")
	}
	privileges.Require(t, privileges.Programs("weed"))
	t.Parallel()
	startServer.Do(func() {
		var err error
		if serverDir, err = os.MkdirTemp("", "seaweed"); err == nil {
			server, err = seaweed.Start(context.Background(), seaweed.Config{Dir: serverDir})
		}
		if err != nil {
			log.Fatal(err)
		}
	})
	return Config{Access: server.Access(t.Name()), Identity: must(NewIdentity())}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T, config Config) *Target {
	target := must(Open(config))
	t.Cleanup(target.Close)
	return target
}

func noise(size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	return data
}

func writing(data []byte) func(io.Writer) error {
	return func(to io.Writer) error {
		_, err := to.Write(data)
		return err
	}
}

// intercept puts a proxy in front of the server.
func intercept(t *testing.T, config *Config, handle func(w http.ResponseWriter, r *http.Request, next http.Handler)) {
	next := httputil.NewSingleHostReverseProxy(must(url.Parse(server.Endpoint)))
	next.ErrorLog = log.New(io.Discard, "", 0)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { handle(w, r, next) }))
	t.Cleanup(proxy.Close)
	config.Access.Bucket.Endpoint = proxy.URL
}

func unfinished(t *testing.T, target *Target) (keys []string) {
	check(t, target.AbortUploads(t.Context(), "", func(key string, _ time.Time) bool {
		keys = append(keys, key)
		return false
	}))
	return keys
}

func TestObjectsOfAnySizeAreReadBack(t *testing.T) {
	target := open(t, config(t))
	for _, size := range []int{0, 1, 64 << 10, 3*minPartSize + 5} {
		for _, compress := range []bool{false, true} {
			data := noise(size)
			stored, err := target.Put(t.Context(), "dir/object", PutOptions{Compress: compress}, writing(data))
			check(t, err)
			var got bytes.Buffer
			check(t, target.Get(t.Context(), "dir/object", GetOptions{Decompress: compress}, &got))
			if !bytes.Equal(got.Bytes(), data) {
				t.Errorf("size %d, compress %t: read %d different bytes", size, compress, got.Len())
			}
			if list := must(target.List(t.Context(), "dir/")); len(list) != 1 || list[0].Key != "dir/object" || list[0].Size != stored {
				t.Errorf("List = %v, want one object of %d bytes", list, stored)
			}
		}
	}
	check(t, target.Delete(t.Context(), "missing", "dir/object"))
	if err := target.Get(t.Context(), "dir/object", GetOptions{}, io.Discard); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Get after Delete: %v", err)
	}
}

func TestAFailedSourceLeavesNoObjectAndNoParts(t *testing.T) {
	target, failure := open(t, config(t)), errors.New("pg_dump exited with 1")
	for i, size := range []int{100, 100, minPartSize + 1<<20, minPartSize + 1<<20} {
		_, err := target.Put(t.Context(), "dump", PutOptions{Compress: i%2 == 0}, func(to io.Writer) error {
			return errors.Join(writing(noise(size))(to), failure)
		})
		if !errors.Is(err, failure) || IsStorageError(err) {
			t.Errorf("Put = %v, want the source's error", err)
		}
		if objects, parts := must(target.List(t.Context(), "")), unfinished(t, target); len(objects)+len(parts) > 0 {
			t.Errorf("left objects %v and uploads %v", objects, parts)
		}
	}
}

func TestAbandonedUploadsAreAbortedOnlyBelowThePrefix(t *testing.T) {
	c := config(t)
	target := open(t, c)
	c.Access.Bucket.Prefix += "2"
	neighbour := open(t, c)
	for _, key := range []string{target.object("dead"), target.object("running"), neighbour.object("dead")} {
		must(server.Client.NewMultipartUpload(t.Context(), seaweed.Bucket, key, minio.PutObjectOptions{}))
	}
	check(t, target.AbortUploads(t.Context(), "", func(key string, _ time.Time) bool { return key != "running" }))
	if ours, theirs := unfinished(t, target), unfinished(t, neighbour); len(ours) != 1 || ours[0] != "running" || len(theirs) != 1 {
		t.Errorf("remaining uploads: %v and %v", ours, theirs)
	}
}

// cutWriter breaks the connection after a number of bytes.
type cutWriter struct {
	http.ResponseWriter
	left int
}

func (w *cutWriter) Write(p []byte) (int, error) {
	if w.left -= len(p); w.left < 0 {
		panic(http.ErrAbortHandler)
	}
	return w.ResponseWriter.Write(p)
}

func TestTransfersSurviveErrorsAndBrokenConnections(t *testing.T) {
	c := config(t)
	var puts, completes, ranges atomic.Int32
	intercept(t, &c, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		switch {
		case r.Method == http.MethodPut && puts.Add(1) == 1:
			w.WriteHeader(http.StatusServiceUnavailable)
		case r.Method == http.MethodPost && r.URL.Query().Has("uploadId") && completes.Add(1) == 1:
			next.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		default:
			if r.Header.Get("Range") != "" {
				ranges.Add(1)
			}
			next.ServeHTTP(&cutWriter{w, 3 << 20}, r)
		}
	})
	target, data := open(t, c), noise(minPartSize+1000)
	must(target.Put(t.Context(), "object", PutOptions{}, writing(data)))
	var got bytes.Buffer
	check(t, target.Get(t.Context(), "object", GetOptions{}, &got))
	if !bytes.Equal(got.Bytes(), data) || ranges.Load() < 2 {
		t.Errorf("read %d of %d bytes with %d range requests", got.Len(), len(data), ranges.Load())
	}
}

func TestUploadsRetryTransientErrorsWithoutAServerErrorStatus(t *testing.T) {
	c := config(t)
	var puts, completes atomic.Int32
	failures := []string{"<Error><Code>SlowDown</Code></Error>", "<Error><Code>ServiceUnavailable</Code></Error>", " "}
	intercept(t, &c, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		switch {
		case r.Method == http.MethodPut && puts.Add(1) == 1:
			_, _ = io.Copy(io.Discard, r.Body)
			http.Error(w, "<Error><Code>IncompleteBody</Code></Error>", http.StatusBadRequest)
		case r.Method == http.MethodPost && r.URL.Query().Has("uploadId") && int(completes.Add(1)) <= len(failures):
			_, _ = io.WriteString(w, failures[completes.Load()-1])
		default:
			next.ServeHTTP(w, r)
		}
	})
	target := open(t, c)
	_, err := target.Put(t.Context(), "object", PutOptions{}, writing(noise(minPartSize)))
	check(t, err)
	check(t, target.Get(t.Context(), "object", GetOptions{}, io.Discard))
}

func TestAStalledServerFailsTheUploadAndItsSource(t *testing.T) {
	c := config(t)
	c.Timeout = time.Second
	intercept(t, &c, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.Method == http.MethodPut {
			<-t.Context().Done()
		}
		next.ServeHTTP(w, r)
	})
	_, err := open(t, c).Put(t.Context(), "object", PutOptions{}, func(to io.Writer) error {
		_, _ = io.Copy(to, rand.NewChaCha8([32]byte{})) // endless
		return errors.New("killed")
	})
	if !IsStorageError(err) {
		t.Errorf("Put = %v, want a StorageError", err)
	}
}

func TestDamagedObjectsAreDetected(t *testing.T) {
	target := open(t, config(t))
	must(target.Put(t.Context(), "object", PutOptions{Compress: true}, writing(noise(200<<10))))
	good := must(server.Get(t.Context(), seaweed.Bucket, target.object("object")))
	flipped := bytes.Clone(good)
	flipped[100<<10] ^= 1
	for name, damaged := range map[string][]byte{"truncated": good[:len(good)-1], "modified": flipped, "empty": nil} {
		check(t, server.Put(t.Context(), seaweed.Bucket, target.object("object"), string(damaged)))
		if err := target.Get(t.Context(), "object", GetOptions{Decompress: true}, io.Discard); !errors.Is(err, ErrCorrupt) || IsStorageError(err) {
			t.Errorf("%s object: Get = %v", name, err)
		}
	}
}

func TestALocationBelongsToOneClusterAndOneKey(t *testing.T) {
	c := config(t)
	target := open(t, c)
	check(t, target.Claim(t.Context(), "first", ""))
	check(t, target.Claim(t.Context(), "first", ""))
	if err := target.Claim(t.Context(), "second", ""); !errors.Is(err, ErrOtherCluster) {
		t.Errorf("Claim by another cluster = %v", err)
	}
	c.Identity = must(NewIdentity())
	if err := open(t, c).Claim(t.Context(), "first", ""); !errors.Is(err, ErrWrongKey) {
		t.Errorf("Claim with another key = %v", err)
	}
	check(t, target.TakeOver(t.Context(), "second", ""))
	if err := target.Claim(t.Context(), "first", ""); !errors.Is(err, ErrOtherCluster) {
		t.Errorf("Claim after a takeover = %v", err)
	}
}

func TestLockedObjectsStayVisible(t *testing.T) {
	c := config(t)
	c.Access.Bucket.Name = "locked"
	check(t, server.CreateLockedBucket(t.Context(), "locked"))
	target := open(t, c)
	if lock := must(target.Probe(t.Context())); lock.Round(time.Hour) != 24*time.Hour {
		t.Errorf("Probe reports a lock of %s", lock)
	}
	must(target.Put(t.Context(), "large", PutOptions{}, writing(noise(minPartSize+1))))
	check(t, target.putText(t.Context(), "small", "text"))
	err := target.Delete(t.Context(), "small", "large")
	if locked, ok := errors.AsType[*LockedError](err); !ok || time.Until(locked.Until) < 23*time.Hour {
		t.Errorf("Delete = %v, want a LockedError", err)
	}
	check(t, target.Get(t.Context(), "large", GetOptions{}, io.Discard))
}

func TestDeleteFreesEveryVersion(t *testing.T) {
	c := config(t)
	c.Access.Bucket.Name = "versioned"
	check(t, server.Client.MakeBucket(t.Context(), "versioned", minio.MakeBucketOptions{}))
	check(t, server.Client.EnableVersioning(t.Context(), "versioned"))
	target := open(t, c)
	check(t, target.putText(t.Context(), "object", "one"))
	check(t, target.putText(t.Context(), "object", "two"))
	check(t, target.Delete(t.Context(), "object"))
	for version := range server.Client.ListObjectsIter(t.Context(), "versioned", minio.ListObjectsOptions{Recursive: true, WithVersions: true}) {
		if !strings.HasSuffix(version.Key, "/") {
			t.Errorf("version %s of %s remains (%v)", version.VersionID, version.Key, version.Err)
		}
	}
}

func TestProbeNamesTheRemedy(t *testing.T) {
	good := config(t)
	for want, change := range map[string]func(*swarm.BucketAccess){
		"check the secret key":               func(a *swarm.BucketAccess) { a.SecretKey = "wrong-secret" },
		"check the access key and":           func(a *swarm.BucketAccess) { a.AccessKey = "unknown" },
		"check the access key's permissions": func(a *swarm.BucketAccess) { a.AccessKey = seaweed.ReaderAccessKey },
	} {
		c := good
		change(&c.Access)
		if _, err := open(t, c).Probe(t.Context()); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), c.Access.SecretKey) {
			t.Errorf("Probe = %v, want %q", err, want)
		}
	}
}

func TestPartsFitObjectsMuchLargerThanExpected(t *testing.T) {
	for _, hint := range []int64{0, 10 << 30, 1 << 40} {
		if total, want := int64(partSize(hint))*maxParts, max(78<<30, 3*hint); total < want {
			t.Errorf("hint %d: the limit is %d bytes, want at least %d", hint, total, want)
		}
	}
	if size := partSize(10 << 30); size != minPartSize {
		t.Errorf("a 10 GiB object has parts of %d bytes", size)
	}
}

func TestInvalidLocationsAreRefusedWithoutEchoingSecrets(t *testing.T) {
	for _, text := range []string{"bucket", "https://host/bucket", "s3://", "s3://key:hunter2@bucket/x", "s3://bucket/a/../b", "s3://bucket/a//b", "s3://bucket/a b"} {
		if _, err := ParseURL(text); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("ParseURL(%q) = %v", text, err)
		}
	}
	for _, text := range []string{"localhost:9000", "ftp://localhost", "https://key:hunter2@localhost", "https://localhost/bucket"} {
		if _, err := parseEndpoint(text); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("parseEndpoint(%q) = %v", text, err)
		}
	}
	if got := URL(must(ParseURL("s3://bucket/a/b/"))); got != "s3://bucket/a/b" {
		t.Errorf("round trip gives %s", got)
	}
}

// Existing repositories could not be opened if the derivation changed.
func TestRepositoryPasswordsAreStable(t *testing.T) {
	const keyFile = "# for this test only\r\nAGE-SECRET-KEY-1CL0NZ6YYMA9KJQWSQ4674LJMSPP5AKG9W6J2PUNCW96C77U9FTUQGH2GYZ\r\n"
	access := swarm.BucketAccess{Bucket: swarm.Bucket{Endpoint: "http://127.0.0.1:1"}, AccessKey: "a", SecretKey: "s"}
	got := must(open(t, Config{Access: access, Identity: keyFile}).RepositoryPassword("shop/data"))
	if want := "f28c6184faca96ed28a19bc91e34bb24f2f6245517ea10d65b75dacd4edc8327"; got != want {
		t.Errorf("password = %s, want %s", got, want)
	}
}
