package up

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/console"
	"github.com/gitswarm/gitswarm/internal/develop"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/api/frames"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxDeliveryFailures is how often a delivery is tried, since a container may be replaced during one.
const maxDeliveryFailures = 8

// A delivery is what the develop.watch rules have yet to do to one service.
type delivery struct {
	files    map[string]string // host paths by path in the container; one that is absent is removed there
	restart  bool
	commands []*develop.WatchExec

	keptBy   string // an exited task that has the files for its successor
	failures int
}

// deliver reports false if the delivery must wait for a container to run.
func (h *host) deliver(ctx context.Context, service swarm.ServiceID, d *delivery) (done bool, err error) {
	if len(d.files)+len(d.commands) == 0 && !d.restart {
		return true, nil
	}
	tasks, err := h.replicas(ctx, string(service))
	if err != nil {
		return false, err
	}
	tasks = slices.DeleteFunc(tasks, func(t api.Task) bool { return t.Started == nil })
	running := slices.DeleteFunc(slices.Clone(tasks), func(t api.Task) bool { return !isRunning(t) })
	if len(running) == 0 {
		// The files may be the fix for a container that exits too soon to get them while it runs.
		if len(tasks) > 0 && d.keptBy == "" {
			if err = h.syncFiles(ctx, tasks[len(tasks)-1].ID, d.files); err == nil {
				d.keptBy = tasks[len(tasks)-1].ID
			}
		}
		return false, err
	}
	for _, task := range running {
		if err := h.syncFiles(ctx, task.ID, d.files); err != nil {
			return false, err
		}
	}
	if len(d.files) > 0 {
		fmt.Fprintf(h.app.Stderr, "synced %s to %s\n", cli.Plural(len(d.files), "path"), service.Name())
	}
	for _, command := range d.commands {
		for _, task := range running {
			h.runCommand(ctx, task, command)
		}
	}
	if d.commands = nil; d.restart {
		fmt.Fprintf(h.app.Stderr, "restarting %s\n", service.Name())
		err = h.client.Post(ctx, "/v1/stacks/"+string(service.Stack())+"/restart", map[string]any{"services": []string{service.Name()}}, &api.Done{})
	}
	return err == nil, err
}

// runCommand runs the command of a sync+exec rule. A failure is reported, and not retried.
func (h *host) runCommand(ctx context.Context, task api.Task, command *develop.WatchExec) {
	request := api.ExecRequest{Target: task.ID, Args: command.Command, Env: command.Env, User: command.User, WorkingDir: command.WorkingDir}
	if err := h.attach(ctx, "/v1/exec", request, nil); err != nil && ctx.Err() == nil {
		fmt.Fprintf(h.app.Stderr, "%s run %s in %s: %v\n", h.app.Paint.Red("error:"), command.Command[0], swarm.ServiceID(task.Service).Name(), err)
	}
}

// attach runs a request that speaks the frame protocol. Input may be nil.
func (h *host) attach(ctx context.Context, path string, request any, input io.Reader) error {
	conn, err := h.client.Upgrade(ctx, path, request)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	code, err := console.Console{In: input, Out: h.app.Stderr, Err: h.app.Stderr}.Attach(ctx, frames.New(conn, conn), false, input != nil)
	if err == nil && code != 0 {
		err = fmt.Errorf("exit code %d", code)
	}
	return err
}

func (h *host) syncFiles(ctx context.Context, task string, files map[string]string) (err error) {
	if len(files) == 0 {
		return nil
	}
	archive, w := io.Pipe()
	var packer sync.WaitGroup
	var packErr error
	packer.Go(func() {
		packErr = packFiles(w, files)
		w.CloseWithError(packErr)
	})
	err = h.attach(ctx, "/v1/copy", api.CopyRequest{Target: task, Path: "/", Upload: true, Sync: true}, archive)
	archive.Close()
	if packer.Wait(); packErr != nil && !errors.Is(packErr, io.ErrClosedPipe) {
		return packErr
	}
	return err
}

// packFiles writes the archive of a sync; see api.CopyRequest.
func packFiles(w io.Writer, files map[string]string) error {
	archive := tar.NewWriter(w)
	for _, target := range slices.Sorted(maps.Keys(files)) {
		if target == "/" {
			continue
		}
		if err := packFile(archive, strings.TrimPrefix(target, "/"), files[target]); err != nil {
			return err
		}
	}
	return archive.Close()
}

func packFile(archive *tar.Writer, name, source string) error {
	info, err := os.Lstat(source)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return archive.WriteHeader(&tar.Header{Name: name, Typeflag: tar.TypeChar})
	}
	if err != nil || info.Mode().Type()&^(fs.ModeDir|fs.ModeSymlink) != 0 {
		return err
	}
	link, _ := os.Readlink(source) // empty for anything else
	header, err := tar.FileInfoHeader(info, link)
	if err != nil {
		return err
	}
	header.Name = name
	if err := archive.WriteHeader(header); err != nil || !info.Mode().IsRegular() {
		return err
	}
	file, err := os.Open(source)
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = io.CopyN(archive, file, info.Size())
	return err
}
