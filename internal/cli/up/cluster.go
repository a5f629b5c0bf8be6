package up

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// A host creates and removes the local cluster.
type host struct {
	app    *cli.App
	client client
	socket string
	daemon Daemon
}

func newHost(a *cli.App, daemon func() (Daemon, error)) (h *host, err error) {
	h = &host{app: a}
	h.client.inCluster = h.inCluster
	if h.client.Client, err = a.Client(); err != nil {
		return nil, err
	}
	if !strings.HasPrefix(h.client.Host(), "unix://") {
		return nil, fmt.Errorf("up and down work only on this host, but the selected cluster is %s → add --host %s", h.client.Host(), cli.DefaultHost)
	}
	if os.Geteuid() != 0 {
		return nil, errors.New("up and down need root to manage containers → run the same command with sudo")
	}
	if h.daemon, err = daemon(); err != nil {
		return nil, err
	}
	if a.Host = h.client.Host(); a.Host == cli.DefaultHost { // also pins the target if the current context changes during --watch
		a.Host = "unix://" + h.daemon.Socket
	}
	h.socket = strings.TrimPrefix(a.Host, "unix://")
	h.client.Client, err = a.Client()
	return h, err
}

// lock keeps one project's `down` from removing the cluster while another's `up` deploys to it.
func (h *host) lock(ctx context.Context) (unlock func(), err error) {
	if h.socket == h.daemon.Socket {
		if err := os.MkdirAll(filepath.Dir(h.socket), 0o711); err != nil {
			return nil, err
		}
	}
	file, err := os.OpenFile(h.runFile("up.lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	err = poll(ctx, 10*time.Minute, func() bool { return unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil })
	if err != nil {
		file.Close()
		return nil, fmt.Errorf("wait for another gitswarm up or down: %w", err)
	}
	return func() { file.Close() }, nil
}

func (h *host) runFile(name string) string { return filepath.Join(filepath.Dir(h.socket), name) }

func poll(ctx context.Context, timeout time.Duration, done func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for !done() {
		if err := sleep.For(ctx, 10*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

func (h *host) membership(ctx context.Context) (place status.Place, err error) {
	err = h.client.Client.Get(ctx, "/v1/machine", nil, &place) // a stopped daemon is an answer too
	return place, err
}

// inCluster is true when in doubt.
func (h *host) inCluster(ctx context.Context) bool {
	place, err := h.membership(ctx)
	if errors.Is(err, cli.ErrUnreachable) && h.socket == h.daemon.Socket {
		return h.daemon.InCluster()
	}
	return place.Membership != "none"
}

// ensureCluster starts the daemon and creates the cluster as needed. It fails if the host is in a
// cluster that is not local, before any file or variable is sent.
func (h *host) ensureCluster(ctx context.Context) (created bool, err error) {
	place, err := h.membership(ctx)
	if errors.Is(err, cli.ErrUnreachable) && h.socket == h.daemon.Socket {
		if err = h.startDaemon(ctx); err == nil {
			place, err = h.membership(ctx)
		}
	}
	switch {
	case err != nil:
		return false, err
	case place.Membership == "none":
		if err := h.client.Post(ctx, "/v1/machine/begin", control.BeginRequest{Local: true}, &control.Beginner{}); err != nil {
			return false, errors.Join(err, h.stopDaemon(context.WithoutCancel(ctx)))
		}
		return true, nil
	case place.Membership != "manager":
		return false, fmt.Errorf("up and down work only on a local single-node cluster: %s", place.Text)
	}
	if err := h.client.Get(ctx, "/v1/local", nil, &control.LocalCluster{}); err != nil {
		return false, err
	}
	var version control.Version
	if err = h.client.Get(ctx, "/v1/version", nil, &version); err == nil && version.Level < swarm.ComposeLevel {
		err = errors.New("the daemon runs an older version, which cannot mount the working tree → gitswarm cluster upgrade")
	}
	return false, err
}

func (h *host) removeClusterIfEmpty(ctx context.Context) (local control.LocalCluster, removed bool, err error) {
	if err := h.client.Get(ctx, "/v1/local", nil, &local); err != nil || len(local.Stacks)+len(local.Stored) > 0 {
		return local, false, err
	}
	if err := h.client.Post(ctx, "/v1/machine/leave", map[string]any{"force": true}, &control.Done{}); err != nil {
		return local, false, err
	}
	return local, true, h.stopDaemon(ctx)
}
