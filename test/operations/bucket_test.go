package operations

import (
	"bytes"
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"filippo.io/age"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
	"github.com/gitswarm/gitswarm/swarm"
)

// How many of the newest backups retention must keep.
const (
	keepVolumeBackups = 2 // small, so that a short sequence reaches it
	keepStateBackups  = 10
)

// objectStore is an S3 server, as the test reads it.
type objectStore interface {
	Keys(ctx context.Context, bucket, prefix string) ([]string, error)
	Get(ctx context.Context, bucket, key string) ([]byte, error)
	Env() []string
}

// bucket is a prefix on an S3 server that belongs to one sequence.
type bucket struct {
	server           objectStore
	prefix, endpoint string
	key              *age.X25519Identity
	archives         map[string][]string // the rows of those that were read, by key

	mu     sync.Mutex
	writes map[string][]string // requests, by the client's IP address
}

func newBucket(server objectStore, endpoint, name string) *bucket {
	key, err := age.GenerateX25519Identity()
	must(err)
	return &bucket{server: server, prefix: name + "/", endpoint: endpoint, key: key, archives: map[string][]string{}, writes: map[string][]string{}}
}

// newBucket lets the hosts reach the server through a reverse proxy, which records who writes: a listing
// cannot tell one cluster's changes from another's.
func (c *realCluster) newBucket(name string) *bucket {
	var listener net.Listener
	must(c.Within(func() (err error) {
		listener, err = net.Listen("tcp", net.JoinHostPort(lab.Outside, "0"))
		return err
	}))
	upstream, err := url.Parse(c.s3().Endpoint)
	must(err)
	b := newBucket(c.s3(), "http://"+listener.Addr().String(), name)
	proxy := &http.Server{Handler: &httputil.ReverseProxy{
		ErrorLog: log.New(io.Discard, "", 0), // hosts lose power in the middle of requests
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(upstream)
			r.Out.Host = r.In.Host // it is signed
			b.record(r.In)
		},
	}}
	c.proxies = append(c.proxies, proxy)
	go proxy.Serve(listener)
	return b
}

// bucketFlags returns the location and the secrets of a target's bucket, which it creates on first use.
func (w *world) bucketFlags(target string) []string {
	if w.buckets[target] == nil {
		w.buckets[target] = w.cluster.newBucket(filepath.Base(w.dir) + "-" + target)
	}
	b, credentials, key := w.buckets[target], filepath.Join(w.dir, "credentials"), filepath.Join(w.dir, target+".key")
	writeFile(credentials, strings.Join(b.server.Env(), "\n"))
	writeFile(key, b.key.String()+"\n")
	return []string{b.url(), "--endpoint", b.endpoint, "--credentials-file", credentials, "--key-file", key}
}

// noteTarget records which buckets the cluster has, and which one gets new backups.
func (w *world) noteTarget(c *command) {
	switch name := c.target(); {
	case c.exit != 0, c.has("--help"):
	case c.is("backup target rm"):
		if delete(w.targets, name); w.defaultTarget == name {
			w.defaultTarget = ""
		}
	default:
		if c.has("--default") || len(w.targets) == 0 {
			w.defaultTarget = name
		}
		w.targets[name] = true
	}
}

func (b *bucket) record(r *http.Request) {
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		return
	}
	client, _, _ := net.SplitHostPort(r.RemoteAddr)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.writes[client] = append(b.writes[client], r.Method+" "+r.URL.Path)
}

// takeWrites returns the requests by which hosts have tried to change the bucket since the last call.
func (b *bucket) takeWrites(hosts ...*lab.Host) (requests []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, h := range hosts {
		requests = append(requests, b.writes[h.Address]...)
		delete(b.writes, h.Address)
	}
	return requests
}

func (b *bucket) url() string { return "s3://" + seaweed.Bucket + "/" + path.Clean(b.prefix) }

// storedBackup is the object that holds a backup's data, or its manifest.
type storedBackup string

var backupTime = regexp.MustCompile(`^\d{8}-\d{6}`)

func (s storedBackup) id() string    { return backupTime.FindString(path.Base(string(s))) }
func (s storedBackup) dir() string   { return path.Dir(string(s)) }
func (s storedBackup) isState() bool { return s.dir() == "state" }

// isComplete reports whether the object is the last one that its backup writes.
func (s storedBackup) isComplete() bool {
	return s.isState() || strings.HasSuffix(string(s), ".json.age")
}

// backups lists the objects of state backups and volume backups. Those of one directory are in the order of their age.
func (b *bucket) backups() (list []storedBackup) {
	keys, err := b.server.Keys(context.Background(), seaweed.Bucket, b.prefix)
	must(err)
	for _, key := range keys {
		if s := storedBackup(strings.TrimPrefix(key, b.prefix)); s.id() != "" {
			list = append(list, s)
		}
	}
	slices.Sort(list)
	return list
}

// newestState returns the ID of the newest state backup, or "".
func (b *bucket) newestState() (id string) {
	for _, s := range b.backups() {
		if s.isState() {
			id = s.id()
		}
	}
	return id
}

// copies returns the complete volume backups, those of each volume oldest first. It reads them as standard tools do.
func (b *bucket) copies(target string) (found []storedCopy) {
	for _, s := range b.backups() {
		if volume, ok := strings.CutPrefix(s.dir(), "volumes/"); ok && s.isComplete() {
			if rows, exists := b.readArchive(strings.TrimSuffix(string(s), ".json.age") + ".tar.zst.age"); exists {
				found = append(found, storedCopy{modelName(swarm.VolumeID(volume)), dataCopy{kind: backup, id: s.id(), place: target, rows: rows}})
			}
		}
	}
	return found
}

// newestRows returns the rows in each volume's newest backup.
func (b *bucket) newestRows() map[string][]string {
	rows := map[string][]string{}
	for _, c := range b.copies("") {
		rows[c.volume] = c.rows
	}
	return rows
}

func (b *bucket) readArchive(key string) (rows []string, exists bool) {
	if rows, exists = b.archives[key]; exists {
		return rows, true
	}
	object, err := b.server.Get(context.Background(), seaweed.Bucket, b.prefix+key)
	if err != nil {
		return nil, false // retention has just deleted it
	}
	compressed, err := age.Decrypt(bytes.NewReader(object), b.key)
	must(err)
	b.archives[key], err = rowsInArchive(compressed)
	must(err)
	return b.archives[key], true
}

// checkBucket verifies that only production writes to the bucket, and that each backup that is gone
// had enough successors or was deleted by the user.
func (w *world) checkBucket() {
	s := w.sites
	for _, old := range s.returned {
		w.applies("superseded")
		if requests := s.bucket.takeWrites(old.hosts...); len(requests) > 0 {
			w.fail("superseded", "the old site changed the bucket: %q", requests)
		}
	}
	before := s.listed
	s.listed = s.bucket.backups()
	known := slices.Compact(slices.Sorted(slices.Values(slices.Concat(before, s.listed))))
	for _, gone := range before {
		if slices.Contains(s.listed, gone) || !w.applies("retention", skipIf(slices.Contains(s.deleted, gone.id()), "the user removed the backup")) {
			continue
		}
		newer := slices.DeleteFunc(slices.Clone(known), func(other storedBackup) bool {
			return other.dir() != gone.dir() || !other.isComplete() || other.id() <= gone.id()
		})
		if len(newer) < keepVolumeBackups || gone.isState() && len(newer) < keepStateBackups {
			w.fail("retention", "%s was deleted, and the only newer backups are %q", gone, newer)
		}
	}
}
