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
	"github.com/gitswarm/gitswarm/internal/cli/internal/console"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/develop"
	"github.com/gitswarm/gitswarm/internal/util/filecopy"
	"github.com/gitswarm/gitswarm/manager/api/frames"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxDeliveryFailures is how often a delivery is tried, since a container may be replaced during one.
const maxDeliveryFailures = 8

// A syncedFile is a host path to copy into containers or, if it is absent, to remove there.
type syncedFile struct {
	source  string
	top     string // the directory in the container that the rule syncs to; see filecopy.TopRecord
	follow  bool   // source is the rule's own path, so a symbolic link stands for its target
	wasFile bool   // the containers may have a file or link there, which a directory must replace
}

// syncedFiles are keyed by their paths in the container.
type syncedFiles map[string]syncedFile

// A delivery is what the develop.watch rules have yet to do to one service.
type delivery struct {
	files    syncedFiles
	restart  bool
	commands []*develop.WatchExec

	keptBy   string // an exited task that has the files for its successor
	failures int
	waiting  bool // the unreachable daemon has been reported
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
	tasks = slices.DeleteFunc(tasks, neverRan)
	running := slices.DeleteFunc(slices.Clone(tasks), func(t status.Task) bool { return !isRunning(t) })
	if len(running) == 0 {
		// The files may be the fix for a container that exits too soon to get them while it runs.
		if len(tasks) == 0 || d.keptBy != "" {
			return false, nil
		}
		last := tasks[len(tasks)-1].ID
		if err = h.syncFiles(ctx, last, d.files, false); err == nil && d.restart {
			err = h.restart(ctx, service.Stack(), service.Name())
		}
		if err != nil {
			return false, err
		}
		done = d.restart && len(d.commands) == 0
		d.keptBy, d.restart = last, false
		return done, nil
	}
	for _, task := range running {
		if err := h.syncFiles(ctx, task.ID, d.files, false); err != nil {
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
		err = h.restart(ctx, service.Stack(), service.Name())
	}
	return err == nil, err
}

func (h *host) restart(ctx context.Context, stack swarm.StackName, services ...string) error {
	fmt.Fprintf(h.app.Stderr, "restarting %s\n", strings.Join(services, ", "))
	return h.client.Post(ctx, "/v1/stacks/"+string(stack)+"/restart", map[string]any{"services": services}, &control.Done{})
}

// runCommand runs the command of a sync+exec rule. A failure is reported, and not retried.
func (h *host) runCommand(ctx context.Context, task status.Task, command *develop.WatchExec) {
	request := control.ExecRequest{Target: task.ID, Args: command.Command, Env: command.Env, User: command.User, WorkingDir: command.WorkingDir}
	if err := h.attach(ctx, "/v1/exec", request, nil, h.app.Stderr); err != nil && ctx.Err() == nil {
		fmt.Fprintf(h.app.Stderr, "%s run %s in %s: %v\n", h.app.Paint.Red("error:"), command.Command[0], swarm.ServiceID(task.Service).Name(), err)
	}
}

// attach runs a request that speaks the frame protocol. Input may be nil.
func (h *host) attach(ctx context.Context, path string, request any, input io.Reader, output io.Writer) error {
	conn, err := h.client.Upgrade(ctx, path, request)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	code, err := console.Console{In: input, Out: output, Err: h.app.Stderr}.Attach(ctx, frames.New(conn, conn), false, input != nil)
	if err == nil && code != 0 {
		err = fmt.Errorf("exit code %d", code)
	}
	return err
}

// syncFiles copies files into a container. They are complete if they include all that was synced before.
func (h *host) syncFiles(ctx context.Context, task string, files syncedFiles, complete bool) (err error) {
	if len(files) == 0 {
		return nil
	}
	archive, w := io.Pipe()
	var packer sync.WaitGroup
	var packErr error
	packer.Go(func() {
		packErr = packFiles(w, files, complete)
		w.CloseWithError(packErr)
	})
	err = h.attach(ctx, "/v1/copy", control.CopyRequest{Target: task, Path: "/", Upload: true, Sync: true}, archive, h.app.Stderr)
	archive.Close()
	if packer.Wait(); packErr != nil && !errors.Is(packErr, io.ErrClosedPipe) {
		return packErr
	}
	return err
}

// packFiles writes the archive of a sync; see control.CopyRequest. Removals come first, and a directory's
// after those of its contents, because the node removes only empty directories.
func packFiles(w io.Writer, files syncedFiles, complete bool) error {
	archive := &syncArchive{tar.NewWriter(w), complete}
	targets, present := slices.Sorted(maps.Keys(files)), map[string]fs.FileInfo{}
	for _, target := range slices.Backward(targets) {
		file, stat := files[target], os.Lstat
		if file.follow {
			stat = os.Stat
		}
		info, err := stat(file.source)
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
			return err
		}
		if present[target] = info; target != file.top && (info == nil || info.IsDir() && file.wasFile) {
			if err := archive.WriteHeader(file.named(target, &tar.Header{Typeflag: tar.TypeChar})); err != nil {
				return err
			}
		}
	}
	for _, target := range targets {
		if info := present[target]; info != nil && info.Mode().Type()&^(fs.ModeDir|fs.ModeSymlink) == 0 {
			if err := files[target].pack(archive, target, info); err != nil {
				return err
			}
		}
	}
	return archive.Close()
}

// A syncArchive puts filecopy.CompleteRecord on its first entry if complete is set.
type syncArchive struct {
	*tar.Writer
	complete bool
}

func (a *syncArchive) WriteHeader(header *tar.Header) error {
	if a.complete {
		header.PAXRecords[filecopy.CompleteRecord], a.complete = "true", false
	}
	return a.Writer.WriteHeader(header)
}

func (f syncedFile) named(target string, header *tar.Header) *tar.Header {
	header.Name, header.PAXRecords = "."+target, map[string]string{filecopy.TopRecord: f.top}
	return header
}

func (f syncedFile) pack(archive *syncArchive, target string, info fs.FileInfo) error {
	link, _ := os.Readlink(f.source) // used only if info is that of a link
	header, err := tar.FileInfoHeader(info, link)
	if err != nil {
		return err
	}
	if err := archive.WriteHeader(f.named(target, header)); err != nil || !info.Mode().IsRegular() {
		return err
	}
	file, err := os.Open(f.source)
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = io.CopyN(archive, file, info.Size())
	return err
}
