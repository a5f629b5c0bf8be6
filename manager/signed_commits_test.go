package manager

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/manager/store"
)

// Once the cluster has commit signers, an unsigned commit is held back until a signed one follows
// it.
func TestOnlySignedCommitsAreRolledOut(t *testing.T) {
	privileges.Require(t, privileges.Programs("ssh-keygen"))
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	before := s.healthy("shop")

	key := filepath.Join(t.TempDir(), "ana")
	must(t, exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key).Run())
	public, err := os.ReadFile(key + ".pub")
	must(t, err)
	cluster, _ := s.config.Store.View().Cluster()
	cluster.Settings.CommitSigners = "ana@example.org " + string(public)
	s.propose(store.Command{PutCluster: &cluster})

	s.push(map[string]string{"shop/compose.yaml": web("1", "    hostname: unsigned\n")})
	s.until("the source reports the missing signature", func(v *store.View) bool {
		source, _ := v.Source(s.source)
		return strings.Contains(source.Status.Problem, "it is not signed: have one of ana@example.org sign a commit")
	})
	if now := s.record("shop"); now.Head != before.Head {
		t.Errorf("an unsigned commit changed the head to %v", now.Head)
	}

	s.git(s.repo, "config", "gpg.format", "ssh")
	s.git(s.repo, "config", "user.signingkey", key)
	s.git(s.repo, "config", "commit.gpgsign", "true")
	s.push(map[string]string{"shop/compose.yaml": web("1", "    hostname: signed\n")})
	s.until("the signed commit is accepted", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return record.Accepted.Content != before.Accepted.Content
	})
}
