package signature

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

// testRepo is a repository whose commits are signed by the real git.
type testRepo struct {
	*testing.T
	dir string
}

func newTestRepo(t *testing.T, tools ...string) *testRepo {
	t.Helper()
	for _, tool := range append(tools, "git") {
		privileges.Require(t, privileges.Programs(tool))
	}
	s := &testRepo{t, t.TempDir()}
	s.run("git", "init", "-q")
	return s
}

func (s *testRepo) run(name string, args ...string) string {
	s.Helper()
	cmd := exec.Command(name, args...)
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), "HOME="+s.dir, "GNUPGHOME="+s.dir, "GIT_CONFIG_NOSYSTEM=1")
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		s.Fatalf("%s %v: %v\n%s", name, args, err, stderr.String())
	}
	return string(out)
}

// commit creates a commit with the given git config settings and returns the raw object.
func (s *testRepo) commit(settings ...string) []byte {
	s.Helper()
	args := []string{"-c", "user.name=Ana", "-c", "user.email=ana@example.org"}
	for _, setting := range settings {
		args = append(args, "-c", setting)
	}
	s.run("git", append(args, "commit", "-q", "--allow-empty", "-m", "a change\n\ngpgsig no header")...)
	return []byte(s.run("git", "cat-file", "commit", "HEAD"))
}

func (s *testRepo) sshKey(name string) (public string) {
	s.Helper()
	s.run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", name, "-f", name)
	key, err := os.ReadFile(filepath.Join(s.dir, name+".pub"))
	if err != nil {
		s.Fatal(err)
	}
	return string(key)
}

func (s *testRepo) expect(name string, signers string, commit []byte, want string) {
	s.Helper()
	known, err := Parse(signers)
	if err != nil {
		s.Fatal(err)
	}
	err = known.Check(commit, time.Now())
	if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
		s.Errorf("%s: got %v, want %q", name, err, want)
	}
}

func TestCommitsWithSSHSignatures(t *testing.T) {
	s := newTestRepo(t, "ssh-keygen")
	ana, ben := s.sshKey("ana"), s.sshKey("ben")
	known := "# who may deploy\r\nana@example.org " + ana
	good := s.commit("gpg.format=ssh", "commit.gpgsign=true", "user.signingkey="+filepath.Join(s.dir, "ana"))

	s.expect("signed by Ana", known, good, "")
	s.expect("modified message", known, bytes.Replace(good, []byte("a change"), []byte("a chance"), 1), "is not valid")
	s.expect("modified tree", known, bytes.Replace(good, []byte("tree 4b"), []byte("tree 4c"), 1), "is not valid")
	s.expect("unknown signer", "ben@example.org "+ben, good, "signed by an unknown key")
	s.expect("expired key", `ana@example.org valid-before="20200101" `+ana, good, "expired at 2020-01-01")
	s.expect("wrong namespace", `ana@example.org namespaces="file" `+ana, good, "not allowed for git")
	s.expect("unsigned commit", known, s.commit(), "not signed")
}

func TestCommitsWithOpenPGPSignatures(t *testing.T) {
	s := newTestRepo(t, "gpg")
	key := func(name, expires string) string {
		s.run("gpg", "--batch", "--passphrase", "", "--quick-generate-key", name+"@example.org", "ed25519", "sign", expires)
		return s.run("gpg", "--armor", "--export", name+"@example.org")
	}
	ana, ben := key("ana", "never"), key("ben", "1d")
	good := s.commit("commit.gpgsign=true", "user.signingkey=ana@example.org")
	s.expect("signed by Ana", ben+ana, good, "")
	s.expect("modified message", ana, bytes.Replace(good, []byte("a change"), []byte("a chance"), 1), "OpenPGP signature is not valid")
	s.expect("unknown signer", ben, good, "OpenPGP signature is not valid")

	known, err := Parse(ben)
	if err != nil {
		t.Fatal(err)
	}
	soon := s.commit("commit.gpgsign=true", "user.signingkey=ben@example.org")
	if err := known.Check(soon, time.Now()); err != nil {
		t.Errorf("before the key expires: %v", err)
	}
	if err := known.Check(soon, time.Now().Add(48*time.Hour)); err == nil {
		t.Error("commit was accepted after the key expired")
	}
	s.run("gpgconf", "--kill", "all")
}

func TestParseRejectsInvalidSigners(t *testing.T) {
	for text, want := range map[string]string{
		"":                              "no signers found",
		"# nobody\n\nana@example.org x": "line 3: no valid key",
		pgpBegin + "\n":                 "line 1: the OpenPGP key has no END line",
		"ana no-touch-required ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ5ZBKTb6LtTa5G1cQx1vQ0Mj4ZqYk9vYz0X8bqjT7aW": "unknown option",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}
