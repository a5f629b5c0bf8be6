package nodeagent

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/internal/restic"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
	"github.com/gitswarm/gitswarm/swarm"
)

// snapshots is a volume's repository on a real S3 server.
type snapshots struct {
	*testing.T
	s3         *seaweed.Server
	bucket     string
	call       *offsiteCall
	repository restic.Repository
	files      map[string][]byte // the content of each snapshot's file
}

func newSnapshots(t *testing.T, s3 *seaweed.Server, bucket string) *snapshots {
	s, access := &snapshots{T: t, s3: s3, bucket: bucket, files: make(map[string][]byte)}, s3.Access("")
	access.Bucket.Name = bucket
	identity, err := offsite.NewIdentity()
	s.must(err)
	target, err := offsite.Open(offsite.Config{Access: access, Identity: identity})
	s.must(err)
	t.Cleanup(target.Close)
	s.call = &offsiteCall{target: target, request: swarm.OffsiteRequest{Backup: swarm.Backup{Volume: "shop/data"}}}
	s.repository = restic.Repository{URL: target.RepositoryURL("shop/data"), Password: "password", Access: access, Dir: t.TempDir()}
	return s
}

func (s *snapshots) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *snapshots) backUp(id string) (snapshot string) {
	s.Helper()
	dir, data := s.TempDir(), make([]byte, 100<<10)
	_, _ = rand.NewChaCha8([32]byte{id[0]}).Read(data)
	s.must(os.WriteFile(filepath.Join(dir, "file"), data, 0o600))
	s.must(s.call.prepareRepository(s.Context(), s.repository))
	s.must(s.repository.RepairIndex(s.Context()))
	summary, err := s.repository.Backup(s.Context(), dir, id)
	s.must(err)
	s.files[summary.Snapshot] = data
	return summary.Snapshot
}

// restore restores a snapshot as a node without a cache does.
func (s *snapshots) restore(snapshot, parent string) error {
	backup, repository := s.call.request.Backup, s.repository
	backup.Offsite.Snapshot, repository.Dir = snapshot, s.TempDir()
	dir, err := restoreSnapshot(s.Context(), s.call.target, repository, backup, parent)
	if err != nil {
		return err
	}
	if data, err := os.ReadFile(filepath.Join(dir, "file")); err != nil || !bytes.Equal(data, s.files[snapshot]) {
		return errors.Join(errors.New("the restored file differs"), err)
	}
	return nil
}

// each calls change for the current objects below a directory of the repository.
func (s *snapshots) each(dir string, change func(key string) error) {
	keys, err := s.s3.Keys(s.Context(), s.bucket, offsite.RepositoryKey("shop/data")+"/"+dir)
	s.must(err)
	for _, key := range keys {
		s.must(change(key))
	}
}

func TestIncrementalBackupsInADamagedBucket(t *testing.T) {
	privileges.Require(t, privileges.Programs("restic"))
	t.Parallel()
	s3 := seaweed.StartForTest(t)

	t.Run("locked versions are restored, and backups continue", func(t *testing.T) {
		s := newSnapshots(t, s3, "locked")
		s.must(s3.CreateLockedBucket(t.Context(), s.bucket))
		first := s.backUp("1")
		s.each("", func(key string) error { return s3.Put(t.Context(), s.bucket, key, "junk") })
		s.must(s.restore(first, t.TempDir()))
		second := s.backUp("2")
		s.each("", func(key string) error { return s3.Remove(t.Context(), s.bucket, key) })
		third := s.backUp("3")
		s.must(errors.Join(s.restore(second, t.TempDir()), s.restore(third, t.TempDir())))
	})
	t.Run("only the snapshot's own faults are damage", func(t *testing.T) {
		s := newSnapshots(t, s3, seaweed.Bucket)
		snapshot := s.backUp("1")
		file := filepath.Join(t.TempDir(), "file")
		s.must(os.WriteFile(file, nil, 0o600))
		if err := s.restore(snapshot, file); err == nil || errors.Is(err, restic.ErrDamaged) {
			t.Errorf("restore into an unusable directory: %v", err)
		}
		s.each("data/", func(key string) error {
			data, err := s3.Get(t.Context(), s.bucket, key)
			if err != nil || len(data) < 100<<10 {
				return err
			}
			data[1000] ^= 1
			return s3.Put(t.Context(), s.bucket, key, string(data))
		})
		if err := s.restore(snapshot, t.TempDir()); !errors.Is(err, restic.ErrDamaged) {
			t.Errorf("restore from a corrupt pack: %v", err)
		}
		s.each("snapshots/", func(key string) error { return s3.Put(t.Context(), s.bucket, key, "junk") })
		s.must(s.restore(s.backUp("2"), t.TempDir()))
	})
}
