package offsite

import (
	"encoding/json"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/swarm"
)

// The permissions that the manual lists.
var (
	basicPermissions = []string{
		"s3:GetBucketLocation", "s3:ListBucket", "s3:GetObject", "s3:PutObject", "s3:DeleteObject",
		"s3:ListBucketMultipartUploads", "s3:AbortMultipartUpload",
	}
	versionPermissions = []string{
		"s3:ListBucketVersions", "s3:GetObjectVersion", "s3:DeleteObjectVersion", "s3:GetObjectRetention", "s3:GetObjectLegalHold",
	}
)

// minioServer is a real MinIO server. Unlike SeaweedFS, it has regions and policies like Amazon's.
type minioServer struct {
	*testing.T
	dir, endpoint string
}

func startMinIO(t *testing.T) minioServer {
	for _, program := range []string{"minio", "mc"} {
		if testing.Short() {
			t.Skip("starts an S3 server")
		}
		privileges.Require(t, privileges.Programs(program))
	}
	t.Parallel()
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	address := listener.Addr().String()
	listener.Close()
	s := minioServer{t, t.TempDir(), "http://" + address}
	cmd := exec.CommandContext(t.Context(), "minio", "server", "--quiet", "--address", address, filepath.Join(s.dir, "data"))
	cmd.Env = []string{
		"HOME=" + s.dir, "MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_SITE_REGION=eu-north-1",
		"MINIO_ROOT_USER=owner", "MINIO_ROOT_PASSWORD=owner-secret",
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	s.mc("ready", "owner")
	return s
}

func (s minioServer) mc(args ...string) {
	s.Helper()
	cmd := exec.CommandContext(s.Context(), "mc", args...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + s.dir, "MC_HOST_owner=" + strings.Replace(s.endpoint, "//", "//owner:owner-secret@", 1)}
	if output, err := cmd.CombinedOutput(); err != nil {
		s.Fatalf("mc %s: %v\n%s", args, err, output)
	}
}

// user returns a client of a bucket that has the allowed permissions, but none of the denied ones.
// MinIO otherwise lets some permissions imply others.
func (s minioServer) user(name, bucket, identity string, allowed []string, denied ...string) *Target {
	statement := func(effect string, actions []string) any {
		return map[string]any{"Effect": effect, "Action": actions, "Resource": []string{"arn:aws:s3:::" + bucket, "arn:aws:s3:::" + bucket + "/*"}}
	}
	statements := []any{statement("Allow", allowed)}
	if len(denied) > 0 {
		statements = append(statements, statement("Deny", denied))
	}
	policy := filepath.Join(s.dir, name+".json")
	check(s.T, os.WriteFile(policy, must(json.Marshal(map[string]any{"Version": "2012-10-17", "Statement": statements})), 0o600))
	s.mc("admin", "policy", "create", "owner", name, policy)
	s.mc("admin", "user", "add", "owner", name, "user-secret")
	s.mc("admin", "policy", "attach", "owner", name, "--user", name)
	access := swarm.BucketAccess{Bucket: swarm.Bucket{Endpoint: s.endpoint, Name: bucket, Prefix: "site"}, AccessKey: name, SecretKey: "user-secret"}
	return open(s.T, Config{Access: access, Identity: identity})
}

func TestMinIO(t *testing.T) {
	s, identity, all := startMinIO(t), must(NewIdentity()), slices.Concat(basicPermissions, versionPermissions)
	s.mc("mb", "--region", "eu-north-1", "owner/plain")
	s.mc("mb", "--region", "eu-north-1", "--with-lock", "owner/locked", "owner/versioned")
	s.mc("retention", "set", "--default", "compliance", "1d", "owner/locked")

	t.Run("the documented permissions suffice", func(t *testing.T) {
		target := s.user("basic", "plain", identity, basicPermissions)
		must(target.Probe(t.Context()))
		must(target.Put(t.Context(), "large", PutOptions{}, writing(noise(minPartSize+1))))
		check(t, target.Get(t.Context(), "large", GetOptions{}, io.Discard))
		must(target.client.NewMultipartUpload(t.Context(), "plain", target.object("dead"), minio.PutObjectOptions{}))
		check(t, target.AbortUploads(t.Context(), "dead", func(string, time.Time) bool { return true }))
		check(t, target.Delete(t.Context(), "large"))
		check(t, target.Purge(t.Context()))
		wantKeys(t, target, "")
	})
	t.Run("the region is found without its permission", func(t *testing.T) {
		must(s.user("regionless", "plain", identity, basicPermissions[1:], basicPermissions[0]).Probe(t.Context()))
	})
	t.Run("locked objects survive", func(t *testing.T) {
		testLockedObjectsSurvive(t, s.user("full", "locked", identity, all))
	})
	t.Run("own deletions stay deleted", func(t *testing.T) {
		testOwnDeletionsStayDeleted(t, s.user("limited", "versioned", identity, all[:9], "s3:DeleteObjectVersion"), s.user("admin", "versioned", identity, all))
	})
}
