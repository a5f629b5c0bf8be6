// Package seaweed runs a real S3 server, SeaweedFS, for tests, demos and benchmarks. The weed
// program must be on PATH.
package seaweed

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/swarm"
)

// The server's credentials, and the bucket that Start creates.
const (
	AccessKey = "test-access-key"
	SecretKey = "test-secret-key"
	Bucket    = "backups"

	ReaderAccessKey = "test-reader-key" // may only read and list; its secret key is SecretKey
)

const identities = `{"identities": [
{"name": "admin", "credentials": [{"accessKey": %[1]q, "secretKey": %[3]q}], "actions": ["Admin", "Read", "Write", "List", "Tagging"]},
{"name": "reader", "credentials": [{"accessKey": %[2]q, "secretKey": %[3]q}], "actions": ["Read", "List"]}]}`

// Config configures a Server.
type Config struct {
	Dir string // required; holds the data and the log, weed.log
	IP  string // address of the S3 port, which the caller must be able to reach; the default is 127.0.0.1

	// Prefix is put in front of the command line, for example to enter a network namespace. It must
	// replace itself with the command.
	Prefix []string
}

// Server is a SeaweedFS server.
type Server struct {
	Endpoint string      // http://IP:PORT
	Client   *minio.Core // for inspecting and changing buckets behind gitswarm's back

	dir    string
	args   []string
	ports  []string
	cmd    *exec.Cmd
	exited chan struct{}
}

// StartForTest starts a server that stops when the test ends. It skips the test in short mode, or
// if SeaweedFS is not installed.
func StartForTest(t testing.TB) *Server {
	t.Helper()
	if testing.Short() {
		t.Skip("starts an S3 server")
	}
	privileges.Require(t, privileges.Programs("weed"))
	s, err := Start(t.Context(), Config{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	return s
}

// Start starts a server and waits until Bucket accepts objects. The caller must call Stop.
func Start(ctx context.Context, config Config) (*Server, error) {
	ip := cmp.Or(config.IP, "127.0.0.1")
	ports, err := freePorts(8)
	if err != nil {
		return nil, err
	}
	users := filepath.Join(config.Dir, "identities.json")
	if err := os.WriteFile(users, fmt.Appendf(nil, identities, AccessKey, ReaderAccessKey, SecretKey), 0o600); err != nil {
		return nil, err
	}
	address := net.JoinHostPort(ip, ports[0])
	s := &Server{Endpoint: "http://" + address, dir: config.Dir, ports: ports}
	s.args = append(append(s.args, config.Prefix...), "weed", "-logtostderr", "server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1",
		"-master.telemetry=false", "-master.peers=none", "-master.volumeSizeLimitMB=1024",
		"-volume.max=200", "-volume.minFreeSpace=100MiB", "-filer.localSocket=filer.sock",
		"-s3", "-s3.ip.bind="+ip, "-s3.config=identities.json", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock")
	for i, flag := range []string{"s3.port", "s3.port.grpc", "master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc"} {
		s.args = append(s.args, "-"+flag+"="+ports[i])
	}
	s.Client, err = minio.NewCore(address, &minio.Options{Creds: credentials.NewStaticV4(AccessKey, SecretKey, ""), Region: "us-east-1", MaxRetries: 1})
	if err != nil {
		return nil, err
	}
	return s, s.Restart(ctx)
}

func freePorts(n int) ([]string, error) {
	var ports []string
	for range n {
		port, err := lab.FreePort()
		if err != nil {
			return nil, err
		}
		ports = append(ports, strconv.Itoa(port))
	}
	return ports, nil
}

// Restart starts a stopped server with the same address and data.
func (s *Server) Restart(ctx context.Context) error {
	log, err := os.Create(filepath.Join(s.dir, "weed.log"))
	if err != nil {
		return err
	}
	defer log.Close()
	cmd, exited := exec.Command(s.args[0], s.args[1:]...), make(chan struct{})
	cmd.Dir, cmd.Stdout, cmd.Stderr = s.dir, log, log
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + s.dir, "WEED_MASTER_VOLUME_GROWTH_COPY_1=1"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start SeaweedFS: %w", err)
	}
	s.cmd, s.exited = cmd, exited
	go func() {
		_ = cmd.Wait() // Stop kills it
		close(exited)
	}()
	if err := s.awaitReady(ctx); err != nil {
		s.Stop()
		output, _ := os.ReadFile(log.Name())
		return fmt.Errorf("start SeaweedFS: %w\n%s", err, output[max(0, len(output)-2000):])
	}
	return nil
}

func (s *Server) awaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	for {
		_ = s.Client.MakeBucket(ctx, Bucket, minio.MakeBucketOptions{}) // it exists after a restart
		err := s.Put(ctx, Bucket, "ready", strings.Repeat("x", 4096))
		if err == nil { // SeaweedFS 4.18 delays every write but the first until it has run for 15 seconds
			err = s.Put(ctx, Bucket, "ready", "x")
		}
		if err == nil {
			return s.Remove(ctx, Bucket, "ready")
		}
		select {
		case <-s.exited:
			return fmt.Errorf("weed ended with %s", s.cmd.ProcessState)
		default:
		}
		if sleep.For(ctx, 100*time.Millisecond) != nil {
			return err
		}
	}
}

// Stop kills the server, so that connections are refused. It does nothing if the server is stopped.
func (s *Server) Stop() {
	_ = s.cmd.Process.Kill()
	<-s.exited
	for _, port := range s.ports { // SeaweedFS has no option for the location of these sockets
		for _, server := range []string{"master", "volume", "filer", "s3"} {
			_ = os.Remove("/tmp/seaweedfs-" + server + "-grpc-" + port + ".sock")
		}
	}
}

// Pause suspends the server, so that requests hang, and returns a function that resumes it.
func (s *Server) Pause() (resume func()) {
	process := s.cmd.Process
	_ = process.Signal(syscall.SIGSTOP) // fails only if the server is stopped
	return func() { _ = process.Signal(syscall.SIGCONT) }
}

// Access returns the location and credentials of a prefix in Bucket.
func (s *Server) Access(prefix string) swarm.BucketAccess {
	return swarm.BucketAccess{Bucket: swarm.Bucket{Endpoint: s.Endpoint, Name: Bucket, Prefix: prefix}, AccessKey: AccessKey, SecretKey: SecretKey}
}

// Env returns the credentials as the environment variables that S3 clients read.
func (s *Server) Env() []string {
	return []string{"AWS_ACCESS_KEY_ID=" + AccessKey, "AWS_SECRET_ACCESS_KEY=" + SecretKey}
}

// CreateLockedBucket creates a versioned bucket in which new objects cannot be deleted for a day.
func (s *Server) CreateLockedBucket(ctx context.Context, name string) error {
	if err := s.Client.MakeBucket(ctx, name, minio.MakeBucketOptions{ObjectLocking: true}); err != nil {
		return err
	}
	return s.Client.SetObjectLockConfig(ctx, name, new(minio.Compliance), new(uint(1)), new(minio.Days))
}

// Keys returns the keys in a bucket that start with prefix.
func (s *Server) Keys(ctx context.Context, bucket, prefix string) (keys []string, _ error) {
	objects, err := s.Objects(ctx, bucket, prefix)
	for _, object := range objects {
		keys = append(keys, object.Key)
	}
	return keys, err
}

// Objects describes the objects in a bucket whose keys start with prefix.
func (s *Server) Objects(ctx context.Context, bucket, prefix string) ([]minio.ObjectInfo, error) {
	var objects []minio.ObjectInfo
	for object := range s.Client.ListObjectsIter(ctx, bucket, minio.ListObjectsOptions{Prefix: prefix, Recursive: true}) {
		if object.Err != nil {
			return nil, object.Err
		}
		if !strings.HasSuffix(object.Key, "/") {
			objects = append(objects, object)
		}
	}
	return objects, ctx.Err()
}

// Get returns an object as it is stored.
func (s *Server) Get(ctx context.Context, bucket, key string) ([]byte, error) {
	body, _, _, err := s.Client.GetObject(ctx, bucket, key, minio.GetObjectOptions{})
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(body)
}

// Put stores an object.
func (s *Server) Put(ctx context.Context, bucket, key, content string) error {
	_, err := s.Client.PutObject(ctx, bucket, key, strings.NewReader(content), int64(len(content)), "", "", minio.PutObjectOptions{})
	return err
}

// Remove deletes an object.
func (s *Server) Remove(ctx context.Context, bucket, key string) error {
	return s.Client.RemoveObject(ctx, bucket, key, minio.RemoveObjectOptions{})
}

// BeginUpload starts a multipart upload and abandons it.
func (s *Server) BeginUpload(ctx context.Context, bucket, key string) error {
	_, err := s.Client.NewMultipartUpload(ctx, bucket, key, minio.PutObjectOptions{})
	return err
}
