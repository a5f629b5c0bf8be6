package operations

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
	"github.com/gitswarm/gitswarm/swarm"
)

// How many of the newest backups retention must keep.
const (
	keepVolumeBackups = 2 // small, so that a short sequence reaches it
	keepStateBackups  = 10
)

// bucket is one sequence's prefix on a real S3 server. The hosts reach it through a reverse proxy,
// which records who writes: a listing cannot tell one cluster's changes from another's.
type bucket struct {
	server           *seaweed.Server
	prefix, endpoint string
	key              *age.X25519Identity
	proxy            *http.Server

	mu     sync.Mutex
	writes map[string][]string // requests, by the client's IP address
}

func newBucket(server *seaweed.Server, hosts *lab.Cluster, name string) *bucket {
	b := &bucket{server: server, prefix: name + "/", writes: map[string][]string{}}
	var listener net.Listener
	must(hosts.Within(func() (err error) {
		listener, err = net.Listen("tcp", net.JoinHostPort(lab.Outside, "0"))
		return err
	}))
	upstream, err := url.Parse(server.Endpoint)
	must(err)
	b.key, err = age.GenerateX25519Identity()
	must(err)
	b.endpoint = "http://" + listener.Addr().String()
	b.proxy = &http.Server{Handler: &httputil.ReverseProxy{
		ErrorLog: log.New(io.Discard, "", 0), // hosts lose power in the middle of requests
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(upstream)
			r.Out.Host = r.In.Host // it is signed
			b.record(r.In)
		},
	}}
	go b.proxy.Serve(listener)
	return b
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

// newestRows returns the rows in each volume's newest backup. It reads them as standard tools do.
func (b *bucket) newestRows() map[string][]string {
	newest, rows := map[string]string{}, map[string][]string{}
	for _, s := range b.backups() {
		if volume, ok := strings.CutPrefix(s.dir(), "volumes/"); ok && s.isComplete() {
			newest[swarm.VolumeID(volume).Shown()] = strings.TrimSuffix(string(s), ".json.age") + ".tar.zst.age"
		}
	}
	for volume, key := range newest {
		rows[volume] = b.readArchive(key)
	}
	return rows
}

func (b *bucket) readArchive(key string) (rows []string) {
	object, err := b.server.Get(context.Background(), seaweed.Bucket, b.prefix+key)
	must(err)
	compressed, err := age.Decrypt(bytes.NewReader(object), b.key)
	must(err)
	plain, err := zstd.NewReader(compressed)
	must(err)
	defer plain.Close()
	for archive := tar.NewReader(plain); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			slices.Sort(rows)
			return rows
		}
		must(err)
		if name := path.Base(header.Name); isRow(name) {
			rows = append(rows, name)
		}
	}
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

// checkUploaded verifies that a volume's newest backup in the bucket has all rows that were written to it.
// The command may instead say that it has not been uploaded, as it does if the server is slow.
func (w *world) checkUploaded(c *command) string {
	if w.sites == nil || strings.Contains(c.text(), "is not on target") {
		return ""
	}
	volume := w.data.onDisk(c.target())
	rows, exists := w.sites.bucket.newestRows()[volume]
	return unless(exists && containsAll(rows, w.data.contents[volume]), "the bucket has %v of the rows %v", rows, w.data.contents[volume])
}
