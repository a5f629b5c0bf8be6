package daemon

import (
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// says is a program that answers `version -o json` as a build of that level.
func says(level int) string {
	return fmt.Sprintf("#!/bin/sh\n[ \"$*\" = 'version -o json' ] || exit 3\necho '{\"client\": {\"version\": \"v9\", \"build\": \"abc\", \"level\": %d}}'\n", level)
}

// newTestSuccessor is of a daemon whose binary is own/gitswarm, with a shim
// beside it.
func newTestSuccessor(t *testing.T) (s *successor, dir string) {
	t.Helper()
	privileges.Require(t, privileges.Root)
	dir = t.TempDir()
	for name, text := range map[string]string{"own/gitswarm": "old daemon", "own/gitswarm-shim": "old shim"} {
		writeProgram(t, filepath.Join(dir, name), text)
	}
	running := func() (swarm.Digest, error) { return "sha256:running", nil }
	return &successor{own: filepath.Join(dir, "own/gitswarm"), running: running, log: slog.New(slog.DiscardHandler)}, dir
}

func writeProgram(t *testing.T, path, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, []byte(text), 0o755))
	must(t, os.Chmod(path, 0o755))
}

func TestInstallsABuildWithItsCompanionsAndKeepsWhatWasThere(t *testing.T) {
	s, dir := newTestSuccessor(t)
	next := filepath.Join(dir, "new", "gitswarm")
	writeProgram(t, next, says(store.Level+9))
	writeProgram(t, filepath.Join(dir, "new", "gitswarm-shim"), "new shim")
	writeProgram(t, filepath.Join(dir, "new", "gitswarm-client"), "new client")
	writeProgram(t, filepath.Join(dir, "new", "gitswarm-builder"), "new builder")

	looked, err := s.upgrade(t.Context(), swarm.UpgradeRequest{Binary: next})
	must(t, err)
	if looked.Version != "v9 (abc)" || looked.Level != store.Level+9 || looked.Own != s.own || looked.Current() {
		t.Errorf("the build is %+v", looked)
	}
	if left, _ := filepath.Glob(filepath.Join(dir, "own", "*")); len(left) != 2 {
		t.Errorf("a look left %q", left)
	}

	_, err = s.upgrade(t.Context(), swarm.UpgradeRequest{Binary: next, Digest: looked.Digest, Install: true})
	must(t, err)
	for name, want := range map[string]string{
		"gitswarm": says(store.Level + 9), "gitswarm-shim": "new shim", "gitswarm-shim.previous": "old shim", "gitswarm-client": "new client",
		"gitswarm-builder": "new builder",
	} {
		path := filepath.Join(dir, "own", name)
		text, err := os.ReadFile(path)
		if err != nil || string(text) != want {
			t.Errorf("%s holds %q (%v), want %q", name, text, err, want)
		}
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o755 {
			t.Errorf("%s: %v, %v", name, info.Mode(), err)
		}
	}
	kept, err := digestOf(s.own + previous)
	must(t, err)
	if this, err := digestOf(runningBuild); err != nil || kept != this {
		t.Errorf("what was kept is %s, what runs %s (%v)", kept, this, err)
	}
}

func TestWhatAPackageManagerPutInPlaceIsTaken(t *testing.T) {
	s, _ := newTestSuccessor(t)
	writeProgram(t, s.own, says(store.Level))
	answer, err := s.upgrade(t.Context(), swarm.UpgradeRequest{Install: true})
	must(t, err)
	if text, _ := os.ReadFile(s.own); string(text) != says(store.Level) || answer.Current() {
		t.Errorf("the binary holds %q, the answer is %+v", text, answer)
	}
	if _, err := os.Stat(s.own + previous); err != nil {
		t.Error(err)
	}
}

func TestTheBuildThatRunsIsNotInstalledAgain(t *testing.T) {
	s, dir := newTestSuccessor(t)
	same := filepath.Join(dir, "same")
	writeProgram(t, same, says(store.Level))
	digest, err := digestOf(same)
	must(t, err)
	s.running = func() (swarm.Digest, error) { return digest, nil }
	answer, err := s.upgrade(t.Context(), swarm.UpgradeRequest{Binary: same, Install: true})
	if _, missing := os.Stat(s.own + previous); err != nil || !answer.Current() || missing == nil {
		t.Errorf("%+v, %v; kept: %v", answer, err, missing)
	}
}

func TestTheRunningBinaryIsNotHashedAgain(t *testing.T) {
	s, _ := newTestSuccessor(t)
	self, err := os.Executable()
	must(t, err)
	if digest, err := s.digestOf(self); err != nil || digest != "sha256:running" {
		t.Errorf("got %s, %v, want the cached digest", digest, err)
	}
}

func TestABuildIsHashedAgainOnlyAfterAChange(t *testing.T) {
	s, dir := newTestSuccessor(t)
	next := filepath.Join(dir, "next")
	writeProgram(t, next, "first")
	_, err := s.digestOf(next)
	must(t, err)
	s.lastDigest = "sha256:remembered"
	if got, err := s.digestOf(next); err != nil || got != "sha256:remembered" {
		t.Errorf("the unchanged file has the digest %s (%v)", got, err)
	}

	writeProgram(t, next, "the second")
	want, err := digestOf(next)
	must(t, err)
	if got, err := s.digestOf(next); err != nil || got != want {
		t.Errorf("the changed file has the digest %s (%v), want %s", got, err, want)
	}
}

func TestRefusesABuildThatIsNotFitToRun(t *testing.T) {
	s, dir := newTestSuccessor(t)
	next := filepath.Join(dir, "next")
	for _, c := range []struct {
		claim, text, binary string
		digest              swarm.Digest
		spoil               func()
		want                string
	}{
		{claim: "that is not there", binary: dir + "/nothing", want: "no such file"},
		{claim: "of no absolute path", binary: "next", want: "not an absolute path"},
		{claim: "that is a folder", binary: dir, want: "is not executable"},
		{claim: "that can't be run", spoil: func() { must(t, os.Chmod(next, 0o644)) }, want: "is not executable"},
		{claim: "that others may write", spoil: func() { must(t, os.Chmod(next, 0o777)) }, want: "must be owned and writable only by root"},
		{claim: "of another user", spoil: func() { must(t, os.Chown(next, 65534, 65534)) }, want: "must be owned and writable only by root"},
		{claim: "in a folder that others may write", spoil: func() { must(t, os.Chmod(dir, 0o777)) }, want: "must be owned and writable only by root: chown root " + dir},
		{claim: "of another digest", digest: "sha256:other", want: "replace it with the expected binary"},
		{claim: "that fails", text: "#!/bin/sh\nexit 1\n", want: "exit status 1"},
		{claim: "that is no gitswarm", text: "#!/bin/sh\necho hello\n", want: "query version of " + next},
		{claim: "that says no level", text: says(0), want: "does not report a data level"},
		{claim: "that goes back", text: says(store.Level - 1), want: "cannot be downgraded"},
	} {
		must(t, os.Chmod(dir, 0o755))
		must(t, os.RemoveAll(next))
		if c.text == "" {
			c.text = says(store.Level)
		}
		writeProgram(t, next, c.text)
		if c.binary == "" {
			c.binary = next
		}
		if c.spoil != nil {
			c.spoil()
		}
		_, err := s.upgrade(t.Context(), swarm.UpgradeRequest{Binary: c.binary, Digest: c.digest, Install: true})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("a build %s: %v, want %q", c.claim, err, c.want)
		}
	}
	if text, err := os.ReadFile(s.own); string(text) != "old daemon" {
		t.Errorf("the daemon's binary holds %q (%v)", text, err)
	}
	if left, _ := filepath.Glob(filepath.Join(dir, "own", "*")); len(left) != 2 {
		t.Errorf("a refused build left %q", left)
	}
}

// TestTheNextBuildOpensTheKeysThatThisOneHadOpen runs itself as a daemon that
// becomes another build, and is that build as well.
func TestTheNextBuildOpensTheKeysThatThisOneHadOpen(t *testing.T) {
	const folder = "GITSWARM_TEST_DATA"
	own, err := os.Executable()
	must(t, err)
	if dir := os.Getenv(folder); dir != "" {
		pipe := "/proc/self/fd/" + os.Getenv(keyPipe)
		d := &daemon{config: Config{DataDir: dir, Log: slog.New(slog.DiscardHandler)}, receivedKey: receiveUnlockKey()}
		if d.receivedKey != nil {
			_, open := os.Readlink(pipe)
			if _, told := os.LookupEnv(keyPipe); told || open == nil || !again(t, d).manages() {
				t.Errorf("children are told of the key: %v; what it came through: %v; the machine is %+v", told, open, again(t, d))
			}
			fmt.Println("the next build has the key")
			return
		}
		key, err := seal.ParseUnlockKey(os.Getenv("GITSWARM_TEST_KEY"))
		must(t, err)
		must(t, os.Unsetenv("GITSWARM_TEST_KEY"))
		t.Fatal((&successor{own: own, key: func() []byte { return key }}).takeOver())
	}

	d, now, _ := beginner(t)
	key := seal.NewUnlockKey()
	must(t, now.keyring.Lock(key))
	if now := again(t, d); !now.locked || now.manages() {
		t.Errorf("without the key the machine is %+v, want it locked", now)
	}
	d.receivedKey = seal.NewUnlockKey()
	if now := again(t, d); !now.locked || now.manages() {
		t.Errorf("with another key the machine is %+v, want it locked", now)
	}
	first := exec.Command(own, "-test.run=^"+t.Name()+"$")
	first.Env = append(os.Environ(), folder+"="+d.config.DataDir, "GITSWARM_TEST_KEY="+seal.FormatUnlockKey(key),
		"TMPDIR="+t.TempDir()) // a program that becomes another one clears nothing away
	if text, err := first.CombinedOutput(); err != nil || !strings.Contains(string(text), "the next build has the key") {
		t.Errorf("the next build: %s (%v)", text, err)
	}
}
