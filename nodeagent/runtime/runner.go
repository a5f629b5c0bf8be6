package runtime

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/containerd/containerd/v2/pkg/namespaces"
	specs "github.com/opencontainers/runtime-spec/specs-go"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/shim"
	"github.com/gitswarm/gitswarm/swarm"
)

// Names of the OCI runtimes that are looked for.
const (
	Crun = "crun" // in C: a third of runc's processor time
	Runc = "runc"
)

const (
	tryTimeout  = 10 * time.Second
	trialPrefix = "gitswarm-try-" // of folders in /run, and of control groups
	trialAge    = time.Minute     // that no trial reaches
)

// findRunner gives the path of the OCI runtime that new containers are made by:
// the one that is asked for, a name or a path, or crun if it works on this
// machine, or runc. It sets r.filter.
func (r *Runtime) findRunner(ctx context.Context, asked string) (string, error) {
	if asked != "" {
		path, err := exec.LookPath(asked)
		if err == nil {
			path, err = filepath.Abs(path)
		}
		if err == nil {
			r.filter, err = tryRunner(ctx, path)
		}
		if err != nil {
			return "", fmt.Errorf("use OCI runtime %s: %w", asked, err)
		}
		return path, nil
	}

	var crunErr error
	if path, err := exec.LookPath(Crun); err == nil {
		if r.filter, crunErr = tryRunner(ctx, path); crunErr == nil {
			return path, nil
		}
	}
	path, err := exec.LookPath(Runc)
	switch {
	case err != nil && crunErr != nil:
		return "", fmt.Errorf("%w: crun does not work, and runc is not installed: %w", ErrMissing, crunErr)
	case err != nil:
		return "", fmt.Errorf("find an OCI runtime: %w: install one (apt install crun, or runc)", err)
	case crunErr != nil:
		r.log.Info("crun does not work on this host; falling back to runc", "err", crunErr)
	}
	return path, nil
}

// TryRunner makes a container as tasks have them, with limits, by the OCI
// runtime at path, and deletes it without a start. It needs root.
func TryRunner(ctx context.Context, path string) error {
	_, err := tryRunner(ctx, path)
	return err
}

// tryRunner is TryRunner, and also returns the default seccomp profile as the runtime compiled it.
func tryRunner(ctx context.Context, path string) (_ compiledFilter, err error) {
	sweepTrials()
	dir, err := os.MkdirTemp("/run", trialPrefix)
	if err != nil {
		return compiledFilter{}, fmt.Errorf("try %s: %w", path, err)
	}
	defer clearTrial(dir)
	id := filepath.Base(dir)
	spec, err := describeTrial(ctx, dir, id)
	if err != nil {
		return compiledFilter{}, fmt.Errorf("try %s: %w", path, err)
	}

	root := filepath.Join(dir, "state")
	defer func() { // also what a failure left, or what was cut short
		if e := complain(context.WithoutCancel(ctx), dir, path, "--root", root, "delete", "--force", id); err == nil {
			err = e
		}
	}()
	if err := complain(ctx, dir, path, "--root", root, "create", "--bundle", dir, id); err != nil {
		return compiledFilter{}, err
	}
	return readFilter(filepath.Join(root, id), spec.Linux.Seccomp), nil
}

// sweepTrials removes what is left where somebody was killed while trying.
func sweepTrials() {
	dirs, _ := filepath.Glob("/run/" + trialPrefix + "*") // the pattern is right
	for _, dir := range dirs {
		info, err := os.Stat(dir)
		if err != nil || time.Since(info.ModTime()) < trialAge {
			continue
		}
		clearTrial(dir)
	}
}

// clearTrial removes a trial, whatever its OCI runtime did not: one that was killed
// while it made the container has no record of it.
func clearTrial(dir string) {
	id := filepath.Base(dir)
	shim.KillGroup("/" + id)
	groups, err := filepath.Glob("/sys/fs/cgroup/*/" + id)
	for _, group := range append(groups, "/sys/fs/cgroup/"+id) {
		err = errors.Join(err, removeGroup(group))
	}
	if err == nil { // else a later trial goes on here
		_ = os.RemoveAll(dir)
	}
}

// describeTrial writes the description of a container that will not be started.
func describeTrial(ctx context.Context, dir, id string) (*specs.Spec, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	limits := swarm.Resources{NanoCPUs: 1e9, Memory: 64 << 20, Pids: 16}
	b := &blueprint{
		Container: Container{ID: swarm.TaskID(id), Spec: swarm.TaskSpec{Command: []string{"true"}, Init: true, HostNet: true, Limits: limits}},
		id:        id, shim: self, cgroup: "/" + id, seccomp: true,
	}
	spec, err := b.spec(namespaces.WithNamespace(ctx, id))
	if err != nil {
		return nil, err
	}
	data, err := json.Marshal(spec)
	if err != nil {
		return nil, err
	}
	return spec, errors.Join(os.Mkdir(filepath.Join(dir, "rootfs"), 0o755), os.WriteFile(filepath.Join(dir, "config.json"), data, 0o600))
}

// complain runs a program; what it writes to stderr becomes the error. It writes
// into a file: a pipe would be held open by the container.
func complain(ctx context.Context, dir, path string, arguments ...string) error {
	ctx, cancel := context.WithTimeout(ctx, tryTimeout)
	defer cancel()
	stderr, err := os.Create(filepath.Join(dir, "stderr"))
	if err != nil {
		return err
	}
	defer stderr.Close()
	cmd := exec.CommandContext(ctx, path, arguments...)
	cmd.Stderr = stderr
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")} // as for containers; OCI runtimes act on systemd's NOTIFY_SOCKET
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) } // with all that it has started
	if err := cmd.Run(); err != nil {
		text, _ := os.ReadFile(stderr.Name()) // the exit code is said anyway
		return fmt.Errorf("run %s: %w: %s", filepath.Base(path), err, strings.TrimSpace(string(text)))
	}
	return nil
}

// hasSeccomp asks an OCI runtime whether it can filter system calls. Both have
// a line for it, written differently.
func hasSeccomp(path string) (bool, error) {
	out, err := exec.Command(path, "--version").Output()
	if err != nil {
		return false, fmt.Errorf("get version of %s: %w", path, err)
	}
	return strings.Contains(strings.ToLower(string(out)), "seccomp"), nil
}
