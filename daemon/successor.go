package daemon

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/crash"
	"github.com/gitswarm/gitswarm/internal/util/build"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	previous     = ".previous"      // what an upgrade adds to the name of what was there before
	restartGrace = 30 * time.Second // for the daemon to stop before the next build takes its place
	runningBuild = "/proc/self/exe" // also after its file was replaced
)

// companions are the smaller programs that lie beside a gitswarm.
func companions() []string { return []string{"gitswarm-shim", "gitswarm-client", "gitswarm-builder"} }

// errRestart ends a daemon whose successor is in place.
var errRestart = errors.New("restarting into the new version")

// successor finds the build that follows this one, and puts it in its place.
type successor struct {
	own     string // where this daemon was started from
	running func() (swarm.Digest, error)
	key     func() []byte  // that opens this manager's keyring; nil where none is needed
	session *crash.Session // of this build
	log     *slog.Logger
	turn    sync.Mutex // held by whoever replaces files

	lastFile   fileVersion // the build that was hashed last; guarded by turn
	lastDigest swarm.Digest
}

// A fileVersion changes with every write to a file: unlike mtime, ctime cannot be set by a program.
type fileVersion struct {
	device, inode uint64
	size          int64
	changed       unix.Timespec
}

func statVersion(path string) (fileVersion, error) {
	var stat unix.Stat_t
	err := unix.Stat(path, &stat)
	return fileVersion{stat.Dev, stat.Ino, stat.Size, stat.Ctim}, err
}

func newSuccessor(log *slog.Logger) (*successor, error) {
	own, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find this daemon's binary: %w", err)
	}
	running := sync.OnceValues(func() (swarm.Digest, error) { return digestOf(runningBuild) })
	return &successor{own: own, running: running, log: log}, nil
}

// upgrade answers what a manager asks about a build, and installs it if that is
// asked for. The daemon that runs goes on as it is.
func (s *successor) upgrade(ctx context.Context, request swarm.UpgradeRequest) (swarm.UpgradeAnswer, error) {
	s.turn.Lock()
	defer s.turn.Unlock()
	path, answer, err := s.examine(ctx, request)
	if err != nil || !request.Install || answer.Current() {
		return answer, err
	}
	if err := s.install(path, answer.Digest); err != nil {
		return answer, fmt.Errorf("install %s: %w", path, err)
	}
	s.log.Info("new version installed", "version", answer.Version, "data_level", answer.Level, "binary", s.own, "digest", answer.Digest)
	return answer, nil
}

// examine looks at a build without touching anything.
func (s *successor) examine(ctx context.Context, request swarm.UpgradeRequest) (path string, answer swarm.UpgradeAnswer, err error) {
	if path, err = trusted(cmp.Or(request.Binary, s.own)); err != nil {
		return path, answer, err
	}
	answer.Own = s.own
	if answer.Digest, err = s.digestOf(path); err != nil {
		return path, answer, err
	}
	if request.Digest != "" && request.Digest != answer.Digest {
		return path, answer, fmt.Errorf("%s has digest %s, not %s: replace it with the expected binary", path, answer.Digest, request.Digest)
	}
	if answer.Running, err = s.running(); err != nil {
		return path, answer, err
	}
	if answer.Current() {
		answer.Version, answer.Level = label(build.Version()), store.Level
		return path, answer, nil
	}
	next, err := build.Query(ctx, path)
	if err != nil {
		return path, answer, err
	}
	answer.Version, answer.Level = label(next), next.Level
	return path, answer, follows(next)
}

// digestOf hashes a file again only after it has changed. Managers poll for the digest, and slow
// machines need seconds for it.
func (s *successor) digestOf(path string) (swarm.Digest, error) {
	file, err := statVersion(path)
	if err != nil {
		return "", fmt.Errorf("read %s: %w", path, err)
	}
	if running, err := statVersion(runningBuild); err == nil && file == running {
		return s.running()
	}
	if file != s.lastFile {
		sum, err := digestOf(path)
		if err != nil {
			return "", err
		}
		s.lastFile, s.lastDigest = file, sum
	}
	return s.lastDigest, nil
}

// label is a build in few words.
func label(v api.Version) string {
	version, commit := build.Describe(v)
	if commit == "" {
		return version
	}
	return version + " (" + commit + ")"
}

// follows refuses a build that cannot read this one's state. Every later level can.
func follows(build api.Version) error {
	switch {
	case build.Level == 0:
		return fmt.Errorf("%s does not report a data level: it predates upgrade support or is not gitswarm", label(build))
	case build.Level < store.Level:
		return fmt.Errorf("%s has data level %d, but this daemon has level %d: the state cannot be downgraded; use gitswarm cluster restore to start from a backup", label(build), build.Level, store.Level)
	}
	return nil
}

// trusted returns where the file behind a path is, if root alone could have put
// it there: the daemon runs it as root.
func trusted(path string) (string, error) {
	if !filepath.IsAbs(path) {
		return "", fmt.Errorf("%s is not an absolute path", path)
	}
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return "", fmt.Errorf("find the binary: %w", err)
	}
	info, err := os.Stat(path)
	if err != nil {
		return "", fmt.Errorf("find the binary: %w", err)
	}
	if !info.Mode().IsRegular() || info.Mode()&0o111 == 0 {
		return "", fmt.Errorf("%s is not executable: its mode is %s", path, info.Mode())
	}
	for at := path; ; at = filepath.Dir(at) {
		if info, err = os.Stat(at); err != nil {
			return "", fmt.Errorf("find the binary: %w", err)
		}
		sticky := info.IsDir() && info.Mode()&fs.ModeSticky != 0
		if stat, ok := info.Sys().(*syscall.Stat_t); !ok || stat.Uid != 0 || info.Mode()&0o022 != 0 && !sticky {
			return "", fmt.Errorf("%s must be owned and writable only by root: chown root %s && chmod go-w %s", at, at, at)
		}
		if at == filepath.Dir(at) {
			return path, nil
		}
	}
}

func digestOf(path string) (swarm.Digest, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", fmt.Errorf("read the binary: %w", err)
	}
	defer file.Close()
	sum := sha256.New()
	if _, err := io.Copy(sum, file); err != nil {
		return "", fmt.Errorf("read %s: %w", path, err)
	}
	return digest(sum.Sum(nil)), nil
}

func digest(sum []byte) swarm.Digest { return swarm.Digest("sha256:" + hex.EncodeToString(sum)) }

// install puts a build in the place of this one, and the companions beside it, as
// far as they are there, in the place of this one's. What was there stays beside.
func (s *successor) install(path string, want swarm.Digest) error {
	for _, name := range companions() {
		next := filepath.Join(filepath.Dir(path), name)
		if own := filepath.Join(filepath.Dir(s.own), name); next != own {
			if err := replaceCompanion(own, next); err != nil {
				return err
			}
		}
	}
	if err := copyBinary(s.own+previous, runningBuild, ""); err != nil || path == s.own {
		return err
	}
	return copyBinary(s.own, path, want)
}

func replaceCompanion(own, next string) error {
	if _, err := os.Stat(next); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	next, err := trusted(next)
	if err != nil {
		return err
	}
	if _, err := os.Stat(own); err == nil {
		if err := copyBinary(own+previous, own, ""); err != nil {
			return err
		}
	}
	return copyBinary(own, next, "")
}

// copyBinary makes target a copy of source, which must have the digest unless that
// is empty. At any time the target is there as a whole.
func copyBinary(target, source string, want swarm.Digest) (err error) {
	from, err := os.Open(source)
	if err != nil {
		return err
	}
	defer from.Close()
	to, err := os.CreateTemp(filepath.Dir(target), ".gitswarm-")
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			os.Remove(to.Name())
		}
	}()
	defer to.Close()

	sum, content := sha256.New(), io.Reader(from)
	if want != "" {
		content = io.TeeReader(from, sum)
	}
	if _, err := io.Copy(to, content); err != nil {
		return err
	}
	if got := digest(sum.Sum(nil)); want != "" && got != want {
		return fmt.Errorf("%s changed from %s to %s after it was checked: do not modify it during installation", source, want, got)
	}
	if err := errors.Join(to.Chmod(0o755), to.Sync(), to.Close()); err != nil {
		return err
	}
	if err := os.Rename(to.Name(), target); err != nil {
		return err
	}
	return atomicfile.SyncFolder(filepath.Dir(target))
}

// stopWithin stops the daemon for the build that was installed, which takes over
// after grace even if something does not stop.
func (s *successor) stopWithin(grace time.Duration, stop context.CancelCauseFunc) {
	s.log.Info("stopping daemon to start the new version")
	time.AfterFunc(grace, func() {
		s.log.Warn("daemon did not stop in time; starting the new version anyway", "after", grace)
		s.session.End(nil)
		s.log.Error("failed to start the new version; the current one keeps running", "err", s.takeOver())
	})
	stop(errRestart)
}
