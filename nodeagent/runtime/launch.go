package runtime

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"syscall"

	taskapi "github.com/containerd/containerd/api/runtime/task/v3"
	"github.com/containerd/containerd/v2/core/sandbox"
	"github.com/containerd/containerd/v2/pkg/sys"
	"github.com/containerd/errdefs"
	"github.com/containerd/ttrpc"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/shim"
)

const (
	// sandboxID is the record of containerd's that all containers belong to. It
	// stands for nothing: containerd connects to a shim that is there already
	// only for a container in a sandbox.
	sandboxID = "gitswarm"

	// taskVersion is that of the calls that the shim answers.
	taskVersion = 3
)

// group makes the record that all containers belong to.
func (r *Runtime) group(ctx context.Context) error {
	_, err := r.client.SandboxStore().Create(ctx, sandbox.Sandbox{ID: sandboxID, Sandboxer: "shim", Runtime: sandbox.RuntimeOpts{Name: shim.Name}})
	if err != nil && !errdefs.IsAlreadyExists(err) {
		return fmt.Errorf("create containerd sandbox record: %w", err)
	}
	return nil
}

// launch starts a container's shim, which containerd is then told to connect
// to. containerd would run a program that starts another one, which costs as
// much processor time again. abandon ends a shim that got no container.
func (r *Runtime) launch(cid string) (endpoint string, abandon func(), err error) {
	address := r.socket(cid)
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: address, Net: "unix"})
	if err != nil {
		return "", nil, environmentError("open shim socket: %w", err)
	}
	defer listener.Close()
	listener.SetUnlinkOnClose(false)
	file, err := listener.File()
	if err != nil {
		return "", nil, environmentError("open shim socket: %w", err)
	}
	defer file.Close()

	cmd := exec.Command(r.shim, shim.Arguments(r.config.Namespace, cid)...)
	cmd.Dir, cmd.Env = "/", []string{"PATH=" + os.Getenv("PATH"), shim.Environment}
	cmd.ExtraFiles = []*os.File{file}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // what ends the daemon must not end it
	if err := cmd.Start(); err != nil {
		return "", nil, environmentError("start shim: %w", err)
	}
	pid := cmd.Process.Pid
	r.childShims.adopt(pid)
	_ = cmd.Process.Release() // it is not waited for through this
	if err := r.spare(pid); err != nil {
		r.log.Warn("failed to set the shim's OOM score adjustment", "err", err)
	}
	return "ttrpc+unix://" + address, func() { r.childShims.kill(pid) }, nil
}

// stopIdleShim ends the shim at a container's socket unless it has a container. A daemon that
// dies between launch and the creation of the container leaves such a shim. containerd does not
// know it, so it would run until its own timeout, even after the node has left the cluster.
func (r *Runtime) stopIdleShim(cid string) {
	conn, err := net.Dial("unix", r.socket(cid))
	if err != nil {
		return // the usual case: the shim has exited with its container
	}
	shimClient := ttrpc.NewClient(conn)
	defer shimClient.Close()
	ctx, cancel := context.WithTimeout(context.Background(), shortTimeout)
	defer cancel()
	// A shim that is exiting already does not respond, and one that hangs still has its timeout.
	_, _ = taskapi.NewTTRPCTaskClient(shimClient).Shutdown(ctx, &taskapi.ShutdownRequest{ID: cid})
}

// spare makes the kernel kill the shim for lack of memory before the daemon.
func (r *Runtime) spare(pid int) error {
	own, err := sys.GetOOMScoreAdj(os.Getpid())
	if err != nil {
		return err
	}
	return sys.AdjustOOMScore(pid, own+1)
}
