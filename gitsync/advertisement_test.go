package gitsync

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestSHA256RepositoryIsRefusedOverEveryTransport(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	for dir, flag := range map[string]string{r.bare: "--bare", r.work: "--no-bare"} {
		if err := os.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
		r.run("", "git", "init", "-q", flag, "-b", "main", "--object-format=sha256", dir)
	}
	r.git("remote", "add", "origin", r.bare)
	r.push("one", map[string]string{"a": "1"})

	ssh := newSSHServer(t, filepath.Dir(r.bare))
	for _, c := range []struct {
		source     swarm.Source
		credential swarm.Credential
	}{
		{r.source(), swarm.Credential{}},
		{newGitServer(t, r).source(), swarm.Credential{Password: token}},
		{ssh.source(), swarm.Credential{SSHKey: ssh.user, KnownHosts: ssh.knownHosts()}},
	} {
		f := follow(t, New(Config{Dir: t.TempDir()}), c.source, c.credential)
		f.problem("sha256 object format", "git fast-export")
		f.stop()
	}
}
