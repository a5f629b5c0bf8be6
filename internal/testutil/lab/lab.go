// Package lab sets up what the demo and the end-to-end tests need, all of it
// real and all of it their own: a registry, images, a bare git repository and
// a gitswarm daemon with its own folders; or several hosts with a daemon each,
// whose network can be cut and whose power can be taken. It asserts nothing;
// Close leaves nothing behind.
package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/google/go-containerregistry/pkg/registry"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// Lab is one set-up. Its folders lie below Dir.
type Lab struct {
	Dir      string
	RunDir   string // short, as socket paths must be, and gone after a reboot
	Bin      string // the gitswarm binary
	App      string // the examples' web server, static
	Registry string // host:port

	VisitInterval time.Duration // between the requests of Visit; zero means 10 ms

	out    io.Writer
	fork   bool
	marks  *marks // shared with forks
	daemon *Daemon
	used   bool // a daemon ran here: there may be containers
	places *places

	stopRegistry func() // nil in a fork

	failed context.Context // canceled by fail when a server exits unexpectedly
	fail   context.CancelCauseFunc
}

// New builds the binaries and starts a registry. out gets the daemon's log and
// what the set-up has to say.
func New(ctx context.Context, out io.Writer) (*Lab, error) { return NewWithBinary(ctx, out, "") }

// NewWithBinary is New with an existing gitswarm binary, given by its absolute path. If the
// path is empty, the binary is built from this module.
func NewWithBinary(ctx context.Context, out io.Writer, binary string) (*Lab, error) {
	if err := privileges.Containers(); err != nil {
		return nil, fmt.Errorf("set up a lab: %w", err)
	}
	l, err := newLab(ctx, out, binary)
	if err != nil {
		return nil, err
	}
	if err := l.startRegistry(ctx); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

// NewMinimal is New for a host that has only git and an OCI runtime, and that the caller has probed.
// Its registry runs in this process and keeps images in memory.
func NewMinimal(ctx context.Context, out io.Writer) (*Lab, error) {
	l, err := newLab(ctx, out, "")
	if err != nil {
		return nil, err
	}
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	l.Registry, l.stopRegistry = server.Listener.Addr().String(), server.Close
	return l, nil
}

// newLab returns a lab without a registry.
func newLab(ctx context.Context, out io.Writer, binary string) (*Lab, error) {
	forgetUser()
	dir, runDir, err := folders(parentDir)
	if err != nil {
		return nil, fmt.Errorf("set up a lab: %w", err)
	}
	l := &Lab{places: new(places), marks: new(marks), Dir: dir, RunDir: runDir, Bin: filepath.Join(dir, "bin", "gitswarm"), App: filepath.Join(dir, "bin", "app"), out: out}
	l.Bin = cmp.Or(binary, l.Bin)
	l.failed, l.fail = context.WithCancelCause(context.Background())
	l.enter()
	if err := errors.Join(mountScratch(dir), delegateControllers(ctx)); err != nil {
		l.Close()
		return nil, fmt.Errorf("set up a lab: %w", err)
	}
	if err := l.build(ctx, binary == ""); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

// forgetUser keeps commands of labs from the cluster that the user of this machine
// works with.
func forgetUser() {
	for _, variable := range []string{"GITSWARM_HOST", "GITSWARM_CONTEXT", "GITSWARM_TOKEN", "GITSWARM_CA_PIN"} {
		_ = os.Unsetenv(variable) // it fails for no valid name
	}
}

// Fork returns a lab with folders and a daemon of its own that shares the
// binaries and the registry. Close it before the lab it came from.
func (l *Lab) Fork(out io.Writer) (*Lab, error) {
	dir, runDir, err := folders(l.Dir)
	if err != nil {
		return nil, fmt.Errorf("fork a lab: %w", err)
	}
	fork := &Lab{places: l.places, marks: l.marks, fork: true, Dir: dir, RunDir: runDir, Bin: l.Bin, App: l.App, Registry: l.Registry, out: out}
	fork.failed, fork.fail = context.WithCancelCause(l.failed)
	fork.enter()
	return fork, nil
}

// enter lets the lab's places be cleared away, and what is left there be found.
func (l *Lab) enter() {
	l.places.add(l.place())
	l.marks.add(l.Dir, l.RunDir)
	l.marks.add(marksOf(l.data())...)
}

func folders(parent string) (dir, runDir string, err error) {
	if dir, err = os.MkdirTemp(parent, "gitswarm-lab-"); err != nil {
		return "", "", err
	}
	runDir, err = os.MkdirTemp("/run", "gitswarm-lab-")
	return dir, runDir, err
}

// build compiles gitswarm as users install it, and the app; the go command's cache
// makes the second time cheap. With GITSWARM_RACE the daemons have the race detector,
// and say in their logs what it found.
func (l *Lab) build(ctx context.Context, withGitswarm bool) error {
	if os.Getenv(prebuiltEnv) != "" && os.Getenv("GITSWARM_RACE") == "" {
		names := []string{"app"}
		if withGitswarm {
			names = append(names, "gitswarm", "gitswarm-client", "gitswarm-shim")
		}
		return copyPrebuilt(ctx, filepath.Dir(l.App), names...)
	}
	root, err := ModuleRoot(ctx)
	if err != nil {
		return err
	}
	run := func(cgo, name string, args ...string) error {
		cmd := exec.CommandContext(ctx, name, args...)
		cmd.Dir = root
		cmd.Env = append(os.Environ(), "CGO_ENABLED="+cgo)
		if text, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("build: %s %s: %w\n%s", name, strings.Join(args, " "), err, text)
		}
		return nil
	}
	if err := run("0", "go", "build", "-trimpath", "-ldflags", "-s -w", "-o", l.App, "./examples/app"); err != nil || !withGitswarm {
		return err
	}
	err = run("0", "scripts/build", filepath.Dir(l.Bin))
	if err == nil && os.Getenv("GITSWARM_RACE") != "" { // it needs gcc
		err = run("1", "go", "build", "-trimpath", "-race", "-o", l.Bin, "./cmd/gitswarm")
	}
	return err
}

// ModuleRoot returns the nearest directory with a go.mod, from the working directory upwards.
func ModuleRoot(context.Context) (string, error) {
	start, err := os.Getwd()
	if err != nil {
		return "", fmt.Errorf("find the module: %w", err)
	}
	for dir := start; ; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
		if dir == filepath.Dir(dir) {
			return "", fmt.Errorf("find the module: no go.mod in %s or above", start)
		}
	}
}

// Example returns the folder of one of the examples.
func Example(ctx context.Context, name string) (string, error) {
	root, err := ModuleRoot(ctx)
	return filepath.Join(root, "examples", name), err
}

// startRegistry runs Debian's registry on a free loopback port.
func (l *Lab) startRegistry(ctx context.Context) error {
	address, err := FreeAddress()
	if err != nil {
		return err
	}
	config := filepath.Join(l.Dir, "registry.yml")
	text := fmt.Sprintf("version: 0.1\nlog: {level: error, accesslog: {disabled: true}}\nstorage: {filesystem: {rootdirectory: %s}, delete: {enabled: true}}\nhttp: {addr: %s}\n",
		filepath.Join(l.Dir, "registry"), address)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		return err
	}
	s, err := l.startServer("the registry", exec.Command("docker-registry", "serve", config), nil)
	if err != nil {
		return err
	}
	l.Registry, l.stopRegistry = address, func() { s.stop(syscall.SIGTERM, 5*time.Second) }
	return s.waitReady(ctx, func() bool {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			conn.Close()
		}
		return err == nil
	})
}

// Poll waits until what is true. It asks again after three times the time that
// asking took, within bounds: most ask by starting gitswarm, and what is waited for
// needs the cores as well.
func Poll(ctx context.Context, patience time.Duration, claim string, what func() bool) error {
	const soonest, latest = 20 * time.Millisecond, time.Second
	for deadline := time.Now().Add(patience); ; {
		began := time.Now()
		if what() {
			return nil
		}
		if began.After(deadline) {
			return fmt.Errorf("wait until %s: timed out after %s", claim, patience)
		}
		if err := sleep.For(ctx, min(max(3*time.Since(began), soonest), latest)); err != nil {
			return fmt.Errorf("wait until %s: %w", claim, err)
		}
	}
}

// Close ends all that the lab started and removes every trace: processes,
// containers, networks, folders. What is left all the same is its error.
func (l *Lab) Close() error {
	var errs []error
	if l.daemon != nil {
		l.daemon.Stop()
	}
	if l.used {
		errs = append(errs, l.leave())
	}
	if l.stopRegistry != nil {
		l.stopRegistry()
	}
	errs = append(errs, os.RemoveAll(l.RunDir), removeScratch(l.Dir))
	l.places.remove(l.place())
	if !l.fork {
		errs = append(errs, l.look())
	}
	return errors.Join(errs...)
}

// endLimit is enough for a shim to end, as it does by itself once it has answered.
const endLimit = time.Minute

// look expects that nothing on the machine bears the lab's marks any more.
func (l *Lab) look() error {
	var left []string
	var failed error
	err := Poll(context.Background(), endLimit, "all lab resources are removed", func() bool {
		var found []string
		found, failed = traces()
		left = l.marks.of(found)
		return failed != nil || len(left) == 0
	})
	if failed == nil && err != nil {
		return fmt.Errorf("the lab leaked:\n%s", strings.Join(left, "\n"))
	}
	return failed
}

// leaveLimit is enough for hundreds of containers on a busy machine.
const leaveLimit = 5 * time.Minute

// leave removes the containers, networks and mounts of the lab's daemon.
func (l *Lab) leave() error {
	ctx, cancel := context.WithTimeout(context.Background(), leaveLimit)
	defer cancel()
	if text, exit := l.Run(ctx, append([]string{"leave", "--force"}, l.folders()...)...); exit != 0 {
		return fmt.Errorf("leave: exit %d\n%s", exit, text)
	}
	return nil
}
