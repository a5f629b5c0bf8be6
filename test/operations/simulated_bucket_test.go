package operations

import (
	"context"
	"crypto/md5"
	"encoding/xml"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
	"github.com/gitswarm/gitswarm/nodeagent/agenttest"
)

// simulatedS3 is a bucket in memory, without versions, multipart uploads or authentication.
type simulatedS3 struct {
	address string
	pipe    *agenttest.Pipe
	server  *http.Server

	mu      sync.Mutex
	objects map[string]s3Object
}

type s3Object struct {
	Key, ETag    string
	Size         int
	LastModified time.Time
	content      []byte
}

var (
	s3Servers sync.Map // *agenttest.Pipe by address
	s3Count   atomic.Int32
)

// dialS3 takes the place of the network for all buckets of this process.
func dialS3(ctx context.Context, _, address string) (net.Conn, error) {
	if pipe, exists := s3Servers.Load(address); exists {
		return pipe.(*agenttest.Pipe).Dial(ctx)
	}
	return nil, syscall.ECONNREFUSED
}

func newSimulatedS3() *simulatedS3 {
	s := &simulatedS3{pipe: agenttest.NewPipe(), objects: map[string]s3Object{}}
	s.address = fmt.Sprint("127.0.0.1:", 1024+s3Count.Add(1)) // no HTTP proxy applies to this host
	s.server = &http.Server{Handler: s}
	s3Servers.Store(s.address, s.pipe)
	go s.server.Serve(s.pipe)
	return s
}

func (s *simulatedS3) close() {
	s3Servers.Delete(s.address)
	s.server.Close()
}

func (c *simulatedCluster) newBucket(name string) *bucket {
	return newBucket(c.s3, "http://"+c.s3.address, name)
}

func (s *simulatedS3) Env() []string {
	return []string{"AWS_ACCESS_KEY_ID=simulated", "AWS_SECRET_ACCESS_KEY=simulated"}
}

func (s *simulatedS3) Keys(_ context.Context, _, prefix string) ([]string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(sortedKeys(s.objects), func(key string) bool { return !strings.HasPrefix(key, prefix) }), nil
}

func (s *simulatedS3) Get(_ context.Context, _, key string) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if object, exists := s.objects[key]; exists {
		return object.content, nil
	}
	return nil, fs.ErrNotExist
}

func (s *simulatedS3) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	key, query := strings.TrimPrefix(r.URL.Path, "/"+seaweed.Bucket+"/"), r.URL.Query()
	s.mu.Lock()
	object, exists := s.objects[key]
	listing := s.list(query.Get("prefix"), query.Get("delimiter"))
	switch r.Method {
	case http.MethodPut:
		object = s3Object{key, fmt.Sprintf(`"%x"`, md5.Sum(body)), len(body), time.Now().UTC(), body}
		s.objects[key] = object
	case http.MethodDelete:
		delete(s.objects, key)
	}
	s.mu.Unlock() // a write to the connection may block, and virtual time stands still while a goroutine waits for a mutex
	w.Header().Set("ETag", object.ETag)
	switch {
	case r.Method == http.MethodPut:
	case r.Method == http.MethodDelete:
		w.WriteHeader(http.StatusNoContent)
	case query.Has("location"):
		io.WriteString(w, "<LocationConstraint/>")
	case query.Has("uploads") && r.Method == http.MethodGet:
		io.WriteString(w, "<ListMultipartUploadsResult/>")
	case query.Has("list-type"):
		xml.NewEncoder(w).Encode(listing)
	case len(query) > 0:
		http.Error(w, "<Error><Code>NotImplemented</Code></Error>", http.StatusNotImplemented)
	case !exists:
		http.Error(w, "<Error><Code>NoSuchKey</Code></Error>", http.StatusNotFound)
	default:
		http.ServeContent(w, r, "", object.LastModified, strings.NewReader(string(object.content)))
	}
}

type s3Listing struct {
	XMLName        xml.Name `xml:"ListBucketResult"`
	Contents       []s3Object
	CommonPrefixes []s3Prefix
}

type s3Prefix struct{ Prefix string }

func (s *simulatedS3) list(prefix, delimiter string) (listing s3Listing) {
	for _, key := range sortedKeys(s.objects) {
		rest, matches := strings.CutPrefix(key, prefix)
		if dir, _, nested := strings.Cut(rest, "/"); matches && nested && delimiter != "" {
			listing.CommonPrefixes = slices.Compact(append(listing.CommonPrefixes, s3Prefix{prefix + dir + "/"}))
		} else if matches {
			listing.Contents = append(listing.Contents, s.objects[key])
		}
	}
	return listing
}
