package gitsync

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/gitswarm/gitswarm/gitsync/signature"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/swarm"
)

// A pusher has a commit that edits two files of its repository.
type pusher struct {
	*repository
	key    ssh.Signer
	commit *NewCommit
	send   func(Push) error
}

func overHTTPAndSSH(t *testing.T, test func(*testing.T, pusher)) {
	for _, protocol := range []string{"http", "ssh"} {
		t.Run(protocol, func(t *testing.T) {
			p := pusher{repository: newRepository(t)}
			p.server("config", "http.receivepack", "true")
			p.server("config", "receive.fsckObjects", "true")
			p.write(map[string]string{"a/b/compose.yaml": "old\n", "a.txt": "same\n", "a/real.env": "old\n"})
			p.run(p.work, "sh", "-c", "chmod +x a/real.env && ln -s a/real.env .env")
			p.push("first", nil)
			source, credential := newGitServer(t, p.repository).source(), swarm.Credential{Password: token}
			if protocol == "ssh" {
				server := newSSHServer(t, filepath.Dir(p.bare))
				source, credential = server.source(), swarm.Credential{SSHKey: server.user, KnownHosts: server.knownHosts()}
			}
			syncer := New(Config{Dir: t.TempDir()})
			parent, err := syncer.Fetch(t.Context(), source, credential)
			if err != nil {
				t.Fatal(err)
			}
			p.key, _ = newKey(t)
			p.commit, err = parent.Child(Change{
				Files:   map[string][]byte{"a/b/compose.yaml": []byte("new\n"), ".env": []byte("new\n")},
				Message: "update\n", Name: "bot", Email: "bot@example.org", At: time.Now(),
				Sign: func(payload []byte) (string, error) { return signature.Sign(p.key, payload) },
			})
			if err != nil {
				t.Fatal(err)
			}
			p.send = func(push Push) error { return syncer.Push(t.Context(), source, credential, push) }
			test(t, p)
		})
	}
}

func (p pusher) server(args ...string) string { return p.run(p.bare, "git", args...) }

func TestGitVerifiesAPushedCommit(t *testing.T) {
	privileges.Require(t, privileges.Programs("ssh-keygen"))
	overHTTPAndSSH(t, func(t *testing.T, p pusher) {
		if err := p.send(Push{Branch: "main", Commit: p.commit}); err != nil {
			t.Fatal(err)
		}
		if got := p.server("diff", "--numstat", "--summary", "main~", "main"); got != "1\t1\ta/b/compose.yaml\n1\t1\ta/real.env" {
			t.Errorf("the commit changes:\n%s", got)
		}
		p.write(map[string]string{"signers": "bot " + string(ssh.MarshalAuthorizedKey(p.key.PublicKey()))})
		p.server("-c", "gpg.ssh.allowedSignersFile="+filepath.Join(p.work, "signers"), "verify-commit", "main")
	})
}

func TestPushNeverOverwritesAnotherCommit(t *testing.T) {
	overHTTPAndSSH(t, func(t *testing.T, p pusher) {
		var theirs string
		race := func(string) error { theirs = p.push("theirs", nil); return nil }
		if err := p.send(Push{Branch: "main", Commit: p.commit, Allow: race}); err == nil {
			t.Error("the push won a race")
		}
		if err := p.send(Push{Branch: "main", Commit: p.commit}); !errors.Is(err, ErrBranchMoved) {
			t.Errorf("got %v, want ErrBranchMoved", err)
		}
		if p.server("rev-parse", "main") != theirs {
			t.Error("their commit is lost")
		}
	})
}

func TestPushCreatesAndDeletesABranch(t *testing.T) {
	overHTTPAndSSH(t, func(t *testing.T, p pusher) {
		var tips []string
		for _, commit := range []*NewCommit{p.commit, nil, nil} {
			if err := p.send(Push{Branch: "x/y", Commit: commit, Allow: func(tip string) error { tips = append(tips, tip); return nil }}); err != nil {
				t.Fatal(err)
			}
		}
		if got := strings.Join(tips, ","); got != ","+p.commit.ID+"," {
			t.Errorf("the branch pointed to %q", tips)
		}
	})
}

func TestRejectedPushQuotesTheHook(t *testing.T) {
	overHTTPAndSSH(t, func(t *testing.T, p pusher) {
		if err := os.MkdirAll(filepath.Join(p.bare, "hooks"), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(p.bare, "hooks/pre-receive"), []byte("#!/bin/sh\necho main is protected\nexit 1\n"), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := p.send(Push{Branch: "main", Commit: p.commit}); err == nil || !strings.Contains(err.Error(), "main is protected") {
			t.Errorf("got %v", err)
		}
	})
}
