package runtime

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/errdefs"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/internal/attach"
	"github.com/gitswarm/gitswarm/nodeagent/runtime/shim"
	"github.com/gitswarm/gitswarm/swarm"
)

// Remove kills the task's container if it is running and deletes it along with its files and
// state. Its log is archived, and the anonymous volumes of its lineage stay. It is not an error if the task has no container.
func (r *Runtime) Remove(ctx context.Context, id swarm.TaskID) error {
	ctx = r.namespaced(ctx)
	t, unlock := r.lock(id)
	defer unlock()
	if err := r.clear(ctx, t); err != nil {
		return fmt.Errorf("remove container of %s: %w", id, err)
	}
	r.mu.Lock()
	delete(r.tasks, id)
	r.mu.Unlock()
	return nil
}

// clear deletes whatever exists of t's container. t.op must be held.
func (r *Runtime) clear(ctx context.Context, t *task) error {
	if l, err := r.alive(t.id); err == nil {
		r.silence(l)
		if err := l.kill(ctx); err != nil {
			return err
		}
		if err := l.awaitCleanup(ctx); err != nil {
			return err
		}
	}
	r.releaseSingleFiles(ctx, t.id)
	if err := r.releaseCheckouts(ctx, t.cid); err != nil {
		return err
	}
	container, err := r.client.LoadContainer(ctx, t.cid)
	if err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("find container: %w", err)
	}
	if err == nil {
		if err := deleteTask(ctx, container); err != nil {
			return err
		}
		r.logs.Finish(t.id) // while the record that describes the log exists
		if err := container.Delete(ctx); err != nil && !errdefs.IsNotFound(err) {
			return fmt.Errorf("delete container: %w", err)
		}
	}
	err = r.client.SnapshotService(snapshotter).Remove(ctx, t.cid)
	if err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("delete snapshot: %w", err)
	}
	if err == nil {
		r.requestLayerGC()
	}

	r.mu.Lock()
	t.life = nil
	r.mu.Unlock()
	r.forwards.stop(t)
	return r.clearDirs(t.cid)
}

// kill kills all processes in the container and waits for it to exit.
func (l *life) kill(ctx context.Context) error {
	for {
		if l.over() {
			return nil
		}
		err := l.task.Kill(ctx, syscall.SIGKILL, client.WithKillAll)
		select {
		case <-l.ended:
			return nil
		case <-ctx.Done():
			return fmt.Errorf("kill container: %w", errors.Join(ctx.Err(), err))
		case <-time.After(shortTimeout): // a process in uninterruptible sleep dies only when it wakes
		}
	}
}

// deleteTask kills and deletes a containerd task that the runtime is not watching.
func deleteTask(ctx context.Context, container client.Container) error {
	running, err := container.Task(ctx, nil)
	if errdefs.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("find running container: %w", err)
	}
	_ = running.Kill(ctx, syscall.SIGKILL, client.WithKillAll) // Delete reports any failure
	_, err = running.Delete(ctx, client.WithProcessKill)
	if err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("delete running container: %w", err)
	}
	return nil
}

// clearDirs unmounts and removes a container's directories, and removes its shim's sockets.
func (r *Runtime) clearDirs(cid string) error {
	r.stopIdleShim(cid)
	if err := unmountTask(r.runDir(cid)); err != nil {
		return err
	}
	crashOutput := r.socket(cid) + shim.CrashSuffix
	r.collectShimCrash(crashOutput)
	for _, path := range []string{r.socket(cid), r.socket(cid) + attach.SocketSuffix, crashOutput, r.relaySocket(cid), r.runDir(cid), r.dir(cid)} {
		if err := os.RemoveAll(filepath.Clean(path)); err != nil {
			return fmt.Errorf("remove task files: %w", err)
		}
	}
	return nil
}
